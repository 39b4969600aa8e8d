//! The end of a run: records one end in the run row, and then deletes what was stored for the run.

use futures_util::future::BoxFuture;
use jointlambda_providers::{Storage, deployed::RUN_FAILED};
use tokio::time::{Instant, timeout_at};

use crate::{
    backend::Measured,
    error::{Cause, Fault},
    id::{ObjectsOf, RowKey},
    protocol::{execute::NOTED_AFTER_END, extensions::delivery::sweepers::SweeperOf},
    runtime::{Runtime, actor::Actor},
    store::{
        payload::Values,
        rows::Rows,
        runs::{OnEnd, Run, RunState, Stage},
        series::Hold,
    },
    wire::envelope::{CloudSet, Ended, Ending, Failure, Task},
};

/// Log filters name this target, so it does not follow the path of the module.
const LOG_TARGET: &str = "jointlambda_runtime::commit::finish";

/// Ends runs, and deletes what was stored for them.
#[derive(Clone, Copy)]
pub(crate) struct Cleaner<'r> {
    runtime: &'r Runtime,
    rows: Rows<'r>,
    values: Values<'r>,
}

impl<'r> Cleaner<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Cleaner { runtime, rows: runtime.home_rows(), values: Values::of(runtime) }
    }

    /// Whether the run has ended, is being cancelled, or does not exist. Callers ask only if they suspect a
    /// duplicate. If the run has returned a value, this also deletes its objects: the execution that ended it
    /// may have crashed before it did so, and a late execution may have stored more, on the clouds `objects`.
    pub(crate) fn is_over(self, actor: &'r Actor, objects: CloudSet) -> BoxFuture<'r, Result<bool, Fault>> {
        Box::pin(async move {
            let state = self.rows.state_of(actor).await?;
            if matches!(state, RunState::Gone) {
                self.values.delete(&actor.of, ObjectsOf::Run, objects).await?;
            }
            let Some(end) = state.end().map(|end| &end.ending) else { return Ok(!state.is_open()) };
            if matches!(end.ended, Ended::Returned(_)) {
                self.values.delete(&actor.of, ObjectsOf::Work, end.objects | objects).await?;
            }
            Ok(true)
        })
    }

    /// Whether the run was cancelled or removed while the actor's process was frozen or cut off. Only where workers report can
    /// another version end a run without fencing its calls: see `recovery/stranded.rs`.
    pub(crate) async fn has_missed_cancellation(self, actor: &Actor) -> Result<bool, Fault> {
        if !matches!(self.runtime.here().provider.row().storage, Storage::Database) || !actor.is_stale() {
            return Ok(false);
        }
        let asked_at = Instant::now();
        let state = Box::pin(self.rows.state_of(actor)).await?;
        let is_cancelled = state.is_cancelled() || matches!(state, RunState::Gone);
        actor.confirm((!is_cancelled).then_some(asked_at));
        Ok(is_cancelled)
    }

    /// Whether a call must not begin, because the cleanup of its run or of an ancestor may no longer wait for it.
    pub(crate) async fn is_too_late_to_undo(self, actor: &Actor) -> Result<bool, Fault> {
        let own = self.runtime.code.links.has_compensations().then_some(&actor.run);
        for run in own.into_iter().chain(actor.term.context.undone_by()) {
            if self.rows.latest(run).await?.is_none_or(|run| !run.is_open()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the run has ended, or does not exist.
    pub(crate) async fn has_ended(self, actor: &Actor) -> Result<bool, Fault> {
        let state = self.rows.state_of(actor).await?;
        Ok(matches!(state, RunState::Gone) || state.end().is_some())
    }

    /// Ignores the error of an event if its run has ended: nothing that the event needs has to exist any
    /// more. An execution that may be late without being a duplicate also checks whether it stored objects after
    /// the end. Those are deleted.
    pub(crate) async fn unless_ended(self, actor: &Actor, done: Result<(), Fault>) -> Result<(), Fault> {
        let stored = if actor.may_be_late { actor.stored() } else { CloudSet::NONE };
        match done {
            Err(ref fault) if self.is_over_after(fault, actor, stored).await => Ok(()),
            Ok(()) if !stored.is_empty() => self.is_over(actor, stored).await.map(drop),
            done => done,
        }
    }

    /// Whether the run of a failed event is known to be over. The platform must get the fault of a function in time, or it
    /// counts as an outage, and a function that times out never fails its run. Any other fault can wait for the table.
    async fn is_over_after(self, fault: &Fault, actor: &Actor, objects: CloudSet) -> bool {
        let is_over = self.is_over(actor, objects);
        match actor.ends.filter(|_| fault.cause() == Cause::Function) {
            Some(ends) => matches!(timeout_at(ends + NOTED_AFTER_END, is_over).await, Ok(Ok(true))),
            None => matches!(is_over.await, Ok(true)),
        }
    }

    /// Ends the run, and deletes what was stored for it. The first end counts.
    pub(crate) async fn end(self, actor: &Actor, ended: Ended, objects: CloudSet) -> Result<(), Fault> {
        self.end_as(actor, Ending::of(ended, objects, self.runtime.stamp(actor))).await
    }

    /// Ends the run like [`end`](Self::end), with an end that was committed before.
    pub(crate) fn end_as(self, actor: &'r Actor, arrived: Ending) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            // A run keeps its timer until it is exported, its parent knows, its hold is recorded, and its cleanup has started.
            // A late execution with a value must not take the timer from a run that has ended otherwise.
            let (is_exported, links) = (self.runtime.options.is_exported, &self.runtime.code.links);
            let is_related = links.is_child || links.holds_series || self.runtime.may_have_cleanup();
            if links.cleanup.is_some()
                && !matches!(arrived.ended, Ended::Returned(_))
                && let Some(run) = self.readable(actor).await?
            {
                // The next check of a run that has waited may be a day away.
                self.rows.check_by(&run, self.rows.soon()).await?;
            }
            let then = if is_exported || is_related { OnEnd::KeepTimer } else { OnEnd::CancelTimer };
            self.rows.plan_removal(actor).await?;
            let answer = self.rows.end_run(actor, &arrived, then).await?;
            if is_related && let Some(run) = self.readable(actor).await? {
                self.notify_parent(&run).await?;
                Hold::record(self.runtime, &run).await?;
                // The walk of a cleanup arrives here again.
                if answer.fresh {
                    self.ask_for_cleanup(&run).await?;
                }
                if !is_exported {
                    self.leave_index(&run).await?;
                }
            } else if is_related && !links.is_child && !is_exported {
                self.rows.leave_index(actor, &arrived).await?;
            }
            if answer.gone || !answer.fresh {
                // The run has ended before, perhaps differently. That end decides what is deleted.
                return self.is_over(actor, arrived.objects_left()).await.map(drop);
            }
            self.record(actor, &arrived.ended);
            self.values.delete(&actor.of, ObjectsOf::Work, arrived.objects_left()).await
        })
    }

    /// Ends a run as cancelled, unless it has ended before. No event is left that would notify its parent, so
    /// the run stays in the run index until this is done.
    pub(crate) fn end_cancelled(self, run: &'r Run) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let Run { actor, record, .. } = run;
            let ending = Ending::of(Ended::Cancelled, record.objects, self.runtime.stamp(actor));
            self.rows.plan_removal(actor).await?;
            if self.rows.end_run(actor, &ending, OnEnd::KeepTimer).await?.fresh {
                self.record(actor, &ending.ended);
                let may_hold = self.runtime.code.links.holds_series;
                if record.relations.parent.is_none() && run.note.cleanup.is_none() && !may_hold {
                    return self.clear(actor, &ending).await;
                }
            }
            match self.rows.run_of(actor).await? {
                Some(ended) => self.ask_for_cleanup(&ended).await.and(self.clear_ended(&ended).await),
                None => Ok(()),
            }
        })
    }

    /// Fails a run of any workflow that has no workers. If it has a parent or a cleanup, the next sweep comes back to it.
    pub(crate) async fn end_stranded(self, run: &Run, failure: Failure) -> Result<(), Fault> {
        let Run { actor, record, .. } = run;
        let ending = Ending::of(Ended::Failed(failure), record.objects, self.runtime.stamp(actor));
        if run.note.cleanup.is_none() && record.relations.parent.is_none() {
            return self.end_as(actor, ending).await;
        }
        self.rows.plan_removal(actor).await?;
        if self.rows.end_run(actor, &ending, OnEnd::KeepTimer).await?.fresh {
            self.record(actor, &ending.ended);
        }
        self.notify_parent(run).await?;
        self.rows.check_at(run, self.rows.now()).await
    }

    /// Has a sweeper start the cleanup of a run, if that is due and nobody has begun.
    async fn ask_for_cleanup(self, run: &Run) -> Result<(), Fault> {
        if !run.awaits_cleanup() || run.stage != Stage::NotStopped {
            return Ok(());
        }
        // Events of a run that is past its deadline are dropped.
        let runtime = self.runtime;
        if runtime.owns(run) && !runtime.is_passive && !runtime.is_past(&run.record.term).await {
            self.rows.check_by(run, self.rows.soon()).await?;
            if SweeperOf::own(runtime).send(&run.actor, Vec::new(), Task::Attend).await {
                return Ok(());
            }
        }
        self.rows.check_by(run, self.rows.now()).await
    }

    /// Ends a run that another one continues, unless it has ended otherwise. Its parent hears nothing. Returns whether
    /// it has moved.
    pub(crate) async fn end_moved(self, actor: &Actor) -> Result<bool, Fault> {
        if self.rows.end_run(actor, &self.moved(actor), OnEnd::KeepTimer).await?.fresh {
            self.runtime.record(Measured::RunEnded { status: "moved" });
            return Ok(true);
        }
        Ok(self.rows.state_of(actor).await?.is_move())
    }

    /// Takes a run that has moved out of the run index, once the new run exists.
    pub(crate) async fn clear_moved(self, actor: &Actor) -> Result<(), Fault> {
        self.clear(actor, &self.moved(actor)).await
    }

    /// Deletes the objects of a run that another one continues. If a branch has ended with an `Err`, they are kept: a later
    /// redrive needs the arguments of its call.
    pub(crate) async fn hand_over(self, old: &Actor, has_failed_branch: bool) -> Result<(), Fault> {
        let from = if has_failed_branch { CloudSet::NONE } else { CloudSet::ALL };
        self.values.delete(&old.of, ObjectsOf::Work, from).await
    }

    fn moved(self, actor: &Actor) -> Ending {
        Ending::of(Ended::Cancelled, CloudSet::NONE, self.runtime.stamp(actor))
    }

    fn record(self, actor: &Actor, ended: &Ended) {
        let status = match ended {
            Ended::Returned(_) => "returned",
            Ended::Err(_) => "err",
            // The cause may quote a value of the user.
            Ended::Failed(failure) => {
                let workflow = self.runtime.definition.name;
                tracing::error!(target: LOG_TARGET, workflow, run = %actor.run, at = failure.at, "{RUN_FAILED}");
                "failed"
            }
            Ended::Cancelled => "cancelled",
        };
        self.runtime.record(Measured::RunEnded { status });
    }

    /// Repeats what follows the end of a run, because the process that ended it may have crashed.
    pub(crate) fn clear_ended(self, run: &'r Run) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let Some(end) = run.state.end() else { return Ok(()) };
            self.notify_parent(run).await?;
            Hold::record(self.runtime, run).await?;
            if run.awaits_cleanup() {
                return self.values.delete(&run.actor.of, ObjectsOf::Work, end.ending.objects_left()).await;
            }
            self.clear(&run.actor, &end.ending).await
        })
    }

    /// Removes an ended run from the run index, unless its cleanup has yet to start.
    pub(crate) async fn leave_index(self, run: &Run) -> Result<(), Fault> {
        let Some(end) = run.state.end().filter(|_| !run.awaits_cleanup()) else { return Ok(()) };
        self.rows.leave_index(&run.actor, &end.ending).await
    }

    /// Reads the actor's run, unless its record is damaged. Such a run has to end, too.
    async fn readable(self, actor: &Actor) -> Result<Option<Run>, Fault> {
        match self.rows.run_of(actor).await {
            Err(fault) if fault.is_of_the_code() => Ok(None),
            Ok(Some(run)) if run.note.cleanup.is_some() => self.rows.resolve(run).await.map(Some),
            run => run,
        }
    }

    /// Notifies the wait for an ended child. A wait that opens later reads the child's end itself.
    async fn notify_parent(self, child: &Run) -> Result<(), Fault> {
        let Some(wait) = &child.record.relations.parent else { return Ok(()) };
        let Some(parent) = self.rows.latest(&wait.run).await?.filter(Run::is_open) else { return Ok(()) };
        let sweeper = SweeperOf { workflow: &wait.workflow, ..SweeperOf::run(self.runtime, &parent) };
        sweeper.notify(&parent.actor, &RowKey::child(&parent.actor.of, wait.birth, &wait.path)).await
    }

    /// Deletes what is stored for a run with this end. A cancelled run then leaves the run index; any other
    /// run has already left it.
    async fn clear(self, actor: &Actor, ending: &Ending) -> Result<(), Fault> {
        self.values.delete(&actor.of, ObjectsOf::Work, ending.objects_left()).await?;
        if ending.ended == Ended::Cancelled && !self.runtime.options.is_exported {
            self.rows.leave_index(actor, ending).await?;
        }
        Ok(())
    }
}
