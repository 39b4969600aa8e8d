//! An agent that books a table. It asks its user until it knows enough, and uses a tool when the user agrees.

mod model;
#[cfg(test)]
mod tests;

pub use workflow::{Chat, USER};

/// The workflow and its functions.
#[jointlambda::workflow_mod]
pub mod workflow {
    use jointlambda::{Topic, prelude::*, select};

    use crate::model::{self, Action, Turn};

    const HOME: Cloud = Cloud::server("home");

    /// What the user says.
    #[topic]
    pub const USER: Topic<String> = Topic::named("user");

    /// Talks until a table is booked, or the user is silent for two days.
    #[workflow(show(conversation))]
    pub async fn chat() -> Option<String> {
        let (mut conversation, mut was_reminded) = (Vec::<Turn>::new(), false);
        let mut user = USER.open();
        loop {
            match think(&conversation).await {
                Action::Book { guests, day } => return Some(book(guests, day).await),
                Action::Ask(question) => {
                    say(&question).await;
                    conversation.push(Turn::Agent(question));
                }
            }
            select! {
                text = user.next() => {
                    conversation.push(Turn::User(text));
                    was_reminded = false;
                }
                () = sleep("1 day") => match was_reminded {
                    true => return None,
                    false => was_reminded = true,
                },
            }
        }
    }

    #[function]
    async fn think(conversation: &[Turn]) -> Action {
        model::next_action(conversation)
    }

    #[function]
    async fn say(text: &str) {
        eprintln!("agent: {text}");
    }

    #[function]
    async fn book(guests: u32, day: String) -> String {
        format!("a table for {guests} on {day}")
    }
}
