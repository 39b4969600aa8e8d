//! Turns the settings of workers into the deployment that they serve. It does not connect yet.

use super::{
    Served, StartError, Upkeep,
    settings::{Settings, Source},
    sweeps::Sweeps,
};
use crate::{
    backend::Connected,
    connect::address,
    process::database::Database,
    upkeep::{configured, moved, renamed},
};
use std::sync::Arc;

use jointlambda_deploy::{
    self as deployment, Backends, CloudSettings, Deployed, Mistake, Names, SWEEPER, SettingsError,
    callbacks::Callbacks, exporter, http::Api,
};
use jointlambda_providers::{
    Provider,
    deployed::{KEYS, objects_kept},
};
use jointlambda_runtime::{
    Client, Fusion, app::AnyApp, backend::StoreError, definition::fusion_plan::Processes, error::chain,
    runtime::Runtime, untyped::AnyWorkflow,
};
use jointlambda_settings::{
    File,
    database::{Url, urls},
};

pub(super) struct Deployment {
    pub(super) own: Connected,
    pub(super) functions: Vec<Served>,
    pub(super) runtime: Runtime,
    pub(super) upkeep: Upkeep,
    workflow: AnyWorkflow,
    deployed: Deployed,
    has_old_tables: bool,
}

impl Deployment {
    /// The deployments of the workflows that have functions or rows on this server: one for each shard.
    pub(super) fn all(app: &AnyApp, settings: &Settings) -> Result<Vec<Self>, SettingsError> {
        // The workers of a command have only some workflows of their program, and the file may name others.
        deployment::check_app(app, if settings.own_runs.is_some() { "" } else { settings.text() })?;
        let (mut all, mut elsewhere) = (Vec::new(), None);
        for &workflow in &app.workflows {
            let (deployed, secret) = Deployment::read(workflow, settings)?;
            match which(&deployed.clouds, settings.cloud.as_deref()) {
                Ok(here) => {
                    let address = match secret {
                        Some(address) => {
                            let given = address::trusted(address, "the argument of `Settings::database`")?;
                            address::with_listen_addresses(given, &deployed.clouds[here])?
                        }
                        None => address::of(&deployed.clouds[here])?,
                    };
                    let shards = Database::all(address, settings.connections);
                    for served in 0..shards.len() {
                        let (shards, deployed) = (shards.clone(), deployed.clone());
                        all.push(Deployment::on(shards, served, workflow, deployed, settings)?);
                    }
                }
                Err(mistake) if settings.cloud.is_some() || !deployed.clouds.iter().any(is_server) => {
                    elsewhere = Some(mistake)
                }
                Err(mistake) => return Err(mistake.into()),
            }
        }
        match elsewhere.filter(|_| all.is_empty()) {
            Some(mistake) => Err(mistake.into()),
            None => Ok(check_only(&all, &settings.only).map(|()| all)?),
        }
    }

    /// Loads what the functions of these workers need, so that they take no call that they cannot run.
    pub(super) async fn prepare_functions(&self, settings: &Settings) -> Result<(), StartError> {
        for &(function, prerequisite) in self.workflow.prerequisites() {
            if settings.takes(function) && self.functions.iter().any(|served| served.name == function) {
                let missing = |error| StartError::Missing { function, why: format!("{error:?}") };
                prerequisite.prepare().await.map_err(missing)?;
            }
        }
        Ok(())
    }

    /// Reads the settings for a workflow. Also returns their address if it has a password.
    fn read(
        workflow: AnyWorkflow,
        settings: &Settings,
    ) -> Result<(Deployed, Option<&String>), SettingsError> {
        let Source { file, database } = &settings.source;

        // The settings of clouds are printed and passed on, so they get only the name of the database.
        let urls: Vec<_> = database.iter().flat_map(|address| urls(address)).filter_map(Url::of).collect();
        let secret = urls.first().filter(|_| urls.iter().any(|url| url.has_password));
        let public = secret.map(|url| format!("postgres://localhost/{}", url.name));

        let mut deployed =
            Deployed::resolve(file.as_deref(), public.as_deref().or(database.as_deref()), workflow)?;
        if let Some(keys) = &settings.keys {
            deployed.options.keys = keys.clone();
        }
        Ok((deployed, secret.and(database.as_ref())))
    }

    /// Records the name of the database, and returns the deployment under the name that the database knows it by.
    pub(super) async fn located(self, settings: &Settings) -> Result<Self, StartError> {
        let (pool, Deployed { definition, clouds, .. }) = (&self.own.database.pool, &self.deployed);
        renamed::record(pool, definition, clouds).await?;
        let Some(clouds) = renamed::find(pool, definition, clouds).await?.filter(|found| found != clouds)
        else {
            return Ok(self);
        };
        let Deployment { own, workflow, mut deployed, .. } = self;
        deployed.clouds = clouds;
        Ok(Deployment::on(own.shards.clone(), own.shard(), workflow, deployed, settings)?)
    }

    /// Records that the workers have settings, or checks that they need none.
    pub(super) async fn keep_settings(&self, settings: &Settings) -> Result<(), StartError> {
        let pool = &self.own.database.pool;
        let workflow = self.workflow.definition.name;

        if !self.deployed.has_settings {
            return configured::refusal(pool, workflow).await?.map_or(Ok(()), |mistake| Err(mistake.into()));
        }

        // The settings of a command say nothing about those of the deployed workers.
        if settings.own_runs.is_none() && !File::read(self.deployed.text())?.names_only_a_database() {
            configured::record(pool, workflow).await?;
        }
        Ok(())
    }

    /// Records that the settings have `moved_from`, or checks that they need none.
    pub(super) async fn keep_old_keys(&self) -> Result<(), StartError> {
        let Connected { database, names, .. } = &self.own;
        let home = &self.deployed.clouds[usize::from(self.deployed.definition.home)];
        if home.quorum.is_some() || *home.name != *self.own.backend.name {
            return Ok(());
        }

        if !self.has_old_tables {
            return Ok(moved::check(&database.pool, names).await?);
        }

        // Later workers copy nothing, because an operator may have changed the rules since.
        if self.own.shard() == 0 && !moved::is_recorded(&database.pool, names).await? {
            let inherited = self.runtime.inherit_rules_of_limits().await;
            inherited.map_err(|fault| StoreError::Unavailable(chain(&fault)))?;
        }
        Ok(moved::record(&database.pool, names, self.upkeep.kept).await?)
    }

    /// Checks that the descendants of the workflow find the rows that it writes for them.
    pub(super) async fn share_stage(&self) -> Result<(), StartError> {
        for descendant in self.runtime.family().iter().skip(1) {
            let (parent, child) = (self.workflow.definition.name, descendant.definition().name);
            if !self.own.stage.share_with(&self.own.names.of_other(child, descendant.deployment())).await? {
                let what = format!(
                    "`{parent}` and its child `{child}` store the runs of this stage in different ways"
                );
                let hint = "only one of them ran here with the release 54cf1f5: give the child another name";
                return Err(SettingsError::from(Mistake::new(what, hint)).into());
            }
        }
        Ok(())
    }

    /// Adds children under the name that their parents know the database by. That differs from their own if a child
    /// has changed since the database was restored under another name, and its parent has not.
    pub(super) fn add_renamed_children(
        all: &mut Vec<Self>,
        settings: &Settings,
    ) -> Result<(), SettingsError> {
        let mut more = Vec::new();
        for parent in all.iter().filter(|one| one.own.shard() == 0) {
            for wanted in parent.runtime.family() {
                if all.iter().chain(&more).any(|one: &Self| one.runtime.deployment() == wanted.deployment()) {
                    continue;
                }
                for child in all.iter().filter(|one| one.workflow.definition.name == wanted.definition().name)
                {
                    let (shards, mut deployed) = (child.own.shards.clone(), child.deployed.clone());
                    for cloud in &mut deployed.clouds {
                        cloud.table.clone_from(&parent.deployed.clouds[0].table);
                    }
                    let renamed =
                        Deployment::on(shards, child.own.shard(), child.workflow, deployed, settings)?;
                    more.extend((renamed.runtime.deployment() == wanted.deployment()).then_some(renamed));
                }
            }
        }
        all.append(&mut more);
        Ok(())
    }

    fn on(
        shards: Vec<Arc<Database>>,
        served: usize,
        workflow: AnyWorkflow,
        deployed: Deployed,
        settings: &Settings,
    ) -> Result<Self, SettingsError> {
        let (definition, clouds, mut options) =
            (deployed.definition, &deployed.clouds, deployed.options.clone());
        // Otherwise a process could continue with a function that it must not take.
        if !settings.only.is_empty() {
            options = options.fusion(Fusion::Off);
        }
        if let Some(check_after) = settings.check_after {
            options = options.check_after(check_after);
        }
        let here = which(clouds, settings.cloud.as_deref())?;
        let names = Names::of_deployment(definition, clouds);
        let own = Connected::to(shards, Some(served), &clouds[here], names);
        let backends = Backends::new(&settings.platforms, definition, clouds)
            .with(&clouds[here], own.backend.clone())
            .of_clouds(clouds)?;
        let kept = objects_kept(options.last_deadline_of(workflow), options.retention);
        deployment::accept_signals_as_told();
        let is_public = definition.public_callbacks && !options.keys.is_empty();
        let callbacks = is_public.then(|| Callbacks::of(workflow, backends.clone(), options.clone()));
        let has_api = settings.listen.is_some() && workflow.http().is_some() && served == 0;
        let api = || {
            let old = deployment::old_tables(&settings.platforms, deployed.text(), definition)?;
            let client = Client::of(workflow, backends.clone(), options.clone()).moved_from_stores(old);
            Api::new([(workflow, client)], options.keys.clone()).map_err(SettingsError::from)
        };
        let api = has_api.then(api).transpose()?;

        // Workers may have no credentials for an old table on a cloud.
        let old_databases = deployment::old_databases(&settings.platforms, deployed.text(), definition)?;
        let has_old_tables = !old_databases.is_empty();
        let runtime = Runtime::of(workflow, backends.into(), options).on(here).moved_from(old_databases);
        let runtime = match &settings.own_runs {
            Some(runs) => runtime.limited_to(runs.clone()),
            None => runtime,
        };
        check_secret(&runtime)?;
        let functions = functions(&runtime, clouds, here);

        let exporter = exporter::of_settings(definition, deployed.text())?;
        let sweeps = Some(Sweeps {
            runtime: runtime.clone(),
            exporter,
            every: settings.sweep_every,
            runs_schedule: settings.runs_schedules && served == 0,
        });
        let upkeep = Upkeep { sweeps, callbacks, api, kept };
        Ok(Deployment { own, functions, runtime, upkeep, workflow, deployed, has_old_tables })
    }
}

fn is_server(cloud: &CloudSettings) -> bool {
    cloud.provider == Provider::SERVER
}

/// Refuses a workflow whose tickets anyone could forge.
fn check_secret(runtime: &Runtime) -> Result<(), Mistake> {
    let Some(workflow) = runtime.maker_of_public_tickets() else { return Ok(()) };
    Err(Mistake::new(
        format!("`{workflow}` makes tickets, which anyone could forge without a secret"),
        format!(
            "set {KEYS} to the output of `cargo jointlambda key new`; if runs are open that began without a secret, append \
             `,none` until they have ended"
        ),
    ))
}

/// Checks that some workflow has each function that the workers are to take alone.
fn check_only(all: &[Deployment], only: &[String]) -> Result<(), Mistake> {
    let mut known: Vec<&str> = Vec::new();
    for function in all.iter().flat_map(|one| &one.functions) {
        if !known.contains(&&*function.name) {
            known.push(&function.name);
        }
    }
    let Some(unknown) = only.iter().find(|name| !known.contains(&name.as_str())) else { return Ok(()) };
    let what = format!("there is no function `{unknown}` on this server");
    Err(Mistake::new(what, format!("name some of `{}`", known.join("`, `"))))
}

/// The cloud that these workers serve: the named one, or the only server.
fn which(clouds: &[CloudSettings], named: Option<&str>) -> Result<usize, Mistake> {
    let mut servers: Vec<usize> = (0..clouds.len()).filter(|&at| is_server(&clouds[at])).collect();
    servers.dedup_by(|one, other| clouds[*one] == clouds[*other]);
    let names: Vec<_> = servers.iter().map(|&at| format!("`{}`", clouds[at].name)).collect();
    let found = match named {
        Some(name) => servers.iter().copied().find(|&at| clouds[at].name == name),
        None => servers.first().copied().filter(|_| servers.len() == 1),
    };
    found.ok_or_else(|| match (&names[..], named) {
        ([], _) => Mistake::new(
            "no cloud of the workflow is a server",
            "add `database = \"postgres://…\"` to one in jointlambda.toml",
        ),
        (_, Some(name)) => {
            Mistake::new(format!("no server is called `{name}`"), format!("name one of {}", names.join(", ")))
        }
        _ => Mistake::new(
            "several clouds of the workflow are servers",
            format!(
                "a worker serves one cloud: say with `--cloud` or `Settings::cloud` which one this is, of {}",
                names.join(", ")
            ),
        ),
    })
}

/// The functions that can run on this server, and its sweeper.
fn functions(runtime: &Runtime, clouds: &[CloudSettings], here: usize) -> Vec<Served> {
    let definition = runtime.definition();
    let canonical_cloud =
        |cloud: usize| clouds.iter().position(|other| *other == clouds[cloud]).unwrap_or(cloud);
    let processes = Processes::of(definition, |cloud| canonical_cloud(cloud.into()).into());
    let served = |name: &str, memory_mb: u32| Served {
        name: name.to_owned(),
        memory_mb: memory_mb.into(),
        time: runtime.delivery_time(name).unwrap_or_else(|| deployment::timeout(definition, name)),
    };
    let all = definition.functions.iter().enumerate();
    all.filter(|(_, function)| function.placements().any(|cloud| clouds[usize::from(cloud)] == clouds[here]))
        .map(|(index, function)| served(function.name, processes.declared_mb(index.into())))
        .chain([served(SWEEPER, 0)])
        .collect()
}
