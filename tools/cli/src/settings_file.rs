//! Finds the settings file of a command, and the signing secret of the deployment that the file describes.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
};

use jointlambda_providers::Provider;
use jointlambda_runtime::{Options, untyped::AnyWorkflow};
use jointlambda_settings::{
    Declared, FILE, FILE_VARIABLE, File, Mistake, Placement, Span,
    deploy::{file_name, stage_of_file},
    for_workflow, located,
    preview::Preview,
};
use parking_lot::Mutex;

use crate::{Cli, exit::Trouble};

/// The path that the user has given, with a flag or with the variable. The flag `--stage` counts before the variable.
fn named(flag: Option<&Path>, stage: Option<&str>) -> Option<PathBuf> {
    let of_variable = env::var_os(FILE_VARIABLE).filter(|_| stage.is_none());
    flag.map(Path::to_owned).or(of_variable.map(PathBuf::from))
}

/// The package's own settings, or those of one of its stages.
fn of_package(stage: Option<&str>) -> Option<PathBuf> {
    let name = PathBuf::from(file_name(stage));
    if name.exists() {
        return Some(name);
    }

    packages().map(|package| package.join(&name)).find(|path| path.exists())
}

/// The folders that may be the package of this program.
fn packages() -> impl Iterator<Item = PathBuf> {
    let here = env::current_dir().unwrap_or_default();
    let around = here.ancestors().find(|folder| folder.join("Cargo.toml").exists()).map(Path::to_owned);

    // `cargo run` names the package, also with `-p` in the root of a workspace.
    env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).into_iter().chain(around)
}

/// The path and the content of the settings that the flags, the variable or the package give. `None` if there is no such file, and
/// nothing has named one.
pub(crate) fn find(flag: Option<&Path>, stage: Option<&str>) -> Result<Option<(PathBuf, String)>, Trouble> {
    let named = named(flag, stage);
    let is_of_stage = named.is_none() && stage.is_some();
    let path = named.or_else(|| of_package(stage));
    if let Some((stage, preview)) = stage.zip(stage.and_then(Preview::named)).filter(|_| path.is_none()) {
        return of_preview(stage, preview).map(Some);
    }
    let Some(path) = path.or_else(|| stage.map(|_| file_name(stage).into())) else { return Ok(None) };

    let text = jointlambda_encoding::read(&path)
        .map_err(|error| Trouble::new(format!("failed to read {}: {error}", path.display())).hint(NO_FILE))?;
    if is_of_stage {
        check_apart(&path, &text)?;
    }
    Ok(Some((path, text)))
}

/// Derives the settings of a preview without a file. The path is the one that its file would have, so nothing overwrites its base.
fn of_preview(stage: &str, preview: Preview<'_>) -> Result<(PathBuf, String), Trouble> {
    let base_stage = Some(preview.kind()).filter(|&kind| of_package(Some(kind)).is_some());
    let base = of_package(base_stage).unwrap_or_else(|| FILE.into());
    let (base, text) = find(Some(&base), None)?.expect("the file is named");

    let text =
        preview.settings(&text, base_stage).map_err(|mistake| Trouble::of_settings(&mistake, &base))?;
    Ok((base.with_file_name(file_name(Some(stage))), text))
}

/// Refuses the settings of a stage that name a store or the state bucket of the main settings beside them.
fn check_apart(path: &Path, text: &str) -> Result<(), Trouble> {
    let main =
        jointlambda_encoding::read(path.with_file_name(FILE)).ok().and_then(|text| File::read(&text).ok());

    // The caller reports a mistake in the stage's own file.
    let (Ok(own), Some(main)) = (File::read(text), main) else { return Ok(()) };

    let name = path.file_name().unwrap_or_default().to_string_lossy();
    jointlambda_settings::stage::check_apart((&name, &own), (FILE, &main))
        .map_err(|Mistake { what, hint }| Trouble::new(what).hint(hint))
}

/// How to get a settings file.
pub(crate) const NO_FILE: &str = "`cargo jointlambda init` and `build` write it into the package: run this command there, or give the file as `--settings`";

/// What the package's settings say about a workflow, for a command that names no deployment. Without a file, the defaults.
pub(crate) fn of_workflow(cli: &Cli) -> Result<File, Trouble> {
    let Some((path, text)) = find(None, None)? else { return Ok(File::default()) };
    crate::plan::settings_of(cli, &text).map_err(|error| Trouble::of_settings(&error, &path))
}

/// The name, the provider and the region of each cloud of a workflow, where these settings put it.
pub(crate) fn places<'f>(cli: &Cli, file: &'f File) -> Vec<(&'f str, Provider, &'f str)> {
    let declared = cli.definition().places().into_iter().map(|(name, provider, region)| Declared {
        name,
        provider,
        region,
    });
    let real = located(&file.clouds, &Vec::from_iter(declared));

    real.into_iter().map(|cloud| (cloud.name, cloud.provider, cloud.region)).collect()
}

/// Whether the package's settings name the stores of a deployment, or the package has those of a stage.
pub(crate) fn has_deployment(cli: &Cli) -> Result<bool, Trouble> {
    let folders = packages().chain([PathBuf::from(".")]);
    let mut files = folders.filter_map(|folder| fs::read_dir(folder).ok()).flatten().flatten();

    Ok(!of_workflow(cli)?.clouds.is_empty() || files.any(|file| stage_of_file(&file.file_name()).is_some()))
}

/// The options of a workflow on embedded clouds: the deadlines, the retention, the timeouts and the retries of the package's
/// settings. A placement would change the version of the runs in a store, so it is left out.
pub(crate) fn local_options(workflow: AnyWorkflow) -> Result<Options, Trouble> {
    // A definition with policies is never freed, and the web UI opens a store for each request.
    static APPLIED: Mutex<BTreeMap<&str, Options>> = Mutex::new(BTreeMap::new());

    let mut applied = APPLIED.lock();
    if let Some(options) = applied.get(workflow.type_name) {
        return Ok(options.clone());
    }
    let Some((path, text)) = find(None, None)? else { return Ok(Options::default()) };

    let options_of = |one: AnyWorkflow| {
        let file = for_workflow(&text, one.definition.name, &[]).and_then(|own| File::read(&own));
        let file = file.map_err(|mistake| Trouble::of_settings(&mistake, &path))?;

        let policies =
            Placement { policies: file.placement_with_policies().policies, ..Placement::default() };
        let placed = one.definition.placed(&policies).map_err(|error| {
            Trouble::new(format!("`functions` in {}: {error}", path.display()))
                .hint("correct it, or change the source")
        })?;

        let options = Options::default().placed(placed);
        let options = if file.deltas == Some(false) { options.stores_whole_values() } else { options };
        let options = file.deadline.iter().map(Span::duration).fold(options, Options::deadline);
        Ok::<_, Trouble>(file.retention.iter().map(Span::duration).fold(options, Options::retention))
    };

    let mut options = options_of(workflow)?;
    for child in workflow.family().into_iter().skip(1) {
        let theirs = options_of(child)?;
        let placed = theirs.placement_of(child);
        options = options.child(placed, theirs.stated_deadline(placed));
    }

    applied.insert(workflow.type_name, options.clone());
    Ok(options)
}

/// Parses the value of `--stage`, which becomes part of a file's name.
#[cfg(feature = "deployed")]
pub(crate) fn stage(text: &str) -> Result<String, &'static str> {
    let is_stage = jointlambda_settings::is_stage(text);
    is_stage.then(|| text.to_owned()).ok_or(jointlambda_settings::STAGE_RULE)
}

#[cfg(feature = "deployed")]
pub(crate) use signing_secret::{signing_secret, state_bucket};

#[cfg(feature = "deployed")]
mod signing_secret {
    use std::{sync::OnceLock, thread, time::Duration};

    use jointlambda_deploy::{keys_of_environment, state_bucket::StateBucket};
    use jointlambda_runtime::keys::Keys;
    use jointlambda_settings::{File, deploy::SIGNING_SECRET};

    use crate::{Cli, credentials, exit::Trouble};

    /// How long a command waits for the secret.
    const PATIENCE: Duration = Duration::from_secs(20);

    /// The secret that `deploy` keeps in the account for these settings, or else the one in the environment.
    ///
    /// The account comes first, because the variable may be left from another deployment, and functions drop the events that
    /// are signed with another secret.
    pub(crate) fn signing_secret(cli: &Cli, settings: &str) -> Result<Keys, Trouble> {
        // A process has one settings file, and the web UI makes many clients.
        static STORED: OnceLock<Keys> = OnceLock::new();

        let file = File::read(settings).map_err(|error| Trouble::of(&error))?;
        credentials::choose_profiles(cli, &file)?;

        let of_environment = keys_of_environment(file.stage()).map_err(|error| Trouble::of(&error))?;
        let Some(bucket) = state_bucket(cli, settings)? else { return Ok(of_environment) };
        if let Some(keys) = STORED.get() {
            return Ok(keys.clone());
        }

        // A source of credentials may prompt, which takes longer than a request may.
        let place = file.state_bucket().expect("there is a bucket");
        let api = cli.accounts.iter().find(|api| api.provider == place.provider).expect("the bucket has one");
        if let Err(why) = (api.credentials.find)(&place) {
            return if of_environment.is_empty() { Err(Trouble::new(why)) } else { Ok(of_environment) };
        }

        match read(&bucket) {
            Ok(Some(keys)) if !keys.is_empty() => Ok(STORED.get_or_init(|| keys).clone()),
            Ok(Some(_)) => Ok(of_environment),
            _ if !of_environment.is_empty() => Ok(of_environment),
            Ok(None) => {
                let stage = file.clouds.values().find_map(|cloud| cloud.stage.as_ref());
                let flag = stage.map(|stage| format!(" --stage {stage}")).unwrap_or_default();

                Err(Trouble::new("the account has no deployment with these settings").hint(format!(
                    "run `cargo jointlambda deploy{flag}`, or use the credentials of the account that has the deployment"
                )))
            }
            Err(why) => Err(Trouble::new(format!("failed to read the signing secret: {why}"))
                .hint("if access is denied, use credentials that have the current command-policy.json, or set JOINTLAMBDA_KEYS")),
        }
    }

    /// The state bucket of these settings. `None` unless `deploy` manages them, and this binary has the bucket's provider.
    pub(crate) fn state_bucket(cli: &Cli, settings: &str) -> Result<Option<StateBucket>, Trouble> {
        let place = File::read(settings).map_err(|error| Trouble::of(&error))?.state_bucket();
        Ok(place.and_then(|place| {
            let api = cli.accounts.iter().find(|api| api.provider == place.provider)?;
            Some(StateBucket::new(place, api.state_bucket))
        }))
    }

    /// Clients are made in synchronous code, inside and outside of a runtime. So the request gets a thread and a runtime of its own.
    fn read(bucket: &StateBucket) -> Result<Option<Keys>, String> {
        let get = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let response = runtime
                .map_err(|error| error.to_string())?
                .block_on(async { tokio::time::timeout(PATIENCE, bucket.get(SIGNING_SECRET)).await });
            response.map_err(|_| "the state bucket does not respond")?.map_err(|error| error.to_string())
        };
        let object = thread::scope(|scope| scope.spawn(get).join()).expect("the request does not panic")?;

        let keys = object.map(|object| String::from_utf8_lossy(&object).trim().parse::<Keys>());
        keys.transpose().map_err(|error| error.to_string())
    }
}
