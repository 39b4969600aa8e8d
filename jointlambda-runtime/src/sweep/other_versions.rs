//! Checks the runs of deployments without workers: moves them if it can, enforces their deadlines, finishes their
//! cancellations, and starts their cleanups.

use std::{slice, time::Duration};

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::moves::Takeover;
use crate::{
    backend::{Band, Row},
    commit::finish::Cleaner,
    error::{Fault, chain},
    id::{DeploymentId, RowKey},
    recovery::{cleanup::CleanupStarter, stranded::Stranded},
    runtime::Runtime,
    store::{
        runs::{Owner, Run, RunState},
        timers::Timers,
    },
};

impl Runtime {
    /// Checks the due runs of deployments without workers, of any workflow, for at most `time`.
    ///
    /// # Errors
    /// The run index cannot be read.
    pub fn sweep_other_versions(&self, time: Duration) -> BoxFuture<'_, Result<(), Fault>> {
        sweep(slice::from_ref(self), Instant::now() + time)
    }
}

pub(super) fn sweep(served: &[Runtime], until: Instant) -> BoxFuture<'_, Result<(), Fault>> {
    Box::pin(async move {
        let Some(first) = served.first() else { return Ok(()) };
        // A store that keeps no reports knows of no deployment without workers, and listing them may scan its index.
        if first.owner_of(DeploymentId::UNNUMBERED).await? == Owner::Unknown {
            return Ok(());
        }
        let all: Vec<_> = served.iter().flat_map(Runtime::family).collect();
        for deployment in first.home_rows().deployments().await? {
            let is_other =
                all.iter().all(|own| own.deployment != deployment) && deployment != DeploymentId::UNNUMBERED;
            if !is_other || first.owner_of(deployment).await? != Owner::Nobody {
                served.iter().for_each(|runtime| _ = runtime.unvisited().remove(&deployment));
                continue;
            }
            for runtime in served.iter().filter(|runtime| runtime.definition.lock.is_some()) {
                Box::pin(Takeover { runtime, deployment, until: Some(until) }.sweep()).await?;
            }
            for band in [Band::Young, Band::Old] {
                sweep_band(&all, deployment, band, until).await?;
            }
        }
        Ok(())
    })
}

async fn sweep_band(
    served: &[Runtime],
    deployment: DeploymentId,
    band: Band,
    until: Instant,
) -> Result<(), Fault> {
    let rows = served[0].home_rows();
    let mut scan = Timers::of_deployment(rows, deployment).scan(band, usize::MAX, Some(until));
    while let Some(keys) = scan.next_page().await? {
        for (key, row) in keys.iter().zip(rows.get_each(&keys).await?) {
            if let Err(fault) = async { check(served, key, &row?.unwrap_or_default(), until).await }.await {
                tracing::warn!(%key, fault = chain(&fault), "failed to check a run of another version");
            }
        }
    }
    Ok(())
}

async fn check(served: &[Runtime], key: &RowKey, row: &Row, until: Instant) -> Result<(), Fault> {
    let (Some(id), Some(_), Some(due_at)) = (key.as_run(), &row.body, row.check_at) else { return Ok(()) };
    let (runtime, rows) = (&served[0], served[0].home_rows());
    let (run, now) = (rows.resolve(Run::of(id, row)?).await?, rows.now());
    if run.state.end().is_none() && runtime.is_past(&run.record.term).await {
        return Stranded::of(runtime).expire(&run).await;
    }
    let starters = served.iter().filter_map(|runtime| CleanupStarter::of(runtime, &run));
    if let Some(starter) = starters.max_by_key(|starter| starter.is_of_its_workflow()) {
        rows.check_at(&run, rows.soon()).await?;
        Cleaner::of(runtime).clear_ended(&run).await?;
        return starter.advance(Some(until)).await;
    }
    // Workers of the release 54cf1f5 do not report. If there are any, they take their turn before this one.
    if now.saturating_sub(due_at) < 2 * runtime.pause(0) {
        return Ok(());
    }
    rows.check_at(&run, runtime.next_check(&run.record.term, now)).await?;
    match run.state {
        RunState::Cancelling { .. } => Stranded::of(runtime).cancel(&run).await,
        _ => {
            Cleaner::of(runtime).clear_ended(&run).await?;
            // Only its cleanup has kept it in the run index.
            let is_done = run.note.cleanup.is_some() && !runtime.options.is_exported;
            if is_done { Cleaner::of(runtime).leave_index(&run).await } else { Ok(()) }
        }
    }
}
