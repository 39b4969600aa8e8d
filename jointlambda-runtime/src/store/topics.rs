//! The rows of a topic: a log of its messages, a log of the waits for them, and a row for each message id.
//!
//! They are named after the run's first incarnation, so a redrive changes nothing here.

use std::marker::PhantomData;

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    backend::Row,
    codec,
    error::Fault,
    id::{Digest, RowKey},
    runtime::{Runtime, actor::Actor},
};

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

/// A [log](super::log) of a topic.
pub(crate) struct Log<'r, T> {
    topic: TopicRows<'r>,
    letter: char,
    entries: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> Log<'_, T> {
    pub(crate) fn at(&self, position: u32) -> RowKey {
        RowKey::topic(&self.topic.actor.origin(), self.topic.name, format_args!("{}{position}", self.letter))
    }

    /// The length of the log, and its last entry.
    pub(crate) async fn end(&self) -> Result<(u32, Option<T>), Fault> {
        let (length, last) = super::log::end(self.topic.runtime, |position| self.at(position)).await?;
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
