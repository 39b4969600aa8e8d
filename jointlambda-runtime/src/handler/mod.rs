//! What a function does when an envelope arrives: it checks and decodes the envelope, and routes its task. The task of a
//! call continues in `protocol/call.rs`.
//!
//! The function checks the signature, the wire version, the deployment and every index. It drops an envelope that is not signed,
//! that is of another deployment, or whose run is past its deadline. It also drops an envelope of a run that no client can have
//! started: one that begins over a year from now, or whose deadline is over 300 years after its start. An envelope that fails any
//! other check fails its run, even inside a branch that may fail.

mod family;
mod offloaded;
mod refused;

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::Either;

use crate::{
    backend::{Delivery, Handler, Measured, SWEEPER, prerequisite::Prerequisite},
    carryover,
    error::{Fault, GivenUp},
    protocol::{
        call::{Execution, ReadTime, Route},
        end,
        extensions::{
            CallState,
            batch::Batches,
            chunks,
            fusion::CALLS_PER_RUN_CHECK,
            limits::{Limits, Permit},
            offload, prewarm, relay, retry, stalls, waits,
        },
        failover::{Outgoing, SendMode, Sender},
    },
    runtime::{
        Runtime,
        actor::{Actor, CONFIRMED_FOR, Moment},
        memory::Executor,
    },
    store::step::Step,
    waits::wake::Waker,
    wire::{
        envelope::{CloudSet, Envelope, Task},
        offload::Work,
    },
};

#[async_trait]
impl Handler for Runtime {
    async fn handle(&self, function: &str, wire: Bytes, delivery: Delivery) -> Result<(), Fault> {
        self.execute(function, wire, delivery, Route::Queue).await
    }

    async fn handle_own(&self, function: &str, wire: Bytes, delivery: Delivery) -> Result<(), Fault> {
        self.execute(function, wire, delivery, Route::HandOff).await
    }

    async fn prewarm(&self, function: &str, wire: Bytes) {
        let wire = self.options.keys.open(function, &wire);

        if let Some(Ok(envelope)) = wire.map(|wire| Envelope::decode(&wire, self.definition, self.deployment))
        {
            prewarm::start_later_functions(self, &envelope).await;
        }
    }

    fn prerequisite_of(&self, function: &str) -> Option<&'static dyn Prerequisite> {
        self.code.links.prerequisites.iter().find(|(name, _)| *name == function).map(|(_, needed)| *needed)
    }

    fn due_in(&self, function: &str, wire: &Bytes) -> Duration {
        let gathers = self.definition.functions.iter().any(|one| one.name == function && one.batch.is_some());
        let wire = gathers.then(|| self.options.keys.open(function, wire)).flatten();

        match wire.map(|wire| Envelope::decode(&wire, self.definition, self.deployment)) {
            Some(Ok(Envelope { task: Task::Batch(batch), .. })) => {
                Batches::new(self).due_in(batch).unwrap_or_default()
            }
            _ => Duration::ZERO,
        }
    }

    async fn abandon(&self, function: &str, wire: Bytes, given_up: GivenUp) -> Result<(), Fault> {
        let Some(wire) = verified(self, function, &wire).filter(|wire| wire != prewarm::EVENT) else {
            return Ok(());
        };
        let decoded = Envelope::decode(&wire, self.definition, self.deployment);
        let decoded =
            decoded.and_then(|envelope| check_address(self, &envelope, function).map(|()| envelope));
        self.record(Measured::EventDropped {
            reason: if decoded.is_ok() { "dead_lettered" } else { "refused" },
        });
        let Ok(envelope) = decoded else { return refused::fail_run(self, function, &wire, given_up).await };
        if self.is_forged(&envelope.term).await {
            return Ok(());
        }
        let actor = Actor::of_event(&envelope, given_up.attempts);
        let done = match &envelope.task {
            Task::Batch(batch) => return Batches::new(self).disband(&actor, *batch, given_up.attempts).await,
            _ if self.is_past(&envelope.term).await => return Ok(()),
            Task::Call(call) | Task::Invited(call, _) => {
                offloaded::fail_or_offload(self, &actor, &envelope, call, given_up).await
            }
            Task::Offload(offload) => {
                self.run_job(offloaded::abandon(self, &actor, &envelope, offload, function, given_up)).await.0
            }
            Task::Chunk(_) => chunks::disband(self, &actor, &envelope, given_up.attempts).await,
            // A sweep does the same.
            Task::Wake(_) | Task::Attend | Task::Move | Task::Dispatch(..) | Task::Limit(..) => return Ok(()),
            // A sweep sends the branches that the relay did not start.
            Task::Relay(_) => {
                tracing::warn!(run = %actor.run, function, why = given_up.why, "a part of a fan-out was dead-lettered");
                return Ok(());
            }
        };
        end::tidy_after_event(self, &actor, done).await
    }
}

impl Runtime {
    /// Receives an event with the memory of its function. The sweeper shares its memory among jobs instead.
    fn execute(
        &self,
        function: &str,
        wire: Bytes,
        delivery: Delivery,
        route: Route,
    ) -> impl Future<Output = Result<(), Fault>> {
        let received = self.receive(function, wire, delivery, route);

        match Executor::named(self.definition, function) {
            Executor::Sweeper => Either::Left(received),
            executor => Either::Right(executor.execute(received)),
        }
    }

    async fn receive(
        &self,
        function: &str,
        wire: Bytes,
        delivery: Delivery,
        route: Route,
    ) -> Result<(), Fault> {
        let Some(wire) = verified(self, function, &wire) else { return Ok(()) };
        if wire == prewarm::EVENT {
            prewarm::open_connection(self).await;
            return Ok(());
        }

        let envelope = Envelope::decode(&wire, self.definition, self.deployment)?;
        check_address(self, &envelope, function)?;
        if self.is_forged(&envelope.term).await {
            return Ok(());
        }
        let actor = Actor::of_event(&envelope, delivery.attempt).with_time(delivery.remaining);
        let read_time = ReadTime::of_event(self, &envelope, route);
        let permit = Permit::of(self, &actor, &envelope);
        let execution =
            |permit| Execution { runtime: self, delivery, read_time, features: CallState::new(permit) };

        // A parent only marks a child that it no longer wants, and the event that stops it waits behind its calls.
        let may_be_unwanted = self.code.links.is_child && read_time == ReadTime::AfterBacklog;
        let is_doubtful = may_be_unwanted || envelope.event.is_older_than(CONFIRMED_FOR, self.now());
        actor.confirm((!is_doubtful).then(|| Moment::now(self.now())));

        let done = match envelope.task.clone() {
            // A batch and a limit mix runs, so the deadline of one run does not apply.
            Task::Batch(batch) => {
                let flushed = Batches::new(self).flush(&actor, batch, delivery).await;
                actor.external_work.stopped(actor.ends).await;
                return flushed;
            }
            Task::Limit(key, task) => return Limits::of(self).attend(&key, task).await,
            Task::Invited(call, _) if function == SWEEPER => {
                let (function, envelope) = (self.callee(call.node)?.1, envelope.clone());
                return Sender::new(self)
                    .invoke(&Outgoing { function, envelope, mode: SendMode::Alone })
                    .await;
            }
            // A run may need a check after its deadline, for its cleanup.
            Task::Offload(offload)
                if matches!(offload.work, Work::Check { .. } | Work::Attend)
                    || !self.is_past(&envelope.term).await =>
            {
                let work = offloaded::handle(self, &actor, &envelope, &offload.work);
                Executor::named(self.definition, function).execute(work).await
            }
            Task::Offload(_) => Ok(()),
            // The run is past its deadline: drop the event. A sweep fails the run.
            _ if self.is_past(&envelope.term).await => Ok(()),
            _ if route == Route::HandOff && checks_run(&envelope) && self.tidy_if_over(&actor).await => {
                Ok(())
            }
            Task::Call(call) | Task::Invited(call, _) => {
                let step = Step::of_call(&actor, &envelope, &call);
                execution(permit.as_deref()).handle_call(step, &call).await
            }
            Task::Chunk(_) => chunks::handle(execution(None), &actor, &envelope).await,
            // It may have waited while its run was cancelled.
            Task::Relay(_) if read_time == ReadTime::AfterBacklog && self.is_cancelled(&actor).await => {
                Ok(())
            }
            Task::Relay(relay) => relay::handle(self, &actor, envelope.clone(), relay).await,
            Task::Wake(wake) if wake.gate.is_later() => retry::send_at(self, &wake).await,
            Task::Wake(wake) => Waker::of(self).wake_at(&wake).await,
            Task::Attend => {
                offload::run_or_offload(self, &actor, family::attend(self, &actor), || Work::Attend)
                    .await
                    .map(drop)
            }
            // If these lack memory, the run's next check does the same.
            Task::Move => self.run_job(carryover::finish_move(self, &actor)).await.0,
            Task::Dispatch(node, turns) => {
                let step = Step::new(&actor, envelope.frames.clone(), node, turns, envelope.objects);
                self.run_job(waits::take_over(self, step)).await.0
            }
        };
        actor.external_work.stopped(actor.ends).await;

        // An invitation that was not used must not keep the next waiter out.
        if let Some(permit) = permit {
            permit.leave().await;
            if let Err(fault) = &done {
                Box::pin(permit.excuse(fault)).await;
            }
        }

        let done = end::tidy_after_event(self, &actor, done).await;
        if let Err(fault) = &done {
            stalls::record_delivery(self, &actor, function, fault).await;
        }
        self.log_clocks_apart();
        done
    }

    /// Returns whether a run is known to be over, and [tidies](end::tidy_if_over) it then.
    async fn tidy_if_over(&self, actor: &Actor) -> bool {
        end::tidy_if_over(self, actor, CloudSet::NONE).await.unwrap_or(false)
    }

    /// Whether a run is known to be cancelled.
    async fn is_cancelled(&self, actor: &Actor) -> bool {
        self.home_rows().state_of(actor).await.is_ok_and(|state| state.is_cancelled())
    }
}

/// Whether an event that was handed off checks its run. Such calls are as fast as fused ones, so a canceller could
/// never catch up with a long loop. The event's id is random: a call may be made only in some iterations.
fn checks_run(envelope: &Envelope) -> bool {
    let Task::Call(call) = &envelope.task else { return false };
    let turns = envelope.frames.iter().flat_map(|frame| &frame.turns).chain(&call.turns);
    envelope.event.0.is_multiple_of(CALLS_PER_RUN_CHECK)
        && turns.fold(1_u32, |all, turn| all.saturating_mul(turn.saturating_add(1))) > CALLS_PER_RUN_CHECK
}

/// Returns the envelope if the workflow has sent it. A forged event is dropped: it changes nothing, and is
/// not delivered again.
fn verified(runtime: &Runtime, function: &str, wire: &Bytes) -> Option<Bytes> {
    let envelope = runtime.options.keys.open(function, wire);
    if envelope.is_none() {
        let bytes = wire.len();
        runtime.record(Measured::EventDropped { reason: "unsigned" });
        tracing::error!(function, bytes, "dropped an event that is not signed with the workflow's secret");
    }
    envelope
}

/// Whether an envelope is for this function. Any function may start relays, and do offloaded work.
fn check_address(runtime: &Runtime, envelope: &Envelope, function: &str) -> Result<(), Fault> {
    let name = match &envelope.task {
        Task::Invited(..) if function == SWEEPER => SWEEPER,
        Task::Call(call) | Task::Invited(call, _) => runtime.callee(call.node)?.1.name,
        Task::Batch(batch) => runtime.batch_function(batch.function)?.0.name,
        // A checked envelope has at least one call.
        Task::Chunk(chunk) => match chunk.calls.first() {
            Some((_, call)) => runtime.callee(call.node)?.1.name,
            None => return Err(Fault::Poison("refused an envelope: it has no call".to_owned())),
        },
        Task::Wake(_) | Task::Attend | Task::Move | Task::Dispatch(..) | Task::Limit(..) => SWEEPER,
        Task::Relay(_) | Task::Offload(_) => return Ok(()),
    };
    if name == function {
        return Ok(());
    }
    Err(Fault::Poison(format!("refused an envelope: it is for `{name}`, and was delivered to `{function}`")))
}
