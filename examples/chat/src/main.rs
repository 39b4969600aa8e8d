//! The command of the agent.

jointlambda::main!(chat::Chat);
