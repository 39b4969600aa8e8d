//! A workflow with replies and a stream.

jointlambda::main!(jointlambda_trials::live::Tally);

pub(crate) const MAIN: crate::Main = main;
