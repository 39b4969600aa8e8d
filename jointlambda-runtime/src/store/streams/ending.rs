//! Reads the *end* of a call, which may have hundreds of further rows.
//!
//! Those rows are outside of the log, and are written before the *end*. A follower keeps the rows that it has read if a read
//! fails or times out.

use std::mem;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{PAGE, StreamRows};
use crate::{
    codec,
    error::{Fault, StoreError},
    id::RowKey,
};

#[derive(Serialize, Deserialize)]
pub(super) struct Ending {
    pub(super) chunks: Vec<String>,
    pub(super) value: Bytes,
}

/// The further rows of an *end* that have been read. If a read fails or is dropped, the next one continues with them.
#[derive(Default)]
pub(crate) struct Pieces {
    /// The writer of their *end*, and whether it replaces earlier chunks.
    of: (u64, bool),
    read: Vec<Bytes>,
}

impl Pieces {
    pub(crate) fn count(&self) -> usize {
        self.read.len()
    }
}

impl StreamRows<'_> {
    pub(super) fn piece(self, writer: u64, replaces: bool, number: usize) -> RowKey {
        let row = format_args!("w{writer:x}.{}.{number}", u8::from(replaces));
        RowKey::topic(&self.actor.origin(), self.name, row)
    }

    pub(super) async fn ending(
        self,
        (writer, replaces): (u64, bool),
        first: Bytes,
        more: u32,
        pieces: &mut Pieces,
    ) -> Result<Ending, Fault> {
        let mut whole = first.to_vec();

        // A small *end* may come before the large one that the pieces belong to.
        if more > 0 {
            if pieces.of != (writer, replaces) {
                *pieces = Pieces { of: (writer, replaces), read: Vec::new() };
            }
            self.read_missing(pieces, more as usize).await?;

            for piece in mem::take(&mut pieces.read) {
                whole.extend_from_slice(&piece);
            }
        }

        codec::unpack(&whole, "the end of a stream")
    }

    async fn read_missing(self, pieces: &mut Pieces, total: usize) -> Result<(), Fault> {
        let (writer, replaces) = pieces.of;
        let missing = || StoreError::Corrupt("the end of a stream lacks a row".to_owned());

        for from in (pieces.count()..total).step_by(PAGE as usize) {
            let numbers = from..total.min(from + PAGE as usize);
            let keys = Vec::from_iter(numbers.map(|number| self.piece(writer, replaces, number)));

            for row in self.runtime.home_rows().get_many(&keys).await? {
                let body = row.and_then(|row| row.body).ok_or_else(missing)?;
                pieces.read.push(codec::unpack_row(&body, "a piece")?);
            }
        }
        Ok(())
    }
}
