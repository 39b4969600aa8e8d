//! The stalls of a run: a log of the failed requests that have kept it from continuing. Only people read it.
//!
//! A run without faults has no such row. The log decides nothing, so an entry may be lost, and a writer never tries twice.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{log, rows::Rows};
use crate::{
    codec,
    error::Fault,
    id::{Incarnation, RowKey},
    time::Timestamp,
    wire::envelope::Term,
};

/// How many of the newest entries a reader gets. Each function that waits in a run needs one of them.
const NEWEST: u32 = 16;
/// How long an entry stands for its repetitions.
const REPEATED_AFTER: Duration = Duration::from_secs(30);

/// An entry of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StallEntry {
    pub(crate) at: Timestamp,
    /// The function that could not be invoked, or whose event has failed.
    pub(crate) function: String,
    /// The name of each cloud that has failed, and a sentence that says how.
    pub(crate) causes: Vec<(String, String)>,
}

impl Rows<'_> {
    /// Appends an entry, unless the log has just got one like it.
    pub(crate) async fn add_stall(
        self,
        of: &Incarnation,
        term: &Term,
        entry: &StallEntry,
    ) -> Result<(), Fault> {
        let (length, newest) = self.stalls(of).await?;

        let is_repeated = newest.iter().any(|earlier| {
            earlier.function == entry.function
                && earlier.causes == entry.causes
                && entry.at.abs_diff(earlier.at) < REPEATED_AFTER.as_millis() as u64
        });
        if !is_repeated {
            self.create(&RowKey::stall(of, length), term, codec::pack_row(entry)).await?;
        }
        Ok(())
    }

    /// The length of the log, and its newest entries in order. This is one request if the log is empty.
    pub(crate) async fn stalls(self, of: &Incarnation) -> Result<(u32, Vec<StallEntry>), Fault> {
        let (length, _) = log::search_end(self, |position| RowKey::stall(of, position), 0).await?;
        if length == 0 {
            return Ok((0, Vec::new()));
        }

        let keys = Vec::from_iter(
            (length.saturating_sub(NEWEST)..length).map(|position| RowKey::stall(of, position)),
        );
        let bodies = self.get_many(&keys).await?.into_iter().filter_map(|row| row?.body);
        Ok((length, bodies.filter_map(|body| codec::unpack_row(&body, "a stall").ok()).collect()))
    }
}
