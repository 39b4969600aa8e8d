//! Events that the platform delivers no more.

use futures_util::future::BoxFuture;

use super::{
    call::Receiver,
    commit::{self, Committer},
    dispatch, extensions, glue,
    outcome::{self, Committed},
};
use crate::{
    definition::{NodeDef, NodeKind},
    error::{Cause, Failed, Fault, GivenUp},
    lang::machine::Input,
    runtime::Runtime,
    store::step::{Ran, Step},
    wire::envelope::{Call, Ended},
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
                            commit::commit_end(self.runtime, &step, Ended::Failed(failure)).await?
                        }
                        Err(fault) => return Err(fault),
                    }
                }
                Cause::Function | Cause::Call => {
                    let failure = step.failure(node, given_up.why, attempts);
                    commit::commit_end(self.runtime, &step, Ended::Failed(failure)).await?
                }
                Cause::Surroundings => match outcome::read(self.runtime, &step).await? {
                    Some(committed) => committed,
                    None => {
                        tracing::warn!(target: LOG_TARGET, node = node.name, why = given_up.why, "left open for a sweep");
                        return Ok(());
                    }
                },
            };
            dispatch_abandoned(self.runtime, step, committed, attempts).await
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
        let of = step.actor.of;
        let loaded = glue::load(self.runtime, &of, node.resume, &step.frames, call.vars.clone()).await?;
        let decided =
            Committer::new(self.runtime).commit_result(step, Input::Failed(failed), ran, loaded).await?;
        Ok(decided.into_outcome())
    }
}

/// Dispatches the outcome of a step whose event is no longer delivered, or what that event has committed since.
pub(crate) fn dispatch_abandoned(
    runtime: &Runtime,
    step: Step,
    committed: Committed,
    attempts: u32,
) -> BoxFuture<'_, Result<(), Fault>> {
    Box::pin(async move {
        let Some(committed) = commit::adopt(runtime, &step, committed).await?.into_outcome() else {
            return Ok(());
        };
        let Some((step, committed)) = extensions::after_adoption(runtime, step, committed).await? else {
            return Ok(());
        };

        dispatch::dispatch_or_fail(runtime, step, committed, attempts).await
    })
}
