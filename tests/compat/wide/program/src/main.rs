//! The command of `tidy`.

jointlambda::main!(tidy::Tidy);
