//! The command of the page about repairs.

jointlambda::main!(orders::repair::shipping::Parcel);
