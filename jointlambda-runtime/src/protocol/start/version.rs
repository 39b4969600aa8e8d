//! Refuses to begin a run on a version that nothing would continue. Runs that exist are not affected, nor are the runs that they start.
//!
//! A client on a cloud also records here that it uses its version, so that no release prunes that version.

use std::{sync::PoisonError, time::Duration};

use bytes::Bytes;
use futures_util::future::{BoxFuture, join};
use tokio::time::{Instant, timeout};

use super::StartError;
use crate::{
    backend::{Invoked, SWEEPER},
    error::Fault,
    runtime::Runtime,
};

/// How long a process believes that its version is in service. Workers stop at once, and a database answers quickly.
const TRUSTS_WORKERS_FOR: Duration = Duration::from_millis(100);
/// The same for a cloud, whose reads are slow and billed.
const TRUSTS_FUNCTIONS_FOR: Duration = Duration::from_secs(10);

/// How often a process records that it uses its version.
const RECORDS_USE_EVERY: Duration = Duration::from_hours(24);
/// How long a start waits for that write.
const RECORDS_USE_WITHIN: Duration = Duration::from_secs(1);
/// How soon a start tries again if that write has failed.
const RECORDS_USE_AGAIN_AFTER: Duration = Duration::from_mins(10);

/// Checks that a new run would be continued: now, and after the next release.
pub(crate) async fn check_version(runtime: &Runtime) -> Result<(), StartError> {
    check_lock_files(runtime)?;

    if is_retired(runtime).await? {
        return Err(StartError::Retired { workflow: runtime.definition.name });
    }
    Ok(())
}

/// Whether this version was replaced, and its successors would not continue a new run.
pub(crate) async fn is_retired(runtime: &Runtime) -> Result<bool, Fault> {
    // Embedded clouds, and a command with workers of its own, run the functions in this process.
    if !runtime.options.keeps_runs || runtime.ended_before > 0 || runtime.options.own_runs.is_some() {
        return Ok(false);
    }

    let has_workers = runtime.cloud(runtime.definition.home)?.functions.has_backlog();
    if runtime.in_service.is_within(if has_workers { TRUSTS_WORKERS_FOR } else { TRUSTS_FUNCTIONS_FOR }) {
        return Ok(false);
    }

    let is_retired = match has_workers {
        true => is_replaced(runtime).await?,
        false => join(is_pruned(runtime), record_use(runtime)).await.0?,
    };
    if !is_retired {
        runtime.in_service.note();
    }
    Ok(is_retired)
}

/// The run's descendants must be able to migrate, too.
fn check_lock_files(runtime: &Runtime) -> Result<(), StartError> {
    if !runtime.options.keeps_runs {
        return Ok(());
    }

    let descendants = runtime.options.descendants(runtime.code.links.started());
    for definition in [runtime.definition].into_iter().chain(descendants.iter().map(|one| one.definition)) {
        if let Some(lock) = definition.lock.filter(|lock| !lock.has_source()) {
            return Err(StartError::Unrecorded { workflow: definition.name, path: lock.path });
        }
    }
    Ok(())
}

/// The last release may lack workers for a while, for example during a restart. Its runs then wait for them.
async fn is_replaced(runtime: &Runtime) -> Result<bool, Fault> {
    let rows = runtime.home_rows();
    let release = runtime.release_ids();

    if rows.has_workers(runtime.deployment).await? != Some(false)
        || rows.has_workers(release.any).await? != Some(true)
        || rows.has_workers(release.own).await? != Some(false)
    {
        return Ok(false);
    }

    match runtime.definition.lock {
        Some(lock) => Ok(rows.has_workers(runtime.continued_id(lock.hash())).await? != Some(true)),
        None => Ok(true),
    }
}

/// The mark comes before the removal, which may not happen, and a rollback deploys the functions again. So the platform decides.
async fn is_pruned(runtime: &Runtime) -> Result<bool, Fault> {
    if !runtime.home_rows().is_marked_as_pruned(runtime.deployment).await? {
        return Ok(false);
    }

    // An event without an envelope is one more sweep.
    let invoked = runtime.cloud(runtime.definition.home)?.functions.invoke(SWEEPER, Bytes::new()).await;
    Ok(matches!(invoked, Invoked::Denied(_)))
}

/// Records the use of this version, if that is due. A failure is only logged.
fn record_use(runtime: &Runtime) -> BoxFuture<'_, ()> {
    Box::pin(async move {
        let recorded_until = || runtime.use_recorded_until.lock().unwrap_or_else(PoisonError::into_inner);

        // Only one of several concurrent starts writes.
        let now = Instant::now();
        {
            let mut until = recorded_until();
            if !runtime.options.records_use || until.is_some_and(|until| now < until) {
                return;
            }
            *until = Some(now + RECORDS_USE_AGAIN_AFTER);
        }

        match timeout(RECORDS_USE_WITHIN, runtime.home_rows().mark_as_used(runtime.deployment)).await {
            Ok(Ok(())) => *recorded_until() = Some(now + RECORDS_USE_EVERY),
            Ok(Err(error)) => tracing::warn!(%error, "failed to record that this version is in use"),
            Err(_) => tracing::debug!("the table is slow to record that this version is in use"),
        }
    })
}
