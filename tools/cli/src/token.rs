//! `token`: signs a token for the HTTP API.

use std::{
    path::PathBuf,
    process::ExitCode,
    time::{Duration, SystemTime},
};

use clap::{Args, Command};
use jointlambda_runtime::token::{Scope, Verb};
use jointlambda_settings::File;

use crate::{
    Cli, args,
    exit::Trouble,
    place::deployed::{Deployed, Target},
    print, settings_file,
};

#[derive(Debug, Args)]
pub(super) struct TokenArgs {
    /// The requests that it allows, with commas between them
    #[arg(long, value_name = "VERBS", required = true, value_delimiter = ',', value_parser = Verb::ALL.map(|(_, name)| name))]
    allow: Vec<String>,
    /// Only for the run with this run key, and for the series with this key
    #[arg(long, allow_hyphen_values = true)]
    key: Option<String>,
    /// For all workflows that `app!` lists, instead of the one that you name
    #[arg(long, conflicts_with = "key")]
    all: bool,
    /// How long it is valid
    #[arg(long, value_name = "TIME", value_parser = args::span, default_value = "24h")]
    expires: Duration,
    /// Where the workflow is deployed; only `emulators` makes a difference
    #[arg(long, value_enum)]
    target: Option<Target>,
    /// The settings of the deployment whose secret signs it; `$JOINTLAMBDA_SETTINGS`, or the package's `jointlambda.toml`, unless given
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
    /// Take the package's `jointlambda.NAME.toml`
    #[arg(long, value_name = "NAME", conflicts_with = "settings", value_parser = settings_file::stage)]
    stage: Option<String>,
}

pub(super) fn command(name: &str) -> Command {
    TokenArgs::augment_args(Command::new("token"))
        .about("Print a token for the HTTP API")
        .after_help(format!("Example:\n  {name} token --allow start,result --expires 30d"))
}

pub(super) fn token(args: &TokenArgs, all: &[Cli]) -> Result<ExitCode, Trouble> {
    let workflows: Vec<_> =
        all.iter().filter_map(|cli| cli.workflow.http().and(Some(cli.definition().name))).collect();
    if workflows.is_empty() {
        return Err(Trouble::new("the workflow is not served over HTTP").hint("write `#[workflow(http)]`"));
    }
    if !args.all && workflows.len() > 1 {
        return Err(Trouble::new("several workflows are served over HTTP").hint(format!(
            "name one of {}, or pass `--all` for a token for all of them",
            workflows.join(", ")
        )));
    }

    let allowed = Verb::ALL.into_iter().filter(|(_, name)| args.allow.iter().any(|given| given == name));
    let scope = Scope::new(
        &workflows,
        &allowed.map(|(verb, _)| verb).collect::<Vec<_>>(),
        SystemTime::now() + args.expires,
    );

    // A token needs no settings, unless the secret is in an account, or the deployment has a stage.
    let at = Deployed {
        target: args.target,
        settings: args.settings.clone(),
        stage: args.stage.clone(),
        ..Deployed::default()
    };
    let settings = at.optional_file()?.map(|(_, text)| text).unwrap_or_default();
    let keys = settings_file::signing_secret(&all[0], &settings)?;

    let file = File::read(&settings).map_err(|mistake| Trouble::of(&mistake))?;
    if let Some(stage) = args.stage.as_ref().filter(|_| file.stage().is_none()) {
        return Err(Trouble::new(format!("the settings of `{stage}` have no `stage`, so a token cannot name it"))
            .hint("give the file as `--settings`: the token is then valid in each deployment that has its secret and no stage"));
    }
    let scope = scope.only_stage(file.stage());

    let token = args.key.iter().fold(scope, Scope::only_key).sign(&keys).ok_or_else(|| {
        Trouble::new("there is no secret to sign a token with")
            .hint("set JOINTLAMBDA_KEYS as for the workers or functions")
    })?;
    print(&(token + "\n"))?;
    Ok(ExitCode::SUCCESS)
}
