jointlambda::main!(samples::saga::Transfer);
