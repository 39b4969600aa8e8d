//! Calls that run in the process of the call before them, and what the other executions of that event do.
//!
//! Only the execution whose own request created the row of a call may run the next call in its process, under the
//! same event. So at most one execution of an event does this. Every other execution *follows*: it reads the rows that
//! this event committed, and sends the first open call as an event of its own. If another event committed a row,
//! that event continues, as everywhere.
//!
//! So if a process crashes, the event loses one delivery. The call that was running gets an event, a
//! function, memory and deliveries of its own. If the platform gives up on the event, only the call that the
//! event was sent for can fail.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use crate::{
    definition::NodeIndex,
    error::Fault,
    protocol::{
        commit::{self, CreatedBy},
        end,
        outcome::{self, Committed, Successor},
    },
    runtime::{Runtime, actor::Actor, process::Process},
    store::step::Step,
    wire::envelope::{Call, CloudSet, Continuation},
};

/// An execution checks after this many calls whether its run is over. Otherwise a canceller could never catch up
/// with it.
pub(crate) const CALLS_PER_RUN_CHECK: u32 = 16;

/// How an execution continues from the outcome of a call.
pub(crate) enum NextStep {
    /// In its own process, with this call.
    NextCall(Step, Call),
    /// With the dispatch of this outcome: events, or the end of a branch.
    Dispatch(Step, Committed),
    /// Not at all: the run is over, or the execution of another event continues.
    Nothing,
}

/// The calls that one execution of an event runs in its process, one after another.
pub(crate) struct FusedCalls<'r> {
    runtime: &'r Runtime,
    pub(crate) process: Process,
    /// How many calls the execution has run after the first.
    ran: u32,
}

impl<'r> FusedCalls<'r> {
    /// The fused calls that begin with the call of an event.
    pub(crate) fn of(runtime: &'r Runtime, call: &Call, remaining: Duration) -> Result<Self, Fault> {
        let (first, _) = runtime.called_at(runtime.node(call.node)?)?;
        let process = Process { first, end: Instant::now() + remaining };
        Ok(FusedCalls { runtime, process, ran: 0 })
    }

    /// How much time of the execution is left.
    pub(crate) fn remaining(&self) -> Duration {
        self.process.remaining()
    }

    /// Whether the current call has no event of its own.
    pub(crate) fn is_fused_call(&self) -> bool {
        self.ran > 0
    }

    /// Decides how this execution continues from an outcome that it has committed or found.
    pub(crate) async fn onward(
        &mut self,
        step: Step,
        committed: Committed,
        made: CreatedBy,
    ) -> Result<NextStep, Fault> {
        if made == CreatedBy::AnotherExecution {
            let followed = follow(self.runtime, step, committed).await?;
            return Ok(
                followed.map_or(NextStep::Nothing, |(step, committed)| NextStep::Dispatch(step, committed))
            );
        }
        match committed {
            Committed::Next(Successor { continuation: Continuation::Call(call), objects, .. })
                if self.process.takes(self.runtime, &call) =>
            {
                self.ran += 1;
                let Step { actor, frames, .. } = step;
                if self.is_over(&actor).await {
                    return Ok(NextStep::Nothing);
                }
                Ok(NextStep::NextCall(
                    Step::new(&actor.next_call(), frames, call.node, call.turns.clone(), objects),
                    call,
                ))
            }
            committed => Ok(NextStep::Dispatch(step, committed)),
        }
    }

    /// Whether no further call may begin: the run is past its deadline, has ended, or is being cancelled.
    async fn is_over(&self, actor: &Actor) -> bool {
        let runtime = self.runtime;
        // If the run row cannot be read, the run continues.
        let checks_run = self.ran.is_multiple_of(CALLS_PER_RUN_CHECK);
        runtime.is_past(&actor.term).await
            || checks_run && end::tidy_if_over(runtime, actor, CloudSet::NONE).await.unwrap_or(false)
    }
}

/// Whether a call with this fault may be committed all the same: a store may have carried out a request whose
/// answer was lost, or may still do so. Then this event must be delivered again, because no other event would
/// continue from there.
pub(crate) fn may_be_decided(fault: &Fault) -> bool {
    matches!(fault, Fault::Store(_)) && !fault.is_of_the_code()
}

/// Follows the outcomes that this event has committed, from one call to the next, as far as a crashed process
/// may have gone. Returns the last outcome, from which this execution continues. Returns `None` if the execution of
/// another event continues.
pub(crate) fn follow(
    runtime: &Runtime,
    mut step: Step,
    mut committed: Committed,
) -> BoxFuture<'_, Result<Option<(Step, Committed)>, Fault>> {
    Box::pin(async move {
        // One check of the run is enough for all calls that this event committed.
        let mut needs_run_check = false;
        while let Committed::Next(Successor { continuation: Continuation::Call(call), objects, .. }) =
            &committed
            && may_have_continued(runtime, step.node, call.node)
        {
            let Step { actor, frames, .. } = &step;
            let next = Step::new(actor, frames.clone(), call.node, call.turns.clone(), *objects);
            let Some(found) = outcome::read(runtime, &next).await? else { break };
            let is_next = matches!(&found, Committed::Next(found) if found.stamp.event == next.actor.event);
            let found = if is_next {
                Some(found)
            } else {
                commit::adopt(runtime, &next, found).await?.into_outcome()
            };
            let Some(found) = found else { return Ok(None) };

            step = next;
            committed = found;
            needs_run_check = is_next;
        }

        if !needs_run_check {
            return Ok(Some((step, committed)));
        }
        let adopted = commit::adopt(runtime, &step, committed).await?.into_outcome();
        Ok(adopted.map(|committed| (step, committed)))
    })
}

/// Whether the process of `call` may have run `next` after it, under any version of the functions'
/// attributes. Only two facts stay the same while a run is in flight: which table has their rows, and which
/// functions gather in batches.
fn may_have_continued(runtime: &Runtime, call: NodeIndex, next: NodeIndex) -> bool {
    let called = |node| Some(runtime.callee(node).ok()?.1);
    let (Some(first), Some(second)) = (called(call), called(next)) else { return false };
    let place = |cloud| runtime.cloud(cloud).ok().map(|cloud| &cloud.place);
    first.batch.is_none() && second.batch.is_none() && place(first.on) == place(second.on)
}
