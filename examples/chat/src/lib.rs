//! An agent that books a table. It streams its answers, looks up free tables, and asks before it books one.

mod model;
#[cfg(test)]
mod tests;
mod tools;

use serde::{Deserialize, Serialize};
pub use workflow::{Chat, TRANSCRIPT, USER};

/// What the person in front of the page does.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Input {
    /// Says something.
    Say(String),
    /// Approves a use of a tool, or declines it.
    Decide {
        /// The id of the use, so that an old page cannot approve a newer one.
        id: String,
        /// Whether the agent may go ahead.
        approves: bool,
    },
}

/// What the page shows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// What the user has said.
    User(String),
    /// A piece of the agent's answer.
    Token(String),
    /// The agent asks whether it may use a tool.
    Approval {
        /// The id of the use.
        id: String,
        /// What the tool would do.
        what: String,
    },
    /// What has come of a use of a tool.
    Tool {
        /// The id of the use.
        id: String,
        /// What the model is told.
        result: String,
    },
    /// The model is not available.
    Trouble(String),
}

/// The workflow and its functions.
#[jointlambda::workflow_mod]
pub mod workflow {
    use jointlambda::{Messages, Stream, Topic, prelude::*};

    use crate::{
        Event, Input,
        model::{self, Turn},
        tools::{self, ToolUse},
    };

    const HOME: Cloud = Cloud::server("home");

    /// How often the model is asked for one message of the user.
    const STEPS: u32 = 8;

    /// What the user does. The reply says whether the agent has taken it.
    #[topic]
    pub const USER: Topic<Input, Result<(), String>> = Topic::with_replies("user");

    /// The whole conversation. A page that is loaded again reads it from the start.
    #[stream]
    pub const TRANSCRIPT: Stream<Event> = Stream::named("transcript");

    /// Talks until the user is silent for an hour. In a series, the next message then begins a new conversation.
    #[workflow(http, series = "restart")]
    pub async fn chat() {
        let (mut user, mut conversation) = (USER.open(), Vec::<Turn>::new());
        loop {
            let input = match user.next().within("1h").await {
                Ok(input) => Some(input),
                Err(TimedOut) => user.next_or_close().await,
            };
            match input {
                Some(Input::Say(text)) => {
                    user.reply(Ok(())).await;
                    show(Event::User(text.clone())).await;
                    conversation.push(Turn::User(text));
                    respond(&mut conversation, &mut user).await;
                }
                Some(Input::Decide { .. }) => {
                    user.reply(Err("nothing waits for an approval".to_owned())).await
                }
                None => return,
            }
        }
    }

    /// Lets the model speak and use tools, until it has only spoken.
    async fn respond(conversation: &mut Vec<Turn>, user: &mut Messages<Input, Result<(), String>>) {
        for _ in 0..STEPS {
            let answer = match think(conversation).await {
                Ok(answer) => answer,
                Err(error) => return show(Event::Trouble(error.to_string())).await,
            };
            let wanted = answer.tool.clone();
            conversation.push(Turn::Agent(answer));
            let Some(tool) = wanted else { return };
            let result = if !tool.needs_approval() || is_approved(&tool, user).await {
                use_tool(&tool).await
            } else {
                tools::DECLINED.to_owned()
            };
            show(Event::Tool { id: tool.id.clone(), result: result.clone() }).await;
            conversation.push(Turn::Tool { id: tool.id, result });
        }
    }

    /// Asks the user. Silence for a day means no.
    async fn is_approved(tool: &ToolUse, user: &mut Messages<Input, Result<(), String>>) -> bool {
        show(Event::Approval { id: tool.id.clone(), what: tool.describe() }).await;
        while let Ok(input) = user.next().within("1 day").await {
            match input {
                Input::Decide { id, approves } if id == tool.id => {
                    user.reply(Ok(())).await;
                    return approves;
                }
                _ => user.reply(Err("approve or decline first".to_owned())).await,
            }
        }
        false
    }

    /// If this runs again, its new tokens replace the old ones.
    #[function(timeout = "5m", retry(attempts = 3))]
    async fn think(conversation: &[Turn]) -> Result<model::Answer> {
        TRANSCRIPT
            .write(async |out| model::answer(conversation, |token| out.emit(Event::Token(token))).await)
            .await
    }

    #[function]
    async fn use_tool(tool: &ToolUse) -> String {
        tool.run()
    }

    #[function]
    async fn show(event: Event) {
        let shown = TRANSCRIPT.write(async |out| {
            out.emit(event);
            Ok::<_, std::convert::Infallible>(())
        });
        let Ok(()) = shown.await;
    }
}
