//! `upgrade`: moves the waiting runs of other definitions to this one.

use std::{collections::BTreeMap, fmt::Write as _, fs, path::PathBuf, process::ExitCode, time::Duration};

use clap::{Args, Command};
use indicatif::ProgressBar;
use jointlambda_runtime::{Client, MAX_UPGRADED, RunUpgrade, UpgradeError, UpgradeMode, Upgraded};
use jointlambda_text::typable;
use serde::Serialize;

use crate::{
    Cli,
    exit::{Trouble, one_line, say},
    figures, json,
    place::{At, Use},
    print,
    run::runtime,
};

/// How long `--wait` leaves busy runs alone.
const PAUSE: Duration = Duration::from_secs(2);

/// `upgrade`.
#[derive(Debug, Args)]
pub(super) struct UpgradeArgs {
    /// The runs to move; all open runs of other definitions unless given
    #[arg(value_name = "KEY", allow_negative_numbers = true)]
    keys: Vec<String>,
    #[command(flatten)]
    at: At,
    /// Translate each run in memory, and change nothing. This works before the deployment
    #[arg(long)]
    dry_run: bool,
    /// Repeat until no run is in a call
    #[arg(long, conflicts_with = "dry_run")]
    wait: bool,
    /// Write the run with KEY to a file, with all its data, for `testing::upgrade`
    #[arg(long, value_name = "FILE", requires_all = ["dry_run", "keys"])]
    save: Option<PathBuf>,
    /// Print one JSON object: what has become of each run
    #[arg(long)]
    json: bool,
}

/// The output with `--json`.
#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    runs: &'a [RunUpgrade],
}

pub(super) fn command(name: &str) -> Command {
    UpgradeArgs::augment_args(Command::new("upgrade"))
        .about("Move the waiting runs of other definitions to this one")
        .after_help(format!(
            "Examples:\n  {name} upgrade --dry-run --store runs\n  {name} upgrade monday --store runs"
        ))
}

/// Moves runs, and succeeds if none is left behind.
pub(super) fn upgrade(args: &UpgradeArgs, cli: &Cli) -> Result<ExitCode, Trouble> {
    let asked = args.at.ask(cli, if args.dry_run { Use::Look } else { Use::Change }, async |client| {
        Ok(all_passes(args, client).await)
    });
    let runs = runtime()?.block_on(asked)?.map_err(|error| Trouble::of(&error))??;
    let to = cli.definition().lock.map(|lock| lock.hash().to_string()).unwrap_or_default();
    print(&if args.json {
        json::document(cli.definition().name, Document { dry_run: args.dry_run, runs: &runs })?
    } else {
        table(&runs, &to, args.dry_run)
    })?;
    let refused = runs.iter().filter(|run| matches!(run.outcome, Upgraded::Refused { .. })).count();
    match (refused, runs.iter().filter(|run| run.outcome == Upgraded::Busy).count()) {
        (1.., _) => Err(Trouble::new(format!("{} cannot move", figures::runs(refused)))
            .hint("a refused run is unchanged: keep its binary running")),
        (_, busy @ 1..) if !args.dry_run => {
            Err(Trouble::new(format!("{} did not move yet", figures::runs(busy)))
                .hint("a call ends on its own binary: keep that running, and repeat this, or pass `--wait`"))
        }
        _ => Ok(ExitCode::SUCCESS),
    }
}

async fn all_passes(args: &UpgradeArgs, client: &Client) -> Result<Vec<RunUpgrade>, Trouble> {
    let (mut moved, mut said) = (BTreeMap::new(), 0);
    loop {
        let mut runs = pass(args, client).await?;
        let (is_full, before) = (runs.len() >= MAX_UPGRADED / 2, moved.len());
        moved.extend(
            runs.extract_if(.., |run| run.outcome == Upgraded::Moved).map(|run| (run.key.clone(), run)),
        );
        let busy = runs.iter().filter(|run| run.outcome == Upgraded::Busy).count();
        if args.dry_run || !(args.wait && busy > 0 || is_full && moved.len() > before) {
            save(args, client).await?;
            runs.retain(|run| !moved.contains_key(&run.key));
            return Ok(moved.into_values().chain(runs).collect());
        }
        if std::mem::replace(&mut said, busy) != busy {
            say(format!(
                "waiting for the calls of {}; they need workers of their own version",
                figures::runs(busy)
            ));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn pass(args: &UpgradeArgs, client: &Client) -> Result<Vec<RunUpgrade>, Trouble> {
    let mode = if args.dry_run { UpgradeMode::DryRun } else { UpgradeMode::Move };
    if args.keys.is_empty() {
        let bar = ProgressBar::no_length();
        let runs = client
            .upgrade_all(mode, |done, all| {
                bar.set_length(all as u64);
                bar.set_position(done as u64);
            })
            .await;
        bar.finish_and_clear();
        return runs.map_err(|error| Trouble::of(&error));
    }
    let mut runs = Vec::new();
    for key in &args.keys {
        runs.push(client.upgrade(&client.run_id(key), mode).await.map_err(|error| match error {
            UpgradeError::NoSuchRun(_) => args.at.no_such_run(key),
            error => Trouble::of(&error),
        })?);
    }
    Ok(runs)
}

async fn save(args: &UpgradeArgs, client: &Client) -> Result<(), Trouble> {
    let Some(file) = &args.save else { return Ok(()) };
    let [key] = &args.keys[..] else {
        return Err(Trouble::new("`--save` takes one run").hint("give one key"));
    };
    let saved = client.save(&client.run_id(key)).await.map_err(|fault| Trouble::of(&fault))?;
    let saved = saved
        .ok_or_else(|| Trouble::new("`--save` takes a waiting run of another definition in the lock file"))?;
    fs::write(file, saved)
        .map_err(|error| Trouble::new(format!("failed to write {}: {error}", file.display())))
}

/// A line for each group of runs with one definition, site and outcome.
fn table(runs: &[RunUpgrade], to: &str, is_dry_run: bool) -> String {
    let mut groups = BTreeMap::<_, BTreeMap<_, Vec<&str>>>::new();
    for run in runs {
        groups.entry(&run.from).or_default().entry((&run.outcome, &run.sites)).or_default().push(&run.key);
    }
    let mut text =
        if runs.is_empty() { "no run of another definition is open\n".to_owned() } else { String::new() };
    for (from, groups) in groups {
        _ = writeln!(text, "{} → {to}", from.as_deref().unwrap_or("without a lock file"));
        for ((outcome, sites), keys) in groups {
            let place = if sites.is_empty() { String::new() } else { format!(" at {}", sites.join(" and ")) };
            let example = typable(keys[0]);
            let outcome = match outcome {
                Upgraded::Moved if is_dry_run => "can move".to_owned(),
                Upgraded::Moved => "moved".to_owned(),
                Upgraded::Busy => format!("in a call, such as `{example}`"),
                Upgraded::Refused { why, help } => {
                    format!("refused, such as `{example}`: {}\n      help: {help}", one_line(why))
                }
                _ => "ended, or on this definition".to_owned(),
            };
            _ = writeln!(text, "  {}{place}: {outcome}", figures::runs(keys.len()));
        }
    }
    text
}
