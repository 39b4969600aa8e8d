//! Events that the platform delivers no more.

use futures_util::future::BoxFuture;

use crate::{
    definition::{NodeDef, NodeKind},
    error::{Cause, Failed, Fault, GivenUp},
    lang::machine::Input,
    protocol::{call::Receiver, commit::Committed, dispatch, end},
    runtime::actor::Actor,
    store::step::{Ran, Step},
    wire::envelope::{Call, CloudSet, Ended, Envelope, Failure, Task},
};

/// Log filters name this target, so it does not follow the path of the module.
const LOG_TARGET: &str = "jointlambda_runtime::handler::dead_letter";

impl<'r> Receiver<'r> {
    /// Handles a step whose event the platform has given up on. If the step has no outcome, and the
    /// call itself is at fault, the failure is its outcome, and the run's. If a store or cloud is at fault,
    /// the step stays open, and a sweep sends it again. So an outage never fails a run, however long it
    /// is.
    pub(crate) fn fail(
        self,
        mut step: Step,
        call: &'r Call,
        given_up: GivenUp,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let (node, function) = self.runtime.callee(step.node)?;
            let attempts = given_up.attempts;
            let committed = match given_up.cause {
                Cause::Function if matches!(node.kind, NodeKind::Call { caught: true, .. }) => {
                    let failed = Failed::of(function.name, &given_up.why);
                    let ran = Ran { times: attempts, is_err: true };
                    match self.catch(&mut step, node, call, (failed, ran)).await {
                        Ok(Some(committed)) => committed,
                        Ok(None) => return Ok(()),
                        // The code after the failed call is broken.
                        Err(fault) if fault.is_of_the_code() => {
                            let failure = step.failure(node, fault.to_string(), attempts);
                            self.decider.commit_end(&step, Ended::Failed(failure)).await?
                        }
                        Err(fault) => return Err(fault),
                    }
                }
                Cause::Function | Cause::Call => {
                    let failure = step.failure(node, given_up.why, attempts);
                    self.decider.commit_end(&step, Ended::Failed(failure)).await?
                }
                Cause::Surroundings => match self.decider.settled(&step).await? {
                    Some(committed) => committed,
                    None => {
                        tracing::warn!(target: LOG_TARGET, node = node.name, why = given_up.why, "left open for a sweep");
                        return Ok(());
                    }
                },
            };
            dispatch::continue_abandoned(self.runtime, step, committed, attempts).await
        })
    }

    /// Commits the failure of a call as its outcome, and runs the glue with it.
    async fn catch(
        self,
        step: &mut Step,
        node: &NodeDef,
        call: &Call,
        (failed, ran): (Failed, Ran),
    ) -> Result<Option<Committed>, Fault> {
        let executor = self.decider.executor;
        let of = step.actor.of;
        let loaded = executor.load(&of, node.resume, &step.frames, call.vars.clone()).await?;
        let decided = self.decider.decide(step, Input::Failed(failed), ran, loaded).await?;
        Ok(decided.into_outcome())
    }

    /// Handles an event that was refused, after the platform has given up on it.
    pub(crate) fn refuse(
        self,
        function: &'r str,
        wire: &'r [u8],
        given_up: GivenUp,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let (definition, deployment) = (self.runtime.definition, self.runtime.deployment);
            let Some(envelope) = Envelope::refused(wire, definition, deployment) else {
                // This version cannot judge what another version sent.
                let why = given_up.why;
                tracing::error!(target: LOG_TARGET, function, why, "dropped an envelope that is not of this deployment");
                return Ok(());
            };
            let is_left_to_sweep = match envelope.task {
                // A sweep sends all of these again: the calls of a batch or a chunk, and the wait.
                Task::Batch(_) | Task::Chunk(_) | Task::Wake(_) | Task::Limit(..) => true,
                _ if self.runtime.is_forged(&envelope.term).await => true,
                _ if self.runtime.is_past(&envelope.term).await => true,
                // The envelope was damaged in transit, and another execution was not.
                _ if self.decider.has_continued(&envelope).await? => true,
                _ => given_up.cause == Cause::Surroundings,
            };
            if is_left_to_sweep {
                return Ok(());
            }
            let failure = Failure::new(function, Vec::new(), given_up.why, given_up.attempts);
            let actor = Actor::copy(&envelope, given_up.attempts);
            end::end_now(self.runtime, &actor, Ended::Failed(failure), CloudSet::NONE).await
        })
    }
}
