//! Waits for messages. A wait only copies the entry at its position. The cursor is a variable, which moves in the commit
//! that follows. So a wait that times out, or loses a `select!`, consumes nothing.

use super::sources::Poller;
use crate::{
    commit::wait::Waiting,
    error::Fault,
    id::RowKey,
    lang::answers,
    runtime::{Runtime, actor::Actor},
    store::topics::{Entry, Reader, TopicRows},
    wire::envelope::{Arrived, Ended, Failure, Source, Value},
};

/// Reads the message of a wait.
pub(super) async fn poll(
    runtime: &Runtime,
    actor: &Actor,
    waiting: &Waiting,
    poller: Poller,
) -> Result<Option<Arrived>, Fault> {
    let Some(Source::Message { topic: index, position, number, closes }) = waiting.wait().source() else {
        return Ok(None);
    };
    let (topic, index) = (rows(runtime, actor, index)?, usize::from(index));
    if poller != Poller::Waker {
        register(topic, number, position).await?;
    }
    let key = topic.messages().at(position);
    let entry =
        if closes { Some(topic.get_or_create(&key, Entry::Closed).await?) } else { topic.get(&key).await? };
    let ended = match entry {
        Some(Entry::Message { shape, value, .. })
            if shape != (runtime.code.links.topics[index].message)().id()
                && let Some(described) = runtime.described() =>
        {
            match described.message(index, shape, &value) {
                Ok(value) => Ended::Returned(Value::Inline(value)),
                Err(refusal) => Ended::Failed(Failure::new(
                    runtime.node(waiting.frame.join)?.name,
                    waiting.path(),
                    format!("failed to read a message: {refusal}"),
                    1,
                )),
            }
        }
        Some(Entry::Message { value, .. }) => Ended::Returned(Value::Inline(value)),
        Some(Entry::Closed) if closes => Ended::Err(Value::Inline(answers::timed_out()?)),
        Some(Entry::Closed) | None => return Ok(None),
    };
    Ok(Some(Arrived::of(ended, waiting.objects, runtime.stamp(actor))))
}

/// The row of the message that a wait is for, if it is for one.
pub(crate) fn awaited(runtime: &Runtime, actor: &Actor, waiting: &Waiting) -> Option<RowKey> {
    let Some(Source::Message { topic, position, .. }) = waiting.wait().source() else { return None };
    Some(rows(runtime, actor, topic).ok()?.messages().at(position))
}

/// Tells senders which wait to wake, unless a newer one has done so.
async fn register(topic: TopicRows<'_>, number: u32, position: u32) -> Result<(), Fault> {
    let readers = topic.readers();
    let (mut length, mut last) = readers.end().await?;
    while last.is_none_or(|last| last.number < number) {
        let own = Reader { number, position };
        last = Some(topic.get_or_create(&readers.at(length), own).await?);
        length += 1;
    }
    Ok(())
}

fn rows<'r>(runtime: &'r Runtime, actor: &'r Actor, topic: u16) -> Result<TopicRows<'r>, Fault> {
    let known = runtime.code.links.topics.get(usize::from(topic));
    let name =
        known.ok_or_else(|| Fault::Poison("refused a row: it names an unknown topic".to_owned()))?.name;
    Ok(TopicRows { runtime, actor, name })
}
