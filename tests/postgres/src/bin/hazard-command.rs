//! The command of `hazard`.

jointlambda::main!(jointlambda_postgres_tests::workflows::hazard::Hazard);
