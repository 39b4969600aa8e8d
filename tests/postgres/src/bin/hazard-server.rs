//! The function of `hazard`.

jointlambda::serve!(jointlambda_postgres_tests::workflows::hazard::Hazard, server);
