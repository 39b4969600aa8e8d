//! Finds the newest commit of a run outside of its branches.

use futures_util::future::BoxFuture;

use super::{Mark, Purpose, RepairVisitor};
use crate::{
    commit::{Settled, cursor::Visit},
    definition::CloudSet,
    error::Fault,
    runtime::Runtime,
    store::{instance::Instance, runs::Run},
    wire::envelope::Continuation,
};

impl<'a> RepairVisitor<'a> {
    /// The last call, fan-out or wait that the workflow function has reached, and how long after the start.
    pub(crate) fn newest(
        runtime: &'a Runtime,
        run: &'a Run,
    ) -> BoxFuture<'a, Result<(Continuation, u64), Fault>> {
        Box::pin(async move {
            let walk = RepairVisitor::new(runtime, &run.actor, Purpose::Find { now: runtime.now() }, None);
            let walk = RepairVisitor { needs_variables: true, ..walk };
            let (mut newest, mut visit) =
                (walk.root(&run.record).await?.continuation, Visit::new(Mark::default(), 0));
            let mut at_ms = 0;
            loop {
                let (node, turns) = match &newest {
                    Continuation::Call(call) => (call.node, call.turns.clone()),
                    Continuation::Fork(fork) => (fork.join, fork.turns.clone()),
                    _ => return Ok((newest, at_ms)),
                };
                let instance = Instance::new(&run.actor, Vec::new(), node, turns, CloudSet::NONE);
                let Some(settled) = walk.decider.settled(&instance).await? else {
                    return Ok((newest, at_ms));
                };
                match walk.skip_decided_turns(instance, settled, &mut visit).await?.1 {
                    Settled::Next(next) if !next.continuation.is_end() => {
                        (newest, at_ms) = (next.continuation, next.stamp.at_ms)
                    }
                    _ => return Ok((newest, at_ms)),
                }
            }
        })
    }
}
