//! Deletes what is stored for a run, before it expires.

use super::{Core, ParentRun, PurgeError, ended, record_of, redrive::redriven_as, status_of};
use crate::{
    definition::CloudIndex,
    error::Fault,
    id::{Incarnation, ObjectsOf, RunId},
    recovery::traced,
    runtime::clocks::EVENTS_LEFT_FOR,
    store::{payload::Values, runs::Run},
    time::Timestamp,
    upgrade::earlier::Earlier,
    wire::envelope::CloudSet,
};
use futures_util::future::BoxFuture;

/// A run to purge: the first run of a key, a redrive of it, or a descendant.
struct Link {
    run: RunId,
    started_at: Timestamp,
}

impl Core {
    pub(super) fn purge<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<(), PurgeError>> {
        Box::pin(async move {
            self.check_moved::<PurgeError>(run).await?;
            let mut links = Vec::new();
            self.collect(run, &mut links).await?;
            if links.is_empty() {
                return Err(PurgeError::NoSuchRun(run.clone()));
            }
            // The key leads to the first run, so that one is purged last.
            for link in links.iter().rev() {
                self.purge_one(link).await?;
            }
            Ok(())
        })
    }

    /// Finds a run, its redrives and its descendants, and checks that all can be purged.
    fn collect<'a>(
        &'a self,
        run: &'a RunId,
        links: &'a mut Vec<Link>,
    ) -> BoxFuture<'a, Result<(), PurgeError>> {
        Box::pin(async move {
            let (runtime, mut next) = (&self.runtime, Some(run.clone()));
            while let Some(run) = next.take() {
                let Some(row) = self.rows().run(&run).await? else { break };
                let Some(end) = ended(&row)? else { return Err(PurgeError::NotEnded(status_of(&row)?)) };
                let record = record_of(&row)?;
                let is_own = record.deployment == runtime.deployment;
                let earlier = Earlier::of(runtime, &record)
                    .ok()
                    .filter(|_| !is_own)
                    .map(|earlier| Core { runtime: earlier.runtime, ..self.clone() });
                let (core, is_read) = (earlier.as_ref().unwrap_or(self), is_own || earlier.is_some());
                let has_children = !core.runtime.code.links.children.is_empty();
                // A child of any version, or a run that has moved, has its rows in these tables. But only its own definition finds its children.
                let is_here = runtime.is_guest || Run::is_moved(&row);
                let record = if is_read || is_here && !has_children {
                    record
                } else {
                    self.of_this_deployment(record)?
                };
                if !runtime.is_guest
                    && let Some(parent) = record.links.parent
                    && self
                        .rows()
                        .run(&parent.run)
                        .await?
                        .is_some_and(|row| row.inc == Some(parent.started_at))
                {
                    return Err(PurgeError::IsChild(ParentRun::of(&parent)));
                }
                let started_at = row.inc.unwrap_or_default();
                self.check_late(started_at.saturating_add(end.stamp.at_ms)).await?;
                next = redriven_as(&row)?;
                links.push(Link { run: run.clone(), started_at });
                if has_children {
                    for (guest, child) in core
                        .children_of(&traced::traced(&core.runtime, &run, &row, traced::MOST).await?)
                        .await?
                    {
                        guest.collect(&child, links).await?;
                    }
                }
            }
            Ok(())
        })
    }

    /// Returns an error if an event of a run that ended at this time may still be delivered.
    async fn check_late(&self, ended_at: Timestamp) -> Result<(), PurgeError> {
        if ended_at < self.runtime.ended_before {
            return Ok(());
        }
        self.runtime.ask_all_times().await;
        let now = self.runtime.earliest().unwrap_or_default();
        let left_ms = ended_at.saturating_add(EVENTS_LEFT_FOR.as_millis() as u64).saturating_sub(now);
        if left_ms > 0 { Err(PurgeError::TooEarly { minutes: left_ms.div_ceil(60_000) }) } else { Ok(()) }
    }

    async fn purge_one(&self, Link { run, started_at }: &Link) -> Result<(), Fault> {
        let runtime = &self.runtime;
        let of = Incarnation::of(run, *started_at);
        Values::of(runtime).delete(&of, ObjectsOf::Run, CloudSet::ALL).await?;
        let home = runtime.canonical_cloud(runtime.definition.home);
        let clouds = (0..runtime.clouds.len()).map(CloudIndex::from);
        let others = clouds.filter(|&cloud| runtime.canonical_cloud(cloud) == cloud && cloud != home);
        for cloud in others.chain([home]) {
            runtime.rows(cloud)?.purge(run, *started_at).await?;
        }
        Ok(())
    }
}
