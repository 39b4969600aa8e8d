//! Retries that wait too long for one execution. If a function with `retry(…)` has failed and its next
//! attempt does not fit into the execution, no process waits. The execution creates a row for the call, and tells
//! its platform that all is well. A sweep sends the call again when its time has come, or in a database a delayed event.
//!
//! The row stays in the run index until the call is committed. During that time only this row causes the call
//! to be sent again. If its event is lost, the sweep returns to the row, with pauses that double. Two times
//! in the row show the state of the call:
//!
//! | `check_at` | `looked_at` | the call |
//! |---|---|---|
//! | when to send it | the same, or none | waits |
//! | when to send it again | when it was sent | is in flight |
//!
//! When the time has come, a sweep first fills the next slot of the row, so that no other sweep sends the call too. Then it moves
//! the row's timer to the time when the call would count as lost, and sends the call as a new event. So a crash in between costs
//! time, and no extra execution. A walk through the run leaves such a call alone.
//!
//! If two executions of one event both fail, one pause follows. An execution that fails while the call waits changes nothing, and
//! one that fails while the call is in flight begins the next pause. If the row cannot be created, the delivery fails and the
//! platform delivers the event again.
//!
//! Before a long pause, the last `Err` gets a row too, if it fits into one. That `Err` is the outcome if no later attempt
//! returns.

pub(crate) mod attempts;
pub(crate) mod moved;

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use self::attempts::{Again, Attempts};
use super::{
    delivery::{delayed, kept::KeptCall, queued},
    limits::Limits,
};
use crate::{
    backend::Row,
    codec,
    definition::NodeIndex,
    error::Fault,
    id::RowKey,
    lang::machine::Outcome,
    protocol::{
        end,
        failover::{Outgoing, SendMode, Sender},
        outcome,
    },
    runtime::{Runtime, actor::Actor},
    store::{
        rows::Rows,
        step::Step,
        timers::{Timer, Timers},
    },
    wire::{
        envelope::{Call, CloudSet, Frame, Task, Wake},
        value::ROW_INLINE_MAX,
    },
};

/// If a row is overdue by this many milliseconds, no sweep has come to it. Then the walk through its run
/// sends the call.
const LATE_MS: u64 = 10 * 60 * 1000;
/// How many of the last attempts are searched for an `Err`.
const ERRS_READ: usize = 16;

/// The slot that cancels the timer. Sweeps claim those after it.
const SPARE_SLOT: u32 = 0;

/// The state of a call that its own row sends again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The call waits for its time.
    Waits,
    /// The call was sent.
    UnderWay,
}

impl Phase {
    fn of(row: &Row) -> Self {
        let waits = row.looked_at.is_none() || row.looked_at == row.check_at;
        if waits { Phase::Waits } else { Phase::UnderWay }
    }
}

/// Schedules the next attempt of a call, which is `at` in the line of `step`. If the run ends before that
/// attempt, there is none: then this returns the last `Err`, which is the outcome.
///
/// # Errors
/// The call has failed for good, or this delivery has failed and the platform makes another one.
fn schedule_retry<'a>(
    runtime: &'a Runtime,
    step: &'a Step,
    at: &'a Step,
    call: &'a Call,
    again: Again,
) -> BoxFuture<'a, Result<Option<Outcome>, Fault>> {
    Box::pin(async move {
        let Again { wait, last, made, by } = again;
        let err = last.as_ref().ok().and_then(|outcome| encode_err(runtime, at, outcome));
        let noted = async {
            keep_err(runtime, at, made, err).await?;
            note(runtime, step, call, wait).await
        };
        match tokio::time::timeout_at(by, noted).await {
            Ok(Ok(true)) => Ok(None),
            Ok(Ok(false)) => last.map(Some).map_err(|fault| fault.after(made)),
            Ok(Err(fault)) => Err(fault),
            Err(_) => {
                let function = runtime.callee(call.node)?.1.name.to_owned();
                let given_ms = step.actor.took_ms();
                Err(last.err().unwrap_or(Fault::OutOfTime { function, given_ms }))
            }
        }
    })
}

fn encode_err(runtime: &Runtime, call: &Step, outcome: &Outcome) -> Option<Bytes> {
    (runtime.err_codec(call.node)?.encode)(&*outcome.value).ok()
}

/// Keeps the `Err` of an attempt. It is the outcome if no later attempt returns.
async fn keep_err(runtime: &Runtime, call: &Step, attempt: u32, err: Option<Bytes>) -> Result<(), Fault> {
    let Some(err) = err.filter(|err| err.len() <= ROW_INLINE_MAX) else { return Ok(()) };
    let rows = runtime.rows_of(runtime.callee(call.node)?.1)?;
    rows.create(&call.row().err_of(attempt), &call.actor.term, codec::pack_row(&err)).await.map(drop)
}

/// Reads what earlier deliveries have recorded about the attempts of a call.
fn earlier_attempts<'a>(runtime: &'a Runtime, call: &'a Step) -> BoxFuture<'a, Result<Attempts, Fault>> {
    Box::pin(async move {
        let Some(codec) = runtime.err_codec(call.node) else { return Ok(Attempts::default()) };
        let (rows, key) = (runtime.rows_of(runtime.callee(call.node)?.1)?, call.row());
        let made = rows.get(&key.attempts()).await?.map_or(0, |row| row.slots.len() as u32);
        if made == 0 {
            return Ok(Attempts::default());
        }
        let kept = last_err(rows, &key, made).await?.map(|err| (codec.decode)(&err));
        let last_err = kept.transpose()?.map(|value| Outcome { times: made, ..Outcome::of(value, true) });
        Ok(Attempts { made, last_err })
    })
}

/// The last `Err` that is kept of a call with so many attempts.
async fn last_err(rows: Rows<'_>, call: &RowKey, made: u32) -> Result<Option<Bytes>, Fault> {
    let keys: Vec<_> = (1..=made).rev().take(ERRS_READ).map(|attempt| call.err_of(attempt)).collect();
    let kept = rows.get_many(&keys).await?.into_iter().find_map(|row| row?.body);
    kept.map(|body| codec::unpack_row(&body, "an attempt")).transpose()
}

/// When the next attempt of a call is due, or the last one was sent, if it had a long pause.
pub(crate) async fn attempt_at(runtime: &Runtime, call: &Step) -> Result<Option<u64>, Fault> {
    Ok(runtime.home_rows().get(&call.row().later()).await?.and_then(|row| row.looked_at.or(row.check_at)))
}

/// Records that a call is to be sent again after a wait. Returns whether its run will still be open then.
async fn note(runtime: &Runtime, step: &Step, call: &Call, wait: Duration) -> Result<bool, Fault> {
    let (rows, timers) = (runtime.home_rows(), Timers::of(runtime));
    let (key, term) = (step.row().later(), &step.actor.term);
    rows.learn_time().await?;
    let until = rows.now().saturating_add(u64::try_from(wait.as_millis()).unwrap_or(u64::MAX));
    if until >= term.deadline {
        return Ok(false);
    }
    let mut there = rows.get(&key).await?.filter(|row| row.body.is_some());
    if there.is_none() {
        let Step { actor, frames, objects, .. } = step;
        let envelope =
            Sender::new(runtime).envelope(actor, frames.clone(), *objects, Task::Call(call.clone()));
        let body = KeptCall::body(runtime, actor, envelope).await?;
        there = timers.start(&key, Timer::Retry, until, term, body).await?;
    }
    // If another execution has failed too, the call already waits. If the call was committed, its timer is cancelled.
    if there.is_some_and(|row| row.check_at.is_some() && Phase::of(&row) == Phase::UnderWay) {
        timers.set(&key, Timer::Retry, until, until).await?;
    }

    delayed::send_for_retry(runtime, &step.actor, &key, until).await;
    Ok(true)
}

/// Handles the delayed event for the end of a pause.
pub(crate) fn send_at<'a>(runtime: &'a Runtime, wake: &'a Wake) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        for _ in 0..delayed::LOOKS {
            if !delayed::wait_until(runtime, wake.until, Some(&wake.gate)).await? {
                break;
            }

            let row = runtime.home_rows().get(&wake.gate).await?;
            let Some(row) = row.filter(|row| row.check_at == Some(wake.until)) else { break };
            if send(runtime, &wake.gate, &row).await? {
                break;
            }
        }
        Ok(())
    })
}

/// Sends the call of this row if its time has come: for the first time after a wait, or again because nothing
/// came of that. `row` is the row as just read. Returns whether the call was sent.
///
/// # Errors
/// The call could not be sent. The row is still in the run index.
pub(crate) fn send<'a>(
    runtime: &'a Runtime,
    key: &'a RowKey,
    row: &'a Row,
) -> BoxFuture<'a, Result<bool, Fault>> {
    Box::pin(async move {
        let rows = runtime.home_rows();
        let timers = Timers::of(runtime);
        let now = rows.now();
        // The index may be out of date.
        let (Some(body), true) = (&row.body, row.check_at.is_some_and(|at| at <= now)) else {
            return Ok(false);
        };
        let kept = KeptCall::of(body)?;
        let (actor, objects) = (kept.actor(), kept.objects());
        let cancel = async || timers.cancel(key, &actor.term, SPARE_SLOT).await.map(|()| false);
        if end::tidy_if_over(runtime, &actor, objects).await? {
            return cancel().await;
        }
        // Without a signature, the walk through its run sends the call.
        let Some((function, envelope)) = kept.open(runtime).await? else { return cancel().await };
        let Task::Call(call) = &envelope.task else {
            return Err(Fault::Poison("only calls are tried again".to_owned()));
        };
        let step = Step::of_call(&actor, &envelope, call);
        let is_committed = outcome::read(runtime, &step).await?.is_some();
        if is_committed || is_late(runtime, &actor, &envelope.frames).await? {
            if objects.is_empty() {
                return cancel().await;
            }
            // The next functions may not know of the object, so this row keeps track of it until the run has
            // ended.
            let next = now.saturating_add(runtime.pause(now.saturating_sub(actor.term.started_at)));
            return timers.set(key, Timer::Retry, next, now).await.map(|()| false);
        }
        let is_overdue = row.check_at.is_some_and(|at| now.saturating_sub(at) > LATE_MS);
        let (mode, since) = match (Phase::of(row), row.looked_at) {
            // A time without sweeps must not lengthen the pauses.
            (Phase::UnderWay, Some(_)) if is_overdue => (SendMode::Again, now),
            (Phase::UnderWay, Some(sent_at)) => (SendMode::Again, sent_at),
            _ => (SendMode::Alone, now),
        };
        // Sweeps of several clouds may have read the same row, and two executions would be two attempts. So the sweep that
        // claims the next slot sends the call. If it crashes, the next sweep claims the slot after that.
        if !rows.claim(key, &actor.term, SPARE_SLOT + 1 + row.slots.len() as u32).await? {
            return Ok(false);
        }
        // This comes first, so that no other sweep also sends the call if this one crashes.
        timers.set(key, Timer::Retry, runtime.repeats(function).next(since, now), since).await?;
        // A second execution of a call that only waits would skip the pause after the first.
        if matches!(mode, SendMode::Again)
            && (Limits::of(runtime).keeps(&step).await?
                || queued::is_queued(runtime, function, &actor.run).await)
        {
            return Ok(false);
        }
        Sender::new(runtime).invoke(&Outgoing { function, envelope, mode }).await.map(|()| true)
    })
}

/// The run of the call whose row has this body, and the slot that cancels the row's timer.
pub(crate) fn run_of(body: &[u8]) -> Result<(Actor, u32), Fault> {
    Ok((KeptCall::of(body)?.actor(), SPARE_SLOT))
}

/// The state of an open call that its own row sends again. `None` for any other call.
pub(crate) fn phase<'a>(runtime: &'a Runtime, step: &'a Step) -> BoxFuture<'a, Result<Option<Phase>, Fault>> {
    Box::pin(async move {
        if !is_tried_again(runtime, step.node) {
            return Ok(None);
        }
        let rows = runtime.home_rows();
        let Some(row) = rows.get(&step.row().later()).await? else { return Ok(None) };
        let now = rows.now();
        let is_looked_after = row.check_at.is_some_and(|at| now < at.saturating_add(LATE_MS));
        Ok(is_looked_after.then(|| Phase::of(&row)))
    })
}

/// Whether a node is a call that has `retry(…)`, or begins a line with such a call.
pub(crate) fn is_tried_again(runtime: &Runtime, call: NodeIndex) -> bool {
    let has_retry = |&call: &NodeIndex| runtime.callee(call).is_ok_and(|(_, of)| of.is_tried_again());
    has_retry(&call)
        || runtime.node(call).is_ok_and(|node| runtime.definition.line_of(node).iter().any(has_retry))
}

/// Whether a fan-in that does not wait for all of its branches has continued without the call. Then no sweep
/// sends the call again.
async fn is_late(runtime: &Runtime, actor: &Actor, frames: &[Frame]) -> Result<bool, Fault> {
    for (depth, frame) in frames.iter().enumerate() {
        if !frame.fan_in.may_leave_branches() {
            continue;
        }
        let around = frames[..depth].to_vec();
        let join = Step::new(actor, around, frame.join, frame.turns.clone(), CloudSet::NONE);
        if outcome::read(runtime, &join).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether these bytes are the body of such a row.
#[cfg(feature = "testing")]
pub(crate) fn is_row(bytes: &[u8]) -> bool {
    KeptCall::of(bytes).is_ok()
}
