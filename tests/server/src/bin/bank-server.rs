//! The functions of `scripts` and `basket`.

use jointlambda_server_tests::{bank::Scripts, basket::Basket};

jointlambda::app!(Bank = [Scripts, Basket]);
jointlambda::serve!(Bank, server);
