//! One release on the emulators: compiles the package, writes what `build` would write, and applies that.
//!
//! A debug binary is too large to be zipped and uploaded after each edit. So each release has a folder with its binaries, and the
//! zips hold only a script that starts one of those. The folder also has the release's own lock files, so the package's stay as they are.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs, io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use jointlambda_dev::Variables;
use jointlambda_providers::deployed::{KEYS, LOCK_FOLDER, LOG_FORMAT};
use jointlambda_settings::{
    EventSource, File, Upgrade,
    deploy::file_name,
    dev::{LOGS_VARIABLE, SETTINGS_VARIABLE, Session},
};
use jointlambda_text::shell_word;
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
    build::{self, Managed, Options, Output, Pruning, release, shown},
    compile::Compilation,
    deploy::{
        finish::{self, DeployedCli},
        folder::failed_to,
        say, summary, versions,
    },
    deployments::Earlier,
    described::{Described, short},
    platform::Provider,
    program::Programs,
    project::Project,
    settings::{self, Settings},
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
        let mut notes = Vec::from_iter(record_in_lock_files(&cli, &folder.join(LOCKS)));

        let complete = |_: &Project, described: &Described| {
            Settings::complete(Some(&settings.text), described, &[], ("dev", stage.as_deref()))
        };
        let mut programs = Programs::of_scripts(self.project.clone(), &folder, &complete)?;
        self.refuse_what_is_not_emulated(&programs)?;
        self.write_files(&mut programs, Pruning::None)?;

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
            finished = finished.and(finish::migrate(&release.cli));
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

    /// Gives the folder of a release the binaries, a script that starts each one, and the lock files of the last release.
    fn fill_folder(&self, folder: &Path, binaries: &BTreeMap<String, PathBuf>) -> io::Result<()> {
        _ = fs::remove_dir_all(folder);
        fs::create_dir_all(folder.join("bin"))?;
        fs::create_dir_all(folder.join(LOCKS))?;

        for (name, binary) in binaries {
            let own = folder.join("bin").join(name);
            fs::hard_link(binary, &own).or_else(|_| fs::copy(binary, &own).map(drop))?;
            fs::write(folder.join(name), self.script(folder, &own))?;
            fs::set_permissions(folder.join(name), fs::Permissions::from_mode(0o755))?;
        }

        for file in
            fs::read_dir(self.folder_of(self.history.last).join(LOCKS)).into_iter().flatten().flatten()
        {
            fs::copy(file.path(), folder.join(LOCKS).join(file.file_name()))?;
        }
        Ok(())
    }

    /// An emulator starts a function without arguments. Its output then goes into the file that `dev` follows.
    fn script(&self, folder: &Path, binary: &Path) -> String {
        let exports = self
            .own_environment(folder)
            .map(|(name, value)| format!("export {name}={}\n", shell_word(&value)));
        let [binary, logs] = [binary, &self.folder.logs()].map(|path| shell_word(&path.to_string_lossy()));

        format!(
            "#!/bin/sh\n{}[ $# -eq 0 ] || exec {binary} \"$@\"\n\
             {LOG_FORMAT}=json exec {binary} >>{logs}/\"$JOINTLAMBDA_CLOUD $JOINTLAMBDA_FUNCTION\" 2>&1\n",
            exports.concat()
        )
    }

    /// The variables of both functions and clients. The empty home hides the credentials in the user's files.
    fn own_environment(&self, folder: &Path) -> [(&'static str, String); 3] {
        let text = |path: PathBuf| path.to_string_lossy().into_owned();
        [
            ("HOME", text(self.folder.state("home"))),
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
            (LOCK_FOLDER, text(folder.join(LOCKS))),
        ]
    }

    fn session(&self, folder: &Path) -> Session {
        let paths =
            [(SETTINGS_VARIABLE, self.files().join(settings::FILE)), (LOGS_VARIABLE, self.folder.logs())];
        let paths = paths.map(|(name, path)| (name, path.to_string_lossy().into_owned()));
        let own = self
            .own_environment(folder)
            .into_iter()
            .chain(paths)
            .chain([(KEYS, self.history.signing_secret.clone())]);

        let mut session = Session::default();
        session.environment = own
            .map(|(name, value)| (name.to_owned(), value))
            .chain(self.clouds.client_environment())
            .collect();
        session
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

impl Release {
    /// Tells the user what runs, and what to try.
    pub(super) fn introduce(&self, ui: String, clouds: &Clouds, took: Duration) {
        let names = clouds.names();
        let mut rows = vec![("web UI".to_owned(), ui)];
        rows.extend(self.urls());
        rows.push(("start a run".to_owned(), summary::start_command(&self.programs, "emulators")));

        for section in self.programs.workflows.iter().flat_map(|workflow| workflow.settings.events.values()) {
            if let EventSource::Bucket { name, prefix } = &section.source {
                let place = if prefix.is_empty() || prefix.ends_with('/') {
                    prefix.clone()
                } else {
                    format!("{prefix}KEY")
                };
                rows.push((
                    "upload a file".to_owned(),
                    format!("cargo jointlambda dev upload FILE {}", shell_word(&format!("{name}/{place}"))),
                ));
            }
        }

        // While the home is down, no upload or request starts a run.
        let home = self
            .programs
            .described()
            .map(|described| &described.definition.clouds[described.definition.home].name);
        let other = names.iter().find(|name| Some(*name) != home).or(names.first());
        rows.extend(
            other.map(|name| ("take a cloud down".to_owned(), format!("cargo jointlambda dev down {name}"))),
        );

        say(&format!(
            "\nReady after {:.1} s, with {} on emulators. Saving a file makes a release.\n",
            took.as_secs_f64(),
            names.join(" and ")
        ));
        let width = rows.iter().map(|(what, _)| what.len()).max().unwrap_or(0);
        rows.iter().for_each(|(what, how)| say(&format!("  {what:width$}  {how}")));

        say("\nYour functions' own network calls are real: nothing isolates them.");
        say(match clouds.aliyun_region() {
            Some(_) => {
                "The emulator of Alibaba Cloud enforces only the permission to invoke. Its rows are in memory, so all runs end with `dev`."
            }
            None => "Runs outlast Ctrl-C, and continue at the next start.",
        });
        self.notes.iter().for_each(|note| say(&format!("note: {note}")));
    }

    pub(super) fn announce(&self, took: Duration) {
        let versions =
            Vec::from_iter(versions::current_ids(&self.programs).iter().map(|id| short(id).to_owned()));
        say(&format!("Released {} after {:.1} s.", versions.join(", "), took.as_secs_f64()));
        self.notes.iter().for_each(|note| say(&format!("note: {note}")));
    }

    fn urls(&self) -> impl Iterator<Item = (String, String)> {
        [("HTTP API", "http"), ("signals", PUBLIC_URLS)].into_iter().flat_map(|(what, name)| {
            let urls =
                self.outputs.iter().filter_map(move |outputs| outputs.get(name)?.as_object()).flatten();
            urls.map(move |(workflow, url)| {
                (format!("{what} of {workflow}"), url.as_str().unwrap_or_default().to_owned())
            })
        })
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

/// Runs `lock` on the release's own lock files. Returns a note if some runs will not be able to migrate.
fn record_in_lock_files(cli: &Path, locks: &Path) -> Option<String> {
    let output = Command::new(cli).arg("lock").env(LOCK_FOLDER, locks).stdin(Stdio::null()).output().ok()?;
    let error = finish::error_of(&output);
    if output.status.success() || error.contains(finish::NO_LOCK_FILE) {
        return None;
    }

    let why = error.split_once(".lock: ").map_or(&*error, |(_, why)| why);
    let why = why.split("; in the lock file").next().unwrap_or(why);
    Some(format!("{why}. Such runs stay on their version; the history is in {}", shown(locks)))
}
