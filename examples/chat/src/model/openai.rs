//! Asks a server that has OpenAI's API for chat completions, and reads its answer as it comes.

use std::env;

use eventsource_stream::Eventsource as _;
use futures_util::TryStreamExt as _;
use jointlambda::{Error, Result};
use serde_json::{Value, json};

use super::{Answer, Turn};
use crate::tools::{self, ToolUse};

const INSTRUCTIONS: &str =
    "You book tables at a restaurant. Ask for the number of guests and the day, find a table, and book it.";

pub(crate) struct Server {
    /// Such as `http://127.0.0.1:11434/v1`.
    pub(crate) url: String,
    pub(crate) model: String,
    pub(crate) key: Option<String>,
}

impl Server {
    pub(super) fn of_environment() -> Option<Self> {
        let model = env::var("CHAT_MODEL").unwrap_or_default();
        Some(Server { url: env::var("CHAT_MODEL_URL").ok()?, model, key: env::var("CHAT_MODEL_KEY").ok() })
    }

    pub(crate) async fn answer(&self, conversation: &[Turn], emit: impl Fn(String)) -> Result<Answer> {
        let system = json!({ "role": "system", "content": INSTRUCTIONS });
        let messages: Vec<_> = [system].into_iter().chain(conversation.iter().map(message)).collect();
        let body =
            json!({ "model": self.model, "stream": true, "messages": messages, "tools": tools::described() });
        let request =
            reqwest::Client::new().post(format!("{}/chat/completions", self.url.trim_end_matches('/')));
        let request = self.key.iter().fold(request, reqwest::RequestBuilder::bearer_auth);
        let response = request.header("content-type", "application/json").body(body.to_string()).send().await;
        // The page shows the error, and a URL may hold a key.
        let response =
            response.and_then(reqwest::Response::error_for_status).map_err(reqwest::Error::without_url)?;

        let (mut events, mut answer) = (response.bytes_stream().eventsource(), Answer::default());
        while let Some(event) =
            events.try_next().await.map_err(|_| Error::new("the model's answer broke off"))?
        {
            if event.data == "[DONE]" {
                return Ok(answer);
            }
            let delta = &serde_json::from_str::<Value>(&event.data)?["choices"][0]["delta"];
            if let Some(token) = delta["content"].as_str().filter(|token| !token.is_empty()) {
                answer.text.push_str(token);
                emit(token.to_owned());
            }
            // The agent uses one tool at a time.
            let mut uses = delta["tool_calls"].as_array().into_iter().flatten();
            if let Some(piece) = uses.find(|piece| piece["index"].as_u64().unwrap_or(0) == 0) {
                let ToolUse { id, name, arguments } = answer.tool.get_or_insert_default();
                let function = &piece["function"];
                for (whole, piece) in
                    [(id, &piece["id"]), (name, &function["name"]), (arguments, &function["arguments"])]
                {
                    whole.push_str(piece.as_str().unwrap_or_default());
                }
            }
        }
        Err(Error::new("the model's answer broke off"))
    }
}

fn message(turn: &Turn) -> Value {
    match turn {
        Turn::User(text) => json!({ "role": "user", "content": text }),
        Turn::Agent(Answer { text, tool: None }) => json!({ "role": "assistant", "content": text }),
        Turn::Agent(Answer { text, tool: Some(ToolUse { id, name, arguments }) }) => json!({
            "role": "assistant",
            "content": text,
            "tool_calls": [{ "id": id, "type": "function", "function": { "name": name, "arguments": arguments } }],
        }),
        Turn::Tool { id, result } => json!({ "role": "tool", "tool_call_id": id, "content": result }),
    }
}
