//! Makes a cancellation and a repair hold while a run of a series hands over to its successor.

use std::time::Duration;

use crate::client::{Core, Repair, RunError};
use crate::{
    backoff,
    edit::records::{self, Entry},
    error::{Fault, StoreError},
    id::RunId,
    store::{
        cell::Cell,
        runs::{Handover, Run},
        series::Member,
    },
};

/// How often a client checks whether a successor exists.
const CHECK_EVERY: Duration = Duration::from_millis(250);

impl Core {
    /// Keeps an open run from starting its successor. If it is too late for that, returns the successor, unless that has ended.
    pub(super) async fn stop_handover(&self, run: &Run) -> Result<Option<RunId>, RunError> {
        let rows = self.rows();
        let Some((series, mut member)) = Member::of(&run.record.key).filter(|_| run.is_open()) else {
            return Ok(None);
        };

        rows.check_by(run, rows.soon()).await?;
        if !rows.has_begun_handover(run).await? && rows.decide_handover(run, Handover::Cancelled).await? {
            return Ok(None);
        }

        let mut left = Duration::from_millis(2 * self.runtime.pause(0));
        loop {
            let successor = self.run_id(&member.next().key(series));
            let is_open = self.latest(&run.actor.run).await?.is_open();
            match rows.latest(&successor).await? {
                Some(next)
                    if next.has_ended() && !next.is_aborted() && rows.has_begun_handover(&next).await? =>
                {
                    member = member.next()
                }
                Some(next) => return Ok((!next.has_ended()).then_some(successor)),
                None if !is_open => return Ok(None),
                None => left = left.checked_sub(CHECK_EVERY).ok_or(RunError::HandingOver)?,
            }
            backoff::pause(CHECK_EVERY).await;
        }
    }

    /// The key and the record of an earlier run of the series that has had this repair, and has handed its state on.
    pub(super) async fn repaired_before_handover(
        &self,
        run: &Run,
        repair: &Repair,
    ) -> Result<Option<(String, Entry)>, Fault> {
        let Some(cell) = self.last_repaired(run, repair).await? else { return Ok(None) };
        let Some(key) = key_in(&cell, run)?.filter(|key| *key != run.record.key) else { return Ok(None) };

        let Some(earlier) = self.rows().latest(&self.run_id(&key)).await? else { return Ok(None) };
        if !self.rows().has_begun_handover(&earlier).await? {
            return Ok(None);
        }
        let entries = records::all(&self.runtime, &earlier.actor).await?;
        Ok(self.applied(&entries, repair).await?.map(|entry| (key, entry)))
    }

    /// Lets the later runs of a series find the one that is about to be repaired.
    pub(super) async fn note_repair(&self, run: &Run, repair: &Repair) -> Result<(), Fault> {
        let Some((_, member)) = Member::of(&run.record.key) else { return Ok(()) };

        // The same repair may be in flight in another process.
        for _ in 0..2 {
            let Some(cell) = self.last_repaired(run, repair).await? else { return Ok(()) };
            // No purge can delete a cell, so the value leaves out the key of the series.
            if key_in(&cell, run)?.as_ref() == Some(&run.record.key)
                || cell.swap_until(&member.key(""), run.expires_at).await?
            {
                return Ok(());
            }
        }
        Err(StoreError::Throttled.into())
    }

    /// The cell that names the run for which a repair was last tried. `None` outside of a series.
    async fn last_repaired(&self, run: &Run, repair: &Repair) -> Result<Option<Cell<'_>>, Fault> {
        let Some((series, _)) = Member::of(&run.record.key) else { return Ok(None) };
        let name = format!("repair\n{}\n{}\n{series}", repair.id(), self.runtime.definition.name);
        Cell::read(&self.runtime, &name).await.map(Some)
    }
}

/// The key of the run that such a cell names, in the series of `run`. The release 419de30 has stored the whole key.
fn key_in(cell: &Cell<'_>, run: &Run) -> Result<Option<String>, Fault> {
    let stored: String = cell.value()?;
    Ok(Member::of(&run.record.key)
        .zip(Member::of(&stored))
        .map(|((series, _), (_, member))| member.key(series)))
}
