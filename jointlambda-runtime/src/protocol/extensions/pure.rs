//! Lines: successive calls of `pure` functions that run as one step.
//!
//! The step has the name, row and stamp of the first call. It runs the first function, the glue, the
//! second function, and so on, until the glue returns something other than a call of the line: a call with an
//! effect, branches, a wait, or the end. Only that is committed. So every rule for a step also holds for
//! a line, and after a crash the next execution starts again with the first call.
//!
//! Two executions may leave a line by different arms of an `if`. The commit decides which one counts, before anything with an
//! effect begins.
//!
//! - The calls of a line are in one branch and outside of `catch`. Their functions are `pure`, are not `isolate`, and have equal
//!   `on`, `failover`, `cpu` and `gpu`. The macros record that in `NodeDef::line`, which is part of the hash.
//! - If every way through a line ends its branch or run, the first call is a tail call. All executions read the same table, so
//!   none stops in the middle of a line.
//! - An attempt of `retry` that does not fit into the execution postpones the whole line, under the name of its first call.
//! - The platform gives the first function the time of the longest way through the line, and the largest memory (`LineDef`).
//! - For reports, the row records which calls ran, when each returned, and how often each was tried.

use super::FunctionState;
use crate::{
    error::Fault,
    lang::machine::Input,
    protocol::{call::CallResult, execute::FunctionRun, glue},
    store::step::{Ran, Step},
    wire::{
        envelope::{Call, Continuation},
        stamp::Inside,
    },
};

/// How many calls of a line its row describes at most.
const MAX_RECORDED: usize = 64;

/// The step whose row gets the outcome of a function, and the call that this step begins with. A call that is not `pure` is a
/// line of one.
pub(super) fn line_of(run: FunctionRun<'_>) -> (&Step, &Call) {
    run.features.line.unwrap_or((run.step, run.call))
}

/// Runs the glue on the result of a line's first call, and then the further calls of the line.
pub(super) async fn run_rest_of_line(
    first: FunctionRun<'_>,
    mut result: CallResult,
) -> Result<CallResult, Fault> {
    let runtime = first.execution.runtime;
    let mut at = first.step.clone();
    let mut returned = Vec::new();

    loop {
        let CallResult::Returned(outcome, loaded) = result else { return Ok(result) };
        at.ran = Ran { times: outcome.times, is_err: outcome.is_err };
        if returned.len() < MAX_RECORDED {
            returned.push(recorded(&at));
        }

        // The next call keeps the variables that were fetched for this one.
        let frames = loaded.frames.clone();
        let node = runtime.node(at.node)?;
        let excerpt = runtime.excerpt(node, &*outcome.value);

        let call = match glue::after_call(runtime, &mut at, Input::One(outcome.value), loaded)? {
            Continuation::Call(call) if node.line.contains(&call.node) => call,
            next => {
                // The stamp alone describes a single call.
                let line = if returned.len() > 1 { returned } else { Vec::new() };
                let step = Step {
                    node: first.step.node,
                    iterations: first.step.iterations.clone(),
                    line,
                    excerpt,
                    ..at
                };
                return Ok(CallResult::Computed(Box::new(step), next));
            }
        };

        at.node = call.node;
        at.iterations = call.turns.clone();
        let (node, function) = runtime.callee(call.node)?;
        let features = FunctionState { line: Some((first.step, first.call)) };
        result = FunctionRun { step: &at, call: &call, frames: &frames, node, function, features, ..first }
            .execute()
            .await?;
    }
}

/// What the row says about a call that has just returned.
fn recorded(at: &Step) -> Inside {
    let Ran { times: ran, is_err } = at.ran;
    Inside { node: at.node, turns: at.iterations.clone(), by_ms: at.actor.took_ms(), ran, is_err }
}
