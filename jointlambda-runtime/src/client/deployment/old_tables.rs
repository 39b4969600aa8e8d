//! Runs in the tables of earlier deployments: `moved_from` in the settings. They cannot move to this one.

use std::{borrow::Cow, sync::Arc};

use crate::client::{Client, Core, MAX_LISTED, OtherDeployment, RunError, RunList, Which};
use crate::{
    backend::Table,
    error::Fault,
    id::{DeploymentId, RunId},
    runtime::{OldTable, Runtime},
    schedule::{self, State},
    store::runs::Run,
    waits::wake::Notify,
};

/// How many entries of the run index are read to find one open run. Some may be stale, so the number grows.
const SEARCHED: [usize; 3] = [16, 512, MAX_LISTED];

/// The deployments that [`Client::run_that_needs`] asks about.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub enum Versions<'w> {
    One(DeploymentId),
    /// All of the workflow with this name, except that of the client. The table must be able to list them.
    OthersOf(&'w str),
}

#[doc(hidden)]
impl<W> Client<W> {
    #[doc(hidden)]
    pub fn has_old_tables(&self) -> bool {
        !self.core.runtime.old_tables.is_empty()
    }

    /// The open runs in the tables of `moved_from`.
    pub async fn open_in_old_tables(&self) -> Result<RunList, RunError> {
        let core = self.core.located().await?;

        let mut all = RunList::default();
        for table in core.runtime.old_tables.iter() {
            let list = core.on_old_table(table).list_matching(Which::Open, MAX_LISTED, &|_| true).await?;
            all.runs.extend(list.runs);
            all.truncated |= list.truncated;
        }
        Ok(all)
    }

    /// The key of a run that would be stranded without some deployments, whose run rows are in `table`. A damaged run
    /// counts, and is named by its id.
    pub async fn run_that_needs(
        &self,
        versions: Versions<'_>,
        table: &Arc<dyn Table>,
    ) -> Result<Option<String>, Fault> {
        let core = self.core.located().await?.on_table(table);
        let workflow = match versions {
            Versions::One(deployment) => return Ok(core.unfinished_run(deployment).await?.map(key_of)),
            Versions::OthersOf(workflow) => workflow,
        };
        for deployment in core.rows().deployments().await? {
            let found = if deployment == core.runtime.deployment {
                None
            } else {
                core.unfinished_run(deployment).await?
            };
            match found {
                Some(Ok(run)) if !core.rows().is_of(workflow, &run).await? => {}
                Some(found) => return Ok(Some(key_of(found))),
                None => {}
            }
        }
        Ok(None)
    }

    /// Tells the clients of a deployment, whose run rows are in `table`, that its functions may be removed.
    pub async fn mark_as_pruned(
        &self,
        deployment: DeploymentId,
        table: &Arc<dyn Table>,
    ) -> Result<(), Fault> {
        self.core.located().await?.on_table(table).rows().mark_as_pruned(deployment).await
    }

    /// When a client has last recorded its use of a deployment, whose run rows are in `table`. Clients record that once a day, so
    /// the last start may be up to two days later. `None` if none has done so in the last 90 days.
    pub async fn last_use(
        &self,
        deployment: DeploymentId,
        table: &Arc<dyn Table>,
    ) -> Result<Option<std::time::SystemTime>, Fault> {
        let at = self.core.located().await?.on_table(table).rows().last_use(deployment).await?;
        Ok(at.map(|at| std::time::UNIX_EPOCH + std::time::Duration::from_millis(at)))
    }

    /// Tells the clients and the sweepers of a deployment, whose run rows are in `table`, which clouds have missed a release.
    pub async fn set_behind(
        &self,
        deployment: DeploymentId,
        table: &Arc<dyn Table>,
        clouds: &[String],
    ) -> Result<(), Fault> {
        self.core.located().await?.on_table(table).runtime.set_behind(deployment, clouds).await
    }

    /// The clouds that have missed a release of this client's deployment.
    pub async fn clouds_behind(&self) -> Result<Vec<String>, Fault> {
        let core = self.core.located().await?;
        Ok(core.runtime.read_behind(core.runtime.deployment).await?.1)
    }

    /// Whether a deployment will start the next tick of a workflow, whose schedule has its state in `table`.
    pub async fn starts_ticks(
        &self,
        deployment: DeploymentId,
        workflow: &str,
        table: &Arc<dyn Table>,
    ) -> Result<bool, Fault> {
        let core = self.core.located().await?.on_table(table);
        let state: State = schedule::cell(&core.runtime, workflow).await?.value()?;
        Ok(state.is_run_by(deployment))
    }

    /// Turns off the schedule of any workflow in `table`, until a version takes it or a new version sweeps.
    pub async fn stop_schedule(&self, workflow: &str, table: &Arc<dyn Table>) -> Result<(), Fault> {
        schedule::stop(&self.core.located().await?.on_table(table).runtime, workflow).await
    }
}

fn key_of(found: Result<Run, RunId>) -> String {
    found.map_or_else(|id| id.to_string(), |run| run.record.key)
}

impl Core {
    /// Refuses a run that is in a table of `moved_from`.
    pub(in crate::client) async fn check_table<E: From<OtherDeployment> + From<Fault>>(
        &self,
        run: &RunId,
    ) -> Result<(), E> {
        match self.find_in_old_tables(run).await? {
            Some((_, other)) => Err(other.into()),
            None => Ok(()),
        }
    }

    /// The table of `moved_from` that has a run, and the deployment of that run.
    pub(in crate::client) async fn find_in_old_tables(
        &self,
        run: &RunId,
    ) -> Result<Option<(&OldTable, OtherDeployment)>, Fault> {
        let found = self.runtime.find_in_old_tables(run).await?;
        Ok(found.map(|(table, old)| (table, self.other_deployment(&old))))
    }

    /// This client, on the table that has a run.
    pub(in crate::client) async fn holding(&self, run: &RunId) -> Result<Core, Fault> {
        let found = self.find_in_old_tables(run).await?;
        Ok(found.map_or_else(|| self.clone(), |(table, _)| self.on_old_table(table)))
    }

    /// The same for a client that reads the result. That refuses an old table without its objects.
    pub(in crate::client) async fn reading(&self, run: &RunId) -> Result<Cow<'_, Core>, RunError> {
        match self.find_in_old_tables(run).await? {
            Some((table, _)) if table.objects.is_some() => Ok(Cow::Owned(self.on_old_table(table))),
            Some((_, other)) => Err(other.into()),
            None => Ok(Cow::Borrowed(self)),
        }
    }

    pub(in crate::client) fn on_old_table(&self, table: &OldTable) -> Core {
        let core = self.elsewhere(self.runtime.on_old_table(table));
        if table.functions.is_some() { Core { notify: self.notify, ..core } } else { core }
    }

    pub(super) fn on_table(&self, table: &Arc<dyn Table>) -> Core {
        self.elsewhere(self.runtime.on_table(table))
    }

    fn elsewhere(&self, runtime: Runtime) -> Core {
        Core { runtime, locator: None, notify: Notify::NextSweep, ..self.clone() }
    }

    /// A run of a deployment that is open or awaits its cleanup, or a child whose parent may not know of its end yet.
    /// `Err` is a damaged run.
    async fn unfinished_run(&self, deployment: DeploymentId) -> Result<Option<Result<Run, RunId>>, Fault> {
        for most in SEARCHED {
            let keys = self.open(&[deployment], most).await?;
            for (key, row) in keys.iter().zip(self.rows().get_each(&keys).await?) {
                let row = row.map(|row| row.filter(|row| row.body.is_some() && row.check_at.is_some()));
                let Some((id, row)) = key.as_run().zip(row.transpose()) else { continue };
                match row.and_then(|row| Run::of(id.clone(), &row)) {
                    // The key may have been used again.
                    Ok(run) if run.record.deployment != deployment => {}
                    Ok(run)
                        if run.state.end().is_some()
                            && run.record.relations.parent.is_none()
                            && !run.awaits_cleanup() => {}
                    run => return Ok(Some(run.map_err(|_| id))),
                }
            }
            if keys.len() < most {
                return Ok(None);
            }
        }
        Err(Fault::Bound(format!("over {MAX_LISTED} ended runs are still in the run index")))
    }
}
