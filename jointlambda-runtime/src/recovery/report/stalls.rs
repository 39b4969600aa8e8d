//! Tells the open steps of a report why they wait, from the run's [log of stalls](crate::store::stalls).
//!
//! Entries are never removed, so this file decides which of them still hold. A log that cannot be read explains nothing, and
//! does not fail the report.

use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use tokio::time::timeout;

use super::{InstanceReport, InstanceState, Stall};
use crate::{
    definition::{CloudIndex, CloudSet, FunctionDef},
    id::Incarnation,
    runtime::Runtime,
    store::stalls::StallEntry,
    time::Timestamp,
};

/// A step that is younger than this needs no explanation. Times of different processes may also be this far apart.
const YOUNG_MS: u64 = 1_000;
/// How long a report waits for the log in one table. The cloud of that table may be lost.
const READ_WITHIN: Duration = Duration::from_secs(2);

/// Adds their stalls to the open steps of a run.
pub(super) fn explain<'a>(
    runtime: &'a Runtime,
    of: &'a Incarnation,
    steps: &'a mut [InstanceReport],
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let now = runtime.now();
        let is_unexplained = |step: &&InstanceReport| {
            (is_open(step) || may_run_glue(step, now))
                && step.stalls.is_empty()
                && step.since + YOUNG_MS <= now
        };
        if !steps.iter().any(|step| is_unexplained(&step)) {
            return;
        }

        let home = runtime.canonical_cloud(runtime.definition.home);
        attach(runtime, steps, &read(runtime, of, [home]).await);
        if !steps.iter().any(|step| is_unexplained(&step)) {
            return;
        }

        // A function that may not write to the home table has left its entry in the table of its own cloud. That may also be the
        // function before an open step.
        let functions = runtime.definition.functions.iter();
        let clouds: CloudSet = functions.flat_map(|function| runtime.placements(function)).collect();
        let others = runtime.clouds_with_home_last(clouds).into_iter().filter(|&cloud| cloud != home);
        attach(runtime, steps, &read(runtime, of, others).await);
    })
}

/// The newest entries in the logs on some clouds, the oldest first.
pub(crate) async fn read(
    runtime: &Runtime,
    of: &Incarnation,
    clouds: impl IntoIterator<Item = CloudIndex>,
) -> Vec<StallEntry> {
    let read_on = async |cloud| timeout(READ_WITHIN, runtime.rows(cloud).ok()?.stalls(of)).await.ok()?.ok();
    let logs = join_all(clouds.into_iter().map(read_on)).await;

    let mut entries = Vec::from_iter(logs.into_iter().flatten().flat_map(|(_, entries)| entries));
    entries.sort_by_key(|entry| entry.at);
    entries
}

fn attach(runtime: &Runtime, steps: &mut [InstanceReport], entries: &[StallEntry]) {
    let Some(newest) = entries.last() else { return };
    let now = runtime.now();
    let is_since = |entry: &StallEntry, at| entry.at + YOUNG_MS >= at;

    // An entry explains the open calls of its function, unless it is older than they are.
    for step in steps.iter_mut().filter(|step| is_open(step) && step.stalls.is_empty()) {
        let Some(function) = function_of(runtime, step) else { continue };
        let entry = entries.iter().rfind(|entry| entry.function == function.name);
        step.stalls = entry.filter(|entry| is_since(entry, step.since)).map(stalls_of).unwrap_or_default();
    }

    // The code after a wait leaves its entry under the name of the wait.
    for step in steps.iter_mut().filter(|step| may_run_glue(step, now) && step.stalls.is_empty()) {
        let entry = entries.iter().rfind(|entry| entry.function == step.node);
        step.stalls = entry.filter(|entry| is_since(entry, step.since)).map(stalls_of).unwrap_or_default();
    }

    // A function may also fail after its own commit: at a fan-in, or in a further call of the same process. Then its entry names no
    // open call. It holds for all open steps, until the run has made progress.
    let last_commit = steps.iter().filter_map(|step| match step.state {
        InstanceState::Committed { at, .. } => Some(at),
        _ => None,
    });
    let has_progressed = last_commit.max().is_some_and(|at| !is_since(newest, at));
    if has_progressed || steps.iter().any(|step| !step.stalls.is_empty()) {
        return;
    }

    // A fan-in waits for a good reason while any call is open.
    let is_call = |step: &InstanceReport| !matches!(step.state, InstanceState::Waiting { .. });
    let has_open_call = steps.iter().any(|step| is_open(step) && is_call(step));
    for step in steps.iter_mut().filter(|step| is_open(step) && is_call(step) == has_open_call) {
        step.stalls = stalls_of(newest);
    }
}

/// Whether a step is open, and is not known to wait on purpose.
fn is_open(step: &InstanceReport) -> bool {
    match step.state {
        InstanceState::Running => {
            !step.is_held_back() && step.retry_at.is_none() && step.gathers_until.is_none()
        }
        InstanceState::Waiting { .. } => step.is_fan_in,
        InstanceState::Unseen => true,
        _ => false,
    }
}

/// Whether a step is a wait that is over, or that runs the first code of a child.
fn may_run_glue(step: &InstanceReport, now: Timestamp) -> bool {
    let InstanceState::Waiting { arrived, until, .. } = step.state else { return false };
    !step.is_fan_in && (arrived > 0 || until.is_some_and(|until| until <= now) || step.workflow.is_some())
}

fn function_of(runtime: &Runtime, step: &InstanceReport) -> Option<&'static FunctionDef> {
    let definition = runtime.definition;
    definition.function_of(definition.nodes.iter().find(|node| node.name == step.node)?)
}

fn stalls_of(entry: &StallEntry) -> Vec<Stall> {
    let stall =
        |(cloud, why): &(String, String)| Stall { cloud: cloud.clone(), why: why.clone(), at: entry.at };
    entry.causes.iter().map(stall).collect()
}
