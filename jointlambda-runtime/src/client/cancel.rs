//! Cancels a run, of any version of the workflow.

use std::time::Duration;

use futures_util::future::BoxFuture;

use super::{Core, RunError, Status, record_of, status_of};
use crate::{
    backoff,
    commit::finish::Cleaner,
    dispatch::children::has_left_children,
    id::{DeploymentId, RowKey, RunId},
    recovery::{repair::Repair, stranded::Stranded},
    runtime::actor::Actor,
    store::{
        runs::Run,
        timers::{Timer, Timers},
    },
    upgrade::Mover,
    wire::record::{CANCEL, END, RunRecord},
};

/// How often a client checks whether another version has stopped a run.
const CHECK_EVERY: Duration = Duration::from_secs(1);

impl Core {
    pub(super) fn cancel<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<Status, RunError>> {
        Box::pin(async move {
            self.check_moved::<RunError>(run).await?;
            let (run, row, _) = self.latest(run).await?.ok_or_else(|| RunError::NoSuchRun(run.clone()))?;
            let mut record = record_of(&row)?;
            let actor = Actor::client_or_sweep(run.clone(), record.term);
            if row.slots.contains_key(&END) {
                if record.deployment == self.runtime.deployment && has_left_children(&self.runtime, &row) {
                    self.rows().mark_run(&actor, CANCEL, bytes::Bytes::new()).await?;
                    Repair::of(&self.runtime).close(&actor, &record, None).await?;
                }
                // The client that cancelled the run may have crashed before it deleted what the run had stored.
                Cleaner::of(&self.runtime).clear_ended(&actor, &row).await?;
                return Ok(status_of(&row)?);
            }
            // A migrated run continues in its original store.
            if record.deployment == DeploymentId::UNNUMBERED {
                record = self.of_this_deployment(record)?;
            }
            let (rows, key, started_at) = (self.rows(), RowKey::run(&run), record.term.started_at);
            let timers = Timers::of_deployment(rows, record.deployment);
            let check_at = |at| {
                timers.set(&key, Timer::RunCheck { started_at }, at, row.looked_at.unwrap_or(started_at))
            };
            // Sweeps look at a waiting run only once a day. If this client crashes right after it marks the run, a
            // sweep comes within a minute.
            let soon = rows.now().saturating_add(self.runtime.pause(0));
            check_at(row.check_at.map_or(soon, |at| at.min(soon))).await?;
            if !rows.may_cancel(&actor, &record).await? {
                return self.cancel_successor(Run::of(run, row.clone())?).await;
            }
            if !rows.mark_run(&actor, CANCEL, bytes::Bytes::new()).await? {
                return Err(RunError::NoSuchRun(run));
            }
            // From now on any sweep finishes the cancellation.
            check_at(rows.now()).await?;
            if record.deployment != self.runtime.deployment {
                return self.cancel_other_version(&actor, &record).await;
            }
            Repair::of(&self.runtime).stop(&actor, &record, None).await?;
            self.status_here(&run).await
        })
    }

    /// Cancels the run that a move makes. The mover may have crashed, so this helps it, or waits for a sweep.
    async fn cancel_successor(&self, old: Run) -> Result<Status, RunError> {
        let (mut left, next) = (Duration::from_millis(2 * self.runtime.pause(0)), old.actor.of.redriven());
        if let Ok(mover) = Mover::of(&self.runtime, &old).await {
            _ = mover.finish().await;
        }
        while self.rows().run(&next).await?.is_none() {
            left = left.checked_sub(CHECK_EVERY).ok_or(RunError::Moving)?;
            backoff::pause(CHECK_EVERY).await;
        }
        self.cancel(&next).await
    }

    /// Waits until the run's own version has stopped it, for the time of two sweeps. If nothing runs that version,
    /// this ends the run itself.
    async fn cancel_other_version(&self, actor: &Actor, record: &RunRecord) -> Result<Status, RunError> {
        let mut left = Duration::from_millis(2 * self.runtime.pause(0));
        loop {
            Stranded::of(&self.runtime).cancel(actor, record).await?;
            let status = self.status_here(&actor.run).await?;
            if status != Status::Cancelling || left.is_zero() {
                return Ok(status);
            }
            backoff::pause(CHECK_EVERY).await;
            left = left.saturating_sub(CHECK_EVERY);
        }
    }
}
