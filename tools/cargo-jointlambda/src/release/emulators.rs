//! One release on the emulators: compiles the package, writes what `build` would write, and applies that.

mod announce;
mod launch;

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use jointlambda_dev::Variables;
use jointlambda_providers::deployed::LOCK_FOLDER;
use jointlambda_settings::{File, Upgrade, deploy::file_name};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    clouds::{Clouds, Place},
    folder::Folder,
    settings::{Emulated, without_databases},
    watch::Watch,
};
use crate::{
    args::DeploymentArgs,
    build::{self, Managed, Options, Output, Pruning, release},
    compile::Compilation,
    deploy::{
        finish::{self, DeployedCli},
        folder::failed_to,
        versions,
    },
    deployments::Earlier,
    described::{Described, short},
    platform::Provider,
    program::Programs,
    project::Project,
    settings::Settings,
    terraform::{
        self,
        entrance::PUBLIC_URLS,
        identity::{self, Generations},
    },
    trouble::Trouble,
};

/// The folder of a release with its lock files.
const LOCKS: &str = "locks";

pub(super) struct Releaser<'a> {
    pub(super) project: &'a Project,
    pub(super) args: &'a DeploymentArgs,
    pub(super) folder: &'a Folder,
    pub(super) clouds: &'a Clouds,
    pub(super) history: History,
}

/// What the earlier releases have left.
#[derive(Serialize, Deserialize)]
pub(super) struct History {
    signing_secret: String,
    /// The number of the last release.
    last: u32,
    /// For each deployed version, the number of the release whose binaries it runs.
    versions: BTreeMap<String, u32>,
}

/// A release that runs.
pub(super) struct Release {
    pub(super) cli: DeployedCli,
    programs: Programs,
    /// The folder with its binaries.
    folder: PathBuf,
    /// The user's environment variables for the functions of each provider.
    environments: BTreeMap<Provider, Variables>,
    /// The outputs of all roots.
    outputs: Vec<Map<String, Value>>,
    /// Why the runs at some step could not migrate. That matters only if a run is there.
    refusal: Option<String>,
    notes: Vec<String>,
}

pub(super) enum Failure {
    /// Nothing has changed on the emulators, and an edit may help.
    OfPackage(Trouble),
    OfEmulators(Trouble),
}

impl History {
    pub(super) fn new() -> Result<Self, Trouble> {
        Ok(History { signing_secret: crate::random_secret()?, last: 0, versions: BTreeMap::new() })
    }
}

impl Releaser<'_> {
    pub(super) fn release(&mut self, watch: &mut Watch) -> Result<Release, Failure> {
        let _held = self.folder.hold_clients().map_err(Failure::OfEmulators)?;

        let mut release = self.prepare(watch).map_err(Failure::OfPackage)?;
        self.deploy(&mut release).map_err(Failure::OfEmulators)?;
        Ok(release)
    }

    /// Removes the versions that no run needs any more, so that their sweepers and processes do not pile up.
    pub(super) fn prune(&mut self, mut release: Release) -> Result<(), Trouble> {
        let (out, mut unused) = (self.files(), BTreeSet::new());
        let program = &release.programs.programs[0];

        for entry in Earlier::read(&out.join(program.provider.id()), "")?.others {
            let id = entry.id().to_owned();
            // A client of the version before this one may still be waiting for its run.
            if self.history.versions.get(&id).is_none_or(|number| number + 1 >= self.history.last) {
                continue;
            }

            let pruned = release::parts_of(entry, short(&id), true).map_err(Trouble::new)?;
            let mut command = Command::new(&program.path);
            release.cli.session.iter().for_each(|session| session.isolate(&mut command));
            if let Ok(None) = release::ask_for_obstacle(command, &release.programs, &pruned) {
                unused.insert(id);
            }
        }

        if !unused.is_empty() && !self.clouds.has_stores_down() {
            self.history.versions.retain(|id, _| !unused.contains(id));
            self.write_files(&mut release.programs, Pruning::Only(unused))?;
            self.apply(&release)?;
        }

        for number in
            (1..self.history.last).filter(|number| !self.history.versions.values().any(|used| used == number))
        {
            _ = fs::remove_dir_all(self.folder_of(number));
        }
        Ok(())
    }

    /// Does everything that changes nothing on the emulators.
    fn prepare(&self, watch: &mut Watch) -> Result<Release, Trouble> {
        let DeploymentArgs { compile, stage } = self.args;
        let settings = Emulated::read(&self.project.root.join(file_name(stage.as_deref())))?;
        let compilation = Compilation::of_cli(self.project, compile)?.with_cloud_binaries(self.project);
        let binaries = compilation.run_all()?;
        binaries.values().for_each(|binary| watch.add_sources_of(binary));

        let folder = self.folder_of(self.history.last + 1);
        self.fill_folder(&folder, &binaries).map_err(|error| failed_to("write", &folder, &error))?;
        let cli = folder.join("bin").join(&crate::compile::cli_of(self.project)?.0);
        let refusal = record_in_lock_files(&cli, &folder.join(LOCKS));

        let complete = |_: &Project, described: &Described| {
            Settings::complete(Some(&settings.text), described, &[], ("dev", stage.as_deref()))
        };
        let mut programs = Programs::of_scripts(self.project.clone(), &folder, &complete)?;
        self.refuse_what_is_not_emulated(&programs)?;
        self.write_files(&mut programs, Pruning::None)?;

        let mut notes = Vec::new();
        let providers = programs.programs.iter().map(|program| program.provider);
        let environments =
            providers.map(|provider| (provider, settings.environment(provider, &mut notes))).collect();
        notes.dedup();
        Ok(Release {
            cli: DeployedCli::on_emulators(cli),
            programs,
            folder,
            environments,
            outputs: Vec::new(),
            refusal,
            notes,
        })
    }

    fn deploy(&mut self, release: &mut Release) -> Result<(), Trouble> {
        self.clouds.start(places(&release.programs))?;
        release.outputs = self.apply(release)?;

        let ids = versions::current_ids(&release.programs);
        let has_earlier_versions = self.history.versions.keys().any(|id| !ids.contains(id));
        self.history.last += 1;
        self.history.versions.extend(ids.into_iter().map(|id| (id, self.history.last)));

        let session = self.session(&release.folder);
        self.folder.publish(&session)?;
        release.cli.session = Some(session);

        // These fail while a cloud is down, which must not end `dev`.
        let mut finished = finish::take_schedules(&release.cli, &release.programs).map(|()| Vec::new());
        if has_earlier_versions
            && File::read(&release.programs.workflows[0].settings.text)?.upgrade != Upgrade::Manual
        {
            let migrated = finish::migrate(&release.cli);
            release.notes.extend(
                release.refusal.take().filter(|_| migrated.as_ref().is_ok_and(|notes| !notes.is_empty())),
            );
            finished = finished.and(migrated);
        }
        release.notes.extend(finished.unwrap_or_else(|trouble| vec![trouble.lines().trim_end().to_owned()]));
        Ok(())
    }

    /// Applies all roots, and returns their outputs.
    fn apply(&self, release: &Release) -> Result<Vec<Map<String, Value>>, Trouble> {
        // The entry points are on the home, and must not lead to functions that another cloud lacks yet.
        let homes =
            release.programs.workflows.iter().filter_map(|one| one.settings.home(one.described.first()?));
        let homes = Vec::from_iter(homes.map(|home| home.provider));
        let mut providers = Vec::from_iter(release.environments.keys().copied());
        providers.sort_by_key(|provider| homes.contains(provider));

        let root = |provider: Provider| self.files().join(provider.id());
        let read_outputs = || -> Result<BTreeMap<_, _>, Trouble> {
            let of_root = |&provider: &Provider| {
                let variables = self.variables(provider, release, &BTreeMap::new());
                Ok((provider, self.clouds.outputs(provider, &root(provider), &variables)?))
            };
            providers.iter().map(of_root).collect()
        };

        // Each root needs the key and the URLs of the other one, which the first round creates.
        let mut outputs = read_outputs()?;
        for _round in 0..2 {
            for &provider in &providers {
                self.clouds.apply(provider, &root(provider), &self.variables(provider, release, &outputs))?;
            }
            if std::mem::replace(&mut outputs, read_outputs()?) == outputs {
                break;
            }
        }
        Ok(outputs.into_values().collect())
    }

    fn variables(
        &self,
        provider: Provider,
        release: &Release,
        outputs: &BTreeMap<Provider, Map<String, Value>>,
    ) -> Map<String, Value> {
        let filter = env::var("RUST_LOG").unwrap_or_else(|_| "info".to_owned());
        let mut environment = json!({ "RUST_LOG": filter });
        for (name, value) in
            release.environments[&provider].clone().into_iter().chain(self.clouds.endpoints_for(provider))
        {
            environment[name] = value.into();
        }

        let mut urls = Map::new();
        for (&of, outputs) in outputs {
            urls.extend(outputs.get(PUBLIC_URLS).and_then(Value::as_object).cloned().unwrap_or_default());

            let key = outputs
                .get(identity::OUTPUT)
                .and_then(|key| key["variables"].as_object())
                .filter(|_| of != provider);
            key.into_iter().flatten().for_each(|(name, value)| environment[name] = value.clone());
        }

        let keys = self.history.signing_secret.as_str().into();
        [("keys", keys), ("environment", environment), (PUBLIC_URLS, urls.into())]
            .map(|(name, value)| (name.to_owned(), value))
            .into_iter()
            .collect()
    }

    fn write_files(&self, programs: &mut Programs, pruning: Pruning) -> Result<(), Trouble> {
        let first_key = Generations { current: 1, retired: None };
        let identity = (programs.programs.len() > 1).then(|| ("other-cloud".to_owned(), first_key));
        let options = Options {
            pruning,
            log_retention: Some(Duration::ZERO),
            managed: Some(Managed { identity }),
            ..Options::default()
        };

        // The notes of a build are about real accounts.
        let out = self.files();
        let Output { files, .. } = build::output(programs, &out, &options, &mut Vec::new())?;
        files.write(&out, &files.changes(&out, true)?)
    }

    fn refuse_what_is_not_emulated(&self, programs: &Programs) -> Result<(), Trouble> {
        let all = || programs.workflows.iter().flat_map(|workflow| &workflow.described);

        for (described, &provider) in
            all().flat_map(|described| Provider::ALL.iter().map(move |provider| (described, provider)))
        {
            let there = described.clone().for_provider(provider);
            let Some((cloud, _)) = there.clouds().next() else { continue };

            terraform::writer(provider).map_err(|_| without_databases())?;
            if programs.programs.iter().all(|program| program.provider != provider) {
                return Err(Trouble::new(format!("the package has no binary for {}, where the cloud `{cloud}` is", provider.name()))
                    .hint(format!("add src/bin/NAME-{provider}.rs with `jointlambda::serve!(…, {provider});`, and start `dev` again")));
            }
        }

        if let Some(function) =
            all().flat_map(|described| &described.functions).find(|one| one.image || one.gpu_gb > 0)
        {
            return Err(Trouble::new(format!(
                "`{}` needs a container image, and the emulators run none",
                function.function
            ))
            .hint("`cargo run -- run` runs such a function on this machine"));
        }

        let on_aliyun = places(programs).into_values().filter(|place| place.provider == Provider::ALIYUN);
        let regions =
            BTreeSet::from_iter(on_aliyun.map(|place| place.region).chain(self.clouds.aliyun_region()));
        if regions.len() > 1 {
            return Err(Trouble::new("`dev` emulates only one region of Alibaba Cloud")
                .hint("after a change of the region, start `dev` again; for several regions, give it a `--stage` with `same_as`"));
        }
        Ok(())
    }

    /// The output folder, as `build` writes it.
    fn files(&self) -> PathBuf {
        self.folder.state("files")
    }

    fn folder_of(&self, number: u32) -> PathBuf {
        self.folder.state(&format!("releases/{number}"))
    }
}

fn places(programs: &Programs) -> BTreeMap<String, Place> {
    let mut places = BTreeMap::new();
    for described in programs.workflows.iter().flat_map(|workflow| &workflow.described) {
        let place = |region: &str| Place { provider: described.provider, region: region.to_owned() };
        places.extend(described.clouds().map(|(name, region)| (name.to_owned(), place(region))));
    }
    places
}

/// Runs `lock` on the release's own lock files. Returns why the runs at some step could not migrate, if that is so.
fn record_in_lock_files(cli: &Path, locks: &Path) -> Option<String> {
    let output = Command::new(cli).arg("lock").env(LOCK_FOLDER, locks).stdin(Stdio::null()).output().ok()?;
    let error = finish::error_of(&output);
    if output.status.success() || error.contains(finish::NO_LOCK_FILE) {
        return None;
    }

    let why = error.split_once(".lock: ").map_or(&*error, |(_, why)| why);
    Some(why.split("; in the lock file").next().unwrap_or(why).to_owned())
}
