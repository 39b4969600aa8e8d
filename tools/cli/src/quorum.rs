//! `quorum init`, and what `doctor` asks the stores of a quorum.

use std::{path::PathBuf, process::ExitCode, sync::Arc, time::Duration};

use clap::{Args, Command, ValueEnum};
use jointlambda_deploy::{
    Backends, CloudSettings,
    quorum::{Init, Quorum},
};
use jointlambda_providers::deployed::objects_kept;
use jointlambda_runtime::error::StoreError;
use jointlambda_settings::File;

use super::{
    Cli,
    doctor::{About, CLOCK_OFF_MS, Finding},
    exit::{Trouble, one_line},
    figures,
    help::Details as _,
    place::deployed::Deployed,
    print,
    run::runtime,
};

/// How long DynamoDB may take to remove an expired row: "within a few days" ("Using time to live in DynamoDB").
const REMOVED_WITHIN: Duration = Duration::from_secs(5 * 24 * 3600);

/// `quorum`.
#[derive(Debug, Args)]
pub(super) struct QuorumArgs {
    /// What to do
    action: Action,
    /// The settings with `[quorum]`; `$JOINTLAMBDA_SETTINGS`, or the package's `jointlambda.toml`, unless given
    #[arg(long, value_name = "FILE")]
    settings: Option<PathBuf>,
    /// Take the package's `jointlambda.NAME.toml`
    #[arg(long, value_name = "NAME", conflicts_with = "settings", value_parser = crate::settings_file::stage)]
    stage: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Action {
    /// Write the identity rows of three new stores. No run starts before that
    Init,
}

const DETAILS: &str = "`cargo jointlambda deploy` runs `quorum init` for you. The command is safe to repeat.";

/// The command; `name` is that of the program.
pub(super) fn command(name: &str) -> Command {
    QuorumArgs::augment_args(Command::new("quorum"))
        .about("Set up three stores, so that runs survive the loss of any cloud")
        .details(DETAILS)
        .after_help(format!("Examples:\n  {name} quorum init --settings jointlambda.toml"))
}

/// The workflows of an application share one quorum.
pub(super) fn quorum(
    QuorumArgs { action: Action::Init, settings, stage }: QuorumArgs,
    cli: &Cli,
) -> Result<ExitCode, Trouble> {
    runtime()?.block_on(async {
        let Some(Stores { quorum, settings, .. }) =
            Stores::of(&Deployed { settings, stage, ..Deployed::default() }, cli)?
        else {
            return Err(
                Trouble::new("the settings have no `[quorum]`").hint("add it, with three names in `stores`")
            );
        };
        for store in &settings {
            let failed = |why| Trouble::new(format!("failed to prepare the store `{}`: {why}", store.name));
            prepare(store, cli).await.map_err(failed)?;
        }
        let already = if quorum.init().await.map_err(|error| Trouble::of(&error))? == Init::Done {
            ""
        } else {
            "already "
        };
        print(&format!(
            "the quorum of {} is {already}initialised\n",
            settings.map(|store| store.name).join(", ")
        ))?;
        Ok(ExitCode::SUCCESS)
    })
}

/// The findings about each store. Runs hide that one is down, so that is a problem.
pub(super) async fn findings(at: &Deployed, cli: &Cli) -> Result<Vec<Finding>, Trouble> {
    let has_settings = at.target.is_some() && at.database.is_none();
    let Some(stores) = has_settings.then(|| Stores::of(at, cli)).transpose()?.flatten() else {
        return Ok(Vec::new());
    };
    let (mut all, mut clocks) = (Vec::new(), Vec::new());
    for (store, examined) in stores.settings.iter().zip(stores.quorum.examine().await) {
        let about = |what: &str| format!("the store {} of the quorum {}", store.name, one_line(what));
        let problem = |what: String, todo| Finding::problem(About::Stores, about(&what), todo);
        clocks.extend(examined.as_ref().ok().map(|examined| (examined.ahead_ms, &store.name)));
        all.push(match examined {
            Err(error @ StoreError::Denied(_)) => problem(
                format!("is not used: {error}"),
                "check the permissions; a new quorum needs `quorum init`, and a store that has lost its rows a new `generation`",
            ),
            Err(error) => problem(format!("is down: {error}"), "bring it back: runs stop if a second store fails")
                .into_outage_of(&store.name),
            Ok(examined) if examined.unremoved_for > stores.kept + REMOVED_WITHIN => problem(
                format!("has a row that expired {} ago", figures::duration(examined.unremoved_for)),
                "turn on the table's time to live, or let the functions' role delete rows",
            ),
            Ok(_) => match prepare(store, cli).await {
                Ok(()) => Finding::good(About::Stores, about("has its identity, and keeps rows and objects")),
                Err(why) => problem(format!("may lose rows: {why}"), "correct the server's settings"),
            },
        });
    }
    if let Some(((least, behind), (most, ahead))) = clocks.iter().min().zip(clocks.iter().max())
        && most.abs_diff(*least) > CLOCK_OFF_MS
    {
        let by = figures::duration(Duration::from_millis(most.abs_diff(*least)));
        let text = format!("the clock of the store {ahead} is {by} ahead of that of {behind}");
        all.push(Finding::problem(
            About::Clocks,
            text,
            "set the clock: a key that is used again needs them within 30 minutes",
        ));
    }
    all.extend(stores.file.moved_from.iter().filter(|old| old.with.is_empty()).map(|old| {
        let text = format!("no run starts while the table {old} is down");
        Finding::note(About::Stores, text, "remove it from `moved_from` when its runs have expired")
    }));
    Ok(all)
}

/// The quorum of some settings.
struct Stores {
    quorum: Arc<Quorum>,
    settings: [CloudSettings; 3],
    file: File,
    /// TableStore keeps every row this long.
    kept: Duration,
}

impl Stores {
    fn of(at: &Deployed, cli: &Cli) -> Result<Option<Self>, Trouble> {
        let (deployed, path) = at.read(cli)?;
        let (cloud, options) = (&deployed.clouds[0], &deployed.options);
        let quorum = Backends::new(cli.platforms, deployed.definition, &deployed.clouds).quorum(cloud);
        let quorum = quorum.map_err(|error| Trouble::of_settings(&error, &path))?;
        Ok(quorum.zip(cloud.quorum.as_ref()).map(|(quorum, settings)| Stores {
            quorum,
            settings: settings.stores(),
            file: File::read(deployed.text()).unwrap_or_default(),
            kept: objects_kept(options.last_deadline_of(cli.workflow), options.retention),
        }))
    }
}

async fn prepare(store: &CloudSettings, cli: &Cli) -> Result<(), String> {
    match cli
        .platforms
        .iter()
        .find(|platform| platform.provider == store.provider)
        .and_then(|own| own.prepare)
    {
        Some(prepare) => prepare(store.clone()).await,
        None => Ok(()),
    }
}
