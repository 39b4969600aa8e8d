//! Sends messages to functions, and fails over between their clouds.

use std::{iter, time::Duration};

use futures_util::future::{BoxFuture, join_all};
use tokio::time::Instant;

use crate::{
    backend::Invoked,
    backoff::Backoff,
    definition::{FunctionDef, NodeDef},
    error::Fault,
    runtime::{Runtime, actor::Actor},
    store::step::Step,
    time::Timestamp,
    wire::envelope::{Call, CloudSet, Envelope, EventId, Frame, Task},
};

/// Log filters name this target, so it does not follow the path of the module.
const LOG_TARGET: &str = "jointlambda_runtime::send::sender";

/// How often all clouds of a function are tried.
const ROUNDS: u32 = 3;
/// The pauses between these rounds.
const BETWEEN_ROUNDS: Backoff =
    Backoff { first: Duration::from_millis(50), longest: Duration::from_secs(1), jitter_percent: 50 };

/// A message to send.
pub(crate) struct Outgoing {
    pub(crate) function: &'static FunctionDef,
    pub(crate) envelope: Envelope,
    /// How it reaches the function.
    pub(crate) mode: SendMode,
}

/// How a message reaches its function.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SendMode {
    /// In an event of its own.
    Alone,
    /// In an event of its own, for a message that was sent before, and that the function's first cloud may
    /// have lost.
    Again,
    /// Together with other calls, in a batch of calls that were committed at about the same time.
    Gather {
        /// When it was committed.
        since: Timestamp,
        /// Whether it was sent before. Then its batch may be lost, too.
        again: bool,
    },
}

/// An open call, with its place and the time since when it has been open.
pub(crate) struct OpenCall {
    pub(crate) frames: Vec<Frame>,
    pub(crate) call: Call,
    pub(crate) objects: CloudSet,
    pub(crate) since: Timestamp,
    /// Whether the call was never sent, because the execution that should send it crashed.
    pub(crate) is_unsent: bool,
}

/// Sends messages to functions.
#[derive(Clone, Copy)]
pub(crate) struct Sender<'r> {
    pub(crate) runtime: &'r Runtime,
}

impl<'r> Sender<'r> {
    pub(crate) fn new(runtime: &'r Runtime) -> Self {
        Sender { runtime }
    }

    /// Sends a message to its function, by an invocation or through a batch.
    pub(crate) async fn send(self, one: &Outgoing) -> Result<(), Fault> {
        match one.mode {
            SendMode::Alone | SendMode::Again => self.invoke(one).await,
            SendMode::Gather { since, again } => self.gather(one, since, again).await,
        }
    }

    /// Sends a call as an event of its own, for example after its batch was given up.
    pub(crate) async fn send_alone(self, step: &Step, call: &Call) -> Result<(), Fault> {
        let function = self.runtime.callee(call.node)?.1;
        let Step { actor, frames, objects, .. } = step;
        let envelope = self.envelope(actor, frames.clone(), *objects, Task::Call(call.clone()));
        self.invoke(&Outgoing { function, envelope, mode: SendMode::Alone }).await
    }

    /// Invokes a function on its own cloud, or on its failover clouds if that fails. Each request makes a
    /// separate event. An execution on another cloud has the same home row, so a lost answer does no harm.
    pub(crate) fn invoke(self, one: &'r Outgoing) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let keys = &self.runtime.options.keys;
            let mut wire = keys.seal(one.function.name, one.envelope.encode());
            let mut is_first = true;
            let mut cause = String::new();
            let all = self.runtime.placements(one.function);
            let count = all.len();
            for round in 1..=ROUNDS {
                let (mut refused, mut denied) = (0, 0);
                let first = usize::from(matches!(one.mode, SendMode::Again));
                let mut placements: Vec<_> = all.iter().copied().cycle().skip(first).take(count).collect();
                self.runtime.circuit_breaker.sort(&mut placements);
                self.prefer_served(&mut placements).await;
                for index in placements {
                    let cloud = self.runtime.cloud(index)?;
                    if !std::mem::take(&mut is_first) {
                        wire = Envelope::renamed(&wire, EventId::sent_at(self.runtime.now()));
                    }
                    let function = one.function.name;
                    let asked = Instant::now();
                    let invoked = match one.envelope.rank() {
                        Some(rank) => cloud.functions.invoke_behind(function, wire.clone(), rank).await,
                        None => cloud.functions.invoke(function, wire.clone()).await,
                    };
                    match invoked {
                        Invoked::Unavailable(_) | Invoked::Unknown(_) => {
                            self.runtime.circuit_breaker.failed(index, asked.elapsed());
                        }
                        _ => self.runtime.circuit_breaker.answered(index),
                    }
                    match invoked {
                        Invoked::Accepted => return Ok(()),
                        Invoked::Throttled => cause = format!("{} throttles", cloud.name),
                        Invoked::Unavailable(why) => cause = format!("{} is unavailable: {why}", cloud.name),
                        Invoked::Unknown(why) => cause = format!("{} did not respond: {why}", cloud.name),
                        Invoked::Rejected(why) => {
                            cause = format!("{} refuses: {why}", cloud.name);
                            refused += 1;
                        }
                        Invoked::Denied(why) => {
                            cause = format!("{} refuses: {why}", cloud.name);
                            denied += 1;
                        }
                    }
                    tracing::warn!(target: LOG_TARGET, function = one.function.name, cloud = %cloud.name, cause, "not invoked");
                }
                if refused == count {
                    return Err(Fault::Bound(format!("failed to invoke {}: {cause}", one.function.name)));
                }
                // A deployment or a permission may take a minute. Another round now would not help.
                if refused + denied == count {
                    break;
                }
                if round < ROUNDS {
                    BETWEEN_ROUNDS.pause(round).await;
                }
            }
            Err(Fault::Invoke { function: one.function.name.to_owned(), cause })
        })
    }

    pub(crate) fn envelope(
        self,
        actor: &Actor,
        frames: Vec<Frame>,
        objects: CloudSet,
        task: Task,
    ) -> Envelope {
        Envelope {
            event: EventId::sent_at(self.runtime.now()),
            deployment: self.runtime.deployment,
            again: false,
            run: actor.run.clone(),
            term: actor.term.clone(),
            objects,
            frames,
            task,
        }
    }

    /// Opens connections to the clouds of the next functions, while the user function runs. At the end of a
    /// branch, the next functions are those after its fan-in, because the last arrival invokes them.
    pub(crate) fn warm(self, node: &'r NodeDef, frames: &'r [Frame]) -> BoxFuture<'r, ()> {
        Box::pin(async move {
            let (runtime, definition) = (self.runtime, self.runtime.definition);
            let joins = frames.iter().rev().filter_map(|frame| definition.node(frame.join));
            let mut clouds = Vec::new();
            for ends in iter::once(node).chain(joins) {
                // The calls of its line run here.
                let line = definition.line_of(ends);
                let inside = line.iter().filter_map(|&call| definition.node(call));
                let nexts = iter::once(ends).chain(inside).flat_map(|node| node.next);
                let nexts =
                    nexts.filter(|&next| !line.contains(next)).filter_map(|&next| definition.node(next));
                clouds.extend(nexts.map(|next| runtime.canonical_cloud(definition.home_of(next))));
                if !ends.tail {
                    break;
                }
            }
            clouds.sort_unstable();
            clouds.dedup();
            let backends = clouds.into_iter().filter_map(|cloud| runtime.cloud(cloud).ok());
            join_all(backends.map(|cloud| cloud.functions.warm())).await;
        })
    }
}
