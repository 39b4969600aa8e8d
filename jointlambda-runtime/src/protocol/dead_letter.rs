//! The call of an event that its platform delivers no more.
//!
//! After the last delivery, the platform hands the event to the sweeper, with the cause of its last fault:
//!
//! - The *function* has panicked or timed out. The step fails.
//! - The *call* cannot work, for example because its value cannot be serialised, or the glue after it panics. The step fails.
//! - The *surroundings*, such as a store or a cloud, are down. The step stays open, and a sweep sends it again. So an outage never
//!   fails a run before the run's deadline.
//!
//! The dead letter of a relay commits nothing, and a sweep finds the relay's branches.

use std::ops::ControlFlow::{Break, Continue};

use futures_util::future::BoxFuture;

use super::{
    commit, dispatch, extensions,
    outcome::{self, Committed},
};
use crate::{
    error::{Cause, Fault, GivenUp},
    runtime::Runtime,
    store::step::Step,
    wire::envelope::{Call, Ended},
};

/// Fails the step of a dead-lettered event if its own code is at fault, and dispatches the outcome that counts.
pub(crate) fn fail_step<'a>(
    runtime: &'a Runtime,
    mut step: Step,
    call: &'a Call,
    given_up: GivenUp,
) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let (node, _) = runtime.callee(step.node)?;
        let attempts = given_up.attempts;

        let committed = match given_up.cause {
            // A failure is committed like any outcome, so it loses against a value that an execution has committed.
            Cause::Function | Cause::Call => {
                match extensions::before_failure(runtime, &mut step, call, given_up).await? {
                    Continue(why) => {
                        let failed = Ended::Failed(step.failure(node, why, attempts));
                        Some(commit::commit_end(runtime, &step, failed).await?)
                    }
                    Break(committed) => committed,
                }
            }
            // An execution may have committed, and then have failed to dispatch.
            Cause::Surroundings => {
                let committed = outcome::read(runtime, &step).await?;
                if committed.is_none() {
                    tracing::warn!(run = %step.actor.run, node = node.name, why = given_up.why, "left open for a sweep");
                }
                committed
            }
        };

        let Some(committed) = committed else { return Ok(()) };
        dispatch_abandoned(runtime, step, committed, attempts).await
    })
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
