//! The worker of `tidy`.

jointlambda::serve!(tidy::Tidy, server);
