//! Calls with `interrupt`: they end when their outcome no longer matters.
//!
//! At each interval, the execution reads the call's home row and the rows of the races around it. An outcome that it finds is
//! treated like one that is read before a call. So if an earlier delivery of the event has committed that outcome and crashed,
//! this execution dispatches it.

use std::{iter, time::Duration};

use futures_util::future::{Either, select};

use super::race::losers;
use crate::{backoff, error::Fault, protocol::call::CallResult, runtime::Runtime, store::step::Step};

/// Runs a call. If its function has `interrupt`, this drops it once the call is committed, its branch has lost, or its run is
/// past its deadline.
pub(super) async fn unless_interrupted(
    runtime: &Runtime,
    step: &Step,
    call: impl Future<Output = Result<CallResult, Fault>> + Unpin,
) -> Result<CallResult, Fault> {
    match interval(runtime, step) {
        Some(every) => match select(call, Box::pin(interruption(runtime, step, every))).await {
            Either::Left((result, _)) => result,
            Either::Right((result, _)) => Ok(result),
        },
        None => call.await,
    }
}

/// The shortest `interrupt` of the functions that run as this step.
fn interval(runtime: &Runtime, step: &Step) -> Option<Duration> {
    let interrupted = runtime.code.links.interrupted;
    interrupted.first()?;

    let nodes = iter::once(&step.node).chain(runtime.node(step.node).ok()?.line);
    let functions = nodes.filter_map(|&node| Some(runtime.called_at(runtime.node(node).ok()?).ok()?.0));
    let times = functions.filter_map(|called| interrupted.iter().find(|(function, _)| *function == called));
    times.map(|&(_, ms)| Duration::from_millis(ms)).min()
}

async fn interruption(runtime: &Runtime, step: &Step, every: Duration) -> CallResult {
    loop {
        backoff::pause(every).await;
        if runtime.is_past(&step.actor.term).await {
            return CallResult::TooLate;
        }
        // An error of the store says nothing about the call.
        if let Ok(Some(committed)) = losers::read_outcome_or_loss(runtime, step).await {
            return CallResult::AlreadyCommitted(committed);
        }
    }
}
