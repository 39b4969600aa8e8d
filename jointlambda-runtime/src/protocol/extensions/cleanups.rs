//! Cleanups, which undo the effects of a run that has ended without a value. `recovery/cleanup.rs` starts them.

use super::{delivery::sweepers::SweeperOf, related_runs};
use crate::{
    error::Fault,
    runtime::{Runtime, actor::Actor},
    store::runs::{Run, Stage},
    wire::envelope::{Ended, Ending, Task},
};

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
