//! What `cargo jointlambda` asks a program before a release: about its lock file, and about open runs.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use jointlambda_providers::Storage;
use jointlambda_runtime::{
    Client, UpgradeMode, Which,
    app::AnyApp,
    backend::{Backend, Invoked, Table},
    client::Versions,
    error::chain,
    id::DeploymentId,
    untyped::AnyWorkflow,
};
use jointlambda_settings::{
    File, HomeTable,
    agent::{Use, Version},
    description::{Lock, Obstacle, Pruned},
};

use crate::{
    Backends, Deployed, Platform, SWEEPER, backends, deployment_of, old_tables::settings_of_old, process,
    reach,
};

/// How long the stores have to respond to each question.
const PATIENCE: Duration = Duration::from_secs(60);
/// How often a sweeper is invoked if no response comes. One invocation waits only as long as a function would before it fails over.
const INVOCATIONS: usize = 4;

/// `None` if the workflow has no lock file, or that passes its check.
pub(crate) fn lock(workflow: AnyWorkflow) -> Option<Lock> {
    let described = workflow.described()?;
    let error = described.check().err()?;
    let first = match described.lock.file.clone() {
        Ok(mut file) if file.versions.is_empty() => {
            described.record(&mut file, false).map(|_| file.to_string())
        }
        _ => Err(error),
    };
    Some(Lock { path: described.lock.path.to_owned(), first: first.map_err(|error| error.to_string()) })
}

/// The first reason to keep the deployments in `pruned`, which is JSON. The settings are on stdin. This [marks](mark) them, because
/// `--force` may remove them anyway.
pub(crate) fn obstacle(
    app: &AnyApp,
    platforms: &'static [Platform],
    pruned: &str,
) -> Result<Option<Obstacle>, String> {
    let pruned: Vec<Pruned> = serde_json::from_str(pruned).map_err(|error| chain(&error))?;
    let text = io::read_to_string(io::stdin()).map_err(|error| chain(&error))?;
    process::threads().map_err(|error| chain(&error))?.block_on(async {
        let current = app.workflows.iter().map(|workflow| Current::of(*workflow, &text, platforms));
        let current: Vec<_> = current.collect::<Result<_, _>>()?;

        let obstacle = find_obstacle(&pruned, &current).await?;
        for one in &pruned {
            let of_table = |why| format!("the table {} of {}: {why}", one.home, one.name);
            in_time(mark(one, &current)).await.map_err(of_table)?;
        }
        Ok(obstacle)
    })
}

async fn find_obstacle(pruned: &[Pruned], current: &[Current]) -> Result<Option<Obstacle>, String> {
    let mut not_deployed = None;
    // This comes first: until it holds, earlier deployments may start runs behind the search.
    for one in current {
        not_deployed = not_deployed.or(in_time(one.deployed.absence(one.platforms))
            .await?
            .map(|why| Obstacle::NotDeployed { workflow: one.name().to_owned(), why }));
    }
    let mut starter = None;
    for one in pruned {
        let of_table = |why| format!("the table {} of {}: {why}", one.home, one.name);
        starter = starter.or(in_time(starter_of(one, current)).await.map_err(of_table)?);
        if let Some(key) = in_time(open_run(one, current)).await.map_err(of_table)? {
            return Ok(Some(Obstacle::OpenRun { name: one.name.clone(), key }));
        }
    }
    let mut obstacle = not_deployed.or(starter);
    for one in current {
        if obstacle.is_none() && pruned.iter().any(|version| version.has_own_url) {
            obstacle = in_time(one.tickets()).await?;
        }
    }
    Ok(obstacle)
}

/// Makes the clients of a deployment ask its cloud whether its functions still exist, before they start a run. Workers say themselves
/// which versions they have replaced.
async fn mark(pruned: &Pruned, current: &[Current]) -> Result<(), String> {
    let deployment = pruned.deployment.as_deref().and_then(DeploymentId::of_part);
    let Some(deployment) = deployment.filter(|_| pruned.home.provider.row().storage != Storage::Database)
    else {
        return Ok(());
    };

    let table = current[0].table(&pruned.home)?;
    current[0].client.mark_as_pruned(deployment, &table).await.map_err(|fault| chain(&fault))
}

/// What still needs each of these versions. `text` is the content of the settings. A search of all runs precedes a removal, so it
/// also warns the clients of each version without open runs.
///
/// # Errors
/// The settings are wrong, or a table does not respond.
pub async fn uses(
    app: &AnyApp,
    platforms: &'static [Platform],
    text: &str,
    versions: &[Version],
) -> Result<Vec<Use>, String> {
    let current = app.workflows.iter().map(|workflow| Current::of(*workflow, text, platforms));
    let current: Vec<_> = current.collect::<Result<_, _>>()?;

    let mut all = Vec::new();
    for version in versions {
        let found = use_of(version, &current).await;
        all.push(found.map_err(|why| format!("failed to read the table {}: {why}", version.place.home))?);
    }
    Ok(all)
}

async fn use_of(Version { place, started_after }: &Version, current: &[Current]) -> Result<Use, String> {
    let own = current.iter().find(|one| place.workflow.as_deref().is_none_or(|name| name == one.name()));

    let mut found = Use::default();
    found.has_schedule =
        matches!(in_time(starter_of(place, current)).await?, Some(Obstacle::Schedule { .. }));
    found.open_run = in_time(open_run(place, current)).await?;
    if let (Some(key), Some(own)) = (&found.open_run, own) {
        found.missing_in_lock = own.missing_in_lock(key).await;
    }

    let deployment = place.deployment.as_deref().and_then(DeploymentId::of_part);
    if let (Some(deployment), Some(after), None) = (deployment, started_after, &found.open_run) {
        let (asker, table) = (&current[0].client, current[0].table(&place.home)?);
        let runs = asker.ended_runs_of(deployment, *after, &table).await.map_err(|fault| chain(&fault))?;
        (found.failed_run, found.recent_run) = (runs.failed, runs.recent);
    }

    // A run that has moved to a later version may have sent tickets with this version's URL.
    if let Some(own) =
        own.filter(|_| place.has_own_url && started_after.is_some() && found.open_run.is_none())
        && let Some(Obstacle::Tickets { key, .. }) = in_time(own.tickets()).await?
    {
        found.open_run = Some(key);
    }

    // Only `deploy --prune` gives that time.
    if started_after.is_some() && found.open_run.is_none() {
        in_time(mark(place, current)).await?;
    }
    Ok(found)
}

async fn in_time<T>(question: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    tokio::time::timeout(PATIENCE, question).await.map_err(|_| "there was no response within a minute")?
}

/// What may still start runs of an earlier deployment, between this check and the `apply` that removes its functions.
async fn starter_of(pruned: &Pruned, current: &[Current]) -> Result<Option<Obstacle>, String> {
    let deployment = pruned.deployment.as_deref().and_then(DeploymentId::of_part);
    let Some(deployment) = deployment.filter(|_| pruned.has_functions) else { return Ok(None) };
    for Current { deployed: Deployed { definition, clouds, .. }, platforms, .. } in current {
        let backends = backends(platforms, definition, clouds).map_err(|error| chain(&error))?;
        for (_, server) in
            clouds.iter().zip(backends).filter(|(cloud, _)| cloud.database().is_some() && !cloud.is_lost())
        {
            if server.functions.is_served(deployment).await.map_err(|error| chain(&error))? {
                return Ok(Some(Obstacle::Workers { name: pruned.name.clone() }));
            }
        }
    }
    let asker = &current[0];
    for workflow in &pruned.scheduled {
        let table = asker.table(&pruned.home)?;
        if asker.client.starts_ticks(deployment, workflow, &table).await.map_err(|fault| chain(&fault))? {
            return Ok(Some(Obstacle::Schedule { name: pruned.name.clone(), workflow: workflow.clone() }));
        }
    }
    Ok(None)
}

/// The key of a run that needs an earlier deployment.
async fn open_run(pruned: &Pruned, current: &[Current]) -> Result<Option<String>, String> {
    let is_its_own = |one: &&Current| pruned.workflow.as_deref().is_none_or(|name| name == one.name());
    let mut questions = Vec::from_iter(
        pruned
            .deployment
            .as_deref()
            .and_then(DeploymentId::of_part)
            .map(|id| (&current[0], Versions::One(id))),
    );
    // A restored database knows a deployment by another id than the settings give it.
    if pruned.home.provider.row().storage == Storage::Database {
        questions.extend(current.iter().filter(is_its_own).map(|one| (one, Versions::OthersOf(one.name()))));
        let removed = pruned.workflow.as_deref().filter(|_| !current.iter().any(|one| is_its_own(&one)));
        questions.extend(removed.map(|name| (&current[0], Versions::OthersOf(name))));
    }
    for (asker, versions) in questions {
        let table = asker.table(&pruned.home)?;
        if let Some(key) =
            asker.client.run_that_needs(versions, &table).await.map_err(|fault| chain(&fault))?
        {
            return Ok(Some(key));
        }
    }
    Ok(None)
}

/// The deployment of a workflow that stays.
struct Current {
    workflow: AnyWorkflow,
    deployed: Deployed,
    client: Client,
    platforms: &'static [Platform],
}

impl Current {
    fn of(workflow: AnyWorkflow, text: &str, platforms: &'static [Platform]) -> Result<Self, String> {
        let deployed = Deployed::by_settings(text, workflow).map_err(|error| chain(&error))?;
        let client = deployed.clone().client(workflow, platforms).map_err(|error| chain(&error))?;
        Ok(Current { workflow, deployed, client, platforms })
    }

    fn name(&self) -> &'static str {
        self.deployed.definition.name
    }

    /// The table of any deployment. The settings may know more of it than was recorded: its new host, or a lost store.
    fn table(&self, home: &HomeTable) -> Result<Arc<dyn Table>, String> {
        let Deployed { definition, clouds, .. } = &self.deployed;
        let mut backends = Backends::new(self.platforms, definition, clouds);
        let own = clouds.iter().find(|cloud| HomeTable::of(cloud).is_same(home)).cloned();
        let cloud = own.unwrap_or_else(|| {
            let moved_from = File::read(self.deployed.text()).unwrap_or_default().moved_from;
            let written = moved_from.into_iter().find(|old| old.is_same(home));
            settings_of_old(written.unwrap_or_else(|| home.clone()), definition, clouds)
        });
        backends.table(&cloud).map_err(|error| chain(&error))
    }

    /// The hash of an open run's definition, if the run has a lock file and ours lacks that definition.
    async fn missing_in_lock(&self, key: &str) -> Option<String> {
        let file = self.workflow.described()?.file().ok()?;
        let hash = self.client.upgrade(&self.client.run_id(key), UpgradeMode::DryRun).await.ok()?.from?;
        file.versions.iter().all(|version| version.hash.to_string() != hash).then_some(hash)
    }

    /// Looks for a moved run, which may still need the URL for signals of a version that an earlier release has deployed.
    async fn tickets(&self) -> Result<Option<Obstacle>, String> {
        let Deployed { definition, clouds, .. } = &self.deployed;
        let is_cloud = clouds[usize::from(definition.home)].database().is_none();
        if !(definition.public_callbacks && definition.lock.is_some() && is_cloud) {
            return Ok(None);
        }
        let moved =
            self.client.scan(Which::Open, 1, |run| run.is_redriven).await.map_err(|error| chain(&error))?;
        let workflow = self.name().to_owned();
        Ok(moved.runs.into_iter().next().map(|run| Obstacle::Tickets { workflow, key: run.key }))
    }
}

impl Deployed {
    /// Looks for its sweeper on each cloud, and for its workers on each server. Returns what it misses first.
    ///
    /// # Errors
    /// A cloud does not respond.
    pub async fn absence(&self, platforms: &'static [Platform]) -> Result<Option<String>, String> {
        let Deployed { definition, clouds, .. } = self;
        let home =
            platforms.iter().find(|home| home.provider == clouds[usize::from(definition.home)].provider);
        let located = match home.and_then(|home| home.locate) {
            // This starts no run, so it needs neither old keys nor settings.
            Some(locate) => {
                locate(definition, clouds.clone(), true, true).await.map_err(|error| chain(&error))?
            }
            None => None,
        };
        let clouds = located.as_ref().unwrap_or(clouds);
        let backends = backends(platforms, definition, clouds).map_err(|error| chain(&error))?;
        for (cloud, backend) in clouds.iter().zip(backends) {
            let why = if cloud.is_lost() {
                None
            } else if cloud.database().is_some() {
                let is_served = backend.functions.is_served(deployment_of(definition, clouds)).await;
                (!is_served.map_err(|error| chain(&error))?)
                    .then(|| format!("no worker runs on `{}`", cloud.name))
            } else {
                match invoke_sweeper(&backend).await {
                    Invoked::Accepted | Invoked::Throttled => None,
                    Invoked::Denied(why) => Some(why),
                    other => {
                        return Err(format!(
                            "the sweeper on `{}` cannot be invoked: {}",
                            cloud.name,
                            reach::refusal(other)
                        ));
                    }
                }
            };
            if why.is_some() {
                return Ok(why);
            }
        }
        Ok(None)
    }
}

/// An event without an envelope is one more sweep, so a repetition does no harm.
async fn invoke_sweeper(backend: &Backend) -> Invoked {
    let invoke = || backend.functions.invoke(SWEEPER, Bytes::new());

    for _ in 1..INVOCATIONS {
        match invoke().await {
            Invoked::Unknown(_) => {}
            invoked => return invoked,
        }
    }
    invoke().await
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use jointlambda_local::{CloudConfig, Config, LocalClouds, virtual_time};
    use jointlambda_testkit::layer::{Event, Layer};

    use super::*;

    /// A platform whose first responses come too late.
    struct Slow {
        late: usize,
        invocations: AtomicUsize,
    }

    impl Layer for Slow {
        async fn send(&self, _beneath: &Backend, _event: Event) -> Invoked {
            let is_late = self.invocations.fetch_add(1, Ordering::Relaxed) < self.late;
            if is_late { Invoked::Unknown("it took too long".to_owned()) } else { Invoked::Accepted }
        }
    }

    #[test]
    fn a_sweeper_is_found_after_late_responses_but_not_sought_for_ever() {
        virtual_time(1, async {
            let clouds = LocalClouds::new(Config::of([CloudConfig::aws("AWS")])).unwrap();
            let slow =
                |late| Slow { late, invocations: AtomicUsize::new(0) }.over(clouds.backends().remove(0));

            assert_eq!(invoke_sweeper(&slow(2)).await, Invoked::Accepted);
            assert!(matches!(invoke_sweeper(&slow(usize::MAX)).await, Invoked::Unknown(_)));
        });
    }
}
