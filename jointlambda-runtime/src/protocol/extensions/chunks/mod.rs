//! An event that brings the calls of several branches. They run concurrently, as if each had its own event.
//! The calls that end their branches arrive together, when all calls have ended. The others continue one by
//! one.

pub(crate) mod arrive;
pub(crate) mod send;

use std::{iter, sync::Arc, time::Duration};

use futures_util::{
    FutureExt,
    future::{BoxFuture, join_all},
};

use crate::{
    backend::Delivery,
    error::{Fault, GivenUp, chain},
    protocol::{
        call::{Order, Read, Receiver},
        dead_letter, dispatch,
        outcome::{self, Committed},
    },
    runtime::actor::Actor,
    store::step::Step,
    wire::envelope::{Call, Ending, Envelope, Frame},
};

/// Log filters name this target, so it does not follow the path of the module.
const LOG_TARGET: &str = "jointlambda_runtime::handler::chunks";

/// How long before the end of the event a call must end, at most. If one call hangs, this leaves time to
/// commit the others.
const RESERVED: Duration = Duration::from_secs(1);

/// The end of a branch, with its frames.
type End = (Vec<Frame>, Ending);

impl<'r> Receiver<'r> {
    /// Runs the calls of an envelope.
    pub(crate) fn chunk(
        self,
        actor: &'r Actor,
        envelope: &'r Envelope,
        order: Order,
        delivery: Delivery,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let reserved = (delivery.remaining / 10).min(RESERVED);
            let delivery = Delivery { remaining: delivery.remaining - reserved, ..delivery };
            let members = members(actor, envelope);
            let steps: Vec<Step> = members.iter().map(|(step, _)| step.clone()).collect();
            // One read serves all calls whose outcomes are in one row.
            let read = async { outcome::read_many(self.runtime, &steps).await.map(Arc::new) }.shared();
            let runs: Vec<_> = iter::zip(0_usize.., members)
                .map(|(number, (step, call))| {
                    let read = read.clone();
                    let committed = async move { Ok::<_, Fault>(read.await?.get(number).cloned().flatten()) };
                    self.member(step, call, order, delivery, committed.boxed())
                })
                .collect();
            let (mut ended, mut done) = (Vec::new(), Ok(()));
            for one in join_all(runs).await {
                match one {
                    Ok(end) => ended.extend(end),
                    Err(fault) => done = done.and(Err(fault)),
                }
            }
            done.and(send::end_together(self.runtime, actor, ended).await.map_err(Fault::from))
        })
    }

    /// Runs one of several calls. Returns the end of its branch, if that is its outcome. If the call itself
    /// causes a failure, it is sent again alone, so that it does not affect the others.
    async fn member(
        self,
        mut step: Step,
        call: Call,
        order: Order,
        delivery: Delivery,
        read: Read<'_>,
    ) -> Result<Option<End>, Fault> {
        if self.runtime.callee(call.node)?.1.at_most_once {
            // Only a newer version of the program declares `at_most_once`, and the event is older.
            self.sender.send_alone(&step, &call).await?;
            return Ok(None);
        }
        let committed = match self.outcome(&mut step, &call, order, delivery, read).await {
            Ok(committed) => committed,
            Err(fault) if !fault.is_of_the_code() => return Err(fault),
            Err(fault) if fault.is_transient() => {
                tracing::warn!(target: LOG_TARGET, node = %call.node, fault = chain(&fault), "a call leaves its chunk");
                self.sender.send_alone(&step, &call).await?;
                return Ok(None);
            }
            // Another delivery cannot help.
            Err(fault) => {
                let attempts = fault.attempts().unwrap_or(delivery.attempt);
                let given_up = GivenUp { cause: fault.cause(), why: chain(&fault), attempts };
                self.fail(step, &call, given_up).await?;
                return Ok(None);
            }
        };
        match committed {
            None => {}
            Some(Committed::Ended(arrived)) if self.ends_branch(&step, &arrived)? => {
                return Ok(Some((step.frames, arrived)));
            }
            Some(committed) => dispatch::dispatch(self.runtime, step, committed).await?,
        }
        Ok(None)
    }

    /// Runs a call unless it is committed, and decides its outcome. Returns the outcome from which this execution
    /// continues.
    async fn outcome(
        self,
        step: &mut Step,
        call: &Call,
        order: Order,
        delivery: Delivery,
        read: Read<'_>,
    ) -> Result<Option<Committed>, Fault> {
        let found = self.run_unless_settled(step, call, order, delivery, read).await?;
        // No call of a chunk continues in its process, so there is nothing to follow.
        Ok(self.decide(step, found).await?.into_outcome())
    }

    /// Whether this outcome of a step is the value of its branch.
    fn ends_branch(self, step: &Step, arrived: &Ending) -> Result<bool, Fault> {
        Ok(arrived.ended.value().is_some() && self.runtime.node(step.node)?.tail)
    }

    /// Handles an event that the platform has given up on: each call continues as an event of its own.
    pub(crate) fn disband(
        self,
        actor: &'r Actor,
        envelope: &'r Envelope,
        attempts: u32,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let members = members(actor, envelope);
            let steps: Vec<Step> = members.iter().map(|(step, _)| step.clone()).collect();
            let all = outcome::read_many(self.runtime, &steps).await?;
            let (mut done, mut has_arrived) = (Ok(()), false);
            for ((step, call), committed) in members.into_iter().zip(all) {
                let Some(committed) = committed else {
                    done = done.and(self.sender.send_alone(&step, &call).await);
                    continue;
                };
                // Each arrival of the event would fire a full fan-in, and one is enough.
                if let Committed::Ended(arrived) = &committed
                    && arrived.stamp.event == actor.event
                    && self.ends_branch(&step, arrived)?
                    && std::mem::replace(&mut has_arrived, true)
                {
                    continue;
                }
                done =
                    done.and(dead_letter::dispatch_abandoned(self.runtime, step, committed, attempts).await);
            }
            done
        })
    }
}

/// The calls of an envelope, with their steps.
fn members(actor: &Actor, envelope: &Envelope) -> Vec<(Step, Call)> {
    let member = |(frames, call): (Vec<Frame>, &Call)| {
        let step = Step::new(actor, frames, call.node, call.turns.clone(), envelope.objects);
        (step, call.clone())
    };
    envelope.calls().into_iter().map(member).collect()
}
