//! The command of the shop.

jointlambda::main!(cart::Shop);
