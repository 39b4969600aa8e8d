//! The events of a run that are still in a queue. Only a server lets the runtime see them.

use crate::{
    backend::Backend,
    backoff,
    definition::{CloudIndex, FunctionDef},
    error::Fault,
    id::{DeploymentId, RunId},
    protocol::failover::Sender,
};

impl<'r> Sender<'r> {
    /// Whether a queue is known to have an event of a run for a function, and the call should wait for it.
    pub(crate) async fn is_queued(self, function: &FunctionDef, run: &RunId) -> bool {
        for index in function.placements() {
            let Ok(cloud) = self.runtime.cloud(index) else { continue };
            if matches!(cloud.functions.is_queued(function.name, run).await, Ok(true))
                && !self.should_leave(function, index).await
            {
                return true;
            }
        }
        false
    }

    /// Removes the waiting events of a run that is being cancelled. Returns whether workers still hold some.
    pub(crate) async fn discard(self, deployment: DeploymentId, run: &RunId) -> Result<bool, Fault> {
        let mut is_held = false;
        for cloud in self.distinct_clouds() {
            is_held |= backoff::store(|| cloud.functions.discard(deployment, run)).await?;
        }
        Ok(is_held)
    }

    fn distinct_clouds(self) -> Vec<&'r Backend> {
        let is_first = |at: usize| self.runtime.canonical_cloud(at.into()) == CloudIndex::from(at);
        self.runtime
            .clouds
            .iter()
            .enumerate()
            .filter(|(at, _)| is_first(*at))
            .map(|(_, cloud)| cloud)
            .collect()
    }
}
