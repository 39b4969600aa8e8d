//! The command of the version of `hazard` that waits for a signal.

jointlambda::main!(jointlambda_postgres_tests::workflows::versions::asks::Hazard);
