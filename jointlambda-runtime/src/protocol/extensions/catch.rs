//! `catch`, which gives the workflow the failure of a call or of a child as an `Err`.

use std::ops::ControlFlow::{self, Break, Continue};

use crate::{
    error::{Failed, Fault, GivenUp},
    lang::machine::Input,
    protocol::{commit::Committer, fan_in, glue, outcome::Committed},
    runtime::Runtime,
    store::step::{DueFanIn, Ran, Step},
    wire::envelope::{Call, Ended},
};

/// The failure of a fan-in, if the fan-in is inside a `catch`.
pub(super) fn failure_of_fan_in(runtime: &Runtime, due: &DueFanIn) -> Option<Failed> {
    if !runtime.code.catches.contains(&due.join.node.0) {
        return None;
    }

    match fan_in::first_without_value(due)?.ended {
        Ended::Failed(failure) => Some(Failed::of_child(&failure.cause)),
        _ => None,
    }
}

/// Runs the glue with the failure of a call, and commits what follows. `Continue` has the reason why that glue is broken, too.
pub(super) async fn commit_failure_as_value(
    runtime: &Runtime,
    step: &mut Step,
    call: &Call,
    given_up: &GivenUp,
) -> Result<ControlFlow<Option<Committed>, String>, Fault> {
    let (node, function) = runtime.callee(step.node)?;
    let failed = Input::Failed(Failed::of(function.name, &given_up.why));
    let ran = Ran { times: given_up.attempts, is_err: true };

    let commit = async {
        let loaded =
            glue::load(runtime, &step.actor.of, node.resume, &step.frames, call.vars.clone()).await?;
        Committer::new(runtime).commit_result(step, failed, ran, loaded).await
    };
    match commit.await {
        Ok(commit) => Ok(Break(commit.into_outcome())),
        Err(fault) if fault.is_of_the_code() => Ok(Continue(fault.to_string())),
        Err(fault) => Err(fault),
    }
}
