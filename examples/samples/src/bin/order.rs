jointlambda::main!(samples::order::Deliver);
