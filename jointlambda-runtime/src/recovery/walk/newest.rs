//! Finds the newest commit of a run outside of its branches, for `show`.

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
    /// The last call, fan-out or wait that the workflow function has reached.
    pub(crate) fn newest(runtime: &'a Runtime, run: &'a Run) -> BoxFuture<'a, Result<Continuation, Fault>> {
        Box::pin(async move {
            let walk = RepairVisitor::new(runtime, &run.actor, Purpose::Find { now: runtime.now() }, None);
            let walk = RepairVisitor { needs_variables: true, ..walk };
            let (mut newest, mut visit) =
                (walk.root(&run.record).await?.continuation, Visit::new(Mark::default(), 0));
            loop {
                let (node, turns) = match &newest {
                    Continuation::Call(call) => (call.node, call.turns.clone()),
                    Continuation::Fork(fork) => (fork.join, fork.turns.clone()),
                    _ => return Ok(newest),
                };
                let instance = Instance::new(&run.actor, Vec::new(), node, turns, CloudSet::NONE);
                let Some(settled) = walk.decider.settled(&instance).await? else { return Ok(newest) };
                match walk.skip_decided_turns(instance, settled, &mut visit).await?.1 {
                    Settled::Next(next) if !next.continuation.is_end() => newest = next.continuation,
                    _ => return Ok(newest),
                }
            }
        })
    }
}
