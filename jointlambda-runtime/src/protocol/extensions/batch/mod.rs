//! Flushes a batch: runs the function on its members, and commits the outcome of each member separately.
//!
//! 1. The execution reads the row and *seals* it, by creating its body with the id of this event. The other events for the row
//!    stop.
//! 2. It reads which members are committed, and continues from those that an earlier delivery of this event has committed. It
//!    ignores the other committed members, and those past their deadline.
//! 3. It runs the user's function once, on the arguments of the rest.
//! 4. For each member it runs the glue, commits and dispatches, in the name of the batch's event.
//!
//! The open members are sent alone, as ordinary calls, if the function fails on the whole batch, if the glue of a member fails,
//! or if the platform dead-letters the event. So a batch and a lone execution may both run a member, and the commit decides.
//!
//! A redelivered batch continues from every member that it has committed. If those are branches of one fan-in, the function after
//! the fan-in may be invoked as often, and finds its row.

pub(crate) mod gather;
pub(crate) mod placement;

use std::{collections::BTreeSet, pin::pin, time::Duration};

use bytes::Bytes;
use futures_util::{
    StreamExt,
    future::{self, BoxFuture},
    stream,
};
use tokio::time::Instant;

use self::gather::{Seal, Slot, batch_key};
use super::{call_info::id_of, cleanups, late, race::losers, warm};
use crate::{
    backend::{Delivery, Row},
    backoff::{self, CONCURRENCY},
    codec,
    definition::{FunctionIndex, NodeDef},
    error::{Fault, chain},
    lang::{
        current::About,
        machine::{Input, Outcome, Start},
        private::wrong_count,
    },
    protocol::{
        commit::{self, Commit, Committer},
        dead_letter, dispatch, end,
        execute::attempt,
        extensions::stalls,
        failover::Sender,
        glue::{self, Loaded},
        outcome,
    },
    runtime::{
        Runtime,
        actor::{Actor, Moment},
    },
    store::{
        payload::Values,
        step::{Ran, Step},
    },
    wire::{
        envelope::{Batch, Call, Envelope, Task, Value},
        keys::as_member,
    },
};

/// A call in a batch.
struct Member {
    step: Step,
    node: &'static NodeDef,
    call: Call,
}

/// Runs functions on batches.
#[derive(Clone, Copy)]
pub(crate) struct Batches<'r> {
    runtime: &'r Runtime,
    sender: Sender<'r>,
}

impl<'r> Batches<'r> {
    pub(crate) fn new(runtime: &'r Runtime) -> Self {
        Batches { runtime, sender: Sender::new(runtime) }
    }

    /// How long a batch still waits for more members.
    pub(crate) fn due_in(self, batch: Batch) -> Result<Duration, Fault> {
        let (def, gathers) = self.runtime.batch_function(batch.function)?;
        let now = self.runtime.rows_of(def)?.now();
        Ok(Duration::from_millis(batch.due.saturating_sub(now).min(gathers.wait_ms)))
    }

    /// Runs the function on the members of a batch, once the batch is due. Each outcome is committed
    /// separately, so that a fault of one member does not affect the others.
    pub(crate) fn flush(
        self,
        actor: &'r Actor,
        batch: Batch,
        delivery: Delivery,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let Batches { runtime, sender } = self;
            let (def, _) = runtime.batch_function(batch.function)?;
            let early = self.due_in(batch)?;
            if !early.is_zero() {
                backoff::pause(early).await;
            }
            let Some(row) = self.seal(actor, batch).await? else { return Ok(()) };
            let (members, mut done) = self.members(actor, batch.function, row).await;
            let checked_at = runtime.now();
            let looks = stream::iter(members)
                .map(|member| async move {
                    let actor = member.step.actor.clone();
                    let looked = self.look_at(member).await;
                    match looked {
                        Ok(open) => (open, Ok(())),
                        Err(fault) => (None, end::tidy_after_event(runtime, &actor, Err(fault)).await),
                    }
                })
                .buffered(CONCURRENCY);
            let mut open = Vec::new();
            for (member, looked) in looks.collect::<Vec<_>>().await {
                open.extend(member);
                done = done.and(looked);
            }
            if open.is_empty() {
                return done;
            }

            // The process may have been frozen while it looked at the other members.
            for (member, _) in &open {
                late::refuse_if_over(runtime, &member.step.actor, checked_at).await?;
            }

            let remaining = delivery.remaining.saturating_sub(early);
            let args: Vec<_> = open.iter().map(|(_, args)| args.clone()).collect();
            // Usually the same calls follow all members of a node.
            let mut members: Vec<_> = open.iter().map(|(member, _)| member).collect();
            members.sort_unstable_by_key(|member| member.call.node);
            members.dedup_by_key(|member| member.call.node);
            let warmed = members
                .into_iter()
                .map(|member| warm::warm_next_clouds(runtime, None, member.node, &member.step.frames));
            let ids = open
                .iter()
                .map(|(member, _)| id_of(self.runtime, &member.step, member.call.carried_id()))
                .collect();
            let about = About::of_batch(ids).with(def, &actor.external_work);
            let (ran, loaded, _) = future::join3(
                run_function(runtime, batch.function, &args, remaining, &about),
                future::join_all(open.iter().map(|(member, _)| self.load_for(member))),
                future::join_all(warmed),
            )
            .await;
            let outcomes: Vec<_> = match ran {
                Ok(outcomes) => outcomes.into_iter().map(Some).collect(),
                Err(fault) => {
                    let runs = open.iter().map(|(member, _)| member.step.actor.run.to_string());
                    let runs = BTreeSet::from_iter(runs);
                    tracing::warn!(?runs, function = def.name, fault = chain(&fault), "a batch is disbanded");
                    open.iter().map(|_| None).collect()
                }
            };
            let members = open.into_iter().map(|(member, _)| member);
            let all = members.zip(outcomes).zip(loaded).map(|((member, outcome), loaded)| async move {
                let actor = member.step.actor.clone();
                let committed = match outcome {
                    Some(outcome) => self.commit(member, outcome, loaded).await,
                    None => sender.send_alone(&member.step, &member.call).await,
                };

                let done = end::tidy_after_event(runtime, &actor, committed).await;
                if let Err(fault) = &done {
                    stalls::record_delivery(runtime, &actor, def.name, fault).await;
                }
                done
            });
            stream::iter(all).buffer_unordered(CONCURRENCY).fold(done, async |all, one| all.and(one)).await
        })
    }

    /// Handles a batch whose event the platform has given up on: each member continues alone.
    pub(crate) fn disband(
        self,
        actor: &'r Actor,
        batch: Batch,
        attempts: u32,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let Batches { runtime, sender } = self;
            let Some(row) = self.seal(actor, batch).await? else { return Ok(()) };
            let (members, done) = self.members(actor, batch.function, row).await;
            let all = members.into_iter().map(|member| async move {
                let actor = member.step.actor.clone();
                let Member { step, call, .. } = member;
                let done = async {
                    match outcome::read(runtime, &step).await? {
                        Some(committed) => {
                            dead_letter::dispatch_abandoned(runtime, step, committed, attempts).await
                        }
                        None => sender.send_alone(&step, &call).await,
                    }
                };
                end::tidy_after_event(runtime, &actor, done.await).await
            });
            stream::iter(all).buffer_unordered(CONCURRENCY).fold(done, async |all, one| all.and(one)).await
        })
    }

    /// Closes a row, and returns it, unless it was closed for another event.
    async fn seal(self, actor: &Actor, batch: Batch) -> Result<Option<Row>, Fault> {
        let (def, gathers) = self.runtime.batch_function(batch.function)?;
        let (rows, key) = (self.runtime.rows_of(def)?, batch_key(self.runtime, &batch));
        let Some(row) = rows.get(&key).await? else { return Ok(None) };
        let is_ours = |row: &Row| {
            let body = row.body.as_deref().unwrap_or_default();
            codec::unpack_row::<Seal>(body, "a batch row").map(|seal| seal.event == actor.event)
        };
        if row.body.is_some() {
            return Ok(is_ours(&row)?.then_some(row));
        }
        let seal = codec::pack_row(&Seal { event: actor.event });
        match rows.create(&key, &rows.term_of_batch(&actor.term), seal).await? {
            Some(row) => Ok(is_ours(&row)?.then_some(row)),
            None if row.slots.len() >= gathers.size as usize => Ok(Some(row)),
            None => rows.get(&key).await,
        }
    }

    /// The members of a batch whose runs are not past their deadlines, and the first fault that kept others
    /// from being read. A slot that can never be read is skipped: a sweep of its run sends the call again.
    async fn members(
        self,
        actor: &Actor,
        function: FunctionIndex,
        row: Row,
    ) -> (Vec<Member>, Result<(), Fault>) {
        let all = row.slots.into_values().map(|slot| self.member(actor, function, slot));
        let mut all = pin!(stream::iter(all).buffered(CONCURRENCY));
        let (mut members, mut done) = (Vec::new(), Ok(()));
        while let Some(member) = all.next().await {
            match member {
                Ok(member) if self.runtime.is_forged(&member.step.actor.term).await => {}
                Ok(member) if self.runtime.is_past(&member.step.actor.term).await => {}
                Ok(member) => members.push(member),
                Err(fault) if fault.is_transient() => done = done.and(Err(fault)),
                Err(fault) => {
                    tracing::error!(fault = chain(&fault), "dropped a member of a batch")
                }
            }
        }
        (members, done)
    }

    async fn member(self, actor: &Actor, function: FunctionIndex, slot: Bytes) -> Result<Member, Fault> {
        let runtime = self.runtime;
        let Slot { objects, of, envelope, proof } = codec::unpack_row(&slot, "a slot")?;
        let wire = match (of, envelope) {
            (_, Value::Inline(wire) | Value::Lasting(wire, _)) => wire,
            (Some(of), stored) => Values::of(self.runtime).fetch(&of, &stored).await?,
            (None, Value::Stored(_) | Value::Delta(_)) => {
                return Err(Fault::Poison("a member is stored for no run".to_owned()));
            }
        };
        let (gathering, _) = runtime.batch_function(function)?;
        if !runtime.options.keys.accept(&as_member(gathering.name), &wire, &proof) {
            return Err(Fault::Poison("a member is not signed with the workflow's secret".to_owned()));
        }
        let envelope = Envelope::decode(&wire, runtime.definition, runtime.deployment)?;
        let envelope = Envelope { objects, ..envelope };
        let Task::Call(call) = &envelope.task else {
            return Err(Fault::Poison("a member is no call".to_owned()));
        };
        let (node, def) = runtime.callee(call.node)?;
        if !std::ptr::eq(def, gathering) {
            return Err(Fault::Poison(format!("a member is for `{}`", def.name)));
        }
        // The batch's event commits these outcomes, so that its next delivery continues from them.
        let (event, ends) = (actor.event, actor.ends);
        let mut actor = Actor::of_event(&envelope, actor.attempt);
        (actor.event, actor.ends) = (event, ends);
        actor.confirm(Some(Moment::now(runtime.now())));
        Ok(Member { step: Step::of_call(&actor, &envelope, call), node, call: call.clone() })
    }

    /// Returns a member with its arguments, if it is open. If an earlier delivery of this batch committed the
    /// member, this continues from its outcome.
    async fn look_at(self, member: Member) -> Result<Option<(Member, Bytes)>, Fault> {
        let step = &member.step;
        match losers::read_outcome_or_loss(self.runtime, step).await? {
            None if cleanups::is_too_late_to_undo(self.runtime, &step.actor).await? => Ok(None),
            None => {
                late::refuse_if_over(self.runtime, &step.actor, step.actor.term.started_at).await?;
                let args = Values::of(self.runtime).fetch(&step.actor.of, &member.call.args).await?;
                Ok(Some((member, args)))
            }
            Some(committed) => {
                if let Some(committed) = commit::adopt(self.runtime, step, committed).await?.into_outcome() {
                    dispatch::dispatch(self.runtime, member.step, committed).await?;
                }
                Ok(None)
            }
        }
    }

    async fn load_for(self, member: &Member) -> Result<Loaded, Fault> {
        let Member { step, node, call } = member;
        glue::load(self.runtime, &step.actor.of, node.resume, &step.frames, call.vars.clone()).await
    }

    /// Commits the outcome of a member, and continues from there. If its own code is at fault, the call is sent again alone.
    async fn commit(
        self,
        member: Member,
        outcome: Outcome,
        loaded: Result<Loaded, Fault>,
    ) -> Result<(), Fault> {
        let Member { mut step, call, .. } = member;
        let commit = match loaded {
            Ok(loaded) => {
                let ran = Ran { times: outcome.times, is_err: outcome.is_err };
                Committer::new(self.runtime)
                    .commit_result(&mut step, Input::One(outcome.value), ran, loaded)
                    .await
            }
            Err(fault) => Err(fault),
        };
        match commit.map(Commit::into_outcome) {
            Ok(Some(committed)) => Ok(dispatch::dispatch(self.runtime, step, committed).await?),
            Ok(None) => Ok(()),
            Err(fault) if fault.is_of_the_code() || fault.is_of_a_value_check() => {
                self.sender.send_alone(&step, &call).await
            }
            Err(fault) => Err(fault),
        }
    }
}

/// Runs a batch function on the arguments of several calls. Returns one outcome for each call.
pub(super) fn run_function<'a>(
    runtime: &'a Runtime,
    index: FunctionIndex,
    args: &'a [Bytes],
    remaining: Duration,
    about: &'a About,
) -> BoxFuture<'a, Result<Vec<Outcome>, Fault>> {
    Box::pin(async move {
        let (function, _) = runtime.batch_function(index)?;
        let Start::Batch(start) = runtime.code.functions[usize::from(index)] else {
            return Err(Fault::Poison(format!("`{}` runs on one call", function.name)));
        };
        attempt::pace(runtime, function).await;

        let limit = Duration::from_millis(function.attempts_ms()).min(remaining);
        let began = Instant::now();
        let has_err = |all: &Vec<Outcome>| all.iter().any(|outcome| outcome.is_err);
        let outcomes =
            attempt::run_with_limit(function, limit, about, 1, None, || start(args), has_err).await;
        attempt::count(runtime, function, began, outcomes.as_ref().map(has_err));

        let outcomes = outcomes?;
        if outcomes.len() != args.len() {
            return Err(Fault::Poison(wrong_count(function.name, args.len(), outcomes.len())));
        }
        Ok(outcomes)
    })
}
