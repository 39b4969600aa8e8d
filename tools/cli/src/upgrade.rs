//! `upgrade`: moves the open runs of other definitions to this one.

use std::{collections::BTreeMap, fmt::Write as _, fs, path::PathBuf, process::ExitCode, time::Duration};

use clap::{Args, Command};
use indicatif::ProgressBar;
use jointlambda_runtime::{
    Client, MAX_UPGRADED, RunError, RunUpgrade, UpgradeError, UpgradeMode, Upgraded,
    client::{MAX_LISTED, RunList, Which},
    error::chain,
};
use jointlambda_text::typable;
use serde::Serialize;

use crate::{
    Cli,
    exit::{Trouble, one_line, say},
    figures,
    help::Details as _,
    json,
    place::{At, Use},
    print,
    run::runtime,
};

/// How long `--wait` leaves busy runs alone.
const PAUSE: Duration = Duration::from_secs(2);

/// `upgrade`.
#[derive(Debug, Args)]
pub(super) struct UpgradeArgs {
    /// The runs to migrate (default: all open runs of other versions)
    #[arg(value_name = "KEY", allow_negative_numbers = true)]
    keys: Vec<String>,
    #[command(flatten)]
    at: At,
    /// Translate each run in memory, and change nothing. This works before the deployment
    #[arg(long)]
    dry_run: bool,
    /// Repeat until no run is left in a call of an old worker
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
    /// Whether there may be runs that were not tried.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
    runs: Vec<Entry<'a>>,
}

#[derive(Serialize)]
struct Entry<'a> {
    workflow: &'static str,
    #[serde(flatten)]
    run: &'a RunUpgrade,
}

const DETAILS: &str = "\
By default, the command covers all workflows of the binary. You can interrupt it, and run it again. After exit
code 0, no open run needs an old version.

On PostgreSQL, the command leaves out each run that is in a call while old workers are still running. `--wait`
waits for those runs.

On AWS and Alibaba Cloud, the command first checks that the new version is deployed. It then migrates runs
even in the middle of a call, except an `at_most_once` call. It skips a cloud that has missed a release after
`deploy --without`.

A run at a step that the lock file marks with `stays` needs its old version until that step has ended.
`doctor` names the run, and `--dry-run` names its version.";

pub(super) fn command(name: &str) -> Command {
    UpgradeArgs::augment_args(Command::new("upgrade"))
        .about("Migrate the open runs of other versions to this version, with their children")
        .details(DETAILS)
        .after_help(format!(
            "Examples:\n  {name} upgrade --dry-run --store runs\n  {name} upgrade monday --store runs"
        ))
}

/// Moves the runs of each workflow, and succeeds if none is left behind. Keys are those of the first workflow.
pub(super) fn upgrade(args: &UpgradeArgs, all: &[Cli]) -> Result<ExitCode, Trouble> {
    let is_locked = |cli: &Cli| cli.definition().lock.is_some();
    let all = if args.keys.is_empty() && all.iter().any(is_locked) { all } else { &all[..1] };
    let mut workflows = args.at.with_runs(all);
    // Until a parent has moved, it can start children of the old version.
    workflows.sort_by_key(|cli| cli.ancestors.len());
    let (runtime, mut moved, mut unlocked, mut elsewhere) = (runtime()?, Vec::new(), Vec::new(), Vec::new());
    for cli in workflows {
        let count = |RunList { runs, truncated, .. }| {
            let over = if truncated { "over " } else { "" };
            (!runs.is_empty())
                .then(|| format!("{over}{} of `{}`", figures::runs(runs.len()), cli.definition().name))
        };
        if args.keys.is_empty() {
            let asked = args.at.ask(cli, Use::Look, async |client| client.open_in_old_tables().await);
            // The runs of this table move also while an old one is down.
            elsewhere.push(runtime.block_on(asked)?.map(count));
        }
        if is_locked(cli) || all.len() == 1 {
            #[cfg(feature = "deployed")]
            if !args.dry_run && is_locked(cli) {
                runtime.block_on(crate::reach::check_deployed(&args.at.deployed, cli))?;
            }
            let to = if args.dry_run { Use::Look } else { Use::Change };
            let asked = args.at.ask(cli, to, async |client| Ok(all_passes(args, client).await));
            moved.push((cli, runtime.block_on(asked)?.map_err(|error| Trouble::of(&error))??));
        } else {
            let asked = args.at.ask(cli, Use::Look, async |client| {
                client.scan(Which::Open, MAX_LISTED, |run| run.is_of_another_version).await
            });
            let left = runtime.block_on(asked)?.map_err(|error| Trouble::of(&error))?;
            unlocked.extend(count(left));
        }
    }
    let is_rest_done = unlocked.is_empty() && elsewhere.iter().all(|left| matches!(left, Ok(None)));
    let entries = moved
        .iter()
        .flat_map(|(cli, runs)| runs.iter().map(|run| Entry { workflow: cli.definition().name, run }));
    let runs: Vec<_> = entries.collect();
    let refused = runs.iter().filter(|entry| matches!(entry.run.outcome, Upgraded::Refused { .. })).count();
    let busy = runs.iter().filter(|entry| entry.run.outcome == Upgraded::Busy).count();

    // A pass goes on to further runs only where these have moved.
    let stays = |run: &&RunUpgrade| args.dry_run || run.outcome != Upgraded::Moved;
    let truncated = moved.iter().any(|(_, runs)| runs.iter().filter(stays).count() >= MAX_UPGRADED * 9 / 10);
    if truncated {
        say(format!("note: only the first {} were tried", figures::runs(MAX_UPGRADED)));
    }

    print(&if args.json {
        json::document(crate::name_of(all), Document { dry_run: args.dry_run, truncated, runs })?
    } else if runs.is_empty() && is_rest_done {
        "no run of another version is open\n".to_owned()
    } else {
        moved.iter().map(|(cli, runs)| table(cli, runs, args.dry_run, all.len() > 1)).collect()
    })?;
    if refused > 0 {
        Err(Trouble::new(format!("{} cannot migrate", figures::runs(refused)))
            .hint("a refused run is unchanged: keep its binary running"))
    } else if !unlocked.is_empty() {
        Err(Trouble::new(format!("{} cannot migrate without a lock file", unlocked.join(" and ")))
            .hint("keep the old binary running until they have ended"))
    } else if busy > 0 && !args.dry_run {
        Err(Trouble::new(format!("{} did not migrate yet", figures::runs(busy)))
            .hint("old workers are in a call: stop them and repeat this, or pass `--wait`"))
    } else {
        none_left(elsewhere).map(|()| ExitCode::SUCCESS)
    }
}

/// Fails if the tables of `moved_from` have open runs, or cannot be asked.
fn none_left(elsewhere: Vec<Result<Option<String>, RunError>>) -> Result<(), Trouble> {
    let left: Vec<_> =
        elsewhere.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>().map_err(|error| {
            Trouble::new(format!("failed to look for open runs in `moved_from`: {}", chain(&error)))
                .hint("repeat this when that table responds")
        })?;
    if left.is_empty() {
        return Ok(());
    }
    Err(Trouble::new(format!("{} cannot migrate from an earlier home table", left.join(" and ")))
        .hint("keep the old functions until they have ended; `--settings` takes the jointlambda.toml in the folder of their deployment"))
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
            say(format!("waiting for the calls of {}, or for their workers to stop", figures::runs(busy)));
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
        runs.push(
            client
                .upgrade(&client.run_named(key).await.map_err(|error| Trouble::of(&error))?, mode)
                .await
                .map_err(|error| match error {
                    UpgradeError::NoSuchRun(_) => args.at.no_such_run(key),
                    error => Trouble::of(&error),
                })?,
        );
    }
    Ok(runs)
}

async fn save(args: &UpgradeArgs, client: &Client) -> Result<(), Trouble> {
    let Some(file) = &args.save else { return Ok(()) };
    let [key] = &args.keys[..] else {
        return Err(Trouble::new("`--save` takes one run").hint("give one key"));
    };
    let run = client.run_named(key).await.map_err(|error| Trouble::of(&error))?;
    let saved = client.save(&run).await.map_err(|fault| Trouble::of(&fault))?;
    let saved = saved
        .ok_or_else(|| Trouble::new("`--save` takes a waiting run of another version in the lock file"))?;
    fs::write(file, saved)
        .map_err(|error| Trouble::new(format!("failed to write {}: {error}", file.display())))
}

/// A line for each group of runs with one definition, site and outcome.
fn table(cli: &Cli, runs: &[RunUpgrade], is_dry_run: bool, names_workflow: bool) -> String {
    let to = cli.definition().lock.map(|lock| lock.hash().to_string()).unwrap_or_default();
    let name = if names_workflow { format!("{}: ", cli.definition().name) } else { String::new() };
    let mut groups = BTreeMap::<_, BTreeMap<_, Vec<&str>>>::new();
    for run in runs {
        groups.entry(&run.from).or_default().entry((&run.outcome, &run.sites)).or_default().push(&run.key);
    }
    let mut text = String::new();
    for (from, groups) in groups {
        _ = writeln!(text, "{name}{} → {to}", from.as_deref().unwrap_or("without a lock file"));
        for ((outcome, sites), keys) in groups {
            let place = if sites.is_empty() { String::new() } else { format!(" at {}", sites.join(" and ")) };
            let example = typable(keys[0]);
            let outcome = match outcome {
                Upgraded::Moved if is_dry_run => "can migrate".to_owned(),
                Upgraded::Moved => "migrated".to_owned(),
                Upgraded::Busy => format!("in a call, such as `{example}`"),
                Upgraded::Refused { why, help } => {
                    format!("refused, such as `{example}`: {}\n      help: {help}", one_line(why))
                }
                _ => "ended, or on this version".to_owned(),
            };
            _ = writeln!(text, "  {}{place}: {outcome}", figures::runs(keys.len()));
        }
    }
    text
}
