//! Says which versions the runs in a table still need. Every removal of a version asks this first.

use std::{collections::BTreeMap, sync::Arc};

use jointlambda_lock::Hash;

use crate::client::{Client, Core, lists::catch_up::CatchUp};
use crate::{
    backend::{Row, Table},
    error::Fault,
    id::{DeploymentId, RowKey, RunId},
    store::{
        failures::{LISTED_ENDS, ListedFailure},
        runs::{Run, RunState},
    },
    time::Timestamp,
};

/// How many run rows are read at once.
const PAGE: usize = 100;
/// How many entries of the lists of failures are read at once.
const ENTRIES: usize = 1_000;

/// What the run rows of one version show.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct VersionRuns {
    /// The hash of its definition, if it has a lock file.
    pub definition: Option<Hash>,
    /// Its workflow, if that is among those that the scan was asked for.
    pub workflow: Option<String>,
    /// The key of a run that has not ended.
    pub open_run: Option<String>,
    /// The key of a run that has not returned a value, and that no other run continues. A redrive would need the version.
    pub failed_run: Option<String>,
    /// When a client has last started a run that has stayed on the version.
    pub last_start: Option<Timestamp>,
}

#[doc(hidden)]
impl<W> Client<W> {
    /// Reads all run rows, of any workflow, in `table` or else in the home table. Damaged rows are left out.
    pub async fn runs_by_version(
        &self,
        table: Option<&Arc<dyn Table>>,
    ) -> Result<BTreeMap<DeploymentId, VersionRuns>, Fault> {
        self.scan_versions(table, &[(self.core.runtime.definition.name, self.deployment_in_use().await?)])
            .await
    }

    /// Like [`runs_by_version`](Self::runs_by_version) for the home table, and says which versions belong to these workflows.
    pub async fn runs_by_version_of(
        &self,
        workflows: &[&str],
    ) -> Result<BTreeMap<DeploymentId, VersionRuns>, Fault> {
        let core = self.core.located().await?;
        core.scan_versions(&[(core.runtime.definition.name, core.runtime.deployment)], workflows).await
    }

    /// The deployment on which this client starts runs.
    pub async fn deployment_in_use(&self) -> Result<DeploymentId, Fault> {
        Ok(self.core.located().await?.runtime.deployment)
    }

    /// The `failed_run` and the `last_start` of a deployment whose run rows are in `table`, without a scan. `None` if the table may
    /// have runs of that deployment which only a scan finds.
    pub async fn listed_runs_of(
        &self,
        deployment: DeploymentId,
        table: &Arc<dyn Table>,
    ) -> Result<Option<VersionRuns>, Fault> {
        let core = self.core.located().await?.on_table(table);
        let rows = core.rows();
        if !rows.lists_failures() {
            return Ok(None);
        }

        let Some(workflow) = rows.workflow_if_listing(deployment).await? else { return Ok(None) };
        if !rows.are_all_failures_listed(&workflow).await? || rows.is_of_earlier_release(deployment).await? {
            return Ok(None);
        }

        let failed_run = core.listed_run_to_redrive(&workflow, deployment).await?;
        let last_start = rows.last_exact_use(deployment).await?;
        Ok(Some(VersionRuns { failed_run, last_start, ..VersionRuns::default() }))
    }

    /// Like [`runs_by_version`](Self::runs_by_version). The scan also completes the lists of failures of some workflows, each of
    /// which is given with its current deployment.
    pub async fn scan_versions(
        &self,
        table: Option<&Arc<dyn Table>>,
        workflows: &[(&str, DeploymentId)],
    ) -> Result<BTreeMap<DeploymentId, VersionRuns>, Fault> {
        let home = self.core.located().await?;
        let core = table.map_or_else(|| Core::clone(&home), |table| home.on_table(table));
        core.scan_versions(workflows, &[]).await
    }
}

impl Core {
    /// Completes the lists of failures of `workflows`, and finds the versions of `sought`.
    async fn scan_versions(
        &self,
        workflows: &[(&str, DeploymentId)],
        sought: &[&str],
    ) -> Result<BTreeMap<DeploymentId, VersionRuns>, Fault> {
        let mut versions = BTreeMap::new();
        let mut after = None;
        let catch_ups = workflows.iter().map(|&(name, current)| CatchUp::new(self.rows(), name, current));
        let mut catch_ups = Vec::from_iter(catch_ups);

        loop {
            let page = self.rows().runs(after.as_ref(), PAGE).await?;
            let rows = self.rows().get_each(&page.keys).await?;
            for catch_up in &mut catch_ups {
                catch_up.add(&page.keys, &rows).await;
            }

            for (key, row) in page.keys.iter().zip(rows) {
                let row = row.map(|row| row.filter(|row| row.body.is_some()));
                let Some((id, row)) = key.as_run().zip(row.transpose()) else { continue };

                let added = match row.and_then(|row| Run::of(id, &row)) {
                    Ok(run) => {
                        self.add_run(versions.entry(run.record.deployment).or_default(), &run, sought).await
                    }
                    Err(fault) => Err(fault),
                };
                added.or_else(|fault| if fault.is_damage() { Ok(()) } else { Err(fault) })?;
            }

            after = page.next;
            if after.is_none() {
                for catch_up in catch_ups {
                    catch_up.finish().await;
                }
                return Ok(versions);
            }
        }
    }

    /// The key of a run of a deployment that can be redriven. The runs of other deployments cost only their entries in the index.
    async fn listed_run_to_redrive(&self, workflow: &str, of: DeploymentId) -> Result<Option<String>, Fault> {
        let mut latest = Some(Timestamp::MAX);

        while let Some(at) = latest {
            let mut page = self.rows().failures(workflow, LISTED_ENDS, at, ENTRIES).await?;
            page.found.retain(|failure| failure.deployment == of);

            for failures in page.found.chunks(PAGE) {
                let keys = Vec::from_iter(failures.iter().map(|failure| RowKey::run(&failure.run)));
                for (failure, row) in failures.iter().zip(self.rows().get_each(&keys).await?) {
                    match self.key_if_redrivable(failure, row).await {
                        Ok(None) => {}
                        Err(fault) if fault.is_damage() => {}
                        found => return found,
                    }
                }
            }
            latest = page.next;
        }
        Ok(None)
    }

    /// An end may still be on its way to a run that is listed, so an open run counts too.
    async fn key_if_redrivable(
        &self,
        failure: &ListedFailure,
        row: Result<Option<Row>, Fault>,
    ) -> Result<Option<String>, Fault> {
        let is_stored = |row: &Row| row.body.is_some() && row.expires_at >= self.rows().now();
        let Some(row) = row?.filter(is_stored) else { return Ok(None) };
        let run = Run::of(failure.run.clone(), &row)?;

        let is_needed = run.record.deployment == failure.deployment
            && (run.state.end().is_none() || self.may_be_redriven(&run).await?);
        Ok(is_needed.then_some(run.record.key))
    }

    async fn add_run(&self, version: &mut VersionRuns, run: &Run, sought: &[&str]) -> Result<(), Fault> {
        let record = &run.record;
        version.definition = record.relations.lock.as_ref().map(|locked| Hash(locked.definition));
        if is_started_by_client(run) {
            version.last_start = version.last_start.max(Some(record.term.started_at));
        }

        if run.expires_at < self.rows().now() {
            return Ok(());
        }
        if run.state.end().is_none() {
            version.open_run.get_or_insert_with(|| record.key.clone());
        } else if version.failed_run.is_none() && self.may_be_redriven(run).await? {
            version.failed_run = Some(record.key.clone());
        }

        for &workflow in sought {
            if version.workflow.is_none() && self.rows().is_of(workflow, run).await? {
                version.workflow = Some(workflow.to_owned());
            }
        }
        Ok(())
    }

    async fn may_be_redriven(&self, run: &Run) -> Result<bool, Fault> {
        let is_left_aborted = |run: &Run| matches!(run.state, RunState::Ended(_)) && run.is_aborted();
        let is_abandoned_cleanup = run.note.aborted.is_some() && !run.is_failed_cleanup();
        if !is_left_aborted(run) || is_abandoned_cleanup {
            return Ok(false);
        }

        // A child is redriven with its parent. An open parent is found by itself, and one that has returned needs no child.
        let Some(parent) = &run.record.relations.parent else { return Ok(true) };
        Ok(self.rows().latest(&parent.run).await?.as_ref().is_some_and(is_left_aborted))
    }
}

/// Whether a run shows that a program outside the deployment still uses its version.
fn is_started_by_client(run: &Run) -> bool {
    let key = &run.record.key;
    let is_tick = key.rsplit_once('@').is_some_and(|(workflow, time)| {
        humantime::parse_rfc3339(time).is_ok() && RunId::derive(workflow, key) == run.actor.run
    });

    let is_continuation = run.record.term.origin.is_some();
    let is_of_another_run = run.record.relations.parent.is_some()
        || run.note.aborted.is_some()
        || run.note.is_started_by_workflow;
    !(is_tick || is_continuation || is_of_another_run || run.state.is_move())
}
