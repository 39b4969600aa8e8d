//! Waits for messages. A wait only copies the entry at its position. The cursor is a variable, which moves in the commit
//! that follows. So a wait that times out, or loses a `select!`, consumes nothing.

use std::borrow::Cow;

use futures_util::future::try_join;

use super::{Gate, Poller};
use crate::{
    error::Fault,
    id::RowKey,
    lang::{answers, topic::AnyTopic},
    store::topics::{self, Entry, Reader},
    wire::note::Note,
    wire::{
        envelope::{AwaitedMessage, Ended, Ending, Value},
        wait::WaitFor,
    },
};

impl Gate<'_> {
    /// The row of the message that the wait is for, if it is for one.
    pub(crate) async fn message_row(self) -> Result<Option<RowKey>, Fault> {
        let WaitFor::Message(awaited) = self.waiting.wait_for() else { return Ok(None) };
        Ok(Some(
            topics::messages(self.runtime, self.actor, &self.log_name(awaited).await?).at(awaited.position),
        ))
    }

    /// Reads the message. Returns the outcome of the wait, if there is one.
    pub(super) async fn poll_message(
        self,
        awaited: AwaitedMessage,
        poller: Poller,
    ) -> Result<Option<Ending>, Fault> {
        let (AwaitedMessage { position, closes, .. }, topic) = (awaited, self.topic(awaited)?);
        let name = self.log_name(awaited).await?;
        let log = topics::messages(self.runtime, self.actor, &name);
        let read = async {
            if closes {
                return log.put(position, Entry::Closed).await.map(Some);
            }
            let is_in_time = |(_, note): &(_, Note)| !note.stored_at.is_some_and(|at| self.is_late(at));
            Ok(log.get_noted(position).await?.filter(is_in_time).map(|(entry, _)| entry))
        };

        // No sender may miss a wait that has missed its message. Only the dispatcher has to see to that, so a waker saves the time.
        let (last, entry) = match poller {
            Poller::Dispatcher | Poller::Walk => (self.register(&name, awaited).await?, read.await?),
            Poller::Waker => try_join(self.register(&name, awaited), read).await?,
        };
        let entry = if last.passes_on(position) { Some(Entry::Closed) } else { entry };

        let ended = match entry {
            Some(Entry::Message { shape, value, .. })
                if shape != (topic.message)().id()
                    && let Some(described) = self.runtime.described() =>
            {
                match described.message(awaited.topic.into(), shape, &value) {
                    Ok(value) => Ended::Returned(Value::Inline(value)),
                    Err(refusal) => {
                        return self.failure(format!("failed to read a message: {refusal}")).map(Some);
                    }
                }
            }
            Some(Entry::Message { value, .. }) => Ended::Returned(Value::Inline(value)),
            Some(Entry::Closed) if closes => Ended::Err(Value::Inline(answers::timed_out()?)),
            Some(Entry::Closed) | None => return Ok(None),
        };
        Ok(Some(self.ending(ended)))
    }

    /// Whether the message that the wait is for has gone to the next run of the series.
    pub(super) async fn is_passed_on(self, awaited: AwaitedMessage) -> Result<bool, Fault> {
        let name = self.log_name(awaited).await?;
        let (_, last) = topics::readers(self.runtime, self.actor, &name).end().await?;
        Ok(last.is_some_and(|last| last.passes_on(awaited.position)))
    }

    /// Tells senders which wait to notify, unless a newer one has done so. Returns the last entry in the log of waits.
    async fn register(
        self,
        topic: &str,
        AwaitedMessage { number, position, .. }: AwaitedMessage,
    ) -> Result<Reader, Fault> {
        let readers = topics::readers(self.runtime, self.actor, topic);
        let (mut length, mut last) = readers.end().await?;
        loop {
            if let Some(last) = last.filter(|last| last.number >= number) {
                return Ok(last);
            }
            last = Some(readers.put(length, Reader { number, position }).await?);
            length += 1;
        }
    }

    async fn log_name(self, awaited: AwaitedMessage) -> Result<Cow<'static, str>, Fault> {
        topics::stored_name(self.runtime, self.actor, self.topic(awaited)?.name).await
    }

    fn topic(self, awaited: AwaitedMessage) -> Result<&'static AnyTopic, Fault> {
        let known = self.runtime.code.links.topics.get(usize::from(awaited.topic));
        known.ok_or_else(|| Fault::Poison("refused a row: it names an unknown topic".to_owned()))
    }
}
