//! Retries that wait too long for one execution. If a function with `retry(…)` has failed and its next
//! attempt does not fit into the execution, no process waits. The copy creates a row for the call, and tells
//! its platform that all is well. A sweep sends the call again when its time has come.
//!
//! The row stays in the run index until the call is decided. During that time only this row causes the call
//! to be sent again. If its event is lost, the sweep returns to the row, with pauses that double. Two times
//! in the row show the state of the call:
//!
//! | `check_at` | `looked_at` | the call |
//! |---|---|---|
//! | when to send it | the same, or none | waits |
//! | when to send it again | when it was sent | is under way |

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    backend::{Arrival, Band, Check, Created, IndexPart, Look, NewRow, Row, Table},
    backoff, codec,
    commit::{Decider, execute::Again},
    definition::{FunctionDef, NodeIndex},
    error::Fault,
    id::{RowKey, RunId},
    lang::machine::Outcome,
    runtime::{Runtime, actor::Actor},
    send::sender::{Outgoing, SendMode, Sender},
    store::{instance::Instance, payload::row_bound, rows::Rows},
    time::Timestamp,
    wire::envelope::{Call, CloudSet, Envelope, EventId, Frame, Place, Task, Term, Value},
};

/// If a row is overdue by this many milliseconds, no sweep has come to it. Then the walk through its run
/// sends the call.
const LATE_MS: u64 = 10 * 60 * 1000;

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

/// The body of the call's row.
#[derive(Serialize, Deserialize)]
struct Kept {
    run: RunId,
    term: Term,
    /// The envelope to send.
    envelope: Value,
    /// Proof that the workflow made this call. Without it, anyone who can write to the table could have any
    /// call run.
    proof: Bytes,
}

/// The name for which such an envelope is signed. It is in a row, which more people may be able to read than
/// an event. So it must not be valid as an event of the function.
fn signing_name(function: &str) -> String {
    format!("{function}, later")
}

/// Schedules the next attempt of a call. If the run ends before that attempt, there is none: then this
/// returns the last `Err`, which is the outcome.
///
/// # Errors
/// The call has failed for good, or this delivery has failed and the platform makes another one.
pub(crate) async fn schedule_retry(
    runtime: &Runtime,
    instance: &Instance,
    call: &Call,
    again: Again,
) -> Result<Option<Outcome>, Fault> {
    let Again { wait, last, made, by } = again;
    match tokio::time::timeout_at(by, note(runtime, instance, call, wait)).await {
        Ok(Ok(true)) => Ok(None),
        Ok(Ok(false)) => last.map(Some).map_err(|fault| fault.after(made)),
        Ok(Err(fault)) => Err(fault),
        Err(_) => {
            let function = runtime.callee(call.node)?.1.name.to_owned();
            let given_ms = instance.actor.took_ms();
            Err(last.err().unwrap_or(Fault::OutOfTime { function, given_ms }))
        }
    }
}

/// Records that a call is to be sent again after a wait. Returns whether its run will still be open then.
async fn note(runtime: &Runtime, instance: &Instance, call: &Call, wait: Duration) -> Result<bool, Fault> {
    let (home, key, term) = (runtime.definition.home, instance.row().later(), &instance.actor.term);
    let table = &runtime.cloud(home)?.table;
    runtime.learn_time(&**table).await?;
    let until = table.now().saturating_add(u64::try_from(wait.as_millis()).unwrap_or(u64::MAX));
    if until >= term.deadline {
        return Ok(false);
    }
    let there = match Rows::of(runtime).get(home, &key).await?.filter(|row| row.body.is_some()) {
        Some(row) => row,
        None => {
            let row = NewRow {
                body: codec::pack_row(&kept(runtime, instance, call).await?),
                check: Some(Check { part: part_of(runtime), at: until }),
                expires_at: runtime.expires_at(&**table, term),
                run: None,
            };
            match backoff::store(|| table.create(&key, row.clone())).await? {
                Created::New => return Ok(true),
                Created::Exists(row) => row,
            }
        }
    };
    // If another copy has failed too, the call already waits. If the call was decided, its row is no longer
    // in the index.
    if there.check_at.is_some() && Phase::of(&there) == Phase::UnderWay {
        move_to(runtime, &**table, &key, until, until).await?;
    }
    Ok(true)
}

/// The body of a call's row. A large envelope becomes an object, which is deleted with the run's other
/// objects.
async fn kept(runtime: &Runtime, instance: &Instance, call: &Call) -> Result<Kept, Fault> {
    let Instance { actor, frames, objects, .. } = instance;
    let (home, function) = (runtime.definition.home, runtime.callee(call.node)?.1);
    let task = Task::Call(call.clone());
    let envelope = Sender::of(runtime).envelope(actor, frames.clone(), *objects, task);
    let mut envelope = Envelope { event: EventId::NONE, ..envelope };
    let mut wire = envelope.encode();
    let is_large = wire.len() > row_bound(runtime.prices(home));
    if is_large {
        envelope.objects |= CloudSet::of(home);
        wire = envelope.encode();
    }
    let proof = runtime.options.keys.proof(&signing_name(function.name), &wire);
    let envelope = if is_large {
        Decider::of(runtime).values.store(actor, wire, home, Place::Object).await?
    } else {
        Value::Inline(wire)
    };
    Ok(Kept { run: actor.run.clone(), term: actor.term, envelope, proof })
}

/// Sends the call of this row if its time has come: for the first time after a wait, or again because nothing
/// came of that. `row` is the row as just read. Returns whether the call was sent.
///
/// # Errors
/// The call could not be sent. The row is still in the run index.
pub(crate) async fn send(runtime: &Runtime, key: &RowKey, row: &Row) -> Result<bool, Fault> {
    let (home, decider) = (runtime.definition.home, Decider::of(runtime));
    let table = &runtime.cloud(home)?.table;
    let now = table.now();
    // The index may be out of date.
    let (Some(body), true) = (&row.body, row.check_at.is_some_and(|at| at <= now)) else { return Ok(false) };
    let Kept { run, term, envelope, proof } = codec::unpack_row(body, "a call that is tried again")?;
    let actor = Actor::client_or_sweep(run, term);
    let objects = match envelope {
        Value::Stored(stored) => CloudSet::of(stored.cloud),
        Value::Inline(_) | Value::Lasting(..) => CloudSet::NONE,
    };
    if decider.cleaner.is_over(&actor, objects).await? {
        return remove_from_index(runtime, key, &term).await;
    }
    let wire = decider.values.fetch(&actor.of, &envelope).await?;
    let envelope = Envelope::decode(&wire, runtime.definition, runtime.deployment)?;
    let Task::Call(call) = &envelope.task else {
        return Err(Fault::Poison("only calls are tried again".to_owned()));
    };
    let function = runtime.callee(call.node)?.1;
    if !runtime.options.keys.accept(&signing_name(function.name), &wire, &proof) {
        tracing::error!(
            function = function.name,
            "a call to be tried again is not signed with the workflow's secret"
        );
        // The walk through its run sends the call.
        return remove_from_index(runtime, key, &term).await;
    }
    let is_decided = decider.settled(&Instance::of_call(&actor, &envelope, call)).await?.is_some();
    if is_decided || is_late(decider, &actor, &envelope.frames).await? {
        if objects.is_empty() {
            return remove_from_index(runtime, key, &term).await;
        }
        // The next functions may not know of the object, so this row keeps track of it until the run has
        // ended.
        let next = now.saturating_add(runtime.pause(now.saturating_sub(term.started_at)));
        return move_to(runtime, &**table, key, next, now).await.map(|()| false);
    }
    let (mode, since) = match (Phase::of(row), row.looked_at) {
        (Phase::UnderWay, Some(sent_at)) => (SendMode::Again, sent_at),
        _ => (SendMode::Alone, now),
    };
    if !claims_attempt(runtime, key, &term, row).await? {
        return Ok(false);
    }
    // This comes first, so that no other sweep also sends the call if this one crashes.
    move_to(runtime, &**table, key, runtime.repeats(function).next(since, now), since).await?;
    let envelope = Envelope { event: EventId::fresh(), again: true, ..envelope };
    Sender::of(runtime).invoke(&Outgoing { function, envelope, mode }).await.map(|()| true)
}

/// Whether this sweep sends the call. Sweeps of several clouds may have read the same row, and two copies
/// would be two attempts. So the sweep that fills the next slot sends the call. If that sweep crashes, the
/// next one finds the slot filled, and uses the slot after it.
async fn claims_attempt(runtime: &Runtime, key: &RowKey, term: &Term, row: &Row) -> Result<bool, Fault> {
    let (home, rows) = (runtime.definition.home, Rows::of(runtime));
    // Filling the first slot would take the row out of the run index.
    let slot = row.slots.len() as u32 + 1;
    let ours = Bytes::copy_from_slice(&fastrand::u64(..).to_be_bytes());
    let arrival = Arrival { value: ours.clone(), ..rows.arrival(home, term, slot, u32::MAX)? };
    if rows.arrive(home, key, &arrival).await?.fresh {
        return Ok(true);
    }
    // The answer to this same request may have been lost the first time.
    let row = rows.get(home, key).await?.unwrap_or_default();
    Ok(row.slots.get(&slot) == Some(&ours))
}

/// The state of an open call that its own row sends again. `None` for any other call.
pub(crate) async fn phase(
    runtime: &Runtime,
    instance: &Instance,
    function: &FunctionDef,
) -> Result<Option<Phase>, Fault> {
    let line = runtime.definition.line_of(runtime.node(instance.node)?);
    let is_tried_again =
        |&inside: &NodeIndex| runtime.callee(inside).is_ok_and(|(_, of)| of.is_tried_again());
    if !function.is_tried_again() && !line.iter().any(is_tried_again) {
        return Ok(None);
    }
    let home = runtime.definition.home;
    let Some(row) = Rows::of(runtime).get(home, &instance.row().later()).await? else { return Ok(None) };
    let now = runtime.cloud(home)?.table.now();
    let is_looked_after = row.check_at.is_some_and(|at| now < at.saturating_add(LATE_MS));
    Ok(is_looked_after.then(|| Phase::of(&row)))
}

/// Whether a fan-in that does not wait for all of its branches has continued without the call. Then no sweep
/// sends the call again.
async fn is_late(decider: Decider<'_>, actor: &Actor, frames: &[Frame]) -> Result<bool, Fault> {
    for (depth, frame) in frames.iter().enumerate() {
        if frame.first.is_none() && frame.wait.is_none() {
            continue;
        }
        let around = frames[..depth].to_vec();
        let join = Instance::new(actor, around, frame.join, frame.turns.clone(), CloudSet::NONE);
        if decider.settled(&join).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Schedules the next sweep of the row at `at`. `sent_at` is when the call was sent, or is to be sent.
async fn move_to(
    runtime: &Runtime,
    table: &dyn Table,
    key: &RowKey,
    at: Timestamp,
    sent_at: Timestamp,
) -> Result<(), Fault> {
    let look = Look { next: Check { part: part_of(runtime), at }, looked_at: sent_at, inc: None };
    Ok(backoff::store(|| table.postpone(key, look)).await?)
}

/// Takes the row out of the run index, so that no sweep sends its call any more.
async fn remove_from_index(runtime: &Runtime, key: &RowKey, term: &Term) -> Result<bool, Fault> {
    let (home, rows) = (runtime.definition.home, Rows::of(runtime));
    rows.arrive(home, key, &rows.arrival(home, term, 0, 1)?).await.map(|_| false)
}

fn part_of(runtime: &Runtime) -> IndexPart {
    IndexPart { deployment: runtime.deployment, band: Band::Waits }
}

/// Whether these bytes are the body of such a row.
#[cfg(feature = "testing")]
pub(crate) fn is_row(bytes: &[u8]) -> bool {
    codec::unpack_row::<Kept>(bytes, "a call that is tried again").is_ok()
}
