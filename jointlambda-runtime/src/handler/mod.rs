//! What a function does when an envelope arrives. Start here to read the protocol.

mod attempts;
mod batch;
mod call_info;
mod chunks;
mod once;
mod pure;
mod within;

use std::{
    borrow::Cow,
    pin::{Pin, pin},
};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::{Either, select};
use tokio::time::Instant;

use self::{
    batch::Batches,
    pure::{CompletedLine, LineResult},
};
use crate::{
    backend::{Delivery, Handler, SWEEPER},
    backoff,
    commit::{
        CreatedBy, Decider, Settled,
        execute::{Answer, Loaded},
    },
    definition::{FunctionDef, NodeDef, NodeKind},
    dispatch::{
        self,
        fused::{FusedCalls, NextStep, follow, may_be_decided},
    },
    error::{Cause, Failed, Fault, GivenUp, chain},
    lang::machine::{Input, Outcome},
    runtime::{Runtime, actor::Actor},
    send::sender::Sender,
    store::instance::{Instance, Ran},
    timer::{retry, wait::Waker},
    timing,
    wire::{
        envelope::{Call, CloudSet, Ended, Envelope, Failure, Task},
        keys::Keys,
    },
};

#[async_trait]
impl Handler for Runtime {
    async fn handle(&self, function: &str, wire: Bytes, delivery: Delivery) -> Result<(), Fault> {
        timing::point!("entered");
        let Some(wire) = verified(&self.options.keys, function, &wire) else { return Ok(()) };
        let envelope = Envelope::decode(&wire, self.definition, self.deployment)?;
        check_address(self, &envelope, function)?;
        timing::point!("decoded", event = envelope.event.0, function = function);
        if self.is_forged(&envelope.term).await {
            return Ok(());
        }
        let actor = Actor::copy(&envelope, delivery.attempt).with_time(delivery.remaining);
        let done = match envelope.task.clone() {
            // A batch mixes runs, so the deadline of one run does not apply.
            Task::Batch(batch) => return Box::pin(Batches::of(self).flush(&actor, batch, delivery)).await,
            // The run is past its deadline: drop the event. A sweep fails the run.
            _ if self.is_past(&envelope.term).await => return Ok(()),
            Task::Call(call) => {
                let order = if envelope.again { Order::ReadFirst } else { Order::Beside };
                let instance = Instance::of_call(&actor, &envelope, &call);
                Receiver::of(self).call(instance, &call, order, delivery).await
            }
            Task::Chunk(_) => {
                let order = if envelope.again { Order::ReadFirst } else { Order::Beside };
                Box::pin(Receiver::of(self).chunk(&actor, &envelope, order, delivery)).await
            }
            Task::Relay(relay) => Box::pin(dispatch::relay(self, &actor, envelope, relay)).await,
            Task::Wake(wake) => Box::pin(Waker::of(self).wake_at(&wake)).await,
        };
        let done = Decider::of(self).cleaner.unless_ended(&actor, done).await;
        self.log_clocks_apart();
        timing::point!("done", event = actor.event.0);
        done
    }

    async fn abandon(&self, function: &str, wire: Bytes, given_up: GivenUp) -> Result<(), Fault> {
        let Some(wire) = verified(&self.options.keys, function, &wire) else { return Ok(()) };
        let decoded = Envelope::decode(&wire, self.definition, self.deployment);
        let decoded =
            decoded.and_then(|envelope| check_address(self, &envelope, function).map(|()| envelope));
        let Ok(envelope) = decoded else { return Receiver::of(self).refuse(function, &wire, given_up).await };
        if self.is_forged(&envelope.term).await {
            return Ok(());
        }
        let actor = Actor::copy(&envelope, given_up.attempts);
        let done = match &envelope.task {
            Task::Batch(batch) => return Batches::of(self).disband(&actor, *batch, given_up.attempts).await,
            _ if self.is_past(&envelope.term).await => return Ok(()),
            Task::Call(call) => {
                let instance = Instance::of_call(&actor, &envelope, call);
                Receiver::of(self).fail(instance, call, given_up).await
            }
            Task::Chunk(_) => Receiver::of(self).disband(&actor, &envelope, given_up.attempts).await,
            // A sweep continues from the wait.
            Task::Wake(_) => return Ok(()),
            // A sweep sends the branches that the relay did not start.
            Task::Relay(_) => {
                tracing::warn!(function, why = given_up.why, "a part of a fan-out was given up");
                return Ok(());
            }
        };
        Decider::of(self).cleaner.unless_ended(&actor, done).await
    }
}

/// Returns the envelope if the workflow has sent it. A forged event is dropped: it changes nothing, and is
/// not delivered again.
fn verified(keys: &Keys, function: &str, wire: &Bytes) -> Option<Bytes> {
    let envelope = keys.open(function, wire);
    if envelope.is_none() {
        let bytes = wire.len();
        tracing::error!(function, bytes, "dropped an event that is not signed with the workflow's secret");
    }
    envelope
}

/// Whether an envelope is for this function. Any function of a fan-out may start its relays.
fn check_address(runtime: &Runtime, envelope: &Envelope, function: &str) -> Result<(), Fault> {
    let name = match &envelope.task {
        Task::Call(call) => runtime.callee(call.node)?.1.name,
        Task::Batch(batch) => runtime.batch_function(batch.function)?.0.name,
        // A checked envelope has at least one call.
        Task::Chunk(chunk) => match chunk.calls.first() {
            Some((_, call)) => runtime.callee(call.node)?.1.name,
            None => return Err(Fault::Poison("refused an envelope: it has no call".to_owned())),
        },
        Task::Wake(_) => SWEEPER,
        Task::Relay(_) => return Ok(()),
    };
    if name == function {
        return Ok(());
    }
    Err(Fault::Poison(format!("refused an envelope: it is for `{name}`, and was delivered to `{function}`")))
}

/// What a function does with the envelope of a call.
#[derive(Clone, Copy)]
struct Receiver<'r> {
    runtime: &'r Runtime,
    decider: Decider<'r>,
    sender: Sender<'r>,
}

impl<'r> Receiver<'r> {
    fn of(runtime: &'r Runtime) -> Self {
        Receiver { runtime, decider: Decider::of(runtime), sender: Sender::of(runtime) }
    }

    /// Runs an instance, and the following calls that may run in this process (`dispatch/fused.rs`). Exactly one
    /// outcome of each is committed and counts.
    async fn call(
        self,
        mut instance: Instance,
        call: &Call,
        mut order: Order,
        delivery: Delivery,
    ) -> Result<(), Fault> {
        let (_, function) = self.runtime.callee(call.node)?;
        if function.at_most_once {
            return Box::pin(self.call_once(instance, function, call, delivery)).await;
        }
        let mut fused_calls = FusedCalls::of(self.runtime, call, delivery.remaining)?;
        let own =
            Receiver { decider: Decider { process: Some(fused_calls.process), ..self.decider }, ..self };
        let mut call = Cow::Borrowed(call);
        loop {
            let delivery = Delivery { remaining: fused_calls.remaining(), ..delivery };
            let decided = match own.run(&mut instance, &call, order, delivery).await {
                Err(fault) if fused_calls.is_fused_call() => {
                    return Box::pin(self.retry_in_own_event(instance, &call, fault)).await;
                }
                decided => decided?,
            };
            let Some(decided) = decided else { return Ok(()) };
            match fused_calls.onward(instance, decided).await? {
                NextStep::NextCall(next, its_call) => {
                    #[cfg(feature = "testing")]
                    crate::lang::hooks::goes_on(|| {
                        let (frames, task) = (next.frames.clone(), Task::Call(its_call.clone()));
                        self.sender.envelope(&next.actor, frames, next.objects, task).encode()
                    });
                    (instance, call, order) = (next, Cow::Owned(its_call), Order::Beside);
                }
                NextStep::Dispatch(instance, settled) => {
                    return Ok(Box::pin(dispatch::go_on(self.runtime, instance, settled)).await?);
                }
                NextStep::Nothing => return Ok(()),
            }
        }
    }

    /// Runs a call, and decides its outcome. Returns the outcome that counts, if this copy is to continue
    /// from it.
    async fn run(
        self,
        instance: &mut Instance,
        call: &Call,
        order: Order,
        delivery: Delivery,
    ) -> Result<Option<(Settled, CreatedBy)>, Fault> {
        let found = {
            let read = pin!(self.decider.settled(instance));
            self.run_unless_settled(instance, call, order, delivery, read).await?
        };
        self.decide(instance, found).await
    }

    /// Decides the outcome of a call, unless it is decided.
    async fn decide(
        self,
        instance: &mut Instance,
        found: Found,
    ) -> Result<Option<(Settled, CreatedBy)>, Fault> {
        match found {
            Found::Past | Found::Later => Ok(None),
            // An earlier delivery of this event may have crashed after its commit. Then this copy continues.
            Found::Settled(settled) => {
                let goes_on = self.decider.should_continue(instance, &settled).await?;
                Ok(goes_on.then_some((settled, CreatedBy::AnotherCopy)))
            }
            Found::Fresh(outcome, loaded) => {
                let ran = Ran { times: outcome.times, is_err: outcome.is_err };
                self.decider.decide(instance, Input::One(outcome.value), ran, loaded).await
            }
            Found::CompletedLine(CompletedLine { continuation, ran, line }) => {
                (instance.ran, instance.line) = (ran, line);
                self.decider.decide_on(instance, continuation).await
            }
        }
    }

    /// Handles the failure of a call that ran after another one in this process. The call gets an event of
    /// its own, with all deliveries of an event, unless it has already used all its attempts here.
    async fn retry_in_own_event(self, instance: Instance, call: &Call, fault: Fault) -> Result<(), Fault> {
        if may_be_decided(&fault) {
            return Err(fault);
        }
        if let Some(attempts) = fault.attempts() {
            let given_up = GivenUp { cause: fault.cause(), why: chain(&fault), attempts };
            return self.fail(instance, call, given_up).await;
        }
        tracing::warn!(fault = chain(&fault), "a call is run again in a process of its own");
        self.sender.send_alone(&instance, call).await
    }

    /// Runs a call of a function with `at_most_once`.
    async fn call_once(
        self,
        mut instance: Instance,
        function: &'static FunctionDef,
        call: &Call,
        delivery: Delivery,
    ) -> Result<(), Fault> {
        let (end, node) = (Instant::now() + delivery.remaining, self.runtime.node(call.node)?);
        let (outcome, loaded) = match self.run_once(&instance, node, function, call, delivery).await? {
            Found::Past | Found::Later => return Ok(()),
            Found::Settled(settled) => {
                if !self.decider.should_continue(&instance, &settled).await? {
                    return Ok(());
                }
                let followed = follow(self.decider, instance, settled).await?;
                let Some((instance, settled)) = followed else { return Ok(()) };
                return Ok(dispatch::go_on(self.runtime, instance, settled).await?);
            }
            Found::Fresh(outcome, loaded) => (outcome, loaded),
            Found::CompletedLine(_) => unreachable!("it is no part of a line"),
        };
        let ran = Ran { times: outcome.times, is_err: outcome.is_err };
        let decided = self.decider.decide(&mut instance, Input::One(outcome.value), ran, loaded);
        // The function must not run again, so its value must not be lost.
        match backoff::retry_until(end, decided).await.map_err(Fault::for_good)? {
            // The arrival commits this outcome, and `go_on` makes the arrival.
            Some((last @ Settled::Ended(_), _)) => {
                Ok(backoff::retry_until(end, dispatch::go_on(self.runtime, instance, last)).await?)
            }
            Some((next, _)) => Ok(dispatch::go_on(self.runtime, instance, next).await?),
            None => Ok(()),
        }
    }

    /// Runs the user function, and reads the home row at the same time with `read`. If the row exists, this
    /// drops the user function, wherever it is. The futures are large, so they are boxed before they move.
    async fn run_unless_settled(
        self,
        instance: &Instance,
        call: &Call,
        order: Order,
        delivery: Delivery,
        read: Pin<&mut impl Future<Output = Result<Option<Settled>, Fault>>>,
    ) -> Result<Found, Fault> {
        let (node, function) = self.runtime.callee(call.node)?;
        let Receiver { runtime, decider, sender } = self;
        let end = Instant::now() + delivery.remaining;
        let (event, of) = (instance.actor.event, &instance.actor.of);
        let read = async {
            let settled = read.await;
            timing::point!("read", event = event.0);
            settled
        };
        let run = Box::pin(async {
            let args = decider.values.fetch(of, &call.args).await?;
            let user = async {
                timing::point!("begun", event = event.0);
                let (about, decided) = (call_info::about(runtime, instance), || decider.settled(instance));
                let failed = || attempts::failed(runtime, instance, function);
                let answer = decider.executor.call(node, &args, delivery, &about, decided, failed).await;
                timing::point!("returned", event = event.0);
                answer
            };
            let (answer, loaded, _) = futures_util::join!(
                user,
                decider.executor.load(of, node.resume, &instance.frames, call.vars.clone()),
                sender.warm(node, &instance.frames),
            );
            let loaded = loaded?;
            let outcome = match answer? {
                Answer::Returned(outcome) => outcome,
                Answer::Decided(settled) => return Ok(Found::Settled(settled)),
                Answer::Again(again) => match retry::schedule_retry(runtime, instance, call, again).await? {
                    Some(outcome) => outcome,
                    None => return Ok(Found::Later),
                },
            };
            if node.line.is_empty() {
                return Ok(Found::Fresh(outcome, loaded));
            }
            let went = pure::go_on(decider, instance, call, (outcome, loaded), (delivery, end));
            Ok(match Box::pin(went).await? {
                LineResult::CompletedLine(completed) => Found::CompletedLine(completed),
                LineResult::Settled(settled) => Found::Settled(settled),
                LineResult::Later => Found::Later,
            })
        });
        let run = async { within::in_time(runtime, instance, run).await.unwrap_or(Ok(Found::Past)) };
        let is_past = async || runtime.is_past(&instance.actor.term).await;
        if function.dedupe_before || order == Order::ReadFirst {
            return match read.await? {
                Some(settled) => Ok(Found::Settled(settled)),
                None if is_past().await => Ok(Found::Past),
                None => run.await,
            };
        }
        let knows_time = runtime.earliest().is_some();
        futures_util::pin_mut!(read, run);
        match select(read, run).await {
            Either::Left((Ok(Some(settled)), _)) => Ok(Found::Settled(settled)),
            // This is the first answer of a table, so now the time is known.
            Either::Left((Ok(None), _)) if !knows_time && is_past().await => Ok(Found::Past),
            Either::Left((Err(fault), _)) if !knows_time => Err(fault),
            // There is no row, or no answer. The commit will decide.
            Either::Left((_, run)) => run.await,
            Either::Right((Ok(Found::Past), read)) => Ok(read.await?.map_or(Found::Past, Found::Settled)),
            // Wait for the table's time before the deadline counts.
            Either::Right((found, read)) if !knows_time => match read.await? {
                Some(settled) => Ok(Found::Settled(settled)),
                None if is_past().await => Ok(Found::Past),
                None => found,
            },
            Either::Right((found, _)) => found,
        }
    }

    /// Runs a user function with `at_most_once`. Every other step that can fail comes first.
    async fn run_once(
        self,
        instance: &Instance,
        node: &NodeDef,
        function: &'static FunctionDef,
        call: &Call,
        delivery: Delivery,
    ) -> Result<Found, Fault> {
        let Receiver { runtime, decider, .. } = self;
        if let Some(settled) = decider.settled(instance).await? {
            return Ok(Found::Settled(settled));
        }
        if runtime.is_past(&instance.actor.term).await {
            return Ok(Found::Past);
        }
        let (of, executor) = (&instance.actor.of, decider.executor);
        let args = decider.values.fetch(of, &call.args).await?;
        let loaded = executor.load(of, node.resume, &instance.frames, call.vars.clone()).await?;
        once::begin(runtime, instance, function, delivery.remaining).await?;
        let (about, decided) = (call_info::about(runtime, instance), || decider.settled(instance));
        let failed = || attempts::failed(runtime, instance, function);
        let answer = executor.call(node, &args, delivery, &about, decided, failed);
        let Some(answer) = within::in_time(runtime, instance, answer).await else { return Ok(Found::Past) };
        match answer {
            Ok(Answer::Returned(outcome)) => Ok(Found::Fresh(outcome, loaded)),
            Ok(Answer::Decided(settled)) => Ok(Found::Settled(settled)),
            Ok(Answer::Again(_)) => unreachable!("it has one attempt"),
            Err(fault) if fault.cause() == Cause::Call => Err(fault),
            // Another delivery would not run the function.
            Err(fault) => Err(fault.after(1)),
        }
    }

    /// Handles an instance whose event the platform has given up on. If the instance has no outcome, and the
    /// call itself is at fault, the failure is its outcome, and the run's. If a store or cloud is at fault,
    /// the instance stays open, and a sweep sends it again. So an outage never fails a run, however long it
    /// is.
    async fn fail(self, mut instance: Instance, call: &Call, given_up: GivenUp) -> Result<(), Fault> {
        let (node, function) = self.runtime.callee(instance.node)?;
        let attempts = given_up.attempts;
        let settled = match given_up.cause {
            Cause::Function if matches!(node.kind, NodeKind::Call { caught: true, .. }) => {
                let failed = Failed::of(function.name, &given_up.why);
                let ran = Ran { times: attempts, is_err: true };
                match self.catch(&mut instance, node, call, (failed, ran)).await {
                    Ok(Some(settled)) => settled,
                    Ok(None) => return Ok(()),
                    // The code after the failed call is broken.
                    Err(fault) if fault.is_of_the_code() => {
                        let failure = instance.failure(node, fault.to_string(), attempts);
                        self.decider.commit_end(&instance, Ended::Failed(failure)).await?
                    }
                    Err(fault) => return Err(fault),
                }
            }
            Cause::Function | Cause::Call => {
                let failure = instance.failure(node, given_up.why, attempts);
                self.decider.commit_end(&instance, Ended::Failed(failure)).await?
            }
            Cause::Surroundings => match self.decider.settled(&instance).await? {
                Some(settled) => settled,
                None => {
                    tracing::warn!(node = node.name, why = given_up.why, "left open for a sweep");
                    return Ok(());
                }
            },
        };
        dispatch::continue_abandoned(self.runtime, instance, settled, attempts).await
    }

    /// Commits the failure of a call as its outcome, and runs the glue with it.
    async fn catch(
        self,
        instance: &mut Instance,
        node: &NodeDef,
        call: &Call,
        (failed, ran): (Failed, Ran),
    ) -> Result<Option<Settled>, Fault> {
        let executor = self.decider.executor;
        let of = instance.actor.of;
        let loaded = executor.load(&of, node.resume, &instance.frames, call.vars.clone()).await?;
        let decided = self.decider.decide(instance, Input::Failed(failed), ran, loaded).await?;
        Ok(decided.map(|(settled, _)| settled))
    }

    /// Handles an event that was refused, after the platform has given up on it.
    async fn refuse(self, function: &str, wire: &[u8], given_up: GivenUp) -> Result<(), Fault> {
        let (definition, deployment) = (self.runtime.definition, self.runtime.deployment);
        let Some(envelope) = Envelope::refused(wire, definition, deployment) else {
            // This version cannot judge what another version sent.
            let why = given_up.why;
            tracing::error!(function, why, "dropped an envelope that is not of this deployment");
            return Ok(());
        };
        let is_left_to_sweep = match envelope.task {
            // A sweep sends all of these again: the calls of a batch or a chunk, and the wait.
            Task::Batch(_) | Task::Chunk(_) | Task::Wake(_) => true,
            _ if self.runtime.is_forged(&envelope.term).await => true,
            _ if self.runtime.is_past(&envelope.term).await => true,
            // The envelope was damaged in transit, and another copy was not.
            _ if self.decider.has_continued(&envelope).await? => true,
            _ => given_up.cause == Cause::Surroundings,
        };
        if is_left_to_sweep {
            return Ok(());
        }
        let failure = Failure::new(function, Vec::new(), given_up.why, given_up.attempts);
        let actor = Actor::copy(&envelope, given_up.attempts);
        self.decider.cleaner.end(&actor, Ended::Failed(failure), CloudSet::NONE).await
    }
}

enum Found {
    Settled(Settled),
    Fresh(Outcome, Loaded),
    /// What follows a line of calls.
    CompletedLine(CompletedLine),
    /// The run is past its deadline, or the call past its time limit. Only an earlier outcome counts.
    Past,
    /// The function is retried later.
    Later,
}

/// When the home row is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    /// While the user function runs.
    Beside,
    /// Before the user function: the call was sent before, and is probably done.
    ReadFirst,
}
