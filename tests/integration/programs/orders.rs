//! The command of a workflow that gives an operator something to do.

jointlambda::main!(jointlambda_shapes::orders::Order);

pub(crate) const MAIN: crate::Main = main;
