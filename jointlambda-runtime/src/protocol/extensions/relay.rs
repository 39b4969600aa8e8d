//! Relays, which start a wide fan-out. A relay is an event that brings a part of the branches, and starts them as a fan-out of
//! its own. So the time to start all branches grows with the logarithm of their number.
//!
//! Up to 64 relays, or in some shapes twice as many, each start a part of the branches. A relay with more than 256 calls uses
//! relays in turn. Branches that begin with waits are relayed like those that begin with calls.

pub(super) mod hand_on;

use std::{mem, ops::ControlFlow::Continue};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};

use super::waits;
use crate::{
    backoff::{CONCURRENCY, outlast_throttles},
    codec,
    definition::FunctionDef,
    error::Fault,
    protocol::{
        cursor::{At, FanOut, Position, Visit},
        dispatch::{Dispatcher, Tasks, positions},
        failover::{Outgoing, SendMode, Sender},
    },
    runtime::{Runtime, actor::Actor},
    store::payload::Values,
    wire::{
        continuation,
        envelope::{CloudSet, Continuation, Envelope, Frame, Relay, StoredIn, Task, Value},
    },
};

/// A fan-out that starts more calls than this at once is started through relays.
const MAX_DIRECT: usize = 256;
/// How many relays one function starts.
const RELAYS: usize = 64;
/// Up to this many branches that are wide fan-outs themselves are started by the same function.
const MAX_WIDE_BRANCHES: usize = 4;

/// Handles the event of a relay: starts its part of a fan-out.
pub(crate) fn handle<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    envelope: Envelope,
    relay: Relay,
) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(outlast_throttles(actor.ends, async move {
        let bytes = Values::of(runtime).fetch(&actor.of, &relay.branches).await?;
        let branches: Vec<Continuation> = codec::unpack(&bytes, "a part of a fan-out")?;

        if branches.len() > (relay.frame.of - relay.frame.index) as usize {
            return Err(Fault::Poison("refused an envelope: a part is larger than its fan-out".to_owned()));
        }
        for branch in &branches {
            let checked =
                branch.check(runtime.definition, envelope.frames.len() + 1, relay.frame.fan_in.counts_ok());
            checked.map_err(|why| Fault::Poison(format!("refused an envelope: {why}")))?;
        }

        let dispatcher = Dispatcher { runtime, actor };
        let at = At::new(envelope.frames, envelope.objects, relay.since);
        let mut visit = Visit::new((), relay.since);
        let part = FanOut { frame: relay.frame, branches };
        if let Continue(part) = super::start_in_groups(dispatcher, &at, part, &mut visit).await? {
            visit.positions.extend(positions(part, &at));
        }

        let mut tasks = Tasks { positions: visit.positions, ..visit.found };
        dispatcher.send_all(mem::take(&mut tasks.outgoing)).await?;
        Ok(dispatcher.finish(tasks).await?)
    }))
}

/// A fan-out that needs relays.
pub(super) struct Wide {
    /// The function that gets the events of the relays.
    function: &'static FunctionDef,
    /// How many calls each branch starts, including those of fan-outs directly inside it.
    sizes: Vec<usize>,
    /// Whether only a few branches are wide themselves. Those then stay in this process, and their own branches are relayed.
    has_few_wide: bool,
}

impl Wide {
    /// Returns `None` if the branches can be started directly.
    pub(super) fn of(runtime: &Runtime, FanOut { frame, branches }: &FanOut) -> Result<Option<Self>, Fault> {
        let function = match branches.iter().find_map(Continuation::first_call) {
            Some(call) => Some(runtime.callee(call.node)?.1),
            None => waits::function_for_relays(runtime, branches),
        };
        let Some(function) = function else { return Ok(None) };

        let sizes: Vec<usize> = continuation::sizes(branches, frame.index, frame.fan_in.chunk()).collect();
        let has_few_wide = sizes.iter().filter(|&&size| size > MAX_DIRECT).count() <= MAX_WIDE_BRANCHES;
        let wide = Wide { function, sizes, has_few_wide };

        let is_wide =
            wide.relayed_calls() > MAX_DIRECT && branches.len() > 1 && frame.fan_in.first().is_none();
        Ok(is_wide.then_some(wide))
    }

    /// Adds the events of the relays to the tasks. Returns the branches that stay in this process.
    pub(super) async fn start(
        self,
        dispatcher: Dispatcher<'_>,
        around: &At,
        fan_out: FanOut,
        tasks: &mut Tasks,
    ) -> Result<Vec<Position>, Fault> {
        let most = self.relayed_calls().div_ceil(RELAYS).max(MAX_DIRECT / 4);
        let mut here = Vec::new();
        let mut parts = Vec::with_capacity(RELAYS);

        let mut index = fan_out.frame.index;
        let mut rest = fan_out.branches.into_iter();
        let mut sizes = self.sizes.iter().copied().peekable();
        while let Some(mut size) = sizes.next() {
            let stays = self.stays(size);
            let mut count = 1;
            while let Some(more) = sizes.next_if(|&more| !stays && !self.stays(more) && size + more <= most) {
                size += more;
                count += 1;
            }

            let frame = Frame { index, ..fan_out.frame.clone() };
            let branches: Vec<_> = rest.by_ref().take(count).collect();
            index += count as u32;
            if stays {
                here.extend(positions(FanOut { frame, branches }, around));
            } else {
                parts.push((frame, codec::pack(&branches)));
            }
        }

        let events = stream::iter(parts)
            .map(|(frame, part)| store_part(dispatcher, frame, part, self.function, around));
        let events = events.buffered(CONCURRENCY).try_collect::<Vec<_>>().await?;
        tasks.outgoing.extend(events);
        Ok(here)
    }

    fn stays(&self, size: usize) -> bool {
        self.has_few_wide && size > MAX_DIRECT
    }

    fn relayed_calls(&self) -> usize {
        self.sizes.iter().filter(|&&size| !self.stays(size)).sum()
    }
}

/// Returns the event of a relay. The relay's branches are stored if they do not fit into the event.
async fn store_part(
    dispatcher: Dispatcher<'_>,
    frame: Frame,
    part: Bytes,
    function: &'static FunctionDef,
    around: &At,
) -> Result<Outgoing, Fault> {
    let Dispatcher { runtime, actor } = dispatcher;
    let At { frames, mut objects, since, .. } = around.clone();

    // The other half of the envelope is for the frames.
    let mut branches = Value::Inline(part.clone());
    if branches.wire_len() > runtime.envelope_limit(function) / 2 {
        let store = runtime.definition.store_of(function);
        branches = Values::of(runtime).store(actor, part, store, StoredIn::Object).await?;
        objects |= CloudSet::of(store);
    }

    let envelope =
        Sender::new(runtime).envelope(actor, frames, objects, Task::Relay(Relay { frame, branches, since }));
    Ok(Outgoing { function, envelope, mode: SendMode::Alone })
}
