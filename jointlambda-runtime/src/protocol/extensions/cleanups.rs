//! Cleanups, which undo the effects of a run that has ended without a value. `recovery/cleanup.rs` starts them.
//!
//! In a workflow with compensations, each call reads the run row before its function begins, and begins only if the run is open.
//! The context of each descendant names such a run, so the descendant's calls read that row too. So no call depends on a
//! cancellation that is still on its way.

use super::{delivery::sweepers::SweeperOf, related_runs};
use crate::{
    error::{Fault, chain},
    id::RowKey,
    runtime::{Runtime, actor::Actor},
    store::runs::{Run, Stage},
    time::DAY_MS,
    wire::envelope::{Ended, Ending, Task},
};

/// How long a cleanup run that has failed waits for an operator.
const FAILED_KEPT_FOR_MS: u64 = 365 * DAY_MS;

/// Reads whether a call must not begin, because the cleanup of its run or of an ancestor may no longer wait for it.
pub(crate) async fn is_too_late_to_undo(runtime: &Runtime, actor: &Actor) -> Result<bool, Fault> {
    let own = runtime.code.links.has_compensations().then_some(&actor.run);

    for run in own.into_iter().chain(actor.term.context.undone_by()) {
        if runtime.home_rows().latest(run).await?.is_none_or(|run| !run.is_open()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Has a sweep scan a run soon if this end calls for a cleanup. The next scan of a run that has waited may be a day away.
pub(super) async fn advance_timer_if_aborted(
    runtime: &Runtime,
    actor: &Actor,
    ending: &Ending,
) -> Result<(), Fault> {
    if runtime.code.links.cleanup.is_some()
        && !matches!(ending.ended, Ended::Returned(_))
        && let Some(run) = related_runs::read_unless_damaged(runtime, actor).await?
    {
        let rows = runtime.home_rows();
        rows.check_by(&run, rows.soon()).await?;
    }
    Ok(())
}

/// Has a sweeper start the cleanup of a run, if the cleanup is due and nobody has begun it.
pub(super) async fn ask_sweeper_to_start(runtime: &Runtime, run: &Run) -> Result<(), Fault> {
    if !run.awaits_cleanup() || run.stage != Stage::NotStopped {
        return Ok(());
    }
    let rows = runtime.home_rows();

    // Events of a run that is past its deadline are dropped.
    if runtime.owns(run) && !runtime.is_passive && !runtime.is_past(&run.record.term).await {
        rows.check_by(run, rows.soon()).await?;
        if SweeperOf::own(runtime).send(&run.actor, Vec::new(), Task::Attend).await {
            return Ok(());
        }
    }

    rows.check_by(run, rows.now()).await
}

/// Keeps a cleanup run that has failed beyond its retention, because `doctor` would otherwise pass although nothing was undone.
/// Only a database can do that: on the clouds, it would take a scan of the whole table, which functions may not make.
pub(super) async fn keep_if_failed(runtime: &Runtime, run: &Run) {
    let rows = runtime.home_rows();
    if !run.is_failed_cleanup() || !rows.removes_early() {
        return;
    }

    let until = run.ended_at().unwrap_or_else(|| rows.now()).saturating_add(FAILED_KEPT_FOR_MS);
    let keep = async {
        // The key leads through all earlier runs, if this one is a redrive.
        let history = rows.history(&run.actor.run).await?;
        let of_run = |run: &Run| [RowKey::prefix(&run.actor.of), RowKey::run(&run.actor.run).to_string()];
        rows.extend(&Vec::from_iter(history.iter().flat_map(of_run)), until).await
    };
    if let Err(fault) = Box::pin(keep).await {
        tracing::warn!(run = %run.actor.run, fault = chain(&fault), "failed to keep a failed cleanup run beyond its retention");
    }
}
