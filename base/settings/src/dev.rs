//! How the workflow's CLI finds a running `cargo jointlambda dev`, and reaches its emulators without reaching anything else.

use std::{collections::BTreeMap, env, process::Command};

use serde::{Deserialize, Serialize};

use crate::Mistake;

/// The folder in cargo's target folder. Below it, each CLI has a folder with its name for its `dev`.
pub const FOLDER: &str = "jointlambda-dev";
/// The variable that names such a folder, for a CLI that is not in cargo's target folder.
pub const FOLDER_VARIABLE: &str = "JOINTLAMBDA_DEV";

/// The file that `dev` keeps locked while it runs. It holds the name of the stage, if there is one.
pub const RUNNING_LOCK: &str = "running.lock";
/// The file that `dev` keeps locked while it makes a release.
pub const RELEASING_LOCK: &str = "releasing.lock";
/// The file with the [`Session`], which exists after the first release.
pub const SESSION_FILE: &str = "session.json";

/// In the environment of a session, the path of the settings.
pub const SETTINGS_VARIABLE: &str = "JOINTLAMBDA_DEV_SETTINGS";
/// In the environment of a session, the folder with the logs. The file of a function is named `CLOUD FUNCTION`.
pub const LOGS_VARIABLE: &str = "JOINTLAMBDA_DEV_LOGS";

/// What a program needs to reach the emulators.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Session {
    /// The endpoints, the emulators' credentials, and the signing secret.
    pub environment: BTreeMap<String, String>,
}

impl Session {
    /// Gives a command this environment, instead of whatever could lead it to a real account.
    #[expect(
        clippy::disallowed_methods,
        reason = "only the names of the variables that the command would inherit are read"
    )]
    pub fn isolate(&self, command: &mut Command) {
        for (name, _) in env::vars_os().filter(|(name, _)| leads_outside(&name.to_string_lossy())) {
            command.env_remove(name);
        }
        command.envs(&self.environment);
    }
}

/// Refuses a `--stage` that the emulators do not run. A command without that flag is for any stage.
pub fn check_stage(given: Option<&str>, running: Option<&str>) -> Result<(), Mistake> {
    if given.is_none() || given == running {
        return Ok(());
    }

    Err(Mistake {
        what: format!("the emulators run {}", stage_in_words(running)),
        hint: "correct `--stage`, or start `cargo jointlambda dev` again with the stage that you want"
            .to_owned(),
    })
}

/// A stage, for a message.
pub fn stage_in_words(stage: Option<&str>) -> String {
    stage.map_or_else(|| "the deployment without a stage".to_owned(), |stage| format!("the stage `{stage}`"))
}

/// Whether an environment variable may hold credentials, an endpoint or a proxy.
pub fn leads_outside(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    ["AWS_", "ALIBABA_CLOUD_", "JOINTLAMBDA_", "OTEL_"].iter().any(|start| name.starts_with(start))
        || name.ends_with("_PROXY")
}
