//! The events of a run that are still in a queue. Only a server lets the runtime see them.

use super::workers;
use crate::{
    backend::Backend,
    backoff,
    definition::{CloudIndex, FunctionDef},
    error::Fault,
    id::{DeploymentId, RunId},
    runtime::Runtime,
};

/// Whether a queue is known to have an event of a run for a function, and the call should wait for it.
pub(crate) async fn is_queued(runtime: &Runtime, function: &FunctionDef, run: &RunId) -> bool {
    // A process that runs only its own runs takes no batch, and there may be no other workers.
    if function.batch.is_some() && runtime.options.own_runs.is_some() {
        return false;
    }

    for index in function.placements() {
        let Ok(cloud) = runtime.cloud(index) else { continue };
        if matches!(cloud.functions.is_queued(function.name, run).await, Ok(true))
            && !workers::should_leave(runtime, function, index).await
        {
            return true;
        }
    }
    false
}

/// Removes the waiting events of a run that is being cancelled. Returns whether workers still hold some.
pub(crate) async fn discard(runtime: &Runtime, deployment: DeploymentId, run: &RunId) -> Result<bool, Fault> {
    let mut is_held = false;
    for cloud in distinct_clouds(runtime) {
        is_held |= backoff::store(|| cloud.functions.discard(deployment, run)).await?;
    }
    Ok(is_held)
}

fn distinct_clouds(runtime: &Runtime) -> Vec<&Backend> {
    let is_first = |at: usize| runtime.canonical_cloud(at.into()) == CloudIndex::from(at);
    runtime.clouds.iter().enumerate().filter(|(at, _)| is_first(*at)).map(|(_, cloud)| cloud).collect()
}
