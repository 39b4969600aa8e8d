jointlambda::main!(samples::agent::Assist);
