//! `cancel`, `redrive`, `repair`, `upgrade` and `purge` for all runs of a filter: the count first, then the progress.

use std::{
    io::{IsTerminal as _, stdin},
    process::ExitCode,
    time::{Duration, Instant},
};

use clap::{ArgGroup, ArgMatches, Args, Command, builder::Resettable};
use futures_util::{StreamExt as _, stream};
use indicatif::ProgressBar;
use jointlambda_page::lists::{filter_text, left_out_text};
use jointlambda_runtime::{Client, Condition, Filter, Repair, RepairMode, RunRepair, client::Bulk};
use serde::Serialize;

use crate::{
    Cli, args,
    exit::{Trouble, chain, one_line, say, typable},
    figures,
    filter::{self, FilterArgs},
    interrupt, json,
    operate::why_not_purged,
    place::{At, Use},
    print, repair,
    run::runtime,
};

/// How often a line reports the progress if there is no bar.
const SAY_EVERY: Duration = Duration::from_secs(5);
/// How many refusals the text names.
const MAX_NAMED: usize = 10;
/// The flags that select many runs.
const MANY: &str = "many";

#[derive(Debug, Args)]
#[group(skip)]
struct BulkArgs {
    /// All runs that this applies to
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    filter: FilterArgs,
    /// Do not ask. Without this and without a terminal, the runs are only counted.
    ///
    /// A run that no longer matches the filter when its turn comes is left unchanged.
    #[arg(long, requires = MANY)]
    yes: bool,
}

/// The output with `--json`.
#[derive(Default, Serialize)]
struct Outcome {
    action: &'static str,
    /// Whether `changed` only counts the runs that the command would change.
    dry_run: bool,
    matched: usize,
    truncated: bool,
    /// How many runs are left out because they cannot be read.
    unreadable: usize,
    changed: usize,
    refused: Vec<Refusal>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    repairs: Vec<RunRepair>,
}

/// What is done to each run.
pub(super) enum Action {
    Change(Bulk),
    Repair(Repair, RepairMode),
    Purge(RepairMode),
}

/// What has become of one run.
enum Applied {
    Done,
    Repaired(Box<RunRepair>),
    /// Its purge needs a scan, which all such runs share at the end.
    NeedsScan,
}

impl Action {
    async fn apply(&self, client: &Client, key: &str, filter: &Filter) -> Result<Applied, String> {
        match self {
            Action::Change(action) => action.apply(client, key, filter).await.map(|()| Applied::Done),
            Action::Repair(repair, mode) => {
                let run = client.run_id(key);
                Bulk::check_matches(client, &run, filter).await?;
                let repaired = client.repair(&run, repair, *mode).await.map_err(|error| chain(&error))?;
                Ok(Applied::Repaired(Box::new(repaired)))
            }
            Action::Purge(mode) => {
                let run = client.run_id(key);
                Bulk::check_matches(client, &run, filter).await?;
                let is_done = match mode {
                    RepairMode::DryRun => client.check_purge(&run).await.map(|()| true),
                    _ => client.purge_without_scan(&run).await,
                };
                let is_done = is_done.map_err(|error| why_not_purged(&error))?;
                Ok(if is_done { Applied::Done } else { Applied::NeedsScan })
            }
        }
    }
}

#[derive(Serialize)]
struct Refusal {
    key: String,
    why: String,
}

/// Lets a command take a filter instead of the arguments in `one`.
pub(super) fn augment(command: Command, one: &[&'static str]) -> Command {
    let (about, flags) =
        (command.get_about().cloned(), ["all", "status", "tag", "prefix", "error", "since", "until"]);
    let command = BulkArgs::augment_args(command.next_help_heading("Many runs"))
        .about(about.map_or(Resettable::Reset, Resettable::Value))
        .group(ArgGroup::new(MANY).args(flags).multiple(true).conflicts_with_all(one));
    if one.contains(&"key") {
        command.mut_arg("key", |key| key.required_unless_present(MANY))
    } else {
        command
    }
}

/// The action of a command line that has a filter.
pub(super) fn action(verb: &str, matches: &ArgMatches) -> Option<Bulk> {
    let action = match verb {
        "cancel" if matches.get_flag("skip-cleanup") => Bulk::CancelWithoutCleanup,
        "cancel" => Bulk::Cancel,
        "redrive" if matches.get_flag("upgrade") => Bulk::RedriveUpgraded,
        "redrive" => Bulk::Redrive,
        "upgrade" => Bulk::Upgrade,
        _ => return None,
    };
    has_filter(matches).then_some(action)
}

pub(super) fn has_filter(matches: &ArgMatches) -> bool {
    matches.contains_id(MANY)
}

pub(super) fn bulk(action: &Action, matches: &ArgMatches, cli: &Cli) -> Result<ExitCode, Trouble> {
    let (args, at) = (args::parse::<BulkArgs>(matches)?, args::parse::<At>(matches)?);
    let ([verb, done], filter, mode) = match action {
        Action::Change(action) => (action.words(), action.restrict(args.filter.filter()), RepairMode::Apply),
        Action::Repair(_, mode) => {
            (["repair", "repaired"], Bulk::restrict_to_repairs(args.filter.filter()), *mode)
        }
        Action::Purge(mode) => (["purge", "purged"], only_ended(args.filter.filter()), *mode),
    };
    // An unset variable of the shell must not select all runs.
    if let Some(flag) = ["prefix", "error"]
        .into_iter()
        .find(|flag| matches.get_one::<String>(flag).is_some_and(String::is_empty))
    {
        return Err(Trouble::new(format!("`--{flag}` is empty")).hint("for all runs, write `--all`"));
    }
    let filter = filter.ok_or_else(|| Trouble::new(format!("no run with this status can be {done}")))?;
    let runtime = runtime()?;
    let find = async |client: &Client| {
        if client.has_old_tables() {
            say(format!(
                "note: this leaves out the runs in the tables of `moved_from`; to {verb} those, pass the old settings"
            ));
        }
        filter::find(client, &filter, Bulk::MAX_RUNS).await
    };
    let found = runtime.block_on(at.ask(cli, Use::Look, find))?.map_err(|error| Trouble::of(&error))?;
    let left_out = left_out_text(&found);
    let keys: Vec<_> = found.runs.into_iter().map(|run| run.key).collect();
    let example = keys.first().map(|key| format!(", such as {}", typable(key))).unwrap_or_default();
    say(format!("{} to {verb}{example}", figures::runs(keys.len())));
    say(format!("filter: {}", filter_text(&filter)));
    if let Some(left_out) = left_out {
        say(format!("note: {left_out}"));
    }

    let mut outcome = Outcome {
        action: verb,
        dry_run: mode == RepairMode::DryRun,
        matched: keys.len(),
        truncated: found.truncated,
        unreadable: found.unreadable,
        ..Outcome::default()
    };
    let is_confirmed = keys.is_empty() || args.yes || mode == RepairMode::DryRun || confirms(verb);
    if is_confirmed {
        interrupt::on_interrupt(|| say("interrupted; the same command continues with the other runs"));
        let apply = async |client: &Client| Ok(apply(action, &at.for_changes(client), &keys, &filter).await);
        (outcome.refused, outcome.repairs) = runtime
            .block_on(at.ask(cli, repair::use_of(mode), apply))?
            .map_err(|error| Trouble::of(&error))?;
        if let Action::Purge(RepairMode::Apply) = action {
            runtime.block_on(at.finish_purge(cli))?;
        }

        let repeated = outcome.repairs.iter().filter(|one| one.is_repeated).count();
        outcome.changed = keys.len() - outcome.refused.len() - repeated;
        outcome
            .repairs
            .iter()
            .find(|one| !one.is_repeated)
            .into_iter()
            .for_each(|one| say(repair::text(one).trim_end()));
        say(format!(
            "{} {}{done}{}",
            figures::runs(outcome.changed),
            if mode == RepairMode::DryRun { "would be " } else { "" },
            if found.truncated { "; repeat this for more" } else { "" }
        ));
        if found.truncated && !outcome.refused.is_empty() {
            say("note: a repetition begins with the refused runs again; `--until` passes over them");
        }
        if repeated > 0 {
            say(format!(
                "{} had this repair already; another `--why` makes it a new one",
                figures::runs(repeated)
            ));
        }
        if at.store.is_some()
            && outcome.changed > 0
            && mode == RepairMode::Apply
            && !matches!(action, Action::Change(Bulk::Cancel | Bulk::CancelWithoutCleanup) | Action::Purge(_))
        {
            say("note: if no process has the store open, `resume KEY` continues a run");
        }
    }
    if matches.get_flag("json") {
        print(&json::document(cli.definition().name, &outcome)?)?;
    }
    for Refusal { key, why } in outcome.refused.iter().take(MAX_NAMED) {
        say(format!("  {}: {}", typable(key), one_line(why)));
    }
    match outcome.refused.len() {
        _ if !is_confirmed => Err(Trouble::new(format!("no run was {done}")).hint("confirm with `--yes`")),
        0 => Ok(ExitCode::SUCCESS),
        refused => Err(Trouble::new(format!("{} could not be {done}", figures::runs(refused)))),
    }
}

/// Restricts a filter to the runs that have ended. `None` if there can be none.
fn only_ended(mut filter: Filter) -> Option<Filter> {
    if filter.conditions.is_empty() {
        filter.conditions = Condition::ALL.map(|(condition, _)| condition).to_vec();
    }
    filter.conditions.retain(|condition| !condition.is_open());
    (!filter.conditions.is_empty()).then_some(filter)
}

pub(super) fn confirms(verb: &str) -> bool {
    stdin().is_terminal() && {
        say(format!("{verb}? [y/N]"));
        stdin()
            .lines()
            .next()
            .is_some_and(|line| line.is_ok_and(|line| matches!(line.trim(), "y" | "Y" | "yes")))
    }
}

async fn apply(
    action: &Action,
    client: &Client,
    keys: &[String],
    filter: &Filter,
) -> (Vec<Refusal>, Vec<RunRepair>) {
    let mut repairs = Vec::new();
    let mut scanned_for = Vec::new();
    let (bar, mut said, mut refused) = (ProgressBar::new(keys.len() as u64), Instant::now(), Vec::new());
    let mut each = stream::iter(keys)
        .map(async |key| (key, action.apply(client, key, filter).await))
        .buffer_unordered(Bulk::AT_ONCE);
    while let Some((key, applied)) = each.next().await {
        match applied {
            Ok(Applied::Done) => {}
            Ok(Applied::Repaired(repair)) => repairs.push(*repair),
            Ok(Applied::NeedsScan) => scanned_for.push(key),
            Err(why) => refused.push(Refusal { key: key.clone(), why }),
        }
        bar.inc(1);
        if bar.is_hidden() && said.elapsed() > SAY_EVERY {
            said = Instant::now();
            say(format!("{} of {}", figures::count(bar.position()), figures::runs(keys.len())));
        }
    }

    if !scanned_for.is_empty() {
        say(format!("scanning the table once, for the rows of {}", figures::runs(scanned_for.len())));
        refused.extend(purge_together(client, &scanned_for).await);
    }
    (refused, repairs)
}

async fn purge_together(client: &Client, keys: &[&String]) -> Vec<Refusal> {
    let runs = Vec::from_iter(keys.iter().map(|key| client.run_id(key)));
    let errors = match client.purge_together(&runs).await {
        Ok(each) => Vec::from_iter(each.into_iter().map(|purged| purged.err().map(|error| chain(&error)))),
        Err(fault) => vec![Some(chain(&fault)); keys.len()],
    };

    keys.iter()
        .zip(errors)
        .filter_map(|(key, why)| Some(Refusal { key: (*key).clone(), why: why? }))
        .collect()
}
