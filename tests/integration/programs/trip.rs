//! A workflow with a context and a cleanup.

jointlambda::main!(jointlambda_trials::lifecycle::Trip);

pub(crate) const MAIN: crate::Main = main;
