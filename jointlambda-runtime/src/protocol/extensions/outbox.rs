//! Sends the events of the next calls in the same step that creates the row of an outcome. That saves a request, and a wait
//! for the disk. Stores that cannot do this have the events sent after the commit instead.

use super::delivery::workers;
use crate::{
    backend::{Invocation, SWEEPER},
    definition::CloudIndex,
    protocol::{
        failover::Sender,
        start::{Begin, RunSpec},
    },
    runtime::{Runtime, actor::Actor, process::Process},
    wire::envelope::{CloudSet, Continuation, Envelope, Frame, Task},
};

/// How many events can go with a row. `dispatch` starts larger fan-outs through relays.
const MOST: usize = 256;
/// How many bytes these events can have together.
const MOST_BYTES: usize = 1024 * 1024;

/// The events to send with a row in the table of `home`. Empty if that table cannot send events, if this process continues
/// with the call itself, or if the next step needs more than events for that cloud.
pub(super) fn events_with_row(
    runtime: &Runtime,
    home: CloudIndex,
    process: Option<Process>,
    around: (&Actor, &[Frame], CloudSet),
    continuation: &Continuation,
) -> Vec<Invocation> {
    events(runtime, home, process, around, continuation).unwrap_or_default()
}

/// The events to send with the row of a new run.
pub(super) fn events_with_run_row(
    runtime: &Runtime,
    actor: &Actor,
    spec: &RunSpec<'_>,
    objects: CloudSet,
    first: &Continuation,
) -> Vec<Invocation> {
    // A passive client ends at once, and would interrupt a call that its own process has begun.
    let begins_later = if runtime.is_guest { spec.as_guest == Begin::Later } else { runtime.is_passive };
    if begins_later {
        return Vec::new();
    }
    let mut events = events_with_row(runtime, runtime.definition.home, None, (actor, &[], objects), first);

    // A caller's transaction and a guest cannot dispatch themselves, so they have the sweeper do it.
    let needs_sweeper = spec.transaction.is_some() || runtime.is_guest && runtime.home_rows().sends_events();
    if events.is_empty() && needs_sweeper {
        let envelope = Sender::new(runtime).envelope(actor, Vec::new(), CloudSet::NONE, Task::Attend);
        events.push(sealed(runtime, SWEEPER, &envelope));
    }
    events
}

fn sealed(runtime: &Runtime, function: &'static str, envelope: &Envelope) -> Invocation {
    Invocation {
        function,
        envelope: runtime.options.keys.seal(function, envelope.encode()),
        of_other: runtime.is_guest.then_some((runtime.definition.name, runtime.deployment)),
    }
}

fn events(
    runtime: &Runtime,
    home: CloudIndex,
    process: Option<Process>,
    (actor, frames, objects): (&Actor, &[Frame], CloudSet),
    continuation: &Continuation,
) -> Option<Vec<Invocation>> {
    if !runtime.rows(home).ok()?.sends_events() {
        return None;
    }
    let home = runtime.cloud(home).ok()?;
    if let Continuation::Call(call) = continuation
        && process.is_some_and(|process| process.takes(runtime, call))
    {
        return None;
    }
    let (calls, fork) = continuation.calls()?;
    if !(1..=MOST).contains(&calls.len()) {
        return None;
    }
    let is_counted = frames.last().is_some_and(|frame| frame.fan_in.counts_ok());
    continuation.check(runtime.definition, frames.len(), is_counted).ok()?;
    let (mut events, mut bytes) = (Vec::with_capacity(calls.len()), 0);
    for (index, call) in (0..).zip(calls) {
        let branch = fork.map(|fork| Frame { index, ..Frame::of_first(fork) });
        let frames = frames.iter().cloned().chain(branch).collect();
        let function = runtime.callee(call.node).ok()?.1;
        let is_there = runtime.cloud(function.on).ok()?.place == home.place;
        if !is_there || function.batch.is_some() || !workers::is_known_to_stay(runtime, function) {
            return None;
        }
        let envelope = Sender::new(runtime).envelope(actor, frames, objects, Task::Call(call.clone()));
        // A single call only takes the place of the one before it, but a fan-out adds to a backlog.
        if fork.is_some() && envelope.rank().is_some() {
            return None;
        }
        let event = sealed(runtime, function.name, &envelope);
        bytes += event.envelope.len();
        if bytes > MOST_BYTES {
            return None;
        }
        events.push(event);
    }
    Some(events)
}
