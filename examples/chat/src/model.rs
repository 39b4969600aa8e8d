//! The language model: a mock, or any server with OpenAI's API for chat completions.

mod mock;
pub(crate) mod openai;

use jointlambda::Result;
use serde::{Deserialize, Serialize};

use crate::tools::ToolUse;

#[derive(Serialize, Deserialize)]
pub(crate) enum Turn {
    User(String),
    Agent(Answer),
    Tool { id: String, result: String },
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Answer {
    pub(crate) text: String,
    pub(crate) tool: Option<ToolUse>,
}

/// The model's next turn. `emit` gets the pieces of its text as they come.
pub(crate) async fn answer(conversation: &[Turn], emit: impl Fn(String)) -> Result<Answer> {
    match openai::Server::of_environment() {
        Some(server) => server.answer(conversation, emit).await,
        None => Ok(mock::answer(conversation, emit).await),
    }
}
