//! Failover from a server whose workers are gone. Its database still accepts events, so a sender has to ask.

use std::{sync::PoisonError, time::Duration};

use tokio::time::Instant;

use crate::{
    definition::{CloudIndex, FunctionDef},
    protocol::failover::Sender,
};

/// How long a process trusts what a server has said about its workers.
const TRUSTED_FOR: Duration = Duration::from_secs(5);

impl Sender<'_> {
    /// Moves the first of some clouds to the front that would handle an event. If none would, the order stays.
    pub(crate) async fn prefer_served(self, clouds: &mut [CloudIndex]) {
        for at in 0..if clouds.len() > 1 { clouds.len() } else { 0 } {
            if self.is_served(clouds[at]).await {
                return clouds[..=at].rotate_right(1);
            }
        }
    }

    /// Whether a call would wait on a cloud in vain, while it could run on another.
    pub(crate) async fn should_leave(self, function: &FunctionDef, cloud: CloudIndex) -> bool {
        self.can_fail_over(function) && !self.is_served(cloud).await
    }

    /// Whether a call can go to its own cloud without another request.
    pub(crate) fn is_known_to_stay(self, function: &FunctionDef) -> bool {
        !self.can_fail_over(function) || self.known_service(function.on) == Some(true)
    }

    fn can_fail_over(self, function: &FunctionDef) -> bool {
        !function.failover.is_empty() && self.runtime.placements(function).len() > 1
    }

    async fn is_served(self, cloud: CloudIndex) -> bool {
        if let Some(is_served) = self.known_service(cloud) {
            return is_served;
        }
        let Ok(backend) = self.runtime.cloud(cloud) else { return false };
        // A database that does not respond would not accept the event either.
        let is_served = backend.functions.is_served(self.runtime.deployment).await.unwrap_or(false);
        let cloud = self.runtime.canonical_cloud(cloud);
        self.runtime
            .served_clouds
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(cloud, (Instant::now(), is_served));
        is_served
    }

    fn known_service(self, cloud: CloudIndex) -> Option<bool> {
        if !self.runtime.cloud(cloud).ok()?.functions.has_backlog() {
            return Some(true);
        }
        let known = self.runtime.served_clouds.lock().unwrap_or_else(PoisonError::into_inner);
        let (asked_at, is_served) = known.get(&self.runtime.canonical_cloud(cloud))?;
        (asked_at.elapsed() < TRUSTED_FOR).then_some(*is_served)
    }
}
