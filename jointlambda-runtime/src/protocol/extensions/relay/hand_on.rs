//! A sender that is throttled for longer than it may run hands the rest of a fan-out to the sweeper, in relays.
//!
//! The sweeper has minutes, whatever the `timeout` of the workflow's functions, and it needs no GPU to wait. One relay replaces the
//! events of neighbouring branches, so the sender needs only one or two more invocations. Its own event then succeeds, and no
//! redelivery repeats the calls that were accepted.
//!
//! An execution whose arrival at a fan-in is throttled for too long hands its result on in the same way.
//!
//! Races, waits and calls of batch functions stay with the sender. So does a result that is an `Err`, or whose fan-out is a race
//! or has `at_most`.

use std::mem;

use tokio::time::Instant;

use super::store_part;
use crate::{
    backoff::Throttle,
    codec,
    definition::FunctionDef,
    error::{Fault, chain},
    protocol::{
        cursor::{At, FanOut},
        dispatch::Dispatcher,
        extensions::delivery::sweepers,
        failover::{Outgoing, SendMode, Sender, pacing::Progress},
    },
    runtime::Runtime,
    time::Timestamp,
    wire::envelope::{CloudSet, Continuation, Ended, Ending, Envelope, Frame, Relay, Task, Value},
};

/// How many bytes of envelopes one relay replaces at most. The sweeper has little memory.
const MAX_BYTES: usize = 2 << 20;

/// Hands on as much of the rest as relays can take, and tries that until `until`. The other events stay in the rest.
pub(in crate::protocol) async fn hand_on(
    dispatcher: Dispatcher<'_>,
    progress: &mut Progress,
    until: Instant,
) {
    let mut events = mem::take(&mut progress.rest);
    events.sort_by_cached_key(|event| branch_indexes(&event.envelope));

    let mut parts: Vec<Part> = Vec::new();
    for event in events {
        match Part::new(&event) {
            Some(part) => push_merged(&mut parts, Part { events: vec![event], ..part }),
            None => progress.rest.push(event),
        }
    }

    // If the time ends first, as few events as possible are left.
    parts.sort_by_key(|part| usize::MAX - part.events.len());
    for mut part in parts {
        let events = mem::take(&mut part.events);

        // A relay for one event would be throttled like that event.
        if events.len() > 1 && takes_relays(&part.frame) {
            match part.send(dispatcher, &events[0], until).await {
                Ok(()) => {
                    progress.accepted += events.len();
                    continue;
                }
                Err(fault) => {
                    tracing::warn!(run = %dispatcher.actor.run, fault = chain(&fault), "failed to hand on throttled calls");
                }
            }
        }
        progress.rest.extend(events);
    }
}

/// Hands on the value of a branch whose arrival was throttled, as a relay of one branch that ends at once. Returns whether the
/// sweeper has it.
pub(in crate::protocol) async fn hand_on_result(
    dispatcher: Dispatcher<'_>,
    frames: &[Frame],
    ending: Ending,
) -> bool {
    let Dispatcher { runtime, actor } = dispatcher;
    let Ending { ended: Ended::Returned(value), objects, stamp, .. } = ending else { return false };
    let Some((frame, around)) = frames.split_last() else { return false };

    // Only the result of a function is worth this. A relay cannot say that the function has returned an `Err`, and its arrival
    // would start no further branch under a limit.
    if stamp.ran == 0 || stamp.is_err || !takes_relays(frame) || frame.fan_in.limit().is_some() {
        return false;
    }

    let branches = Value::Inline(codec::pack(&vec![Continuation::Return(value)]));
    let task = Task::Relay(Relay { frame: frame.clone(), branches, since: runtime.now() });
    let sender = Sender::new(runtime);

    // The slot may be filled already, and only a row above it have throttled. With this id, the relay continues like a redelivery.
    let envelope = Envelope { event: actor.event, ..sender.envelope(actor, around.to_vec(), objects, task) };
    let relay = Outgoing { function: sweepers::as_function(runtime.here), envelope, mode: SendMode::Alone };
    sender.invoke(&relay).await.is_ok()
}

/// Neighbouring branches of one fan-out, none of which has been sent.
struct Part {
    around: Vec<Frame>,
    /// The frame of the first branch.
    frame: Frame,
    branches: Vec<Continuation>,
    objects: CloudSet,
    /// When the fan-out was committed. Only branches from a relay have this time, because a plain call does not depend on it.
    since: Option<Timestamp>,
    /// The events that would start these branches, and the sum of their sizes.
    events: Vec<Outgoing>,
    bytes: usize,
}

impl Part {
    /// The branches that an event starts. Returns `None` if the event is not of a fan-out, or lacks what a relay needs.
    fn new(event: &Outgoing) -> Option<Self> {
        let Outgoing { envelope, mode: SendMode::Alone, .. } = event else { return None };
        let mut around = envelope.frames.clone();
        let mut since = None;

        let FanOut { frame, branches } = match &envelope.task {
            Task::Call(call) => {
                FanOut { frame: around.pop()?, branches: vec![Continuation::Call(call.clone())] }
            }
            Task::Chunk(chunk) => {
                let calls = (chunk.frame.index..).zip(&chunk.calls);
                let branches = calls
                    .map(|(next, (index, call))| (next == *index).then(|| Continuation::Call(call.clone())));
                FanOut { frame: chunk.frame.clone(), branches: branches.collect::<Option<_>>()? }
            }
            Task::Relay(relay @ Relay { branches: Value::Inline(packed), .. }) => {
                since = Some(relay.since);
                FanOut {
                    frame: relay.frame.clone(),
                    branches: codec::unpack(packed, "a part of a fan-out").ok()?,
                }
            }
            _ => return None,
        };

        let bytes = envelope.encode().len();
        Some(Part { around, frame, branches, objects: envelope.objects, since, events: Vec::new(), bytes })
    }

    fn is_followed_by(&self, next: &Part) -> bool {
        let index = self.frame.index + self.branches.len() as u32;

        self.bytes + next.bytes <= MAX_BYTES
            && self.since == next.since
            && self.around == next.around
            && next.frame == Frame { index, ..self.frame.clone() }
    }

    fn append(&mut self, next: Part) {
        self.branches.extend(next.branches);
        self.objects |= next.objects;
        self.events.extend(next.events);
        self.bytes += next.bytes;
    }

    /// Turns a whole fan-out into one branch of the fan-out around it. Returns whether the part was a whole one.
    fn move_outwards(&mut self) -> bool {
        let Frame { of, fan_in, .. } = &self.frame;
        let is_whole =
            self.branches.len() == *of as usize && fan_in.wait().is_none() && fan_in.limit().is_none();
        let Some(outer) = self.around.pop_if(|outer| is_whole && takes_relays(outer)) else { return false };

        let whole =
            FanOut { frame: mem::replace(&mut self.frame, outer), branches: mem::take(&mut self.branches) };
        self.branches.push(whole.into());
        true
    }

    /// Sends the relay that replaces `first` and the other events of the part.
    async fn send(self, dispatcher: Dispatcher<'_>, first: &Outgoing, until: Instant) -> Result<(), Fault> {
        let runtime = dispatcher.runtime;
        let around = At::new(self.around, self.objects, self.since.unwrap_or_else(|| runtime.now()));
        let mut relay =
            store_part(dispatcher, self.frame, codec::pack(&self.branches), first.function, &around).await?;

        // The id tells the sweeper how long the branches have waited, so that it checks for a cancellation.
        relay.envelope.event = first.envelope.event;
        relay.function = sweeper_beside(runtime, first.function);
        Sender::new(runtime).invoke_with(&relay, Throttle::urgent(until)).await
    }
}

/// Adds a part after those of the branches before it, and merges it with them as far as possible.
fn push_merged(parts: &mut Vec<Part>, mut part: Part) {
    loop {
        if let Some(mut before) = parts.pop_if(|before| before.is_followed_by(&part)) {
            before.append(part);
            part = before;
        } else if !part.move_outwards() {
            return parts.push(part);
        }
    }
}

/// The index of an event's first branch in each fan-out, outermost first.
fn branch_indexes(envelope: &Envelope) -> Vec<u32> {
    let own = match &envelope.task {
        Task::Relay(relay) => Some(&relay.frame),
        Task::Chunk(chunk) => Some(&chunk.frame),
        _ => None,
    };
    envelope.frames.iter().chain(own).map(|frame| frame.index).collect()
}

/// A receiver refuses the relay of a race, and a wait is opened as a whole.
fn takes_relays(frame: &Frame) -> bool {
    frame.fan_in.first().is_none() && frame.fan_in.wait().is_none()
}

/// The sweeper on a cloud that accepts envelopes as large as those of `function`. This process knows that its own cloud is up.
fn sweeper_beside(runtime: &Runtime, function: &FunctionDef) -> &'static FunctionDef {
    sweepers::as_function(function.placements().find(|cloud| *cloud == runtime.here).unwrap_or(function.on))
}
