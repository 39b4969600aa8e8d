//! The ends that no step of the run causes: a cancellation, a move, and the failure of a run that has no workers.
//!
//! No event would repeat such an end after a crash. So the run keeps its timer until all that follows the end is done.

use futures_util::future::BoxFuture;

use super::{EndedBy, delete_work, end_run, finish_ended, report_end, retire, write_end};
use crate::{
    backend::Measured,
    error::Fault,
    protocol::extensions,
    runtime::{Runtime, actor::Actor},
    store::runs::{OnEnd, Run},
    wire::envelope::{CloudSet, Ended, Ending, Failure},
};

/// Ends a run as cancelled, unless it has ended before.
pub(crate) fn end_cancelled<'a>(runtime: &'a Runtime, run: &'a Run) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let actor = &run.actor;
        let ending = Ending::of(Ended::Cancelled, run.record.objects, runtime.stamp(actor));

        if write_end(runtime, actor, &ending, OnEnd::KeepTimer).await?.fresh {
            report_end(runtime, actor, &ending.ended);
            if stands_alone(run) && !runtime.code.links.holds_series {
                return retire(runtime, actor, &ending).await;
            }
        }

        let Some(ended) = runtime.home_rows().run_of(actor).await? else { return Ok(()) };
        let asked = extensions::on_cancellation(runtime, &ended).await;
        asked.and(finish_ended(runtime, &ended).await)
    })
}

/// Fails a run of any workflow that has no workers. If the run has a parent or a cleanup, the next sweep comes back to it.
pub(crate) async fn end_stranded(runtime: &Runtime, run: &Run, failure: Failure) -> Result<(), Fault> {
    let actor = &run.actor;
    let ending = Ending::of(Ended::Failed(failure), run.record.objects, runtime.stamp(actor));
    if stands_alone(run) {
        return end_run(runtime, actor, ending).await;
    }

    if write_end(runtime, actor, &ending, OnEnd::KeepTimer).await?.fresh {
        report_end(runtime, actor, &ending.ended);
    }
    extensions::after_end(runtime, run, EndedBy::OtherVersion).await?;

    let rows = runtime.home_rows();
    rows.check_at(run, rows.now()).await
}

/// Ends a run that another run continues, unless it has ended otherwise. Returns whether the run has moved.
///
/// Nothing follows such an end, because the new run inherits the parent, the series and the cleanup.
pub(crate) async fn end_moved(runtime: &Runtime, actor: &Actor) -> Result<bool, Fault> {
    let rows = runtime.home_rows();

    if rows.end_run(actor, &ending_of_move(runtime, actor), OnEnd::KeepTimer).await?.fresh {
        runtime.record(Measured::RunEnded { status: "moved" });
        return Ok(true);
    }
    Ok(rows.state_of(actor).await?.is_move())
}

/// Takes a run that has moved out of the run index, once the new run exists.
pub(crate) async fn retire_moved(runtime: &Runtime, actor: &Actor) -> Result<(), Fault> {
    retire(runtime, actor, &ending_of_move(runtime, actor)).await
}

/// Deletes the objects of a run that another run continues. If a branch has ended with an `Err`, the objects are kept,
/// because a later redrive needs the arguments of that branch's call.
pub(crate) async fn delete_moved_objects(
    runtime: &Runtime,
    old: &Run,
    has_failed_branch: bool,
) -> Result<(), Fault> {
    let stores = if has_failed_branch { CloudSet::NONE } else { runtime.stores_of(old.record.deployment) };
    delete_work(runtime, &old.actor, stores).await
}

fn ending_of_move(runtime: &Runtime, actor: &Actor) -> Ending {
    Ending::of(Ended::Cancelled, CloudSet::NONE, runtime.stamp(actor))
}

/// Whether a run has neither a parent nor a cleanup.
fn stands_alone(run: &Run) -> bool {
    run.record.relations.parent.is_none() && run.note.cleanup.is_none()
}
