//! What `deploy` and `destroy` begin with: the settings, the prerequisites, the agent, and the lease.

use std::{
    cell::Cell,
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    time::Duration,
};

use jointlambda_settings::{
    File,
    agent::{AccountReport, Request},
    deploy::{DeploySection, SIGNING_SECRET, file_name},
    description::Description,
};
use serde_json::Value;

use super::{
    agent::Agent,
    folder::{Folder, failed_to},
    prerequisites::Missing,
    record::{self, Record},
    say,
    terraform::Terraform,
};
use crate::{
    args::{ApplyArgs, CompileArgs, DeploymentArgs},
    build::shown,
    compile::Compilation,
    described::Described,
    names,
    platform::Provider,
    program::Programs,
    project::{self, Project},
    settings::{self, Settings},
    terraform::root::LOG_RETENTION_DAYS,
    trouble::Trouble,
};

const DAY: Duration = Duration::from_secs(24 * 3600);

pub(super) enum Purpose<'a> {
    /// With the folder to adopt, if there is one.
    Deploy(Option<&'a Path>),
    Destroy,
}

pub(super) struct Session {
    pub(super) project: Project,
    pub(super) stage: Option<String>,
    /// The flags of the compilation, completed by the settings and for this machine.
    pub(super) compile: CompileArgs,
    /// The package's settings file, its text, and its content.
    pub(super) settings_path: PathBuf,
    pub(super) text: String,
    pub(super) file: File,
    /// What the CLI says about its workflows, without the settings.
    pub(super) described: Described,
    pub(super) cli: PathBuf,
    pub(super) terraform: Terraform,
    pub(super) agent: Agent,
    pub(super) folder: Folder,
    is_dry_run: bool,
    is_adoption: bool,
    /// The number of the account in each region.
    accounts: BTreeMap<String, String>,
    has_lease: Cell<bool>,
    /// Whether the states in the work folder are this session's, and not those of a Terraform that still runs.
    has_fetched: Cell<bool>,
}

impl Session {
    /// Checks what can be checked without the accounts, compiles the CLI, and starts it as the agent.
    pub(super) fn start(
        args: &DeploymentArgs,
        apply: &ApplyArgs,
        purpose: Purpose<'_>,
    ) -> Result<Self, Trouble> {
        let project = project::find(&args.compile)?;
        let settings_path = project.root.join(file_name(args.stage.as_deref()));
        let adopted = match purpose {
            Purpose::Deploy(adopted) => adopted,
            Purpose::Destroy => None,
        };

        let text = match adopted {
            Some(folder) => super::adopt::settings_in(folder)?,
            None => settings::read(&settings_path)?.unwrap_or_default(),
        };
        let file = File::read(&text)?;
        check_settings(&file, &settings_path, args.stage.as_deref(), adopted.is_some())?;

        let mut compile = args.compile.clone().or_platforms(&file.build);
        if let Some(folder) = adopted {
            compile = compile.or_platforms(&super::adopt::platforms_in(folder));
        }
        let providers = providers(&project, &file);
        let mut compile = compile.or_platforms(&names::default_platforms(&providers));

        let mut missing = Missing::default();
        let terraform = Terraform::new(missing.terraform(apply.terraform.as_deref()))?;
        providers.iter().for_each(|&provider| missing.credentials(provider));
        if let Purpose::Deploy(_) = purpose {
            missing.compiler(&mut compile, &providers)?;
        }
        missing.refuse()?;

        let folder = Folder::open(&project, args.stage.as_deref())?;
        let (cli, agent, described) = start_agent(&project, &compile, &folder.settings_path())?;
        let mut session = Session {
            project,
            stage: args.stage.clone(),
            compile,
            settings_path,
            text: String::new(),
            file,
            described,
            cli,
            terraform,
            agent,
            folder,
            is_dry_run: apply.dry_run,
            is_adoption: adopted.is_some(),
            accounts: BTreeMap::new(),
            has_lease: Cell::new(false),
            has_fetched: Cell::new(false),
        };
        session.use_settings(text)?;
        Ok(session)
    }

    /// Checks settings against the workflows, and gives them to the agent.
    pub(super) fn use_settings(&mut self, text: String) -> Result<(), Trouble> {
        let complete = Settings::complete(Some(&text), &self.described, &[], ("", self.stage.as_deref()))?;
        if complete.text != text {
            return Err(Trouble::new(format!(
                "{} lacks the names for a cloud of the workflow",
                shown(&self.settings_path)
            ))
            .hint(format!("run `{}`, and commit that file", init_command(self.stage.as_deref()))));
        }

        let path = self.folder.settings_path();
        fs::write(&path, &text).map_err(|error| failed_to("write", &path, &error))?;
        (self.file, self.text) = (File::read(&text)?, text);
        Ok(())
    }

    pub(super) fn deploy(&self) -> &DeploySection {
        self.file.deploy.as_ref().expect("the settings were checked")
    }

    /// Checks the credentials and the services of the accounts, and that no other release holds the lease.
    pub(super) fn check_accounts(&mut self) -> Result<(), Trouble> {
        let mut missing = Missing::default();

        for AccountReport { place, identity, problems, .. } in
            self.agent.ask::<Vec<_>>(&Request::CheckAccounts)?
        {
            missing.extend(problems.iter().map(|problem| format!("{place}: {problem}")));
            if let Some(arn) = identity {
                say(&format!("{place}: you are {arn}"));
                let is_number =
                    |part: &&str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
                self.accounts
                    .extend(arn.split(':').find(is_number).map(|account| (place, account.to_owned())));
            }
        }
        missing.refuse()?;

        self.agent.ask::<Option<String>>(&Request::FindHolder)?.map_or(Ok(()), |holder| Err(is_held(&holder)))
    }

    pub(super) fn compile_functions(&self) -> Result<Programs, Trouble> {
        let settings = |_: &Project, described: &Described| {
            Settings::complete(Some(&self.text), described, &[], ("", self.stage.as_deref()))
        };
        Programs::load(self.project.clone(), &self.compile, true, &settings)
    }

    /// Takes the lease, and fetches what the last release has left. `None` if nothing is deployed.
    pub(super) fn open_record(&self) -> Result<Option<Record>, Trouble> {
        let has_bucket = self.agent.ask::<Option<Vec<String>>>(&Request::List)?.is_some();
        if has_bucket && !self.is_dry_run {
            self.take_lease()?;
        }

        let text: Option<String> = self.agent.ask(&Request::Read(record::KEY.to_owned()))?;
        let record = text.map(|text| Record::parse(&text, self.signing_secret()?)).transpose()?;
        record.iter().try_for_each(|record| self.check_same_accounts(record))?;

        self.has_fetched.set(true);
        self.folder
            .fetch_files(&self.agent, record.as_ref().map_or(&BTreeMap::new(), |record| &record.files))?;
        self.folder.fetch_states(&self.agent)?;
        Ok(record)
    }

    /// The record of a deployment that does not exist yet.
    pub(super) fn first_record(&self) -> Result<Record, Trouble> {
        if let Some(cloud) = self.agent.ask::<Option<String>>(&Request::FindStore)? {
            let bucket = &self.deploy().bucket;
            return Err(Trouble::new(format!("the table of `{cloud}` exists, but the bucket `{bucket}` has no state of `deploy`"))
                .hint("if you have applied this deployment by hand, pass its output folder as `--adopt DIR`; otherwise restore `[deploy]`, or choose another `table`"));
        }
        Ok(Record::new(crate::random_secret()?))
    }

    /// Creates the state bucket for a first release, which could take no lease before.
    pub(super) fn create_bucket(&self) -> Result<(), Trouble> {
        if self.has_lease.get() {
            return Ok(());
        }

        say(&format!("Creating the state bucket {}", self.deploy().bucket));
        self.agent.tell(&Request::CreateBucket)?;
        self.take_lease()?;

        match self.agent.ask::<Option<String>>(&Request::Read(record::KEY.to_owned()))? {
            Some(_) => Err(Trouble::new("another release has made the first deployment meanwhile")
                .hint("repeat this command")),
            None => Ok(()),
        }
    }

    /// Stores the record with the files of the work folder, and has the agent save Terraform's states from now on.
    pub(super) fn save(&self, record: &mut Record) -> Result<(), Trouble> {
        record.files = self.folder.built_files()?;
        record.accounts.clone_from(&self.accounts);
        let unused = self.folder.upload_zips(&self.agent, &record.files)?;

        for (key, file) in self.folder.states() {
            self.agent.tell(&Request::Mirror(key, file))?;
        }
        self.agent.tell(&Request::SaveMirrored)?;

        // The record comes last, so it never names what is missing.
        self.agent.tell(&Request::Write(SIGNING_SECRET.to_owned(), record.signing_secret.clone()))?;
        let text = serde_json::to_string(record).expect("strings and maps serialise");
        self.agent.tell(&Request::Write(record::KEY.to_owned(), text))?;

        unused.into_iter().try_for_each(|key| self.agent.tell(&Request::Delete(key)))
    }

    /// The folder of the package with the user's own Terraform, which has a folder for each provider.
    pub(super) fn own_terraform(&self) -> PathBuf {
        let stage = self.stage.as_ref().map(|stage| format!(".{stage}")).unwrap_or_default();
        self.project.root.join(format!("terraform{stage}"))
    }

    /// How long the logs of functions on AWS are kept. `None` for ever.
    pub(super) fn log_retention(&self) -> Option<Duration> {
        let days = self.deploy().root(Provider::AWS)?.variables.get("log_retention_days");
        let days = days.map_or(Some(LOG_RETENTION_DAYS.into()), Value::as_u64).filter(|days| *days > 0)?;
        DAY.checked_mul(days.try_into().ok()?)
    }

    fn signing_secret(&self) -> Result<String, Trouble> {
        let secret: Option<String> = self.agent.ask(&Request::Read(SIGNING_SECRET.to_owned()))?;
        secret.map(|secret| secret.trim().to_owned()).ok_or_else(|| {
            Trouble::new(format!("the object {SIGNING_SECRET} is missing in the state bucket"))
                .hint("store it again, with the value of JOINTLAMBDA_KEYS in the environment of a deployed function")
        })
    }

    fn check_same_accounts(&self, record: &Record) -> Result<(), Trouble> {
        for (place, deployed) in &record.accounts {
            if let Some(own) = self.accounts.get(place).filter(|own| *own != deployed) {
                return Err(Trouble::new(format!("the deployment in {place} is in the account {deployed}, and your credentials are for {own}"))
                    .hint("use the credentials of that account, or a stage of your own"));
            }
        }
        Ok(())
    }

    fn take_lease(&self) -> Result<(), Trouble> {
        let variable = |names: &[&str]| names.iter().find_map(|name| env::var(name).ok());
        let user = variable(&["GITHUB_ACTOR", "USER"]).unwrap_or_else(|| "somebody".to_owned());
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();

        let holder = format!("{user} on {host}, process {}", std::process::id());
        if let Some(other) = self.agent.ask::<Option<String>>(&Request::TakeLease(holder))? {
            return Err(is_held(&other));
        }
        self.has_lease.set(true);
        Ok(())
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        if self.has_fetched.get() {
            // The states of an adoption that has not got its bucket are still in the user's own folder.
            self.folder.remove_secrets(self.is_adoption && !self.has_lease.get());
        }
    }
}

/// Compiles the package's CLI, and starts it as the agent. Returns its path, the agent, and its description of the workflows.
pub(super) fn start_agent(
    project: &Project,
    args: &CompileArgs,
    settings: &Path,
) -> Result<(PathBuf, Agent, Described), Trouble> {
    let cli = Compilation::of_cli(project, args)?.run()?;
    let agent = Agent::start(&cli, settings)?;
    let description: Description = agent.ask(&Request::Describe)?;
    Ok((cli, agent, description.into()))
}

/// Refuses settings that `deploy` cannot serve: workers need a release of their own, and a quorum's stores need `quorum init`.
pub(super) fn refuse_databases(file: &File) -> Result<(), Trouble> {
    if file.quorum.is_none() && file.clouds.values().all(|cloud| cloud.database.is_none()) {
        return Ok(());
    }
    Err(Trouble::new("`deploy` handles neither PostgreSQL workers nor a quorum")
        .hint("run `cargo jointlambda build --out deploy`, and follow the steps that it prints"))
}

fn check_settings(file: &File, path: &Path, stage: Option<&str>, is_adopted: bool) -> Result<(), Trouble> {
    refuse_databases(file)?;
    if file.deploy.is_none() && !is_adopted {
        return Err(Trouble::new(format!("{} has no section `[deploy]`", shown(path))).hint(format!(
            "run `{}`, and commit that file; or pass `--adopt DIR` for a deployment that you have applied by hand",
            init_command(stage)
        )));
    }
    record::check_sections(file)
}

/// The providers on which the package has a cloud. Without `provider` in the settings, any of its binaries may be needed.
fn providers(project: &Project, file: &File) -> Vec<Provider> {
    let own_clouds = file.clouds.values().filter(|cloud| cloud.same_as.is_none());
    let named: Option<Vec<_>> = own_clouds.map(|cloud| Provider::named(cloud.provider.as_deref()?)).collect();

    let with_binary = project.programs.iter().map(|program| program.provider);
    let is_used = |provider: &Provider| named.as_ref().is_none_or(|named| named.contains(provider));
    with_binary.filter(|&provider| crate::terraform::writer(provider).is_ok()).filter(is_used).collect()
}

fn init_command(stage: Option<&str>) -> String {
    stage.map_or("cargo jointlambda init".to_owned(), |stage| {
        format!("cargo jointlambda init --stage {stage}")
    })
}

fn is_held(holder: &str) -> Trouble {
    Trouble::new(format!("another release holds the lease on this deployment: {holder}"))
        .hint("wait until it has ended; the lease of a release that was killed expires within two minutes")
}
