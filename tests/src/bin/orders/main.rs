//! The command of a workflow that gives an operator something to do.

mod workflow;

jointlambda::main!(workflow::Order);
