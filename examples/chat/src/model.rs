//! Rules in the place of a language model, so that the example needs no account.

use serde::{Deserialize, Serialize};

const DAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Turn {
    Agent(String),
    User(String),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Action {
    Ask(String),
    Book { guests: u32, day: String },
}

/// What the user said last counts.
pub(crate) fn next_action(conversation: &[Turn]) -> Action {
    let said =
        conversation.iter().filter_map(|turn| if let Turn::User(text) = turn { Some(text) } else { None });
    let words = || said.clone().flat_map(|text| text.split(|letter: char| !letter.is_alphanumeric())).rev();
    let guests = words().find_map(|word| word.parse().ok());
    let day = words().find_map(|word| DAYS.into_iter().find(|day| day.eq_ignore_ascii_case(word)));
    let agrees =
        matches!(conversation.last(), Some(Turn::User(text)) if text.trim().eq_ignore_ascii_case("yes"));
    match (guests, day) {
        (None, _) => Action::Ask("How many guests?".to_owned()),
        (_, None) => Action::Ask("Which day?".to_owned()),
        (Some(guests), Some(day)) if agrees => Action::Book { guests, day: day.to_owned() },
        (Some(guests), Some(day)) => {
            Action::Ask(format!("A table for {guests} on {day}? Say yes, or change it."))
        }
    }
}
