//! What follows when [a check of values](crate::codec::lossless) objects.
//!
//! - A workflow that is known to change values starts no run.
//! - A run whose next value would be changed fails. But a run that began before these checks existed waits for corrected code.
//! - A run whose stored value this code cannot read whole waits for code that can.
//!
//! A run that waits leaves a stall, and a sweep tries its step again.

use futures_util::future::BoxFuture;

use super::stalls;
use crate::{
    error::Fault,
    id::RunId,
    lang::{child::MAX_DEPTH, machine::Start, untyped::AnyWorkflow},
    protocol::{execute::FunctionRun, glue::Loaded},
    runtime::{Runtime, actor::Actor},
};

/// Refuses a new run if the workflow or one of its descendants would change values. A key that has a run still finds it.
#[expect(clippy::disallowed_methods, reason = "the settings change no type")]
pub(super) async fn refuse_start(runtime: &Runtime, run: &RunId) -> Result<(), Fault> {
    let workflow = AnyWorkflow { definition: runtime.definition, type_name: "", code: runtime.code };
    let refusal = match runtime.code.links.started().next() {
        None => runtime.code.checks.refusal(),
        Some(_) => workflow.family().iter().find_map(|member| member.code.checks.refusal()),
    };

    match refusal {
        Some(fault) if Box::pin(runtime.home_rows().unexpired_run(run)).await?.is_none() => Err(fault),
        _ => Ok(()),
    }
}

/// Keeps a function from running in vain, if the glue after it could not read the variables in the event.
pub(super) fn check_variables(run: FunctionRun<'_>) -> Result<(), Fault> {
    let code = run.execution.runtime.code;

    code.check_orders(run.node.resume)?;
    code.check_variables(run.node.resume, run.frames, &run.call.vars)
}

/// Checks all that a function and the glue after it will read, because the function can begin only once.
pub(super) fn check_all(run: FunctionRun<'_>, args: &[u8], loaded: &Loaded) -> Result<(), Fault> {
    let runtime = run.execution.runtime;
    runtime.code.check_variables(run.node.resume, &loaded.frames, &loaded.vars)?;

    // The function does not run, because its future is never polled.
    let (index, _) = runtime.called_at(run.node)?;
    match runtime.code.functions[usize::from(index)] {
        Start::Call(start) => start(args).map(drop).map_err(|fault| fault.of_call(run.function.name)),
        Start::Pure(..) | Start::Batch(_) => Ok(()),
    }
}

/// Decides whether the fault of a check fails its run. Otherwise this records the fault as a stall of the function or the wait
/// with the name `at`.
pub(crate) fn judge<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    at: &'a str,
    fault: Fault,
) -> BoxFuture<'a, Fault> {
    Box::pin(async move {
        if matches!(fault, Fault::Lossy { .. }) {
            match began_with_checks(runtime, actor).await {
                Ok(true) => return fault.of_new_value(),
                Ok(false) => {}
                Err(unread) => return unread,
            }
        }

        stalls::record_delivery(runtime, actor, at, &fault).await;
        fault
    })
}

/// Whether a client with these checks has started the run, or its first ancestor.
async fn began_with_checks(runtime: &Runtime, actor: &Actor) -> Result<bool, Fault> {
    let rows = runtime.home_rows();
    let mut run = rows.run_of(actor).await?;

    for _ in 0..MAX_DEPTH {
        let Some(parent) = run.as_ref().and_then(|run| run.record.relations.parent.as_deref()) else { break };
        run = rows.run(&parent.run).await?;
    }
    Ok(run.is_some_and(|run| run.note.has_value_checks))
}
