//! Lines: successive calls of `pure` functions that run as one instance.
//!
//! The instance has the name, row and stamp of the first call. It runs the first function, the glue, the
//! second function, and so on, until the glue returns something other than a call of the line: a call with an
//! effect, branches, a wait, or the end. Only that is committed. So every rule for an instance also holds for
//! a line, and after a crash the next copy starts again with the first call.

use futures_util::future::join;
use tokio::time::Instant;

use crate::{
    backend::Delivery,
    commit::{
        Decider, Settled,
        execute::{Answer, Loaded},
    },
    error::Fault,
    handler::{attempts, call_info},
    lang::machine::{Input, Outcome},
    store::instance::{Instance, Ran},
    timer::retry,
    wire::{
        envelope::{Call, Continuation},
        stamp::Inside,
    },
};

/// How many calls of a line its row describes at most.
const MAX_RECORDED: usize = 64;

/// The result of a line whose first call has returned.
pub(crate) enum LineResult {
    /// The line has ended.
    CompletedLine(CompletedLine),
    /// Another copy was faster, or the run was cancelled.
    Settled(Settled),
    /// One of its calls is retried later, and with it the whole line.
    Later,
}

/// The end of a line.
pub(crate) struct CompletedLine {
    /// What follows the line, still to be committed.
    pub(crate) continuation: Continuation,
    /// What the last user function did.
    pub(crate) ran: Ran,
    /// The calls of the line, if there were several.
    pub(crate) line: Vec<Inside>,
}

/// Continues after the first call of a line, until what follows is not part of the line. `call` is the first
/// call, and `end` is when this delivery must have ended.
pub(crate) async fn go_on(
    decider: Decider<'_>,
    instance: &Instance,
    call: &Call,
    (mut outcome, mut loaded): (Outcome, Loaded),
    (delivery, end): (Delivery, Instant),
) -> Result<LineResult, Fault> {
    let runtime = decider.runtime;
    let (mut at, mut line) = (instance.clone(), Vec::new());
    loop {
        at.ran = Ran { times: outcome.times, is_err: outcome.is_err };
        if line.len() < MAX_RECORDED {
            line.push(recorded(&at));
        }
        let frames = loaded.0.clone();
        let next = match decider.compute_continuation(&at, Input::One(outcome.value), loaded)? {
            Continuation::Call(next) if runtime.node(at.node)?.line.contains(&next.node) => next,
            continuation => {
                // The stamp describes a single call.
                let line = if line.len() > 1 { line } else { Vec::new() };
                return Ok(LineResult::CompletedLine(CompletedLine { continuation, ran: at.ran, line }));
            }
        };
        (at.node, at.turns) = (next.node, next.turns);
        let (node, function) = runtime.callee(at.node)?;
        let args = decider.values.fetch(&at.actor.of, &next.args).await?;
        let (about, decided) =
            (call_info::about_inside(runtime, instance, &at), || decider.settled(instance));
        let failed = || attempts::failed(runtime, &at, function);
        let delivery = Delivery { remaining: end.saturating_duration_since(Instant::now()), ..delivery };
        let (answer, fetched) = join(
            decider.executor.call(node, &args, delivery, &about, decided, failed),
            decider.executor.load(&at.actor.of, node.resume, &frames, next.vars),
        )
        .await;
        loaded = fetched?;
        outcome = match answer? {
            Answer::Returned(outcome) => outcome,
            Answer::Decided(settled) => return Ok(LineResult::Settled(settled)),
            Answer::Again(again) => match retry::schedule_retry(runtime, instance, call, again).await? {
                Some(outcome) => outcome,
                None => return Ok(LineResult::Later),
            },
        };
    }
}

/// What the row says about a call that has just returned.
fn recorded(at: &Instance) -> Inside {
    let Ran { times: ran, is_err } = at.ran;
    Inside { node: at.node, turns: at.turns.clone(), by_ms: at.actor.took_ms(), ran, is_err }
}
