//! Finds the settings file of a command, and the signing secret of the deployment that the file describes.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    sync::{Mutex, Once, PoisonError},
};

use jointlambda_runtime::{Options, untyped::AnyWorkflow};
use jointlambda_settings::{FILE, File, Policies, deploy::file_name};

use crate::{
    Cli,
    exit::{Trouble, say},
};

/// The variable with the path of the settings, if no flag names them.
const SETTINGS: &str = "JOINTLAMBDA_SETTINGS";

/// The path that the user has given, with a flag or with the variable. The flag `--stage` counts before the variable.
pub(crate) fn named(flag: Option<&Path>, stage: Option<&str>) -> Option<PathBuf> {
    let of_variable = env::var_os(SETTINGS).filter(|_| stage.is_none());
    flag.map(Path::to_owned).or(of_variable.map(PathBuf::from))
}

/// The package's own settings, or those of one of its stages.
pub(crate) fn of_package(stage: Option<&str>) -> Option<PathBuf> {
    let name = PathBuf::from(file_name(stage));
    if name.exists() {
        return Some(name);
    }

    // `cargo run` names the package, also with `-p` in the root of a workspace.
    let here = env::current_dir().unwrap_or_default();
    let around = here.ancestors().find(|folder| folder.join("Cargo.toml").exists()).map(Path::to_owned);
    let packages = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).into_iter().chain(around);
    packages.map(|package| package.join(&name)).find(|path| path.exists())
}

/// What the package's settings say about a workflow, for a command that names no deployment. Without a file, the defaults.
pub(crate) fn of_workflow(cli: &Cli) -> Result<File, Trouble> {
    let Some(path) = named(None, None).or_else(|| of_package(None)) else { return Ok(File::default()) };

    let text = fs::read_to_string(&path)
        .map_err(|error| Trouble::new(format!("failed to read {}: {error}", path.display())))?;
    crate::plan::settings_of(cli, &text).map_err(|error| Trouble::of_settings(&error, &path))
}

/// The options of a workflow on embedded clouds. Its functions have the timeouts and retries of the package's settings.
pub(crate) fn local_options(workflow: AnyWorkflow) -> Options {
    local(workflow).1
}

/// The same timeouts and retries, for the database that `--database` names.
#[cfg(feature = "deployed")]
pub(crate) fn policies(workflow: AnyWorkflow) -> Policies {
    local(workflow).0
}

/// Reads the package's policies, and applies them. A command that names no deployment needs no settings, so a mistake in them only
/// gets a warning.
fn local(workflow: AnyWorkflow) -> (Policies, Options) {
    // A definition with policies is never freed, and the web UI opens a store for each request.
    static APPLIED: Mutex<BTreeMap<&str, (Policies, Options)>> = Mutex::new(BTreeMap::new());
    static WARNED: Once = Once::new();

    let apply = || -> Result<_, String> {
        let Some(path) = named(None, None).or_else(|| of_package(None)) else {
            return Ok(Default::default());
        };
        let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
        let policies = Policies::read(&text).map_err(|mistake| mistake.what)?;

        let options = Options::default().place_family(workflow, &|name| policies.of(name));
        Ok((policies, options.map_err(|error| error.to_string())?))
    };
    let without = |why| {
        WARNED
            .call_once(|| say(format!("warning: the timeouts and retries of {FILE} are not applied: {why}")));
        Default::default()
    };

    let mut applied = APPLIED.lock().unwrap_or_else(PoisonError::into_inner);
    applied.entry(workflow.type_name).or_insert_with(|| apply().unwrap_or_else(without)).clone()
}

/// Parses the value of `--stage`, which becomes part of a file's name.
pub(crate) fn stage(text: &str) -> Result<String, &'static str> {
    let is_stage = jointlambda_settings::is_stage(text);
    is_stage.then(|| text.to_owned()).ok_or("write at most 12 lower-case letters and digits")
}

#[cfg(feature = "deployed")]
pub(crate) use signing_secret::{signing_secret, state_bucket};

#[cfg(feature = "deployed")]
mod signing_secret {
    use std::{sync::OnceLock, thread, time::Duration};

    use jointlambda_deploy::{keys_of_environment, state_bucket::StateBucket};
    use jointlambda_runtime::keys::Keys;
    use jointlambda_settings::{File, deploy::SIGNING_SECRET};

    use crate::{Cli, exit::Trouble};

    /// How long a command waits for the secret.
    const PATIENCE: Duration = Duration::from_secs(20);

    /// The secret that `deploy` keeps in the account for these settings, or else the one in `JOINTLAMBDA_KEYS`.
    ///
    /// The account comes first, because the variable may be left from another deployment, and functions drop the events that
    /// are signed with another secret.
    pub(crate) fn signing_secret(cli: &Cli, settings: &str) -> Result<Keys, Trouble> {
        // A process has one settings file, and the web UI makes many clients.
        static STORED: OnceLock<Keys> = OnceLock::new();

        let of_environment = keys_of_environment().map_err(|error| Trouble::of(&error))?;
        let Some(bucket) = state_bucket(cli, settings)? else { return Ok(of_environment) };
        if let Some(keys) = STORED.get() {
            return Ok(keys.clone());
        }

        match read(&bucket) {
            Ok(Some(keys)) if !keys.is_empty() => Ok(STORED.get_or_init(|| keys).clone()),
            Ok(Some(_)) => Ok(of_environment),
            _ if !of_environment.is_empty() => Ok(of_environment),
            Ok(None) => Err(Trouble::new("the account has no deployment with these settings")
                .hint("run `cargo jointlambda deploy`, or use the credentials of the account that has the deployment")),
            Err(why) => Err(Trouble::new(format!("failed to read the signing secret: {why}"))
                .hint("use credentials that have command-policy.json, or set JOINTLAMBDA_KEYS")),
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
