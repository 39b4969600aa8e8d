//! The command of the tutorial.

jointlambda::main!(orders::Orders);
