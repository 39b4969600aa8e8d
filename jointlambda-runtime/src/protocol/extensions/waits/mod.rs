//! Fan-ins that wait for a time, or for something from outside, such as a signal or a child. The execution that dispatches such a fan-in creates its row, and a
//! sweep or a client continues from there. Only a short wait for a time needs no row.
//!
//! An execution continues in place from at most 64 waits in a row. Then it hands its last commit to the sweeper.

pub(crate) mod write;

use std::{mem, pin::pin, time::Duration};

use futures_util::{StreamExt, future::BoxFuture, stream};

use super::{
    DispatchState,
    delivery::sweepers::{self, SweeperOf},
    race::{
        self,
        order::{self, arm},
    },
};
use crate::{
    backoff::{self, CONCURRENCY},
    definition::FunctionDef,
    error::Fault,
    protocol::{
        cursor::{At, FanOut, Position},
        dispatch::{self, Dispatcher, FaultAt, Tasks, positions},
        end,
        outcome::{self, Committed},
    },
    runtime::Runtime,
    store::step::{DueFanIn, Step},
    time::Timestamp,
    waits::{Gate, Poller},
    wire::{
        envelope::{Continuation, Ending, Task},
        wait::Waiting,
    },
};

/// The longest wait that an execution makes in place. A sweep is soon enough for longer ones.
const MAX_WAIT_IN_PLACE: Duration = Duration::from_secs(2);
/// How much time an execution needs after such a wait, to decide and start what follows.
const TIME_AFTER_WAIT: Duration = Duration::from_millis(500);

/// If the arms of a `select!` open within this many milliseconds, those that are ready count as ready together.
const TOGETHER_MS: u64 = 1_000;

/// From how many fan-ins in a row one execution continues.
const MAX_ROUNDS_IN_PLACE: u32 = 64;

/// Creates the rows of all waits, and collects what follows.
pub(super) fn open_waits<'r>(
    dispatcher: Dispatcher<'r>,
    tasks: &'r mut Tasks,
) -> BoxFuture<'r, Result<(), FaultAt>> {
    Box::pin(async move {
        let mut waits = mem::take(&mut tasks.features.waits);
        tasks.features.of_arms.extend(waits.extract_if(.., |(at, fan_out)| is_child_of_arm(at, fan_out)));
        let done = open_all(dispatcher, waits, tasks).await;
        if tasks.features.of_arms.is_empty() {
            done
        } else {
            done.and(open_all(dispatcher, order::take_startable_children(tasks), tasks).await)
        }
    })
}

fn open_all<'r>(
    dispatcher: Dispatcher<'r>,
    waits: Vec<(At, FanOut)>,
    tasks: &'r mut Tasks,
) -> BoxFuture<'r, Result<(), FaultAt>> {
    Box::pin(async move {
        let open = |(at, fan_out): (At, FanOut)| async move {
            let frames = at.frames.clone();
            open(dispatcher, at, fan_out).await.map_err(|fault| FaultAt { fault, frames })
        };

        let mut opened = pin!(stream::iter(waits).map(open).buffer_unordered(CONCURRENCY));
        let mut done = Ok(());
        while let Some(one) = opened.next().await {
            match one {
                Ok(Tasks { due, features, positions, .. }) => {
                    tasks.due.extend(due);
                    tasks.features.short.extend(features.short);
                    tasks.positions.extend(positions);
                }
                Err(fault) => done = done.and(Err(fault)),
            }
        }
        done
    })
}

/// Creates the row of a wait, unless its time comes soon. Returns the tasks that can start now.
async fn open(dispatcher: Dispatcher<'_>, at: At, fan_out: FanOut) -> Result<Tasks, Fault> {
    let join = fan_out.fan_in(dispatcher.actor, &at);
    let waiting = Waiting::of(dispatcher.runtime, dispatcher.actor, &at, &fan_out.frame);
    let gate = Gate { runtime: dispatcher.runtime, actor: dispatcher.actor, waiting: &waiting };
    if fan_out.branches.is_empty() {
        let until = until(&fan_out);
        if dispatcher.runtime.is_over(until).await {
            return unless_yielding(
                dispatcher,
                gate,
                race::due_fan_in(dispatcher.runtime, join, &fan_out.frame, &[]),
            )
            .await;
        }
        let left = time_until(dispatcher, until);
        if left <= MAX_WAIT_IN_PLACE && dispatcher.actor.has_time(left + TIME_AFTER_WAIT) {
            return Ok(Tasks {
                features: DispatchState { short: vec![(at, fan_out)], ..DispatchState::default() },
                ..Tasks::default()
            });
        }
    }
    let is_new = || gate.stored_launch().is_some() || waiting.wait_for().is_request();
    if is_child_of_arm(&at, &fan_out) && is_new() && gate.has_lost().await? {
        return Ok(Tasks::default());
    }
    let mut row = gate.open().await?;
    let has_source = waiting.wait_for().has_source() && fan_out.branches == [Continuation::Answer];
    if has_source {
        row = gate.poll(row, Poller::Dispatcher).await?;
    }
    let arrived = waiting.arrived(&row)?;
    if waiting.is_due(&arrived) {
        // A backlog would leave a timer for each message. Another process that has filled the slot needs the timer.
        if has_source && arrived[0].as_ref().is_some_and(|own| own.stamp.event == dispatcher.actor.event) {
            gate.close().await?;
        }
        return unless_yielding(
            dispatcher,
            gate,
            race::due_fan_in(dispatcher.runtime, join, &fan_out.frame, &arrived),
        )
        .await;
    }
    // What comes from outside needs no start.
    let is_to_start = |(branch, arrived): &(Position, Option<Ending>)| {
        arrived.is_none() && !matches!(branch.continuation, Continuation::Answer)
    };
    let open = positions(fan_out, &at).zip(arrived).filter(is_to_start);
    let positions = open.map(|(branch, _)| branch).collect();
    Ok(Tasks { positions, ..Tasks::default() })
}

/// The task to continue from a wait that is over, unless another arm of its `select!` was ready earlier.
async fn unless_yielding(dispatcher: Dispatcher<'_>, gate: Gate<'_>, due: DueFanIn) -> Result<Tasks, Fault> {
    let began = gate.waiting.frames.last().map(|select| select.selects_since(gate.waiting.since));
    let is_late = began.is_some_and(|began| dispatcher.runtime.now().saturating_sub(began) > TOGETHER_MS);
    let yields = is_late && gate.earlier_arm().await?.is_some();
    Ok(Tasks { due: if yields { Vec::new() } else { vec![due] }, ..Tasks::default() })
}

/// Leaves what is committed for a fan-in to the sweeper, if this execution has continued in place for long enough. A
/// backlog of messages, or a loop around detached runs, never has to wait. Returns whether the sweeper has it.
pub(super) async fn hand_on_if_long(
    dispatcher: Dispatcher<'_>,
    rounds: u32,
    join: &Step,
    committed: &Committed,
) -> bool {
    let links = &dispatcher.runtime.code.links;
    rounds > MAX_ROUNDS_IN_PLACE
        && (!links.topics.is_empty() || !links.children.is_empty() || dispatcher.runtime.definition.sends())
        && matches!(committed, Committed::Next(_))
        && dispatcher.runtime.node(join.node).is_ok_and(|node| !node.pure)
        && SweeperOf::own(dispatcher.runtime)
            .send(dispatcher.actor, join.frames.clone(), Task::Dispatch(join.node, join.iterations.clone()))
            .await
}

/// Waits until the first of the short waits is over, and then marks all of them to be checked again.
pub(super) async fn wait_in_place(dispatcher: Dispatcher<'_>, tasks: &mut Tasks) {
    if let Some(first) = tasks.features.short.iter().map(|(_, fan_out)| until(fan_out)).min() {
        // Tables count in whole milliseconds.
        backoff::pause(time_until(dispatcher, first).max(Duration::from_millis(1))).await;
        tasks.features.waits.append(&mut tasks.features.short);
    }
}

/// The time left until `until`, by the earliest time of all tables.
fn time_until(dispatcher: Dispatcher<'_>, until: Timestamp) -> Duration {
    let now = dispatcher.runtime.earliest().unwrap_or_else(|| dispatcher.runtime.now());
    Duration::from_millis(until.saturating_sub(now))
}

/// The function that starts a part of a wide fan-out whose branches begin with waits. Any function can do
/// it. The best one is on the cloud that has their rows.
pub(super) fn function_for_relays(
    runtime: &Runtime,
    branches: &[Continuation],
) -> Option<&'static FunctionDef> {
    let definition = runtime.definition;
    let beside = definition.functions.iter().find(|function| function.on == definition.home);
    let reaches_runs = || !runtime.code.links.children.is_empty() || definition.sends();
    let sweeper = || reaches_runs().then(|| sweepers::as_function(definition.home));
    beside
        .or(definition.functions.first())
        .or_else(sweeper)
        .filter(|_| branches.iter().any(Continuation::waits))
}

/// Dispatches what another execution has committed for a fan-in, and [handed on](hand_on_if_long).
pub(crate) fn take_over(runtime: &Runtime, join: Step) -> BoxFuture<'_, Result<(), Fault>> {
    Box::pin(async move {
        match outcome::read(runtime, &join).await? {
            Some(committed) if !end::tidy_if_over(runtime, &join.actor, join.objects).await? => {
                dispatch::dispatch_or_fail(runtime, join, committed, 1).await
            }
            _ => Ok(()),
        }
    })
}

fn is_child_of_arm(at: &At, fan_out: &FanOut) -> bool {
    fan_out.frame.wait_for().is_some_and(|wait| wait.child().is_some() || wait.is_request())
        && arm(&at.frames).is_some()
}

/// When a wait for a time ends.
pub(super) fn until(fan_out: &FanOut) -> Timestamp {
    fan_out.frame.fan_in.wait().and_then(|wait| wait.until).unwrap_or(0)
}
