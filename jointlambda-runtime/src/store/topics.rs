//! The rows of a topic: a log of its messages, a log of the waits for them, and a row for each message id.
//!
//! They are named after the run's first incarnation, so a redrive changes nothing here.

use std::{marker::PhantomData, sync::PoisonError};

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    backend::Row,
    codec,
    error::Fault,
    id::{Digest, RowKey},
    runtime::{Runtime, actor::Actor},
};

/// How many rows one request reads in the search for the end of a log.
const PROBES: u32 = 8;
/// How many lengths of logs a process remembers.
const MOST_REMEMBERED: usize = 4_096;

/// An entry in the log of messages.
#[derive(Serialize, Deserialize)]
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

/// The row of a message id.
#[derive(Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// The message is at this position or a later one, if it was stored.
    pub(crate) from: u32,
    pub(crate) value: Digest,
}

/// The rows of one topic of a run.
#[derive(Clone, Copy)]
pub(crate) struct TopicRows<'r> {
    pub(crate) runtime: &'r Runtime,
    pub(crate) actor: &'r Actor,
    pub(crate) name: &'r str,
}

impl<'r> TopicRows<'r> {
    pub(crate) fn messages(self) -> Log<'r, Entry> {
        Log { topic: self, letter: 'm', entries: PhantomData }
    }

    pub(crate) fn readers(self) -> Log<'r, Reader> {
        Log { topic: self, letter: 'r', entries: PhantomData }
    }

    pub(crate) fn receipt(self, id: &Digest) -> RowKey {
        RowKey::topic(&self.actor.origin(), self.name, format_args!("i{id}"))
    }

    pub(crate) async fn get<T: DeserializeOwned>(self, key: &RowKey) -> Result<Option<T>, Fault> {
        content(self.runtime.home_rows().get(key).await?)
    }

    /// Creates a row, unless it exists. Returns its content.
    pub(crate) async fn get_or_create<T: Serialize + DeserializeOwned>(
        self,
        key: &RowKey,
        new: T,
    ) -> Result<T, Fault> {
        let existing = self.runtime.home_rows().create(key, &self.actor.term, codec::pack_row(&new)).await?;
        Ok(content(existing)?.unwrap_or(new))
    }
}

/// Numbered rows without a gap: a row is created only if the one before it exists.
pub(crate) struct Log<'r, T> {
    topic: TopicRows<'r>,
    letter: char,
    entries: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> Log<'_, T> {
    pub(crate) fn at(&self, position: u32) -> RowKey {
        RowKey::topic(&self.topic.actor.origin(), self.topic.name, format_args!("{}{position}", self.letter))
    }

    /// The length of the log, and its last entry. This is one request if the process has seen the log lately, and
    /// otherwise a number that grows with the logarithm of the length.
    pub(crate) async fn end(&self) -> Result<(u32, Option<T>), Fault> {
        let (runtime, name) = (self.topic.runtime, self.at(0));
        let lengths = || runtime.log_lengths.lock().unwrap_or_else(PoisonError::into_inner);
        let mut length = lengths().get(&name).map_or(0, |known| known.saturating_sub(1));
        let (mut free, mut last) = (None, None);
        let mut positions: Vec<_> = (length..).take(3).collect();
        while !positions.is_empty() {
            let keys: Vec<_> = positions.iter().map(|&position| self.at(position)).collect();
            for (position, row) in positions.into_iter().zip(runtime.home_rows().get_many(&keys).await?) {
                if row.as_ref().is_none_or(|row| row.body.is_none()) {
                    free = Some(position);
                    break;
                }
                (length, last) = (position + 1, row);
            }
            positions = match free {
                Some(free) => {
                    (length..free).step_by((free - length).div_ceil(PROBES).max(1) as usize).collect()
                }
                None => (0..PROBES).filter_map(|power| length.checked_add(4_u32.pow(power) - 1)).collect(),
            };
        }
        let mut lengths = lengths();
        if lengths.len() >= MOST_REMEMBERED {
            lengths.clear();
        }
        lengths.insert(name, length);
        Ok((length, content(last)?))
    }
}

/// Whether a row of the log of messages has one.
pub(crate) fn is_message(row: Option<Row>) -> bool {
    matches!(content(row), Ok(Some(Entry::Message { .. })))
}

fn content<T: DeserializeOwned>(row: Option<Row>) -> Result<Option<T>, Fault> {
    row.and_then(|row| row.body).map(|body| codec::unpack_row(&body, "a row of a topic")).transpose()
}
