//! An event that brings the calls of several branches. They run concurrently, as if each had its own event.
//! The calls that end their branches arrive together, when all calls have ended. The others continue one by
//! one.
//!
//! Each call is a step with its own home row, and names do not show chunks. So a sweep sends a lost call alone, and a redriven
//! run makes new chunks of what is left. A line counts as one call of a chunk.
//!
//! A chunk has at most as many branches as one conditional write can fill slots (`Limits::slots_per_write`), and as fit into an
//! envelope.

pub(crate) mod arrive;
pub(crate) mod send;

use std::{iter, mem, sync::Arc, time::Duration};

use futures_util::{
    FutureExt,
    future::{BoxFuture, join_all},
};

use crate::{
    error::{Fault, GivenUp, StoreError, chain},
    protocol::{
        call::{Execution, Read},
        commit::Commit,
        dead_letter, dispatch,
        failover::Sender,
        outcome::{self, Committed},
    },
    runtime::{Runtime, actor::Actor},
    store::step::Step,
    wire::envelope::{Call, Ending, Envelope, Frame},
};

/// How long before the end of the event a call must end, at most. If one call hangs, this leaves time to
/// commit the others.
const RESERVED: Duration = Duration::from_secs(1);

/// The end of a branch, with its frames.
type End = (Vec<Frame>, Ending);

/// Handles the event of a chunk: runs its calls.
pub(crate) fn handle<'a>(
    mut execution: Execution<'a>,
    actor: &'a Actor,
    envelope: &'a Envelope,
) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let runtime = execution.runtime;
        execution.delivery.remaining -= (execution.delivery.remaining / 10).min(RESERVED);

        let members = members(actor, envelope);
        let steps: Vec<Step> = members.iter().map(|(step, _)| step.clone()).collect();

        // One read serves all calls whose outcomes are in one row.
        let read = async { outcome::read_many(runtime, &steps).await.map(Arc::new) }.shared();
        let runs: Vec<_> = iter::zip(0_usize.., members)
            .map(|(number, (step, call))| {
                let read = read.clone();
                let committed = async move { Ok::<_, Fault>(read.await?.get(number).cloned().flatten()) };
                run_member(execution, step, call, committed.boxed())
            })
            .collect();

        let mut ended = Vec::new();
        let mut result = Ok(());
        for one in join_all(runs).await {
            result = result.and(one.map(|end| ended.extend(end)));
        }
        result.and(send::end_together(runtime, actor, ended).await.map_err(Fault::from))
    })
}

/// Runs one of several calls. Returns the end of its branch, if that is its outcome. If the call itself causes a fault, it is
/// sent again alone, so that it does not affect the others.
async fn run_member(
    execution: Execution<'_>,
    mut step: Step,
    call: Call,
    read: Read<'_>,
) -> Result<Option<End>, Fault> {
    let runtime = execution.runtime;

    // Only a newer version of the binary declares `at_most_once`, and the event is older.
    if runtime.callee(call.node)?.1.at_most_once {
        return Sender::new(runtime).send_alone(&step, &call).await.map(|()| None);
    }

    match run_and_commit(execution, &mut step, &call, read).await {
        Ok(Some(Committed::Ended(ending))) if ends_branch(runtime, &step, &ending)? => {
            return Ok(Some((step.frames, ending)));
        }
        Ok(Some(committed)) => dispatch::dispatch(runtime, step, committed).await?,
        Ok(None) => {}
        Err(fault) if !fault.is_of_the_code() => return Err(fault),
        Err(fault) if fault.is_transient() => {
            tracing::warn!(run = %step.actor.run, node = %call.node, fault = chain(&fault), "a call leaves its chunk");
            Sender::new(runtime).send_alone(&step, &call).await?;
        }
        // Another delivery cannot help.
        Err(fault) => {
            let attempts = fault.attempts().unwrap_or(execution.delivery.attempt);
            let given_up = GivenUp { cause: fault.cause(), why: chain(&fault), attempts };
            dead_letter::fail_step(runtime, step, &call, given_up).await?;
        }
    }
    Ok(None)
}

/// Runs a call unless it is committed, and commits its outcome. Returns the outcome that this execution has to dispatch.
async fn run_and_commit(
    execution: Execution<'_>,
    step: &mut Step,
    call: &Call,
    read: Read<'_>,
) -> Result<Option<Committed>, Fault> {
    let result = execution.run_unless_committed(step, call, read).await?;

    // No call of a chunk continues in its process, or is repeated there.
    match execution.commit(step, result).await? {
        Commit::Conflict => Err(StoreError::Throttled.into()),
        commit => Ok(commit.into_outcome()),
    }
}

/// Whether this outcome of a step is the value of its branch.
fn ends_branch(runtime: &Runtime, step: &Step, ending: &Ending) -> Result<bool, Fault> {
    Ok(ending.ended.value().is_some() && runtime.node(step.node)?.tail)
}

/// Handles a chunk that was dead-lettered: each call continues as an event of its own.
pub(crate) fn disband<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    envelope: &'a Envelope,
    attempts: u32,
) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let members = members(actor, envelope);
        let steps: Vec<Step> = members.iter().map(|(step, _)| step.clone()).collect();
        let outcomes = outcome::read_many(runtime, &steps).await?;

        let mut result = Ok(());
        let mut has_arrived = false;
        for ((step, call), committed) in members.into_iter().zip(outcomes) {
            let Some(committed) = committed else {
                result = result.and(Sender::new(runtime).send_alone(&step, &call).await);
                continue;
            };

            // Each arrival of the event would continue from a due fan-in, and one is enough.
            if let Committed::Ended(ending) = &committed
                && ending.stamp.event == actor.event
                && ends_branch(runtime, &step, ending)?
                && mem::replace(&mut has_arrived, true)
            {
                continue;
            }
            result = result.and(dead_letter::dispatch_abandoned(runtime, step, committed, attempts).await);
        }
        result
    })
}

/// The calls of an envelope, with their steps.
fn members(actor: &Actor, envelope: &Envelope) -> Vec<(Step, Call)> {
    let member = |(frames, call): (Vec<Frame>, &Call)| {
        let step = Step::new(actor, frames, call.node, call.turns.clone(), envelope.objects);
        (step, call.clone())
    };
    envelope.calls().into_iter().map(member).collect()
}
