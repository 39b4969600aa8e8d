//! Calls with `at_most_once`: a row records that an execution has begun the call, and no other execution begins it
//! again. A call that has moved, or was redriven before it began, uses the row of the run that it came from.
//!
//! An execution first reads the call's home row. Then it creates that second row, which says which execution has begun, and until
//! when that execution may run. An execution that finds the row of another one never runs the function. Until the time in the row
//! is over, its delivery fails, because the first execution may still commit. After that time, the call fails as *interrupted*.
//! That is a fault of the function which no further delivery can fix, so `catch` gives it as an `Err`. Both executions may then
//! try to commit, and the home row decides.
//!
//! A redrive, a repair and a fork read the second row of each call without a result (`carryover/plan/unknown.rs`). They refuse if
//! that row exists, unless its slot says that the function has returned an `Err`.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use tokio::time::Instant;

use super::History;
use crate::{
    codec,
    definition::{CloudIndex, FunctionDef, NodeKind},
    error::{Cause, Fault},
    id::RowKey,
    protocol::{
        call::CallResult,
        execute::{Attempted, FunctionRun},
        outcome::Committed,
    },
    random,
    runtime::{Runtime, clocks::APART_MS},
    store::{payload::Base, step::Step},
    wire::{continuation::BEGUN_AT, envelope::Call, row::Begun},
};

/// The slot of that row which says that the function has returned an `Err`.
const RETURNED_ERR: u32 = 0;

/// The row that records the beginning of a call, with its cloud.
pub(crate) type BegunRow = (CloudIndex, RowKey);

/// What that row says about a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    NotBegun,
    ReturnedErr,
    /// The function has begun, so its effect may have happened.
    Unknown,
}

static HAS_FOUND_A_BEGUN_CALL: AtomicBool = AtomicBool::new(false);

/// Whether this process has left a call alone because another execution had begun it.
#[doc(hidden)]
pub fn has_found_a_begun_call() -> bool {
    HAS_FOUND_A_BEGUN_CALL.load(Relaxed)
}

/// The row of a call, unless its outcome shows that its function has returned. The outcome does not tell a caught failure from
/// an `Err`.
pub(crate) fn row_unless_returned(
    runtime: &Runtime,
    step: &Step,
    call: &Call,
    outcome: Option<&Committed>,
) -> Result<Option<BegunRow>, Fault> {
    let (node, function) = runtime.callee(call.node)?;
    // The lock file does not say which functions of an earlier definition had `at_most_once`.
    if !function.at_most_once && runtime.definition.lock.is_none() {
        return Ok(None);
    }

    let stamp = match outcome {
        Some(Committed::Next(next)) => Some(next.stamp),
        Some(Committed::Ended(ending)) => ending.ended.value().map(|_| ending.stamp),
        Some(Committed::Gone) | None => None,
    };
    let is_caught = matches!(node.kind, NodeKind::Call { caught: true, .. });
    let has_returned = stamp.is_some_and(|stamp| !stamp.is_err || !is_caught);
    Ok((!has_returned).then(|| row_of(runtime, step, call, function)))
}

/// Reads such a row.
pub(crate) async fn progress(runtime: &Runtime, (cloud, key): &BegunRow) -> Result<Progress, Fault> {
    Ok(match runtime.rows(*cloud)?.get(key).await? {
        Some(row) if row.slots.contains_key(&RETURNED_ERR) => Progress::ReturnedErr,
        Some(row) if row.body.is_some() => Progress::Unknown,
        _ => Progress::NotBegun,
    })
}

/// Runs the function, unless another execution has begun it.
pub(super) async fn execute(
    run: FunctionRun<'_>,
    args: &Base,
    history: History,
) -> Result<CallResult, Fault> {
    // Everything else that can fail comes first, because another delivery would not run the function.
    let loaded = run.load_variables(args).await?;
    super::value_checks::check_all(run, &args.bytes, &loaded)?;
    let remaining = run.end.saturating_duration_since(Instant::now());
    begin(run.execution.runtime, run.step, run.call, run.function, remaining).await?;

    let is_final = |fault: &Fault| fault.cause() == Cause::Call || matches!(fault, Fault::Foreign(_));
    let attempted = run.make_attempts(&args.bytes, history).await;
    let attempted = attempted.map_err(|fault| if is_final(&fault) { fault } else { fault.after(1) })?;

    // If this write fails, a redrive only asks the operator before it repeats the call.
    if matches!(&attempted, Attempted::Returned(outcome) if outcome.is_err) {
        let runtime = run.execution.runtime;
        let (cloud, key) = row_of(runtime, run.step, run.call, run.function);
        _ = runtime.rows(cloud)?.claim(&key, &run.step.actor.term, RETURNED_ERR).await;
    }
    run.result_of(attempted, loaded).await
}

fn row_of(runtime: &Runtime, step: &Step, call: &Call, function: &FunctionDef) -> BegunRow {
    call.carried(BEGUN_AT).unwrap_or_else(|| (runtime.definition.store_of(function), step.row().begun()))
}

/// Records that this execution begins a call. The execution may run it for as long as the delivery and the function's
/// timeout allow.
///
/// # Errors
/// [`Fault::Interrupted`] if another execution began the call and has ended without an outcome.
/// [`Fault::Underway`] if that execution may still commit an outcome.
async fn begin(
    runtime: &Runtime,
    step: &Step,
    call: &Call,
    function: &FunctionDef,
    remaining: Duration,
) -> Result<(), Fault> {
    let at = runtime.now();
    let longest_ms = function.timeout_ms.min(remaining.as_millis() as u64);
    let until = at.saturating_add(longest_ms).saturating_add(APART_MS);
    let ours = Begun { by: random::rng().u64(..), at, until };

    let (cloud, key) = row_of(runtime, step, call, function);
    let there = runtime.rows(cloud)?.create(&key, &step.actor.term, codec::pack_row(&ours)).await?;
    let Some(row) = there else { return Ok(()) };

    let begun: Begun = codec::unpack_row(&row.body.unwrap_or_default(), "the beginning of a call")?;
    if begun == ours {
        // The first answer to this same request was lost.
        return Ok(());
    }

    HAS_FOUND_A_BEGUN_CALL.store(true, Relaxed);
    let function = function.name.to_owned();
    if at >= begun.until || begun.at < runtime.ended_before {
        return Err(Fault::Interrupted { function });
    }
    Err(Fault::Underway { function, for_s: begun.until.saturating_sub(at).div_ceil(1_000) })
}
