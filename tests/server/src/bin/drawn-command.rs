//! The command of `drawn`.

jointlambda::main!(jointlambda_server_tests::workflows::drawn::Drawn);
