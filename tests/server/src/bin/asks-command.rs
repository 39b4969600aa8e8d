//! The command of the version of `hazard` that waits for a signal.

jointlambda::main!(jointlambda_server_tests::workflows::versions::asks::Hazard);
