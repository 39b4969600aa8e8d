//! Batch functions: the calls of many runs gather in a row, and the function runs on all of them at once.
//!
//! A call becomes a *member* of the first of its rows that has room. The commit time of the call, and data
//! committed with it (`extensions/batch/placement.rs`), decide which rows these are. So every execution that dispatches the call
//! finds it in the same place. A row is closed when it has all its members or is sealed. An execution seals it when
//! it is full or has waited long enough. That execution then runs the function, and decides the outcome of each
//! member separately. A member that cannot be committed together with the others is sent alone. A sweep also
//! sends a lost call alone.
//!
//! The rows are in the table of the function's cloud. The slot of a member follows from a digest of its step's name. If two names
//! have the same digest, the slot's value shows whose it is, and the other call goes to another row. A row refuses an arrival in
//! the same atomic write if it has `size` members or a body, and a closed row stays closed. So a repeated arrival visits the same
//! rows, finds its slot filled, and changes nothing.
//!
//! The call that fills the last slot invokes the function for the row at once. The call that fills the first slot invokes the
//! function with a time, `wait` later, until which that execution sleeps. An execution that finds its slot filled repeats this,
//! because the one that filled the slot may have crashed. Until such a repetition, or a sweep of their own runs, the members then
//! wait for longer than `wait`.
//!
//! Batch rows belong to no run, hold no values, and expire with the rows of the run that has opened them. Calls on both sides of
//! the boundary between two epochs do not share a row.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::placement;
use crate::{
    backend::{Arrival, ArrivalMode, Row, rule::Verdict},
    codec,
    definition::{BatchDef, FunctionDef, FunctionIndex},
    error::Fault,
    id::{Digest, Incarnation, RowKey},
    protocol::failover::{Outgoing, SendMode, Sender},
    runtime::{Runtime, actor::Actor},
    store::{payload::Values, step::Step},
    time::Timestamp,
    wire::{
        envelope::{Batch, Call, CloudSet, Envelope, EventId, StoredIn, Task, Value},
        keys::as_member,
    },
};

/// How many rows one request reads to find one with room.
const ROWS_PER_READ: usize = 16;

/// A slot of a batch row.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Slot {
    /// The clouds that hold objects of the run, as far as the execution that filled the slot knew. Executions may know
    /// of different clouds, so this does not identify the member.
    pub(crate) objects: CloudSet,
    /// The incarnation that owns the envelope's value. Earlier releases kept a small envelope in the slot, and left this empty.
    pub(crate) of: Option<Incarnation>,
    /// The envelope of the member's call.
    pub(crate) envelope: Value,
    /// Proof that the workflow made this call. Without it, anyone who can write to the table could have any
    /// call run. Executions may know different secrets, so this does not identify the member either.
    pub(crate) proof: Bytes,
}

impl Slot {
    /// Whether these bytes are a slot of the same member.
    fn is_same_as(&self, other: &[u8]) -> bool {
        let other = codec::unpack_row::<Slot>(other, "a slot");
        other.is_ok_and(|other| (&other.of, &other.envelope) == (&self.of, &self.envelope))
    }
}

/// The body of a batch row that is sealed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Seal {
    /// The event whose executions run the function.
    pub(crate) event: EventId,
}

/// Adds a call, committed at `since`, to a batch, and makes sure that the batch is flushed. Idempotent.
/// If the call is sent `again` and its batch is already in flight, the call is also sent alone, because
/// that batch may be lost.
pub(crate) fn gather<'r>(
    sender: Sender<'r>,
    outgoing: &'r Outgoing,
    since: Timestamp,
    again: bool,
) -> BoxFuture<'r, Result<(), Fault>> {
    Box::pin(async move {
        let runtime = sender.runtime;
        let mut functions = runtime.definition.functions.iter();
        let index = functions.position(|def| std::ptr::eq(def, outgoing.function));
        let unknown = || Fault::Poison(format!("`{}` is of another workflow", outgoing.function.name));
        let function = FunctionIndex::from(index.ok_or_else(unknown)?);
        let (def, gathers) = runtime.batch_function(function)?;
        let table = runtime.rows_of(def)?;
        let (slot, member) = store_slot(sender, outgoing, def).await?;
        let value = codec::pack_row(&member);
        let Task::Call(Call { gathers: first, .. }) = outgoing.envelope.task else {
            return Err(Fault::Poison("only calls gather in batches".to_owned()));
        };
        let mut rows = placement::rows(first);
        let epoch = since / gathers.wait_ms.max(1);
        let mut batch = Batch { function, epoch, index: rows.next().unwrap_or_default(), due: 0 };
        let first = batch.index;
        // The rows after the first one, read when they are needed.
        let mut others: Option<VecDeque<u32>> = None;
        let arrival = table.arrival(&table.term_of_batch(&outgoing.envelope.term), slot, gathers.size);
        let arrival = Arrival { value, mode: ArrivalMode::IfOpen, ..arrival };
        loop {
            let key = batch_key(sender.runtime, &batch);
            let answer = table.arrive(&key, &arrival).await?;
            if answer.fresh {
                runtime.batch_loads.found(function, epoch, batch.index == first, answer.filled == 1);
                if arrival.rule().step(answer.counters(), true, true) == Verdict::Due {
                    return invoke_for(sender, outgoing, batch).await;
                }
                if answer.filled == 1 {
                    batch.due = table.now().saturating_add(gathers.wait_ms);
                    return invoke_for(sender, outgoing, batch).await;
                }
                return Ok(());
            }
            if !answer.closed {
                let is_full = arrival.rule().is_due(answer.counters());
                let row = match answer.row {
                    Some(row) => row,
                    None => table.get(&key).await?.unwrap_or_default(),
                };
                if row.slots.get(&slot).is_some_and(|found| member.is_same_as(found)) {
                    // The member is in the row. The execution that added it may have crashed right after that.
                    if row.body.is_some() {
                        return if again { sender.invoke(outgoing).await } else { Ok(()) };
                    }
                    if !is_full {
                        batch.due = table.now().saturating_add(gathers.wait_ms);
                    }
                    return invoke_for(sender, outgoing, batch).await;
                }
            }
            let others = others.get_or_insert_with(|| rows.by_ref().collect());
            match find_row_with_room(sender, batch, others, gathers, (slot, &member)).await? {
                Some(index) => batch.index = index,
                None => {
                    tracing::warn!(run = %outgoing.envelope.run, function = def.name, "no room in any batch of its time: sent alone");
                    return sender.invoke(outgoing).await;
                }
            }
        }
    })
}

/// Finds the first of these rows that has room for the member, or already has it. Removes that row and
/// those before it from `rows`.
async fn find_row_with_room(
    sender: Sender<'_>,
    batch: Batch,
    rows: &mut VecDeque<u32>,
    gathers: &BatchDef,
    (slot, member): (u32, &Slot),
) -> Result<Option<u32>, Fault> {
    let (def, _) = sender.runtime.batch_function(batch.function)?;
    let fits = |row: &Option<Row>| {
        row.as_ref().is_none_or(|row| match row.slots.get(&slot) {
            Some(found) => member.is_same_as(found),
            None => row.body.is_none() && row.slots.len() < gathers.size as usize,
        })
    };
    while !rows.is_empty() {
        let some: Vec<u32> = rows.iter().copied().take(ROWS_PER_READ).collect();
        let keys: Vec<_> =
            some.iter().map(|&index| batch_key(sender.runtime, &Batch { index, ..batch })).collect();
        let read = sender.runtime.rows_of(def)?.get_many(&keys).await?;
        match read.iter().position(fits) {
            Some(at) => {
                rows.drain(..=at);
                return Ok(Some(some[at]));
            }
            None => drop(rows.drain(..some.len())),
        }
    }
    Ok(None)
}

/// Invokes a function for a batch.
async fn invoke_for(sender: Sender<'_>, outgoing: &Outgoing, batch: Batch) -> Result<(), Fault> {
    let envelope = Envelope {
        event: EventId::fresh(),
        objects: CloudSet::NONE,
        frames: Vec::new(),
        task: Task::Batch(batch),
        ..outgoing.envelope.clone()
    };
    sender.invoke(&Outgoing { function: outgoing.function, envelope, mode: SendMode::Alone }).await
}

/// Returns the slot of a member, and its content, which are the same for every execution that dispatches the call.
/// No purge changes a batch row, so the envelope goes into a row of its run, and the slot only names that row.
async fn store_slot(
    sender: Sender<'_>,
    outgoing: &Outgoing,
    def: &FunctionDef,
) -> Result<(u32, Slot), Fault> {
    let objects = outgoing.envelope.objects;
    let envelope = Envelope { event: EventId::NONE, objects: CloudSet::NONE, ..outgoing.envelope.clone() };
    let Task::Call(call) = &envelope.task else {
        return Err(Fault::Poison("only calls gather in batches".to_owned()));
    };
    let actor = Actor::client_or_sweep(envelope.run.clone(), envelope.term.clone());
    let name = Step::of_call(&actor, &envelope, call).row();
    let wire = envelope.encode();
    let proof = sender.runtime.options.keys.proof(&as_member(def.name), &wire);
    let store = sender.runtime.definition.store_of(def);
    let envelope = Values::of(sender.runtime).store(&actor, wire, store, StoredIn::Row).await?;

    let slot = Slot { objects, of: Some(actor.of), envelope, proof };
    Ok((Digest::of(name.as_str().as_bytes()).short(), slot))
}

/// The row of a batch.
pub(crate) fn batch_key(runtime: &Runtime, batch: &Batch) -> RowKey {
    RowKey::batch(runtime.deployment, batch.function, batch.epoch, batch.index)
}

/// The envelope in a slot of a batch row, or the key of the row that holds it. For tests that watch what is
/// sent.
#[cfg(feature = "testing")]
pub fn peek(slot: &[u8]) -> Option<Result<bytes::Bytes, RowKey>> {
    let Slot { of, envelope, .. } = codec::unpack_row(slot, "a slot").ok()?;
    match envelope {
        Value::Inline(wire) | Value::Lasting(wire, _) => Some(Ok(wire)),
        Value::Stored(stored) => Some(Err(RowKey::value(&of?, &stored.digest))),
        Value::Delta(_) => None,
    }
}
