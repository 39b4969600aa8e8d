//! The lists of the runs that have failed, have returned an `Err` or were cancelled, for tables whose scans are costly.
//!
//! Such a run gets one more row, with an entry in a part of the run index that no sweep reads. Each workflow has a part for each of
//! those ends, with the newest run first. The row comes before the end, so a crash loses none. Another end may still win, so
//! an entry only says where to look. The row expires with its run, and a purge takes it along.
//!
//! Earlier releases write no such rows. So readers trust the lists only after a [mark](Rows::mark_all_failures_listed).
//!
//! A note beside each end says that its writer keeps these lists, which tells a scan when earlier releases have stopped. Pruning
//! trusts the lists only for a deployment that has a mark of its own.

use futures_util::future::{BoxFuture, try_join_all};

use super::{rows::Rows, runs::Run};
use crate::{
    backend::{Band, Check, Entries, IndexPart, NewRow},
    backoff::CONCURRENCY,
    codec,
    error::Fault,
    id::{DeploymentId, RowKey, RunId},
    runtime::actor::Actor,
    time::Timestamp,
    wire::envelope::Ended,
};

/// The letters of the ends that are listed, as in [`Search::ends`](crate::backend::Search::ends).
pub(crate) const LISTED_ENDS: &str = "efx";
/// An entry has this time minus the start of its run, because the index is read from the earliest time on.
const LATEST: Timestamp = 9_999_999_999_999;

/// A run that has probably not succeeded.
pub(crate) struct ListedFailure {
    /// When its key was started, before any move or redrive.
    pub(crate) started_at: Timestamp,
    pub(crate) deployment: DeploymentId,
    pub(crate) run: RunId,
    key: RowKey,
}

impl ListedFailure {
    /// Whether this is the entry of a run, and of the end that counts.
    pub(crate) fn is_of(&self, run: &Run) -> bool {
        key_of(run).is_some_and(|(_, key)| key == self.key)
    }
}

/// A page of failures, the newest first.
pub(crate) struct Failures {
    pub(crate) found: Vec<ListedFailure>,
    /// The latest start that the next page may have. `None` on the last page.
    pub(crate) next: Option<Timestamp>,
}

impl<'r> Rows<'r> {
    pub(crate) fn lists_failures(self) -> bool {
        self.table.has_costly_scans()
    }

    /// Lists the actor's run, unless it is about to end with a value.
    pub(crate) async fn list_if_failed(self, actor: &'r Actor, ended: &Ended) -> Result<(), Fault> {
        match letter_of(ended).filter(|_| self.lists_failures()) {
            Some(end) => self.list_before_end(actor, end).await,
            None => Ok(()),
        }
    }

    /// Lists those of some ended runs that lack their rows. A run that is not of `workflow` is listed for all workflows.
    pub(crate) async fn list_missing(self, workflow: &str, runs: &[&Run]) -> Result<(), Fault> {
        for runs in runs.chunks(CONCURRENCY) {
            let failed = Vec::from_iter(runs.iter().filter_map(|run| Some((*run, key_of(run)?))));
            let keys = Vec::from_iter(failed.iter().map(|(_, (_, key))| key.clone()));
            let rows = self.get_many(&keys).await?;

            let missing = failed.iter().zip(rows).filter(|(_, row)| row.is_none());
            let writes = missing.map(|((run, (end, _)), _)| self.list(workflow, run, *end));
            try_join_all(Vec::from_iter(writes)).await?;
        }
        Ok(())
    }

    /// Reads roughly `about` failures of a workflow that have one of some ends, and started at `latest` or before. A few may
    /// be of other workflows.
    pub(crate) async fn failures(
        self,
        workflow: &str,
        ends: &str,
        latest: Timestamp,
        about: usize,
    ) -> Result<Failures, Fault> {
        let parts = ends.chars().map(|end| part_of(workflow, end)).chain([part_of_any_workflow()]);
        let pages = parts.map(|part| self.entries(part, LATEST.saturating_sub(latest), about));
        let Entries { found, next } = Entries::merged(try_join_all(Vec::from_iter(pages)).await?);

        let found = found.into_iter().filter_map(|(at, key)| {
            let (deployment, run) = key.as_failure()?;
            Some(ListedFailure { started_at: LATEST.saturating_sub(at), deployment, run, key })
        });
        Ok(Failures { found: found.collect(), next: next.map(|at| LATEST.saturating_sub(at)) })
    }

    /// Records that the lists have every failure of a workflow, and that no earlier release ends its runs any more.
    pub(crate) async fn mark_all_failures_listed(self, workflow: &str) -> Result<(), Fault> {
        self.mark_for_ever(&RowKey::all_failures_listed(workflow), codec::pack_row(&self.now())).await
    }

    pub(crate) async fn are_all_failures_listed(self, workflow: &str) -> Result<bool, Fault> {
        Ok(self.lists_failures() && self.get(&RowKey::all_failures_listed(workflow)).await?.is_some())
    }

    /// Records that the functions of a deployment of a workflow list their failures.
    pub(crate) async fn mark_as_listing(self, deployment: DeploymentId, workflow: &str) -> Result<(), Fault> {
        self.mark_for_ever(&RowKey::lists_failures(deployment), codec::pack_row(&workflow)).await
    }

    /// The workflow of a deployment that has this mark.
    pub(crate) async fn workflow_if_listing(self, deployment: DeploymentId) -> Result<Option<String>, Fault> {
        let body = self.get(&RowKey::lists_failures(deployment)).await?.and_then(|row| row.body);
        body.map(|body| codec::unpack_row(&body, "the mark of a deployment")).transpose()
    }

    /// Records that an earlier release has had runs of a deployment. Its clients leave no [marks of use](super::uses).
    pub(crate) async fn mark_as_of_earlier_release(self, deployment: DeploymentId) -> Result<(), Fault> {
        self.mark_for_ever(&RowKey::of_earlier_release(deployment), codec::pack_row(&())).await
    }

    pub(crate) async fn is_of_earlier_release(self, deployment: DeploymentId) -> Result<bool, Fault> {
        Ok(self.get(&RowKey::of_earlier_release(deployment)).await?.is_some())
    }

    fn list_before_end(self, actor: &'r Actor, end: char) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let listed = match self.run_of(actor).await {
                Ok(Some(run)) if run.state.end().is_none() => {
                    self.list(self.runtime.definition.name, &run, end).await
                }
                other => other.map(drop),
            };

            // No list could show a run whose rows cannot be read, and such a run must still end.
            listed.or_else(|fault| if is_unreadable(&fault) { Ok(()) } else { Err(fault) })
        })
    }

    async fn list(self, workflow: &str, run: &Run, end: char) -> Result<(), Fault> {
        let part = match self.is_of(workflow, run).await? {
            true => part_of(workflow, end),
            false => part_of_any_workflow(),
        };
        let check = Check { part, at: LATEST.saturating_sub(self.first_start(run).await?) };

        let key = RowKey::failure(&run.actor.of, end, run.record.deployment, &run.actor.run);
        let body = codec::pack_row(&());
        let row = NewRow { body, check: Some(check), expires_at: run.expires_at, run: None };
        self.insert(&key, row, &[]).await.map(drop)
    }
}

fn is_unreadable(fault: &Fault) -> bool {
    fault.is_damage() || matches!(fault, Fault::Foreign(_))
}

/// The letter of a run's end and the key of its row, if it belongs in a list.
fn key_of(run: &Run) -> Option<(char, RowKey)> {
    let end = letter_of(run.state.ended().filter(|_| run.has_ended())?)?;
    Some((end, RowKey::failure(&run.actor.of, end, run.record.deployment, &run.actor.run)))
}

fn letter_of(ended: &Ended) -> Option<char> {
    match ended {
        Ended::Returned(_) => None,
        Ended::Err(_) => Some('e'),
        Ended::Failed(_) => Some('f'),
        Ended::Cancelled => Some('x'),
    }
}

/// Sweeps of all releases read [`Band::Ended`] only under the id of their own deployment.
fn part_of(workflow: &str, end: char) -> IndexPart {
    IndexPart { deployment: DeploymentId::of_failures(&format!("{workflow}\0{end}")), band: Band::Ended }
}

/// The part for a run that the sweep of another workflow has ended. Rows do not name their workflow.
fn part_of_any_workflow() -> IndexPart {
    part_of("", '*')
}
