//! The end of a run.
//!
//! A run ends when its last step returns, or when a step fails for good. The end fills one slot of the run row, so the first end
//! counts and later ones change nothing. The objects that carried the run's large values are deleted afterwards.
//!
//! Objects stay until they expire if a cloud is lost for good between the end and that deletion. So do the objects of a late
//! branch whose event the platform drops after the end.

mod from_outside;

use futures_util::future::BoxFuture;
use jointlambda_providers::deployed::RUN_FAILED;
use tokio::time::timeout_at;

pub(crate) use self::from_outside::{
    delete_moved_objects, end_cancelled, end_moved, end_stranded, retire_moved,
};
use super::{execute::NOTED_AFTER_END, extensions};
use crate::{
    backend::{Arrived, Measured},
    error::{Cause, Fault},
    id::ObjectsOf,
    runtime::{Runtime, actor::Actor},
    store::{
        payload::Values,
        runs::{OnEnd, Run, RunState},
    },
    wire::envelope::{CloudSet, Ended, Ending},
};

/// Ends the run, unless it has ended before.
pub(crate) fn end_run<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    ending: Ending,
) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let timer = extensions::before_end(runtime, actor, &ending).await?;
        let answer = write_end(runtime, actor, &ending, timer).await?;
        extensions::on_end(runtime, actor, &ending, &answer).await?;

        // The run has ended before, perhaps differently. The earlier end decides what is deleted.
        if answer.gone || !answer.fresh {
            return tidy_if_over(runtime, actor, ending.objects_left()).await.map(drop);
        }

        report_end(runtime, actor, &ending.ended);
        delete_work(runtime, actor, ending.objects_left()).await
    })
}

/// Ends the run like [`end_run`], with an end that has the actor's stamp.
pub(crate) async fn end_now(
    runtime: &Runtime,
    actor: &Actor,
    ended: Ended,
    objects: CloudSet,
) -> Result<(), Fault> {
    end_run(runtime, actor, Ending::of(ended, objects, runtime.stamp(actor))).await
}

/// Fills the end's slot of the run row. The answer is `fresh` for the one end that counts.
async fn write_end(
    runtime: &Runtime,
    actor: &Actor,
    ending: &Ending,
    timer: OnEnd,
) -> Result<Arrived, Fault> {
    let rows = runtime.home_rows();

    rows.plan_removal(actor).await?;
    rows.list_if_failed(actor, &ending.ended).await?;
    rows.end_run(actor, ending, timer).await
}

/// Reads whether the run has ended, or does not exist.
pub(crate) async fn has_ended(runtime: &Runtime, actor: &Actor) -> Result<bool, Fault> {
    let state = runtime.home_rows().state_of(actor).await?;
    Ok(matches!(state, RunState::Gone) || state.end().is_some())
}

/// Returns whether the run is over, which means that it has ended, is being cancelled, or does not exist. An execution asks
/// this if it suspects that it is a duplicate.
///
/// If the run has returned a value, this also deletes the run's objects. The execution that ended the run may have crashed
/// before it deleted them, and the caller may have stored more of them since, on the clouds `objects`.
pub(crate) fn tidy_if_over<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    objects: CloudSet,
) -> BoxFuture<'a, Result<bool, Fault>> {
    Box::pin(async move {
        let state = runtime.home_rows().state_of(actor).await?;
        if matches!(state, RunState::Gone) {
            extensions::on_gone(runtime, actor, objects).await?;
        }

        let Some(end) = state.end() else { return Ok(!state.is_open()) };
        if matches!(end.ending.ended, Ended::Returned(_)) {
            delete_work(runtime, actor, end.ending.objects | objects).await?;
        }
        Ok(true)
    })
}

/// The last thing that an execution does. It returns the result that the platform gets.
///
/// A fault is dropped if the run is over, because the values that the event needs may rightly be gone by then. An execution
/// that may have outlived its run, such as the loser of a race, also deletes the objects that it has stored after the end.
pub(crate) async fn tidy_after_event(
    runtime: &Runtime,
    actor: &Actor,
    result: Result<(), Fault>,
) -> Result<(), Fault> {
    let stored = if actor.may_be_late { actor.stored() } else { CloudSet::NONE };

    match result {
        Err(ref fault) if tidy_after_fault(runtime, actor, fault, stored).await => Ok(()),
        Ok(()) if !stored.is_empty() => tidy_if_over(runtime, actor, stored).await.map(drop),
        result => result,
    }
}

/// Like [`tidy_if_over`], for an event that has failed. If the table does not respond, the run counts as open.
async fn tidy_after_fault(runtime: &Runtime, actor: &Actor, fault: &Fault, objects: CloudSet) -> bool {
    let is_over = tidy_if_over(runtime, actor, objects);

    // The platform must get the fault of a function in time. Otherwise the fault would count as an outage, and a function
    // that times out would never fail its run. Any other fault can wait for the table.
    match actor.ends.filter(|_| fault.cause() == Cause::Function) {
        Some(ends) => matches!(timeout_at(ends + NOTED_AFTER_END, is_over).await, Ok(Ok(true))),
        None => matches!(is_over.await, Ok(true)),
    }
}

/// Repeats what follows the end of a run, because the process that ended the run may have crashed.
pub(crate) fn finish_ended<'a>(runtime: &'a Runtime, run: &'a Run) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let Some(end) = run.state.end() else { return Ok(()) };
        extensions::after_end(runtime, run, EndedBy::EarlierWrite).await?;

        // A run stays in the run index until its cleanup has started.
        if run.awaits_cleanup() {
            return delete_work(runtime, &run.actor, end.ending.objects_left()).await;
        }
        retire(runtime, &run.actor, &end.ending).await
    })
}

/// Who has ended a run, for what [follows the end](extensions::after_end).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndedBy {
    /// The caller has just written the end that counts.
    ThisWrite,
    /// The end was in the run row already.
    EarlierWrite,
    /// The caller has ended a run whose code it does not have.
    OtherVersion,
}

/// Removes an ended run from the run index, so that no sweep scans it again, unless the run's cleanup has yet to start.
pub(crate) async fn leave_index(runtime: &Runtime, run: &Run) -> Result<(), Fault> {
    let Some(end) = run.state.end().filter(|_| !run.awaits_cleanup()) else { return Ok(()) };
    runtime.home_rows().leave_index(&run.actor, &end.ending).await
}

/// Deletes the objects of an ended run. A cancelled run then leaves the run index, which any other run has already left.
async fn retire(runtime: &Runtime, actor: &Actor, ending: &Ending) -> Result<(), Fault> {
    delete_work(runtime, actor, ending.objects_left()).await?;

    if ending.ended == Ended::Cancelled && !runtime.options.is_exported {
        runtime.home_rows().leave_index(actor, ending).await?;
    }
    Ok(())
}

/// Deletes the objects that carried values between the steps of a run. The run's result stays.
async fn delete_work(runtime: &Runtime, actor: &Actor, clouds: CloudSet) -> Result<(), Fault> {
    Values::of(runtime).delete(&actor.of, ObjectsOf::Work, clouds).await
}

/// Counts an end in the metrics, and logs a failure.
fn report_end(runtime: &Runtime, actor: &Actor, ended: &Ended) {
    let status = match ended {
        Ended::Returned(_) => "returned",
        Ended::Err(_) => "err",
        Ended::Failed(failure) => {
            // The cause is left out, because it may quote a value of the user.
            let workflow = runtime.definition.name;
            tracing::error!(workflow, run = %actor.run, at = failure.at, "{RUN_FAILED}");
            "failed"
        }
        Ended::Cancelled => "cancelled",
    };

    runtime.record(Measured::RunEnded { status });
}
