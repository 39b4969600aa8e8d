//! The command of the example in README.md.

jointlambda::main!(monte_carlo::MonteCarlo, monte_carlo::MonteCarloFlags);

pub(crate) const MAIN: crate::Main = main;
