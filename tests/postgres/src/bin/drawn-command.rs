//! The command of `drawn`.

jointlambda::main!(jointlambda_postgres_tests::workflows::drawn::Drawn);
