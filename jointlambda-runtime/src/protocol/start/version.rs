//! Refuses to begin a run on a version that nothing would continue. Runs that exist are not affected, nor are the runs that they start.
//!
//! A client on a cloud also records here that it uses its version, so that no release prunes that version.
//!
//! - On PostgreSQL, each worker that starts makes its version the *last release*. If that release has no workers for two minutes,
//!   a version with workers takes its place. A version without workers starts runs only if it is the last release, or if workers
//!   report that they migrate all its runs.
//! - On a cloud, the check before a prune leaves a lasting row for the version. A client that finds the row invokes its own
//!   sweeper, and refuses if the platform denies that. So a rollback need not remove the row.
//!
//! A version can still be retired just after a start. That run is stranded like any other open run of its version.
//!
//! A service or the CLI records its use with its first start, redrive or fork, and then every 24 hours. Functions, sweepers and
//! workers leave no such mark.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join};
use parking_lot::Mutex;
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
/// How often it also records the second.
const RECORDS_SECOND_EVERY: Duration = Duration::from_mins(1);
/// How long a start waits for these writes.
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
    if runs_own_functions(runtime) {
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

/// Like [`is_retired`], for a preview, which does not count as a use of this version.
pub(crate) async fn peek_retired(runtime: &Runtime) -> Result<bool, Fault> {
    match runtime.cloud(runtime.definition.home)?.functions.has_backlog() {
        _ if runs_own_functions(runtime) => Ok(false),
        true => is_replaced(runtime).await,
        false => is_pruned(runtime).await,
    }
}

/// Embedded clouds, and a command with workers of its own, run the functions in this process.
fn runs_own_functions(runtime: &Runtime) -> bool {
    !runtime.options.keeps_runs || runtime.ended_before > 0 || runtime.options.own_runs.is_some()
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
        if runtime.options.records_use {
            join(record_day(runtime), record_second(runtime)).await;
        }
    })
}

async fn record_day(runtime: &Runtime) {
    let now = Instant::now();
    if !take_turn(&runtime.use_recorded_until, now, RECORDS_USE_AGAIN_AFTER) {
        return;
    }

    match timeout(RECORDS_USE_WITHIN, runtime.home_rows().mark_as_used(runtime.deployment)).await {
        Ok(Ok(())) => *runtime.use_recorded_until.lock() = Some(now + RECORDS_USE_EVERY),
        Ok(Err(error)) => tracing::warn!(%error, "failed to record that this version is in use"),
        Err(_) => tracing::debug!("the table is slow to record that this version is in use"),
    }
}

/// On tables that pruning does not scan, only this tells whether a version was used after its replacement.
async fn record_second(runtime: &Runtime) {
    let rows = runtime.home_rows();
    if !rows.lists_failures()
        || !take_turn(&runtime.second_recorded_until, Instant::now(), RECORDS_SECOND_EVERY)
    {
        return;
    }

    let marked = timeout(RECORDS_USE_WITHIN, rows.mark_second_as_used(runtime.deployment)).await;
    if !matches!(marked, Ok(Ok(()))) {
        tracing::debug!("failed to record when this version was last used");
    }
}

/// Returns whether a write is due, and postpones the next one. So only one of several concurrent starts writes.
fn take_turn(due_at: &Mutex<Option<Instant>>, now: Instant, pause: Duration) -> bool {
    let mut due_at = due_at.lock();
    let is_due = due_at.is_none_or(|at| now >= at);
    if is_due {
        *due_at = Some(now + pause);
    }
    is_due
}
