//! The command of a workflow that gives an operator something to do.

use jointlambda_shapes::orders as workflow;

jointlambda::main!(workflow::Order);
