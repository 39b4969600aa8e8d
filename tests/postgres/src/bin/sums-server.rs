//! The functions of `sums`.

jointlambda::serve!(jointlambda_postgres_tests::workflows::sums::Sums, server);
