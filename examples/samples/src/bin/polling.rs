jointlambda::main!(samples::polling::Export);
