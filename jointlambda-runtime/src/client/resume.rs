//! Resumes a run that was started before.

use std::sync::PoisonError;

use super::{Core, RunError, StartError, Status, record_of, status_of};
use crate::{
    backend::Row,
    commit::finish::Cleaner,
    error::Fault,
    id::{DeploymentId, Digest, RunId},
    recovery::repair::Repair,
    runtime::actor::Actor,
    wire::{
        envelope::CloudSet,
        record::{CANCEL, END, RunRecord, SENT_AGAIN},
        unnumbered,
    },
};
use futures_util::future::BoxFuture;

impl Core {
    /// Resumes a run that was started before, from any machine, unless it has ended.
    pub(super) async fn start_again(
        &self,
        key: &str,
        run: RunId,
        (digest, encoded): (Digest, &[u8]),
        row: Row,
    ) -> Result<RunId, StartError> {
        let is_over = row.slots.contains_key(&END) || row.slots.contains_key(&CANCEL);
        let record = record_of(&row)?;
        let digest = match record.deployment {
            DeploymentId::UNNUMBERED => unnumbered::input_digest(encoded)?,
            _ => digest,
        };
        if record.input != digest {
            return Err(StartError::OtherInput { key: key.to_owned() });
        }
        let actor = Actor::client_or_sweep(run.clone(), record.term);
        if is_over {
            // The process that ended the run may have crashed before it deleted the stored values.
            Cleaner::of(&self.runtime).is_over(&actor, CloudSet::NONE).await?;
            return Ok(run);
        }
        let ours = self.runtime.deployment;
        if record.deployment != ours {
            // For example, a browser repeats its request during a release.
            if record.links.lock.is_some() || self.rows().has_workers(record.deployment).await? == Some(true)
            {
                return Ok(run);
            }
            return Err(StartError::OtherDeployment { key: key.to_owned(), theirs: record.deployment, ours });
        }
        self.send_again(&actor, &record, &row).await?;
        Ok(run)
    }

    pub(super) fn resume<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<Status, RunError>> {
        Box::pin(async move {
            self.check_moved::<RunError>(run).await?;
            let (run, row, _) = self.latest(run).await?.ok_or_else(|| RunError::NoSuchRun(run.clone()))?;
            let status = status_of(&row)?;
            if status == Status::Running {
                let record = self.of_this_deployment(record_of(&row)?)?;
                self.send_again(&Actor::client_or_sweep(run, record.term), &record, &row).await?;
            }
            Ok(status)
        })
    }

    /// Sends the open calls of a run again, because the client that started or redrove it may have crashed
    /// before it sent them. This happens only once for each run, because it starts the functions again each
    /// time. It happens once more if events were lost.
    pub(super) fn send_again<'a>(
        &'a self,
        actor: &'a Actor,
        record: &'a RunRecord,
        row: &'a Row,
    ) -> BoxFuture<'a, Result<(), Fault>> {
        Box::pin(async move {
            let is_of_before = actor.term.started_at <= self.runtime.ended_before;
            let lost_events = is_of_before
                && self.sent_again.lock().unwrap_or_else(PoisonError::into_inner).insert(actor.run.clone());
            if row.slots.contains_key(&SENT_AGAIN) && !lost_events || self.runtime.is_passive {
                return Ok(());
            }
            Repair::of(&self.runtime).resume(actor, record, None, None).await?.done?;
            self.rows().mark_run(actor, SENT_AGAIN, bytes::Bytes::new()).await.map(drop)
        })
    }
}
