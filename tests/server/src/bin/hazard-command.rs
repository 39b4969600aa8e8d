//! The command of `hazard`.

jointlambda::main!(jointlambda_server_tests::workflows::hazard::Hazard);
