//! The rows of a topic: the [logs](super::log) of its messages and of the waits for them, and the replies.

use std::borrow::Cow;

use bytes::Bytes;
use futures_util::future::try_join;
use serde::{Deserialize, Serialize};

use super::{
    log::{Identified, Log, content, noted},
    parts::RunPart,
    runs::Run,
};
use crate::{
    backend::Row,
    error::Fault,
    id::{Digest, RowKey},
    runtime::{Runtime, actor::Actor},
    time::Timestamp,
};

/// An entry in the log of messages.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Entry {
    #[serde(rename = "m")]
    Message { id: Digest, shape: u32, value: Bytes },
    /// No entry follows.
    #[serde(rename = "x")]
    Closed,
}

/// An entry in the log of waits. Only the last one can be open.
#[derive(Serialize, Deserialize)]
pub(crate) struct Reader {
    /// It rises from one entry to the next.
    pub(crate) number: u32,
    pub(crate) position: u32,
}

impl Reader {
    /// No wait has this number, so nothing follows its entry.
    const FENCE: u32 = u32::MAX;

    /// The entry that gives the messages from a position on to the next run of the series.
    pub(crate) fn fence(position: u32) -> Self {
        Reader { number: Self::FENCE, position }
    }

    pub(crate) fn is_fence(&self) -> bool {
        self.number == Self::FENCE
    }

    /// Whether this entry gives the message at a position to the next run.
    pub(crate) fn passes_on(&self, position: u32) -> bool {
        self.is_fence() && self.position <= position
    }
}

impl Log<'_, Entry> {
    /// How many messages the log has.
    pub(crate) async fn count(&self) -> Result<u32, Fault> {
        let (length, last) = self.end().await?;
        Ok(length - u32::from(matches!(last, Some(Entry::Closed))))
    }

    /// Closes the log, unless it is closed. Returns how many messages it has.
    pub(crate) async fn close(&self) -> Result<u32, Fault> {
        let (mut length, mut last) = self.end().await?;
        while !matches!(last, Some(Entry::Closed)) {
            last = Some(self.put(length, Entry::Closed).await?);
            length += 1;
        }
        Ok(length - 1)
    }
}

impl Identified for Entry {
    fn id(&self) -> Option<Digest> {
        if let Entry::Message { id, .. } = self { Some(*id) } else { None }
    }
}

pub(crate) fn messages<'r>(runtime: &'r Runtime, actor: &'r Actor, topic: &'r str) -> Log<'r, Entry> {
    Log::new(runtime, actor, topic, RunPart::Messages)
}

pub(crate) fn readers<'r>(runtime: &'r Runtime, actor: &'r Actor, topic: &'r str) -> Log<'r, Reader> {
    Log::new(runtime, actor, topic, RunPart::Readers)
}

/// Each reply is at the position of its message, so these rows may have gaps.
pub(crate) fn replies<'r>(runtime: &'r Runtime, actor: &'r Actor, topic: &'r str) -> Log<'r, Bytes> {
    Log::new(runtime, actor, topic, RunPart::Replies)
}

/// The name under which a run stores a topic. After a move it may be an earlier one.
pub(crate) async fn stored_name<'n>(
    runtime: &Runtime,
    actor: &Actor,
    name: &'n str,
) -> Result<Cow<'n, str>, Fault> {
    if actor.term.origin.is_some()
        && runtime.lock_file().is_some_and(|file| file.is_renamed(name))
        && let Some(run) = runtime.home_rows().run_of(actor).await?
        && let Some(stored) =
            run.record.relations.topics.into_iter().find(|stored| runtime.is_one_topic(&stored.name, name))
    {
        return Ok(stored.name.into());
    }
    Ok(name.into())
}

/// Whether a row of the log of messages has one.
pub(crate) fn is_message(row: Option<Row>) -> bool {
    matches!(content(row), Ok(Some(Entry::Message { .. })))
}

/// When the message in such a row was stored. The outer `None` means no message, and the inner one no time.
pub(crate) fn stored_at(row: Option<Row>) -> Result<Option<Option<Timestamp>>, Fault> {
    Ok(noted(row)?.and_then(|(entry, note)| matches!(entry, Entry::Message { .. }).then_some(note.stored_at)))
}

/// The open wait for a topic with its gate, unless it is past this position.
pub(crate) async fn open_gate(
    runtime: &Runtime,
    run: &Run,
    topic: &str,
    position: u32,
) -> Result<Option<(Run, RowKey, Row)>, Fault> {
    let (rows, readers) = (runtime.home_rows(), readers(runtime, &run.actor, topic));
    // The run may have been redriven meanwhile.
    let ((_, reader), run) = try_join(readers.end(), rows.latest(&run.actor.run)).await?;
    let Some((reader, run)) =
        reader.filter(|reader| reader.position <= position).zip(run.filter(Run::is_open))
    else {
        return Ok(None);
    };
    let key = gate_of(&run, topic, &reader);
    Ok(rows.get(&key).await?.filter(|gate| gate.check_at.is_some()).map(|gate| (run, key, gate)))
}

/// The gate of a wait for a message.
pub(crate) fn gate_of(run: &Run, topic: &str, reader: &Reader) -> RowKey {
    let index = run.record.relations.topics.iter().take_while(|known| known.name != topic).count();
    RowKey::reader(&run.actor.of, index as u16, reader.number)
}
