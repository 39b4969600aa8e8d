//! A workflow with replies, a series and a stream, and what its followers show.

use std::collections::BTreeMap;

use jointlambda::runs::{Follower, Part};
use serde::{Deserialize, Serialize};

pub use self::workflow::{COMMANDS, Tally, WORDS, tally};

/// What a sender asks of a [`Tally`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Command {
    /// The reply is the new total.
    Add(u32),
    /// Streams this many words, 30 ms apart. The reply is their text.
    Say(u32),
    /// Streams this many words of 40 KB at once. The reply is the size of their text.
    Shout(u32),
    /// The run reads what is there, and hands its total to a successor.
    HandOver,
    /// The run reads what is there, and returns.
    End,
    /// The run returns at once, without a reply.
    Quit,
}

#[jointlambda::workflow_mod]
mod workflow {
    use std::time::Duration;

    use jointlambda::{Stream, Successor, Topic, child, prelude::*};

    use super::Command;

    const HOME: Cloud = Cloud::server("home");

    /// What senders ask.
    #[topic]
    pub const COMMANDS: Topic<Command, String> = Topic::with_replies("commands");

    /// Each word begins with a number that only its execution has.
    #[stream]
    pub const WORDS: Stream<String> = Stream::named("words");

    /// Adds up numbers.
    #[workflow(http, child, series = "hold", deadline = "60 days")]
    pub async fn tally(mut total: u32) -> u32 {
        let (mut commands, mut is_ending, mut hands_over) = (COMMANDS.open(), false, false);
        loop {
            let next = if is_ending { commands.next_or_close().await } else { Some(commands.next().await) };
            match next {
                Some(Command::Add(number)) => total += number,
                Some(Command::Say(words)) => commands.reply(say(words, 0).await).await,
                Some(Command::Shout(words)) => {
                    commands.reply(say(words, 40_000).await.len().to_string()).await
                }
                Some(Command::HandOver) => (is_ending, hands_over) = (true, true),
                Some(Command::End) => is_ending = true,
                Some(Command::Quit) => return total,
                None => break,
            }
            // Only the first reply counts.
            commands.reply(total.to_string()).await;
        }
        if hands_over {
            child::<Tally>(total).detach(Successor).await;
        }
        total
    }

    #[function]
    async fn say(words: u32, padding: usize) -> String {
        let said = WORDS.write(async |out| {
            let (execution, mut text) = (jointlambda_runtime::random::rng().u32(..), String::new());
            for number in 0..words {
                let word = format!("{execution:08x}.{number}{} ", "!".repeat(padding));
                text.push_str(&word);
                out.emit(word);
                if padding == 0 {
                    tokio::time::sleep(Duration::from_millis(30)).await;
                }
            }
            Ok::<_, ()>(text)
        });
        said.await.expect("it has no error")
    }
}

/// What a follower shows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Texts {
    open: BTreeMap<String, String>,
    /// The complete texts, in the order of their ends.
    pub done: Vec<String>,
}

impl Texts {
    /// Applies a part.
    ///
    /// # Panics
    /// If the text of its call then has a word twice, or words of two executions.
    pub fn add(&mut self, part: &Part<String>) {
        let text = self.open.entry(part.call.clone()).or_default();
        text.retain(|_| !part.replaces);
        text.extend(part.chunks.iter().map(String::as_str));
        for (number, word) in text.split_terminator(' ').enumerate() {
            assert_eq!(word.trim_end_matches('!'), format!("{}.{number}", &text[..8]), "the text is mixed");
        }
        self.done.extend(part.done.then(|| text.clone()));
    }

    /// Applies the parts of a follower until it has this many complete texts, or its run has ended.
    ///
    /// # Panics
    /// If it fails.
    pub async fn read(mut self, follower: &mut Follower<String>, texts: usize) -> Self {
        while self.done.len() < texts
            && let Some(part) = follower.next().await.expect("the stream is read")
        {
            self.add(&part);
        }
        self
    }
}
