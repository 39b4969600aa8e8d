//! Enforces the deadlines of runs whose deployment has no workers, and finishes their cancellations.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::PAGE;
use crate::{
    backend::{Band, Row},
    backoff::is_past,
    codec,
    commit::finish::Cleaner,
    error::{Fault, chain},
    id::{DeploymentId, RowKey},
    recovery::stranded::Stranded,
    runtime::{Runtime, actor::Actor},
    store::timers::{Timer, Timers},
    wire::record::{CANCEL, END, RunRecord},
};

impl Runtime {
    /// Looks after the due runs of deployments without workers, of any workflow, for at most `time`.
    ///
    /// # Errors
    /// The run index cannot be read.
    pub fn sweep_other_versions(&self, time: Duration) -> BoxFuture<'_, Result<(), Fault>> {
        Box::pin(async move {
            let (rows, until) = (self.home_rows(), Some(Instant::now() + time));
            let family = self.family();
            for deployment in rows.deployments().await? {
                let is_other = family.iter().all(|own| own.deployment != deployment)
                    && deployment != DeploymentId::UNNUMBERED;
                if is_other && rows.has_workers(deployment).await? == Some(false) {
                    if self.definition.lock.is_some() && !self.options.upgrades_manually {
                        Box::pin(super::moves::move_due(self, deployment, until)).await?;
                    }
                    for band in [Band::Young, Band::Old] {
                        sweep(self, deployment, band, until).await?;
                    }
                }
            }
            Ok(())
        })
    }
}

async fn sweep(
    runtime: &Runtime,
    deployment: DeploymentId,
    band: Band,
    until: Option<Instant>,
) -> Result<(), Fault> {
    let rows = runtime.home_rows();
    let timers = Timers::of_deployment(rows, deployment);
    let mut scan = timers.scan(band);
    while !is_past(until) {
        let keys = scan.next_page(PAGE).await?;
        if keys.is_empty() {
            break;
        }
        for (key, row) in keys.iter().zip(rows.get_many(&keys).await?) {
            if let Err(fault) = look_after(runtime, timers, key, &row.unwrap_or_default()).await {
                tracing::warn!(%key, fault = chain(&fault), "failed to check a run of another version");
            }
        }
    }
    Ok(())
}

async fn look_after(runtime: &Runtime, timers: Timers<'_>, key: &RowKey, row: &Row) -> Result<(), Fault> {
    let (Some(run), Some(body), Some(due_at)) = (key.as_run(), &row.body, row.check_at) else {
        return Ok(());
    };
    let record: RunRecord = codec::unpack_row(body, "a run row")?;
    let (actor, now) = (Actor::client_or_sweep(run, record.term), runtime.home_rows().now());
    let (has_ended, is_cancelled) = (row.slots.contains_key(&END), row.slots.contains_key(&CANCEL));
    if !has_ended && runtime.is_past(&record.term).await {
        return Stranded::of(runtime).expire(&actor, &record, is_cancelled).await;
    }
    // Workers of the release 54cf1f5 do not report. If there are any, they take their turn before this one.
    if now.saturating_sub(due_at) < 2 * runtime.pause(0) {
        return Ok(());
    }
    let started_at = record.term.started_at;
    let (next, looked_at) = (runtime.next_check(&record.term, now), row.looked_at.unwrap_or(started_at));
    timers.set(key, Timer::RunCheck { started_at }, next, looked_at).await?;
    match (has_ended, is_cancelled) {
        (true, _) => Cleaner::of(runtime).clear_ended(&actor, row).await,
        (false, true) => Stranded::of(runtime).cancel(&actor, &record).await,
        (false, false) => Ok(()),
    }
}
