//! Fan-ins that wait for a time or for answers. The copy that dispatches such a fan-in creates its row, and a
//! sweep or a client continues from there. Only a short wait for a time needs no row.

use std::{mem, pin::pin, time::Duration};

use futures_util::{StreamExt, future::BoxFuture, stream};

use super::{Dispatch, FaultAt, Tasks, positions};
use crate::{
    backoff::{self, CONCURRENCY},
    commit::{
        cursor::{At, FanOut, Position},
        wait::{Gates, Waiting},
    },
    definition::FunctionDef,
    error::Fault,
    time::Timestamp,
    wire::envelope::{Arrived, Continuation},
};

/// The longest wait that a copy makes in place. A sweep is soon enough for longer ones.
const MAX_WAIT_IN_PLACE: Duration = Duration::from_secs(2);
/// How much time a copy needs after such a wait, to decide and start what follows.
const TIME_AFTER_WAIT: Duration = Duration::from_millis(500);

impl<'r> Dispatch<'r> {
    /// Creates the rows of all waits, and collects what follows.
    pub(super) fn open_waits(self, tasks: &'r mut Tasks) -> BoxFuture<'r, Result<(), FaultAt>> {
        Box::pin(async move {
            if tasks.waits.is_empty() {
                return Ok(());
            }
            let open = |(at, fan_out): (At, FanOut)| async move {
                let frames = at.frames.clone();
                self.open(at, fan_out).await.map_err(|fault| FaultAt { fault, frames })
            };
            let waits = mem::take(&mut tasks.waits);
            let mut opened = pin!(stream::iter(waits).map(open).buffer_unordered(CONCURRENCY));
            let mut done = Ok(());
            while let Some(one) = opened.next().await {
                match one {
                    Ok(Tasks { full, short, positions, .. }) => {
                        tasks.full.extend(full);
                        tasks.short.extend(short);
                        tasks.positions.extend(positions);
                    }
                    Err(stuck) => done = done.and(Err(stuck)),
                }
            }
            done
        })
    }

    /// Creates the row of a wait, unless its time comes soon. Returns the tasks that can start now.
    async fn open(self, at: At, fan_out: FanOut) -> Result<Tasks, Fault> {
        let join = fan_out.fan_in(self.actor, &at);
        if fan_out.branches.is_empty() {
            let until = until(&fan_out);
            if self.runtime.is_over(until).await {
                let full = vec![self.decider.full_of(join, &fan_out.frame, &[])];
                return Ok(Tasks { full, ..Tasks::default() });
            }
            let left = self.time_until(until);
            if left <= MAX_WAIT_IN_PLACE && self.actor.has_time(left + TIME_AFTER_WAIT) {
                return Ok(Tasks { short: vec![(at, fan_out)], ..Tasks::default() });
            }
        }
        let waiting = Waiting::of(self.runtime, self.actor, &at, &fan_out.frame);
        let row = Gates::of(self.runtime).open(self.actor, &waiting).await?;
        let arrived = waiting.arrived(&row)?;
        if waiting.is_due(&arrived) {
            let full = vec![self.decider.full_of(join, &fan_out.frame, &arrived)];
            return Ok(Tasks { full, ..Tasks::default() });
        }
        // Answers come by themselves.
        let is_to_start = |(branch, arrived): &(Position, Option<Arrived>)| {
            arrived.is_none() && !matches!(branch.continuation, Continuation::Answer)
        };
        let open = positions(fan_out, &at).zip(arrived).filter(is_to_start);
        let positions = open.map(|(branch, _)| branch).collect();
        Ok(Tasks { positions, ..Tasks::default() })
    }

    /// Waits until the first of the short waits is over, and then marks all of them to be checked again.
    pub(super) async fn wait_in_place(self, tasks: &mut Tasks) {
        if let Some(first) = tasks.short.iter().map(|(_, fan_out)| until(fan_out)).min() {
            // Tables count in whole milliseconds.
            backoff::pause(self.time_until(first).max(Duration::from_millis(1))).await;
            tasks.waits.append(&mut tasks.short);
        }
    }

    /// The time left until `until`, by the earliest time of all tables.
    fn time_until(self, until: Timestamp) -> Duration {
        let now = self.runtime.earliest().unwrap_or_else(|| self.runtime.now());
        Duration::from_millis(until.saturating_sub(now))
    }

    /// The function that starts a part of a wide fan-out whose branches begin with waits. Any function can do
    /// it. The best one is on the cloud that has their rows.
    pub(super) fn relay_of_waits(self, branches: &[Continuation]) -> Option<&'static FunctionDef> {
        let definition = self.runtime.definition;
        let beside = definition.functions.iter().find(|function| function.on == definition.home);
        beside.or(definition.functions.first()).filter(|_| branches.iter().any(Continuation::waits))
    }
}

/// When a wait for a time ends.
fn until(fan_out: &FanOut) -> Timestamp {
    fan_out.frame.fan_in.wait().and_then(|wait| wait.until).unwrap_or(0)
}
