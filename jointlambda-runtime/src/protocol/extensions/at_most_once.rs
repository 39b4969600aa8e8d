//! Calls with `at_most_once`: a row records that an execution has begun the call, and no other execution begins it
//! again. A call that has moved uses the row of the run that it came from.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use tokio::time::Instant;

use super::History;
use crate::{
    codec,
    definition::FunctionDef,
    error::{Cause, Fault},
    protocol::{call::CallResult, execute::FunctionRun},
    random,
    runtime::{Runtime, clocks::APART_MS},
    store::{payload::Base, step::Step},
    wire::{continuation::BEGUN_AT, envelope::Call, row::Begun},
};

static HAS_FOUND_A_BEGUN_CALL: AtomicBool = AtomicBool::new(false);

/// Whether this process has left a call alone because another execution had begun it.
#[doc(hidden)]
pub fn has_found_a_begun_call() -> bool {
    HAS_FOUND_A_BEGUN_CALL.load(Relaxed)
}

/// Runs the function, unless another execution has begun it.
pub(super) async fn execute(
    run: FunctionRun<'_>,
    args: &Base,
    history: History,
) -> Result<CallResult, Fault> {
    // Everything else that can fail comes first, because another delivery would not run the function.
    let loaded = run.load_variables(args).await?;
    let remaining = run.end.saturating_duration_since(Instant::now());
    begin(run.execution.runtime, run.step, run.call, run.function, remaining).await?;

    let is_final = |fault: &Fault| fault.cause() == Cause::Call || matches!(fault, Fault::Foreign(_));
    let attempted = run.make_attempts(&args.bytes, history).await;
    let attempted = attempted.map_err(|fault| if is_final(&fault) { fault } else { fault.after(1) })?;
    run.result_of(attempted, loaded).await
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

    let (cloud, key) =
        call.carried(BEGUN_AT).unwrap_or_else(|| (runtime.definition.store_of(function), step.row().begun()));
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
