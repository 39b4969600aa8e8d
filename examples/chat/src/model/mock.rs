//! Rules in the place of a language model, so that the example needs no account.

use std::time::Duration;

use super::{Answer, Turn};
use crate::tools::{BOOK, DECLINED, FIND, Table, ToolUse};

const DAYS: [&str; 7] = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];

/// The time for one word.
const PACE: Duration = Duration::from_millis(120);

pub(super) async fn answer(conversation: &[Turn], emit: impl Fn(String)) -> Answer {
    let answer = decide(conversation);
    for word in answer.text.split_inclusive(' ') {
        emit(word.to_owned());
        tokio::time::sleep(PACE).await;
    }
    answer
}

/// What the user said last counts.
fn decide(conversation: &[Turn]) -> Answer {
    let said =
        conversation.iter().filter_map(|turn| if let Turn::User(text) = turn { Some(text) } else { None });
    let words = || said.clone().flat_map(|text| text.split(|letter: char| !letter.is_alphanumeric())).rev();
    let guests = words().find_map(|word| word.parse().ok());
    let day = words().find_map(|word| DAYS.into_iter().find(|day| day.eq_ignore_ascii_case(word)));
    let say = |text: &str| Answer { text: text.to_owned(), tool: None };
    let (Some(guests), Some(day)) = (guests, day) else {
        return say(match guests {
            None => {
                "Good evening! I would be glad to find you a table at our restaurant. How many guests will you be?"
            }
            Some(_) => "Very well. On which day of the week would you like to come?",
        });
    };
    let using = |name: &str, text| {
        let arguments =
            serde_json::to_string(&Table { guests, day: day.to_owned() }).expect("it is plain data");
        Answer {
            tool: Some(ToolUse {
                id: format!("use-{}", conversation.len()),
                name: name.to_owned(),
                arguments,
            }),
            ..say(text)
        }
    };
    match conversation.last() {
        Some(Turn::Tool { result, .. }) if result == DECLINED => {
            say("All right, I have not booked it. What shall I change?")
        }
        Some(Turn::Tool { result, .. }) if result.starts_with("Booked") => {
            say("Your table is booked. We look forward to seeing you!")
        }
        Some(Turn::Tool { .. }) => using(BOOK, "We have a table at 7 pm. Shall I book it?"),
        _ => using(FIND, "One moment, I will look for a free table."),
    }
}
