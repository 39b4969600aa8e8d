//! Offloading: work whose values do not fit into this process goes to a function that has the memory.
//!
//! Whoever makes a fan-in due runs the glue after it. That may be a small function, a sweeper or a client. So it first adds up
//! what the glue would load, and sends the fan-in to a better function if there is one. That function reads the join rows again,
//! and commits the fan-in like any step. So duplicates do no harm, and a sweep that finds the fan-in open sends it once more.
//!
//! The other jobs of a sweeper learn their size only as they load. Such a job is refused the load, and is then offloaded as a
//! whole: see [`run_or_offload`].
//!
//! Only an execution fails a step for its size, because only that knows its memory for certain.
//!
//! # Where work runs
//! Glue that reads up to 32 KB runs wherever it is due. For larger glue, this holds:
//!
//! - A sweeper, a public function or a client runs it while all its glue together takes at most 1/64 of its memory. Otherwise it
//!   offloads the glue at once, so that no other timer waits.
//! - A function runs it if it has eight times the size in memory, or if no better function has more. `targets.rs` ranks the
//!   functions.
//! - On PostgreSQL, the glue of all executions in a process shares an eighth of the process's memory, and waits for its turn.
//!
//! The other jobs of a sweeper are the scan of a run, the outcome of a wait, a move, a cleanup and a dead letter. They share 1/16
//! of its memory, and each has 128 KB of its own. An export does without the values instead.
//!
//! No user function runs in an offloaded execution, so limits and `at_most_once` are not involved. The receiver also commits a
//! fan-in that otherwise needs no commit, so that no later sweep loads its values. A cancellation therefore fills the row of such
//! a fan-in too, once it has cancelled the next call, and a redrive and a purge look behind that row.
//!
//! # When nothing has the memory
//! An estimate never fails a step. A step fails if no larger function exists, and either its encoded values alone exceed a memory
//! limit that the platform enforces, or the work has crashed its function in every delivery. A call also fails if its own
//! arguments exceed that limit.
//!
//! - A scan or a move that crashes the largest function is only logged, and the run's deadline ends the run.
//! - Offloaded work that exceeds the `timeout` of its function is sent again until the run's deadline.
//! - Memory that the glue allocates for itself is not known beforehand.
//! - A redrive, a repair and a fork hold what is left of the run in the memory of their client.

pub(crate) mod fan_in;
mod targets;

use futures_util::future::BoxFuture;

pub(crate) use self::targets::Targets;
use crate::{
    definition::{NodeDef, StateIndex},
    error::Fault,
    protocol::execute::FunctionRun,
    runtime::{
        Runtime,
        actor::Actor,
        memory::{ENOUGH, Executor, MB},
    },
    wire::{
        envelope::{CloudSet, Frame, Vars},
        offload::{Offload, Work},
    },
};

/// Work that reads no more bytes than this runs wherever it is due.
const SMALL: u64 = crate::definition::fusion_plan::SMALL_FAN_IN_BYTES;

/// Runs a job of a sweeper or a client. If the job lacks memory, this sends `instead` to a function, and returns `None`.
pub(crate) async fn run_or_offload<T>(
    runtime: &Runtime,
    actor: &Actor,
    job: impl Future<Output = Result<T, Fault>>,
    instead: impl FnOnce() -> Work,
) -> Result<Option<T>, Fault> {
    match runtime.run_job(job).await {
        (result, None) => result.map(Some),
        (_, Some(bytes)) => {
            send(runtime, actor, &[], CloudSet::NONE, Offload { work: instead(), bytes }).await.map(|()| None)
        }
    }
}

/// Sends work to the best function for it. `frames` are the fan-outs around the work.
pub(crate) fn send<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    frames: &'a [Frame],
    objects: CloudSet,
    offload: Offload,
) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move { Targets::of(runtime, &offload).send(actor, frames, objects, &offload).await })
}

/// Refuses a call whose encoded values alone exceed the memory of this execution.
pub(super) fn check_call(run: FunctionRun<'_>) -> Result<(), Fault> {
    let runtime = run.execution.runtime;
    let bytes = run.call.args.len() + bytes_read(runtime, run.node.resume, run.frames, &run.call.vars);

    match Executor::current() {
        Some(executor) if bytes > SMALL && cannot_fit(runtime, executor, bytes) => {
            let name = run.function.name;
            Err(too_large(runtime, &format!("`{name}` and the code after it read"), bytes, Some(name)))
        }
        _ => Ok(()),
    }
}

/// The size of the variables that the glue reads in a state, in bytes.
fn bytes_read(runtime: &Runtime, state: StateIndex, frames: &[Frame], vars: &Vars) -> u64 {
    let reads = runtime.code.reads.get(usize::from(state)).copied().unwrap_or(&[]);
    let all = frames.iter().flat_map(|frame| &frame.vars).chain(vars);
    all.filter(|(index, _)| reads.contains(&index.0)).map(|(_, value)| value.len()).sum()
}

/// Whether the platform would end this execution for certain, if it loaded so many bytes.
fn cannot_fit(runtime: &Runtime, executor: Executor, bytes: u64) -> bool {
    runtime.enforced_divisor().is_some() && bytes > runtime.own_memory(executor)
}

/// The fault of work for which no function has the memory. `subject` ends with a verb whose object is the size.
pub(crate) fn too_large(runtime: &Runtime, subject: &str, bytes: u64, function: Option<&str>) -> Fault {
    let divisor = runtime.enforced_divisor().unwrap_or(1);
    let size_mb = bytes as f64 / MB as f64;
    let scale =
        if divisor > 1 { format!(" (this test divides all memory by {divisor})") } else { String::new() };
    let problem = format!("{subject} {size_mb:.1} MB, which does not fit into memory{scale}");
    let by_name = "keep large values in your own bucket, and pass their names";

    let needed_mb = |copies: u64| (bytes * copies * divisor).div_ceil(64 * MB) * 64;
    let most_mb = function.and_then(|name| most_memory_mb(runtime, name)).unwrap_or(u64::MAX);
    let function = function.map_or("a function of the workflow".to_owned(), |name| format!("`{name}`"));

    // A value that is only received needs two copies.
    Fault::Bound(if needed_mb(2) > most_mb {
        format!("{problem}, even with the highest `memory` for {function}, {most_mb}: {by_name}")
    } else {
        let advised_mb = needed_mb(ENOUGH).min(most_mb);
        format!(
            "{problem}: raise the `memory` of {function} to {advised_mb}, and redrive the run after the release; or {by_name}"
        )
    })
}

/// The most memory that all clouds of a function offer.
fn most_memory_mb(runtime: &Runtime, name: &str) -> Option<u64> {
    let function = runtime.definition.functions.iter().find(|function| function.name == name)?;
    let clouds = function.placements().filter_map(|cloud| runtime.cloud(cloud).ok());
    clouds.map(|cloud| cloud.provider.limits().memory_mb.max.into()).min()
}

/// The calls that may directly follow a node.
fn next_functions<'a>(runtime: &'a Runtime, node: &'a NodeDef) -> impl Iterator<Item = &'static str> + 'a {
    node.next.iter().filter_map(|&next| Some(runtime.callee(next).ok()?.1.name))
}
