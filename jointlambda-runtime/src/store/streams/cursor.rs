//! A place in a stream. A failover may lose the rows before it, and other rows may take their positions.
//!
//! So after a restart of the database, writers and followers check who has written the last row that they have passed. If that
//! row is gone or has another writer, it is lost. A writer then fails, so that its call begins again, and a follower reads from
//! the start.

use super::{Entry, StreamRows, page_after};
use crate::error::Fault;

/// How far a follower or a writer has come.
#[derive(Clone, Copy)]
pub(crate) struct Cursor {
    /// The first row that it has not passed.
    position: u32,
    previous: Previous,
    /// The table's count of restarts when the previous row was last checked. `None` if another follower has read that row.
    restarts: Option<u64>,
}

/// What a cursor knows of the row before it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Previous {
    /// There is none, or a follower has asked for a position that the stream may not have reached.
    Unknown,
    Exists,
    /// That also vouches for all earlier rows, because no execution continues once a row that it has passed is lost.
    WrittenBy(u64),
}

impl Cursor {
    pub(crate) fn at(rows: StreamRows<'_>, position: u32) -> Self {
        Cursor { position, previous: Previous::Unknown, restarts: Some(rows.restarts()) }
    }

    /// The place after a row that another follower has read.
    pub(crate) fn after(position: u32, writer: Option<u64>) -> Self {
        let previous = writer.map_or(Previous::Exists, Previous::WrittenBy);
        Cursor { position: position + 1, previous, restarts: None }
    }

    pub(crate) fn position(&self) -> u32 {
        self.position
    }

    /// Skips rows that exist.
    pub(crate) fn skip_to(&mut self, position: u32) {
        self.position = position;
        self.previous = if position == 0 { Previous::Unknown } else { Previous::Exists };
    }

    pub(super) fn pass(&mut self, writer: u64) {
        self.position += 1;
        self.previous = Previous::WrittenBy(writer);
    }

    pub(crate) fn needs_check(&self, rows: StreamRows<'_>) -> bool {
        self.restarts != Some(rows.restarts())
    }

    /// Returns whether the table still has the rows before it. Once it knows that, only a restart costs another request.
    pub(super) async fn check(&mut self, rows: StreamRows<'_>) -> Result<bool, Fault> {
        while self.needs_check(rows) {
            let restarts = rows.restarts();

            if self.previous != Previous::Unknown {
                let Some(row) = rows.log().get(self.position - 1).await? else { return Ok(false) };
                let found = Previous::WrittenBy(row.writer);
                if self.previous != Previous::Exists && self.previous != found {
                    return Ok(false);
                }
                self.previous = found;
            }

            self.restarts = Some(restarts);
        }
        Ok(true)
    }

    /// The rows that follow it. `None` if those before it are lost.
    pub(super) async fn page(
        &mut self,
        rows: StreamRows<'_>,
        last_time: usize,
    ) -> Result<Option<Vec<Entry>>, Fault> {
        while self.check(rows).await? {
            let page = rows.log().page(self.position, page_after(last_time)).await?;
            if !self.needs_check(rows) {
                return Ok(Some(page));
            }
        }
        Ok(None)
    }
}
