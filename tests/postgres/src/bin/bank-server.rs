//! The functions of `scripts` and `basket`.

use jointlambda_postgres_tests::{bank::Scripts, basket::Basket};

jointlambda::app!(Bank = [Scripts, Basket]);
jointlambda::serve!(Bank, server);
