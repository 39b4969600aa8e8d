jointlambda::main!(samples::subscription::Subscribe);
