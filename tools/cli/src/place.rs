//! The place of runs: a store of embedded clouds, or the clouds where the workflow is deployed.

use std::path::{Path, PathBuf};

use clap::Args;

use super::{
    Cli,
    exit::Trouble,
    run::{check_existing, refused},
    settings_file::local_options,
};
#[cfg(unix)]
use jointlambda_local::embedded::tables_beside;
use jointlambda_local::{
    Config, OpenError, STORE_FILE, Storage,
    embedded::{Embedded, config_of},
};
use jointlambda_runtime::{
    Options,
    backend::StoreError,
    client::{Client, RunError},
    error::Fault,
    untyped::AnyWorkflow,
};
use jointlambda_text::typable;

/// Where the run is that a command is about.
#[derive(Clone, Debug, Args)]
#[group(skip)]
pub(super) struct At {
    /// The directory that was given to `run`
    #[cfg_attr(feature = "deployed", arg(long, value_name = "DIR", required_unless_present = "target"))]
    #[cfg_attr(not(feature = "deployed"), arg(long, value_name = "DIR", required = true))]
    pub(super) store: Option<PathBuf>,
    #[cfg(feature = "deployed")]
    #[command(flatten)]
    pub(super) deployed: deployed::Deployed,
}

/// The place of runs, with access to them.
pub(super) enum Place {
    Embedded(Box<Embedded>),
    /// On deployed clouds, or in a store that another process has open.
    Elsewhere(Box<Client>),
}

/// Whether a command only reads runs, or changes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Use {
    Look,
    Change,
}

impl Place {
    pub(super) fn client(&self) -> &Client {
        match self {
            Place::Embedded(clouds) => clouds.client(),
            Place::Elsewhere(client) => client,
        }
    }

    /// The same store for the workflow of a command, which may be a descendant of the store's own.
    pub(super) fn of(self, cli: &Cli) -> Self {
        match self {
            Place::Embedded(clouds) => Place::Embedded(Box::new(clouds.for_workflow(cli.definition().name))),
            Place::Elsewhere(client) => {
                Place::Elsewhere(Box::new(client.for_workflow(cli.definition().name)))
            }
        }
    }
}

/// How often to try a store that changes hands between short commands.
const TRIES: u32 = 20;

impl At {
    /// Asks a client. Tries again if the process that had the store open has ended meanwhile.
    pub(super) async fn ask<T>(
        &self,
        cli: &Cli,
        to: Use,
        ask: impl AsyncFn(&Client) -> Result<T, RunError>,
    ) -> Result<Result<T, RunError>, Trouble> {
        let (mut tries, mut owners) = (1, self.owners(cli));
        loop {
            let place = self.open(cli, owners[0], to).await?.of(cli);
            let answer = match to {
                Use::Look => crate::silence::read(cli, place.client(), &ask).await,
                Use::Change => ask(place.client()).await,
            };
            if matches!(answer, Err(RunError::NoSuchRun(_))) && owners.len() > 1 {
                owners.remove(0);
                continue;
            }
            let has_gone = matches!(&answer, Err(RunError::Fault(Fault::Store(StoreError::Unavailable(_)))));
            if !(has_gone && self.store.is_some() && tries < TRIES) {
                return Ok(answer);
            }
            tries += 1;
        }
    }

    /// Makes sure that a purge has left no values in the file of a store.
    pub(super) async fn finish_purge(&self, cli: &Cli) -> Result<(), Trouble> {
        let Some(store) = &self.store else { return Ok(()) };

        for owner in self.owners(cli) {
            let folder = folder_of(cli, owner, store);
            if !jointlambda_local::has_purged_values(&folder) {
                continue;
            }

            let file = folder.join(STORE_FILE).display().to_string();
            match self.open(cli, owner, Use::Change).await? {
                Place::Embedded(clouds) => clouds.clouds().close_store().map_err(|error| {
                    Trouble::new(format!(
                        "failed to rewrite {file}, so purged values are still readable in it: {error}"
                    ))
                    .hint("the folder needs room for a copy of that file; then repeat this command")
                })?,
                Place::Elsewhere(_) => crate::exit::say(format!(
                    "note: the purged values leave {file} when the process that has it open ends"
                )),
            }
        }
        Ok(())
    }

    /// The workflows whose stores may have runs of this one: at least one.
    pub(super) fn owners(&self, cli: &Cli) -> Vec<AnyWorkflow> {
        let exists = |owner: &AnyWorkflow| {
            self.store.as_ref().is_some_and(|store| check_existing(&folder_of(cli, *owner, store)).is_ok())
        };
        // Without an application there is one store, of the program's own workflow.
        if cli.app.is_none() {
            return vec![cli.ancestors.first().copied().unwrap_or(cli.workflow)];
        }
        let ancestors: Vec<_> = cli.ancestors.iter().copied().filter(exists).collect();
        let own = (ancestors.is_empty() || exists(&cli.workflow)).then_some(cli.workflow);
        own.into_iter().chain(ancestors).collect()
    }

    /// Whether functions may run on this machine: on embedded clouds, or in workers.
    pub(super) fn runs_here(&self) -> bool {
        #[cfg(feature = "deployed")]
        if let Some(deployed::Target::Provider(provider)) = self.deployed.target {
            return provider.row().storage == jointlambda_providers::Storage::Database;
        }
        true
    }

    /// A client for a command that ends at once. Embedded clouds run functions only in a process that stays.
    pub(super) fn for_changes(&self, client: &Client) -> Client {
        if self.store.is_some() { client.clone().passive() } else { client.clone() }
    }

    pub(super) async fn open(&self, cli: &Cli, owner: AnyWorkflow, to: Use) -> Result<Place, Trouble> {
        #[cfg(feature = "deployed")]
        if let Some(client) = self.deployed.client_to(to, cli, None)? {
            return Ok(Place::Elsewhere(Box::new(client)));
        }
        let store = folder_of(cli, owner, self.store.as_deref().unwrap_or(Path::new(".")));
        check_existing(&store)?;
        let options = local_options(owner)?;
        let mut opened = open_store(owner, Storage::Disk(store.clone()), &options);
        #[cfg(unix)]
        for _ in 0..TRIES {
            let Err(OpenError::InUse { .. }) = &opened else { break };
            match of_another_process(owner, &store).await? {
                Some(place) => return Ok(place),
                // The process may have ended just now.
                None => opened = open_store(owner, Storage::Disk(store.clone()), &options),
            }
        }
        if let (Err(OpenError::ReadOnly { .. }), Use::Look) = (&opened, to) {
            opened = open_store(owner, Storage::CopyOf(store), &options);
        }
        opened.map(|clouds| Place::Embedded(Box::new(clouds))).map_err(|error| refused(&error))
    }

    /// Opens the place for a process that reads it repeatedly, without blocking others. It uses a copy of the
    /// store, or asks the process that has it open.
    #[cfg(feature = "ui")]
    pub(super) async fn open_to_look(&self, cli: &Cli) -> Result<Place, Trouble> {
        let owner = self.owners(cli)[0];
        #[cfg(feature = "deployed")]
        if let Some(client) = self.deployed.client_to(Use::Look, cli, None)? {
            return Ok(Place::Elsewhere(Box::new(client)));
        }
        let store = folder_of(cli, owner, self.store.as_deref().unwrap_or(Path::new(".")));
        check_existing(&store)?;
        let mut tries = 1;
        loop {
            let opened = open_store(owner, Storage::CopyOf(store.clone()), &local_options(owner)?);
            let is_in_use = matches!(opened, Err(OpenError::InUse { .. }));
            #[cfg(unix)]
            if is_in_use && let Some(place) = of_another_process(owner, &store).await? {
                return Ok(place.of(cli));
            }
            if !is_in_use || tries == TRIES {
                return opened
                    .map(|clouds| Place::Embedded(Box::new(clouds)).of(cli))
                    .map_err(|error| refused(&error));
            }
            tries += 1;
        }
    }

    /// The workflows that have runs here, or the first one if none has. A store has only those that have run.
    pub(super) fn with_runs<'c>(&self, all: &'c [Cli]) -> Vec<&'c Cli> {
        let some: Vec<_> = all.iter().filter(|cli| self.has_runs(cli)).collect();
        if some.is_empty() { all.iter().take(1).collect() } else { some }
    }

    /// Whether a workflow may have runs here.
    pub(super) fn has_runs(&self, cli: &Cli) -> bool {
        self.store
            .as_ref()
            .is_none_or(|store| check_existing(&folder_of(cli, self.owners(cli)[0], store)).is_ok())
    }

    /// The flags that name the same place in a command. `None` for clouds in memory.
    pub(super) fn words(&self) -> Option<String> {
        #[cfg(feature = "deployed")]
        if self.deployed.target.is_some() {
            return Some(self.deployed.words());
        }
        let store = self.store.as_ref()?.display().to_string();
        Some(format!(" --store {}", jointlambda_text::shell_word(&store)))
    }

    /// The settings that change the bill of a run, if there are any.
    #[cfg_attr(not(feature = "deployed"), expect(unused_variables, reason = "there are no settings"))]
    pub(super) fn bill_settings(&self, cli: &Cli) -> Option<jointlambda_page::BillSettings> {
        #[cfg(feature = "deployed")]
        if self.deployed.target.is_some() && self.deployed.database.is_none() {
            let file = super::plan::settings_of(cli, &self.deployed.file().ok()?.1).ok()?;

            let mut settings = jointlambda_page::BillSettings::default();
            settings.replicas = file.replicas(cli.definition().clouds.iter().map(|cloud| cloud.name));
            let places = super::settings_file::places(cli, &file).into_iter();
            let on_arm = places.filter(|&(_, provider, _)| file.is_on_arm(provider));
            settings.on_arm = on_arm.map(|(name, ..)| name.to_owned()).collect();
            settings.gpu_types =
                file.clouds.into_iter().filter_map(|(cloud, own)| Some((cloud, own.gpu_type?))).collect();

            return (settings != jointlambda_page::BillSettings::default()).then_some(settings);
        }
        None
    }

    /// The error for a key without a run at this place.
    pub(super) fn no_such_run(&self, key: &str) -> Trouble {
        let key = typable(key);
        match &self.store {
            Some(store) => Trouble::new(format!("there is no run `{key}` in {}", store.display()))
                .hint("check the key with `list --all`, and use the `--store` that `run` was given; by default, a run is kept for at least 8 days after its end"),
            #[cfg(feature = "deployed")]
            None if crate::emulators::settings().is_some() => Trouble::new(format!("there is no run `{key}`"))
                .hint("check the key with `list --all`; each stage has its own runs, and runs that use Alibaba Cloud end with `dev`"),
            None => Trouble::new(format!("there is no run `{key}`"))
                .hint("check the key with `list --all`; by default, a run is kept for at least 8 days after its end"),
        }
    }
}

/// The store of a workflow in the directory of `--store`. In an application each workflow has a folder there,
/// unless it had the whole directory before it joined.
#[cfg(feature = "ui")]
pub(super) fn store_of(cli: &Cli, directory: &Path) -> PathBuf {
    folder_of(cli, cli.workflow, directory)
}

pub(super) fn folder_of(cli: &Cli, owner: AnyWorkflow, directory: &Path) -> PathBuf {
    let is_own = || {
        directory.join(STORE_FILE).is_file()
            && !matches!(
                open_store(owner, Storage::CopyOf(directory.to_owned()), &Options::default()),
                Err(OpenError::OtherOwner { .. })
            )
    };
    let folder = directory.join(owner.definition.name);
    if cli.app.is_some() && (folder.exists() || !is_own()) { folder } else { directory.to_owned() }
}

fn config(owner: AnyWorkflow, storage: Storage) -> Config {
    Config { storage, ..config_of(owner.definition) }
}

pub(super) fn open_store(
    owner: AnyWorkflow,
    storage: Storage,
    options: &Options,
) -> Result<Embedded, OpenError> {
    Embedded::of(owner, config(owner, storage), options.clone())
}

/// A store that another process has open. `None` if no process answers.
#[cfg(unix)]
async fn of_another_process(owner: AnyWorkflow, store: &Path) -> Result<Option<Place>, Trouble> {
    match jointlambda_local::backends_in_use(&config(owner, Storage::Disk(store.to_owned()))).await {
        Ok(backends) => {
            let old = tables_beside(owner.definition, &backends);
            let client = Client::of(owner, backends, local_options(owner)?.keeps_runs()).moved_from(old);
            Ok(Some(Place::Elsewhere(Box::new(client))))
        }
        Err(OpenError::InUse { .. }) => Ok(None),
        Err(error) => Err(refused(&error)),
    }
}

#[cfg(feature = "deployed")]
pub(super) mod deployed {
    use std::{path::PathBuf, sync::LazyLock};

    use clap::{ArgMatches, Args, ValueEnum, builder::PossibleValue};

    use super::{Cli, Trouble, Use};
    use crate::{args::Times, settings_file};
    use jointlambda_deploy::{self as deployment, FILE};
    use jointlambda_providers::{Provider, Storage};
    use jointlambda_runtime::client::Client;
    use jointlambda_text::shell_word;

    /// Help for new users.
    const NO_DATABASE: &str = "pass `--database postgres://USER@HOST/DATABASE`; on Debian and Ubuntu these lines install one and start it, \
                               for `--database postgres://%2Fvar%2Frun%2Fpostgresql/jointlambda`:";
    const INSTALL: [&str; 2] = [
        "sudo apt-get install -y postgresql && sudo service postgresql start",
        "sudo -u postgres createuser --createdb \"$(whoami)\" && createdb jointlambda",
    ];

    /// Where a workflow is deployed.
    #[derive(Clone, Debug, Default, Args)]
    #[group(skip)]
    pub(crate) struct Deployed {
        /// Use the deployment that the settings describe, instead of embedded clouds.
        ///
        /// If you name a provider, all clouds of the workflow must be there. `server` means PostgreSQL. Build the CLI with
        /// jointlambda's Cargo feature for each provider: `aws`, `aliyun` or `server`.
        #[arg(long, value_enum, conflicts_with = "store")]
        pub(crate) target: Option<Target>,
        /// The settings file (default: `$JOINTLAMBDA_SETTINGS`, or the package's `jointlambda.toml`)
        #[arg(long, value_name = "FILE", requires = "target")]
        pub(crate) settings: Option<PathBuf>,
        /// The stage, whose settings are the package's `jointlambda.NAME.toml`
        #[arg(long = "stage", id = "run-stage", value_name = "NAME", requires = "target")]
        #[arg(conflicts_with = "settings", value_parser = settings_file::stage)]
        pub(crate) stage: Option<String>,
        /// With `--target server`, use this PostgreSQL database: `postgres://USER@HOST/DATABASE`, or `'$DATABASE_URL'` to read
        /// that variable.
        ///
        /// The whole workflow uses this database, even if its code says that some functions run on AWS or Alibaba Cloud. You need
        /// no settings file. If there is one, its stage and its other options still apply, but not its stores.
        ///
        /// You need no workers either. `run`, `resume` and `redrive` run the calls of their own run and its descendants in the
        /// CLI's process, and the calls of no other run. They send the calls of a batch function one by one.
        #[arg(long, value_name = "ADDRESS", requires = "target")]
        pub(crate) database: Option<String>,
    }

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) enum Target {
        /// The clouds of one provider, if all clouds of the workflow are there.
        Provider(Provider),
        Clouds,
        Emulators,
    }

    impl Target {
        fn provider(self) -> Option<Provider> {
            if let Target::Provider(provider) = self { Some(provider) } else { None }
        }

        /// The target of a command, wherever among its subcommands it is given.
        pub(crate) fn given_in(matches: &ArgMatches) -> Option<Target> {
            let own = matches.try_get_one::<Target>("target").ok().flatten().copied();
            own.or_else(|| Target::given_in(matches.subcommand()?.1))
        }
    }

    impl ValueEnum for Target {
        fn value_variants<'a>() -> &'a [Self] {
            static ALL: LazyLock<Vec<Target>> = LazyLock::new(|| {
                Provider::ALL
                    .iter()
                    .copied()
                    .map(Target::Provider)
                    .chain([Target::Clouds, Target::Emulators])
                    .collect()
            });
            &ALL
        }

        fn to_possible_value(&self) -> Option<PossibleValue> {
            Some(match self {
                Target::Provider(provider) => PossibleValue::new(provider.id())
                    .help(format!("{}, where all clouds of the workflow are", provider.name())),
                Target::Clouds => {
                    PossibleValue::new("clouds").help("All clouds of the workflow, of any provider")
                }
                Target::Emulators => {
                    PossibleValue::new("emulators").help("The emulators of a running `cargo jointlambda dev`")
                }
            })
        }
    }

    impl Deployed {
        /// All clouds of a settings file.
        pub(crate) fn on_clouds(settings: PathBuf) -> Self {
            Deployed { target: Some(Target::Clouds), settings: Some(settings), ..Deployed::default() }
        }

        /// The flags that name the same place in a command.
        pub(crate) fn words(&self) -> String {
            let target = self.target.and_then(|target| target.to_possible_value());
            let target = target.map(|target| format!(" --target {}", target.get_name()));
            let settings = self.settings.as_ref().map(|file| shell_word(&file.display().to_string()));
            let settings = settings.map(|file| format!(" --settings {file}"));
            let database =
                self.database.as_ref().map(|address| format!(" --database {}", shell_word(address)));
            let stage = self.stage.as_ref().map(|stage| format!(" --stage {stage}"));
            target.into_iter().chain(settings).chain(stage).chain(database).collect()
        }

        /// Whether the target has a database.
        fn is_database(&self) -> bool {
            let provider = self.target.and_then(Target::provider);
            provider.is_some_and(|provider| matches!(provider.row().storage, Storage::Database))
        }

        /// The database that was given. An error if the target has none.
        pub(crate) fn checked_database(&self) -> Result<Option<&str>, Trouble> {
            match self.database.as_deref() {
                Some(_) if !self.is_database() => Err(Trouble::new("only a server has a `--database`")
                    .hint("write `--target server`, which all clouds of the workflow then are")),
                given => Ok(given),
            }
        }

        /// The path and the text of the settings. `None` if there is no such file, and nothing has named one.
        pub(crate) fn optional_file(&self) -> Result<Option<(PathBuf, String)>, Trouble> {
            match self.target {
                Some(Target::Emulators) if self.settings.is_some() => {
                    Err(Trouble::new("the emulators have their own settings").hint("leave out `--settings`"))
                }
                Some(Target::Emulators) => crate::emulators::read_settings(self.stage.as_deref()),
                _ => settings_file::find(self.settings.as_deref(), self.stage.as_deref()),
            }
        }

        /// The path and the text of the settings.
        pub(crate) fn file(&self) -> Result<(PathBuf, String), Trouble> {
            self.optional_file()?.ok_or_else(|| match self.is_database() {
                true => {
                    Trouble::new("`--target server` needs a PostgreSQL").hint(NO_DATABASE).commands(&INSTALL)
                }
                false => Trouble::new(format!("failed to read {FILE}: there is no such file"))
                    .hint(settings_file::NO_FILE),
            })
        }

        /// The deployment that the settings and the flags describe, and the path of the settings.
        pub(crate) fn read(&self, cli: &Cli) -> Result<(deployment::Deployed, PathBuf), Trouble> {
            let database = self.checked_database()?;
            let file = if database.is_some() { self.optional_file()? } else { Some(self.file()?) };
            let (path, text) = file.unzip();
            let path = path.unwrap_or_else(|| FILE.into());

            let deployed = deployment::Deployed::resolve(text.as_deref(), database, cli.workflow);
            let mut deployed = deployed.map_err(|error| Trouble::of_settings(&error, &path))?;

            deployed.options.keys = settings_file::signing_secret(cli, deployed.text())?;
            Ok((deployed, path))
        }

        /// A client of the deployment. `None` if the command names no target.
        pub(crate) fn client(&self, cli: &Cli, times: Option<&Times>) -> Result<Option<Client>, Trouble> {
            self.client_to(Use::Change, cli, times)
        }

        pub(super) fn client_to(
            &self,
            to: Use,
            cli: &Cli,
            times: Option<&Times>,
        ) -> Result<Option<Client>, Trouble> {
            let Some(only) = self.target.map(Target::provider) else { return Ok(None) };
            let (mut deployed, path) = self.read(cli)?;

            // A command that only reads runs does no harm without the settings of the workers.
            deployed.has_settings |= to == Use::Look;

            let mut defs = deployed.definition.clouds.iter().zip(&deployed.clouds);
            let other = defs.find(|(_, settings)| only.is_some_and(|only| only != settings.provider));
            if let (Some(only), Some((def, settings))) = (only, other) {
                let name = settings.provider.name();
                return Err(Trouble::new(format!("the cloud `{}` of the workflow is on {name}", def.name))
                    .hint(format!(
                        "use `--target clouds`; or deploy it all on {}: `same_as` in `[clouds.{}]` of {}",
                        only.name(),
                        def.name,
                        path.display()
                    )));
            }
            if let Some(times) = times {
                deployed.options = times.within(deployed.options, cli.workflow)?;
            }
            deployed
                .client(cli.workflow, cli.platforms)
                .map(Some)
                .map_err(|error| Trouble::of_settings(&error, &path))
        }
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        #[test]
        fn a_place_is_named_by_words_that_can_be_pasted() {
            let place = Deployed::on_clouds("my clouds.toml".into());
            assert_eq!(place.words(), " --target clouds --settings 'my clouds.toml'");
            assert_eq!(Deployed { settings: None, ..place }.words(), " --target clouds");
            let with_database = |provider: &&Provider| matches!(provider.row().storage, Storage::Database);
            let target = Provider::ALL.iter().find(with_database).copied().map(Target::Provider);
            let place = Deployed {
                target,
                database: Some("postgres://me@here/runs".to_owned()),
                ..Deployed::default()
            };
            assert_eq!(place.words(), " --target server --database postgres://me@here/runs");
            assert_eq!(place.checked_database().unwrap(), Some("postgres://me@here/runs"));
            assert!(Deployed { target: Some(Target::Clouds), ..place }.checked_database().is_err());
        }
    }
}
