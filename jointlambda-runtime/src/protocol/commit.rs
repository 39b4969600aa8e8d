//! The commit: the one write that decides the outcome of a step.
//!
//! Platforms deliver an event at least once, so several executions may run the same step and get different results. All of
//! them derive the same *home row* from the step's name, and try to create it with a conditional write. The first write wins.
//! Every other execution gets the winner's row back, and drops its own result.
//!
//! The row holds the step's *continuation*: the call, the fan-out or the end that follows, with all its values. So whoever reads
//! the row can dispatch what follows without running the step again.
//!
//! No cloud says which delivery of an event it makes, so the stamps of such commits name the first delivery. PostgreSQL workers
//! record the real one.

use std::{mem, ops::ControlFlow::Break};

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::{
    end,
    extensions::{self, CommitState},
    fan_in,
    glue::{self, Loaded},
    outcome::{self, Committed, Successor},
};
use crate::{
    backend::{Row, Sent},
    backoff::{self, Periods},
    codec,
    definition::NodeDef,
    error::Fault,
    lang::machine::Input,
    runtime::Runtime,
    store::{
        payload::Values,
        step::{Home, Ran, Step},
    },
    wire::{
        envelope::{CloudSet, Continuation, Ended, Ending, Stamp, StoredIn},
        row::StepRow,
        summary::Summary,
    },
};

/// What an execution does after it has tried to commit a step.
pub(crate) enum Commit {
    /// The execution dispatches this outcome, which is the one that counts. Only the end that a tail call brings is not stored
    /// yet: the dispatch writes that end into a slot, where the first write wins.
    Dispatch(Committed, CreatedBy),
    /// The execution stops, because another event has committed the step and dispatches it, or because the run is over.
    Superseded,
    /// The execution stops, because the table has sent the next calls together with the row.
    HandedOff,
    /// The execution stops, and has committed nothing: its time is over, or the call runs again in another event.
    Skipped,
    /// Nothing was committed, and this execution may run the function again: the function's SQL has had a conflict.
    Conflict,
}

impl Commit {
    /// The outcome that the execution has to dispatch, if there is one.
    pub(crate) fn into_outcome(self) -> Option<Committed> {
        if let Commit::Dispatch(committed, _) = self { Some(committed) } else { None }
    }
}

/// Who has created the row that an execution dispatches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CreatedBy {
    /// The table has told this execution that its row is new, which it tells no other execution. For a fan-in without a row, the
    /// table has told it that of its slot. Or the step is a tail call, which has no row.
    ThisExecution,
    /// Another execution of the same event, or this one by a request whose response was lost.
    AnotherExecution,
}

/// Commits the outcomes of steps.
#[derive(Clone, Copy)]
pub(crate) struct Committer<'r> {
    pub(super) runtime: &'r Runtime,
    pub(super) features: &'r CommitState,
}

impl<'r> Committer<'r> {
    pub(crate) fn new(runtime: &'r Runtime) -> Self {
        Committer { runtime, features: &CommitState::NONE }
    }

    /// Runs the glue on the result of a step's function, and commits the continuation that the glue returns.
    pub(crate) async fn commit_result(
        self,
        step: &mut Step,
        result: Input,
        ran: Ran,
        loaded: Loaded,
    ) -> Result<Commit, Fault> {
        // Rows expire some time after the run's deadline. An execution that is even later would find no winner, and win again.
        if self.runtime.may_have_expired(&step.actor.term).await {
            return Ok(Commit::Skipped);
        }

        // Reports show how often the function ran, and the beginning of its value.
        step.ran = ran;
        if let (Input::One(value), node @ NodeDef { tail: false, .. }) =
            (&result, self.runtime.node(step.node)?)
        {
            step.excerpt = self.runtime.excerpt(node, &**value);
        }

        let next = glue::after_call(self.runtime, step, result, loaded);
        let next = extensions::after_values_of(self.runtime, step, next).await?;
        self.commit(step, next).await
    }

    /// Like [`commit_result`](Self::commit_result), for a caller that has already run the glue.
    pub(crate) async fn commit_continuation(
        self,
        step: &mut Step,
        next: Continuation,
    ) -> Result<Commit, Fault> {
        if self.runtime.may_have_expired(&step.actor.term).await {
            return Ok(Commit::Skipped);
        }
        self.commit(step, next).await
    }

    /// Commits what follows a step. Any number of executions may try, and the first write wins.
    pub(super) fn commit(
        self,
        step: &'r mut Step,
        mut next: Continuation,
    ) -> BoxFuture<'r, Result<Commit, Fault>> {
        // Giving up on a throttled store would discard the result.
        let ends = step.actor.ends.filter(|_| extensions::may_wait_to_commit(self));

        Box::pin(backoff::outlast_throttles(ends, async move {
            let runtime = self.runtime;

            // Large values are stored before the row that refers to them, so a row never points at nothing.
            extensions::before_storing_values(runtime, &step.actor, &step.frames, &mut next);
            store_large_values(runtime, step, &mut next).await?;
            if let Break(commit) = extensions::before_commit(runtime, step).await? {
                return Ok(commit);
            }

            // A tail call has no row of its own. The dispatch fills a slot of the fan-in's row or of the run row with the
            // call's value, and that write is the commit.
            let home = step.home(runtime.definition)?;
            if home.slot.is_some() {
                let ending = ending_of_tail_call(runtime, step, next)?;
                return Ok(Commit::Dispatch(Committed::Ended(ending), CreatedBy::ThisExecution));
            }

            let mut periods = Periods::new();
            let (successor, (existing, sent)) = loop {
                let (successor, body) = encode_row(runtime, step, &home, next).await?;

                let written = periods.limit(self.write_row(step, &home, &body, &successor)).await;
                if !periods.repeats(&written) {
                    break (successor, written?);
                }
                next = successor.continuation;
            };

            match (existing, sent) {
                (None, Sent::No) => {
                    Ok(Commit::Dispatch(Committed::Next(successor), CreatedBy::ThisExecution))
                }
                (Some(row @ Row { body: Some(_), .. }), _) => {
                    Box::pin(adopt_row(runtime, step, successor.objects, row)).await
                }

                // These two come from a database. It has queued the next events with the row, or the run is cancelled.
                (None, Sent::Yes) => Ok(Commit::HandedOff),
                (Some(_), _) => Ok(Commit::Superseded),
            }
        }))
    }

    /// This conditional write decides the step's outcome. It creates the row, or returns the row that exists.
    async fn write_row(
        self,
        step: &Step,
        home: &Home,
        body: &Bytes,
        successor: &Successor,
    ) -> Result<(Option<Row>, Sent), Fault> {
        match extensions::other_write(self, step, home, body, successor) {
            None => {
                self.runtime.rows(home.cloud)?.commit(&home.key, &step.actor.term, body.clone(), &[]).await
            }
            Some(write) => write.await,
        }
    }
}

/// Accepts the outcome that another execution has committed, and decides whether this execution dispatches it too.
///
/// The winner may have crashed between its commit and its dispatch. Its platform then delivers the winner's event again, and the
/// stamp of the outcome says which event that is.
///
/// | Who finds the outcome | Dispatches it | Because |
/// |---|---|---|
/// | an execution of the event in the stamp | yes, unless the run is over | it may be the only one left to do so |
/// | an execution of another event, also one that a sweep has sent | no | each duplicate would start all successors once more |
/// | a sweep or a client itself | yes | it stands in for an event that is lost |
/// | anybody, if the outcome is a failure | yes, unless the run is over | a failure has to reach its run or its race |
/// | anybody, if the step is cancelled | no | the cancellation ends the run |
pub(crate) fn adopt<'a>(
    runtime: &'a Runtime,
    step: &'a Step,
    committed: Committed,
) -> BoxFuture<'a, Result<Commit, Fault>> {
    Box::pin(async move {
        let actor = &step.actor;
        let Some(stamp) = committed.stamp() else { return Ok(Commit::Superseded) };
        let is_own_event = stamp.event == actor.event;
        let has_failed = matches!(committed, Committed::Ended(Ending { ended: Ended::Failed(_), .. }));
        let was_cancelled = matches!(committed, Committed::Ended(Ending { ended: Ended::Cancelled, .. }));

        // The run row says whether the run is over. It is also read for an event that stops anyway, if that event may have stored
        // objects after the run's end, because nobody else would delete those.
        let reads_run = is_own_event || has_failed || was_cancelled || !step.objects.is_empty();
        let is_over = reads_run && end::tidy_if_over(runtime, actor, step.objects).await?;

        let dispatches = if was_cancelled {
            false
        } else if has_failed {
            !is_over
        } else {
            actor.continues_any_outcome || (is_own_event && !is_over)
        };
        Ok(if dispatches {
            Commit::Dispatch(committed, CreatedBy::AnotherExecution)
        } else {
            Commit::Superseded
        })
    })
}

/// Adopts the row that has beaten this execution's write. `objects` includes what the execution has stored in vain.
async fn adopt_row(runtime: &Runtime, step: &Step, objects: CloudSet, row: Row) -> Result<Commit, Fault> {
    let committed = outcome::decode_row(runtime, &step.actor.of, row).await?;
    adopt(runtime, &Step { objects, ..step.clone() }, committed).await
}

/// Commits that a step has failed or is cancelled, with the same conditional write as any outcome. Returns the outcome that counts.
pub(crate) fn commit_end<'a>(
    runtime: &'a Runtime,
    step: &'a Step,
    ended: Ended,
) -> BoxFuture<'a, Result<Committed, Fault>> {
    Box::pin(async move {
        let ending = Ending::of(ended, step.objects, stamp_of(runtime, step));
        let home = step.home(runtime.definition)?;

        // The outcome of a tail call is its slot, which another execution may have filled first.
        if home.slot.is_some() {
            fan_in::arrive_alone(runtime, &step.actor, &step.frames, ending.clone()).await?;
            return Ok(outcome::read(runtime, step).await?.unwrap_or(Committed::Ended(ending)));
        }

        let body = codec::pack_row(&StepRow::Ended(ending.clone()));
        match runtime.rows(home.cloud)?.commit(&home.key, &step.actor.term, body, &[]).await? {
            (Some(row), _) => outcome::decode_row(runtime, &step.actor.of, row).await,
            (None, _) => Ok(Committed::Ended(ending)),
        }
    })
}

/// Stores the values of a continuation that are too large for an envelope, and leaves references in their place.
pub(super) async fn store_large_values(
    runtime: &Runtime,
    step: &mut Step,
    next: &mut Continuation,
) -> Result<(), Fault> {
    let Step { actor, frames, objects, bases, .. } = step;
    Values::of(runtime).fit(actor, (frames, mem::take(bases)), next, objects).await
}

/// The end that a tail call brings to its fan-in or to its run.
fn ending_of_tail_call(runtime: &Runtime, step: &Step, next: Continuation) -> Result<Ending, Fault> {
    let ended = match next {
        Continuation::Return(value) => Ended::Returned(value),
        Continuation::Err(value) => Ended::Err(value),
        _ => {
            let name = runtime.node(step.node)?.name;
            return Err(Fault::Poison(format!("`{name}` is a tail node, but something follows it")));
        }
    };

    // `line` lists the functions for reports, if a feature has run several as this one step.
    Ok(Ending { ended, objects: step.objects, stamp: stamp_of(runtime, step), line: step.line.clone() })
}

/// Makes the body of a home row. A continuation that is too large for the row goes to the object store first.
async fn encode_row(
    runtime: &Runtime,
    step: &Step,
    home: &Home,
    next: Continuation,
) -> Result<(Successor, Bytes), Fault> {
    let values = Values::of(runtime);
    let stamp = stamp_of(runtime, step);
    let mut objects = step.objects;

    let row = StepRow::Next { continuation: next, objects, stamp, line: step.line.clone() };
    let mut body = codec::pack_row(&row);
    let StepRow::Next { continuation, line, .. } = row else { unreachable!("the row was made above") };

    if !values.fits_row(&body, home.cloud) {
        let value = values.store(&step.actor, body, home.cloud, StoredIn::Object).await?;
        objects |= CloudSet::of(home.cloud);

        let summary = Summary::of(&continuation);
        body = codec::pack_row(&StepRow::Stored { value, summary, objects, stamp, line });
    }

    let body = runtime.with_excerpt(home.cloud, body, &step.excerpt, 0);
    Ok((Successor { continuation, objects, stamp }, body))
}

/// The stamp of an outcome that is committed now: which event has committed it, when and where.
fn stamp_of(runtime: &Runtime, step: &Step) -> Stamp {
    Stamp { ran: step.ran.times, is_err: step.ran.is_err, ..runtime.stamp(&step.actor) }
}
