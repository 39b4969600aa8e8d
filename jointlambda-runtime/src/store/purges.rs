//! The requests that purge a run from a table which cannot find the run's rows by their prefix.
//!
//! A purge first writes a row that says that it has begun, and removes that row after the rows of the steps. A repeated purge
//! that finds the row scans, because the remaining commits may have gaps.

use super::rows::Rows;
use crate::{backoff, codec, error::Fault, id::RowKey, runtime::actor::Actor};

impl Rows<'_> {
    /// Whether a purge reads the whole table unless it is given the keys.
    pub(crate) fn scans_to_purge(self) -> bool {
        self.table.scans_to_purge()
    }

    /// Scans the table once for the rows of several runs.
    pub(crate) async fn find_rows(self, runs: &[&Actor]) -> Result<Vec<Vec<RowKey>>, Fault> {
        let prefixes = Vec::from_iter(runs.iter().map(|actor| RowKey::prefix(&actor.of)));
        Ok(backoff::store(|| self.table.find_rows(&prefixes)).await?)
    }

    /// Records that a run may have rows to which no commit leads, so that only a scan finds them all. That is so once a purge has
    /// begun, and if an execution has stored an output in vain.
    pub(crate) async fn note_stray_rows(self, actor: &Actor) -> Result<(), Fault> {
        self.create(&RowKey::strays(&actor.of), &actor.term, codec::pack_row(&())).await.map(drop)
    }

    pub(crate) async fn may_have_stray_rows(self, actor: &Actor) -> Result<bool, Fault> {
        Ok(self.get(&RowKey::strays(&actor.of)).await?.is_some_and(|row| row.body.is_some()))
    }

    /// Purges these rows of a run, then the record of [`note_stray_rows`](Self::note_stray_rows), and then the run row.
    pub(crate) async fn purge_rows(self, actor: &Actor, keys: &[RowKey]) -> Result<(), Fault> {
        let last = RowKey::strays(&actor.of);
        let mut keys = Vec::from_iter(keys.iter().filter(|key| **key != last).cloned());
        keys.push(last);

        Ok(backoff::store(|| self.table.purge_rows(&actor.run, actor.term.started_at, &keys)).await?)
    }
}
