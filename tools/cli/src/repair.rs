//! `repair` and `fork`, and the text of their records.

use std::{env, fmt::Write as _, process::ExitCode};

use clap::{ArgGroup, ArgMatches, Args, Command};
use jointlambda_runtime::{Client, Repair, RepairError, RepairMode, RepairRecord, RunRepair};

use crate::{
    Cli,
    args::{self, StoredRun},
    bulk,
    exit::{Trouble, one_line, say, typable},
    help::Details as _,
    json,
    operate::of_run,
    place::{At, Use},
    print, values,
};

/// How many of the effects that a fork repeats are named.
const MAX_NAMED: usize = 20;

/// The flags that both commands have.
#[derive(Debug, Args)]
#[group(skip)]
struct EditArgs {
    /// Set a variable or an argument, or a part of one, as in `ship::address.zip="10115"`; may be repeated
    #[arg(long, value_name = "NAME=JSON", value_parser = assignment)]
    set: Vec<(String, String)>,
    /// Give a call its result in place of its function, as in `charge[3]={"Ok":"ch_91"}`
    #[arg(long, value_name = "CALL=JSON", value_parser = assignment)]
    give: Vec<(String, String)>,
    /// Make an `at_most_once` call again although its outcome is unknown; may be repeated. This needs no lock file
    #[arg(long, value_name = "CALL")]
    repeat: Vec<String>,
    /// The reason, for the record. The same edits with the same reason take effect once
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    why: String,
    /// Your name, for the record; your login unless given
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
    /// Check the edits, print what they would change, and write nothing
    #[arg(long)]
    dry_run: bool,
    /// Print one JSON object, with the record
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Args)]
#[group(skip)]
struct RepairArgs {
    #[command(flatten)]
    edits: EditArgs,
    /// Fail an open call, as if it had used up its attempts
    #[arg(long, value_name = "CALL")]
    fail: Option<String>,
    /// Go back to a call or a child that has failed, and run the steps after it again; may be repeated
    #[arg(long, value_name = "STEP", conflicts_with = "fail")]
    back_to: Vec<String>,
    /// Look for the names of `--set` only at this step, such as `ship[3]` (default: the step at which the run failed)
    #[arg(long = "at", value_name = "STEP")]
    step: Option<String>,
    /// Edit this child, which has ended, and redrive the run with it
    #[arg(long, value_name = "KEY|WORKFLOW", allow_hyphen_values = true, conflicts_with = "fail")]
    child: Option<String>,
    /// Also accept a run of another version in the lock file. Use the names of this version
    #[arg(long)]
    upgrade: bool,
}

#[derive(Debug, Args)]
#[group(skip)]
pub(super) struct ForkArgs {
    /// The key or the id of the run to fork. It stays as it is
    #[arg(value_name = "KEY", allow_negative_numbers = true)]
    source: String,
    /// The call to begin with, such as `quote` or `poll[3]`. It must be outside of branches
    #[arg(long, value_name = "CALL")]
    from: String,
    /// The key of the new run
    #[arg(long = "id", value_name = "KEY", allow_hyphen_values = true)]
    new_key: String,
    #[command(flatten)]
    edits: EditArgs,
    /// Do not ask before effects are repeated
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    at: At,
}

const REPAIR_DETAILS: &str = "\
One command takes up to 16 edits, and sets values before it gives results. `--fail` allows no other edit.
While a call is running, `--set` needs `--give` for that call, and edits only that call's branch. You cannot
set a loop's list, a position in messages, or an `Answer`. The API documentation of `Repair` has the rules of
each edit.

With a filter, the command prints the edits of one run as a sample before it asks.";

const FORK_DETAILS: &str = "\
Repeating the command starts no second fork.

A fork cannot begin inside a branch or `within`, at a call where the run holds an `Answer`, or in a workflow
with compensations. Nor can it begin at a call whose large values are gone. Those values are deleted when a
run returns, migrates or is redriven.

The fork may fail at a step that starts a run under a fixed key, and the command warns of that. The API
documentation of `Client::fork` has the details.";

pub(super) fn commands(name: &str) -> [Command; 2] {
    let repair = RepairArgs::augment_args(StoredRun::augment_args(Command::new("repair")))
        .group(ArgGroup::new("edits").args(["set", "give", "fail", "back_to", "repeat"]).multiple(true).required(true))
        .about("Edit a run's variables or the result of a call, and continue the run")
        .details(REPAIR_DETAILS)
        .after_help(format!(
            "`status KEY --show-values` prints the names.\n\nExamples:\n  {name} repair monday --set 'ship::address.zip=\"10115\"' --why 'ticket 812' --dry-run --store runs\n  {name} repair --error 'unknown carrier' --set 'carrier=\"dhl\"' --why 'incident 7' --store runs"
        ));
    let fork = ForkArgs::augment_args(Command::new("fork"))
        .about("Start a new run from an earlier call of a run, which repeats effects")
        .details(FORK_DETAILS)
        .after_help(format!("Example:\n  {name} fork monday --from quote --id monday-2 --set total=1500 --why 'wrong price' --store runs"));
    [bulk::augment(repair, &["key", "id"]), fork]
}

pub(super) fn repair(matches: &ArgMatches, cli: &Cli) -> Result<ExitCode, Trouble> {
    let RepairArgs { edits, fail, back_to, step, child, upgrade } = args::parse(matches)?;
    let repair = fail.into_iter().fold(edits.repair(), Repair::fail);
    let repair = back_to.into_iter().fold(repair, Repair::back_to);
    let repair = child.into_iter().fold(step.into_iter().fold(repair, Repair::at), Repair::child);
    let (repair, mode) = (if upgrade { repair.upgrading() } else { repair }, edits.mode());
    repair.check().map_err(Trouble::new)?;
    if bulk::has_filter(matches) {
        return bulk::bulk(&bulk::Action::Repair(repair, mode), matches, cli);
    }
    let run: StoredRun = args::parse(matches)?;
    let done = of_run(&run, cli, use_of(mode), async |client, id| {
        Ok(run.at.for_changes(client).repair(id, &repair, mode).await)
    })?;
    edits.print(&done.map_err(|error| trouble(error, &run.at, run.key()))?, &run.at, cli)
}

pub(super) fn fork(
    ForkArgs { source, from, new_key, edits, yes, at }: &ForkArgs,
    cli: &Cli,
) -> Result<ExitCode, Trouble> {
    let (repair, runtime) = (edits.repair(), crate::run::runtime()?);
    let fork = |mode| {
        let fork = async |client: &Client| {
            Ok(at
                .for_changes(client)
                .fork(&client.run_named(source).await?, from, new_key, &repair, mode)
                .await)
        };
        let answer = runtime.block_on(at.ask(cli, use_of(mode), fork))?;
        answer.map_err(|error| Trouble::of(&error))?.map_err(|error| trouble(error, at, source))
    };
    let tried = fork(RepairMode::DryRun)?;
    if edits.dry_run {
        return edits.print(&tried, at, cli);
    }
    if !yes && !tried.repeats.is_empty() {
        say(text(&tried).trim_end());
        if !bulk::confirms("fork") {
            return Err(Trouble::new("the run was not forked").hint("confirm with `--yes`"));
        }
    }
    edits.print(&fork(RepairMode::Apply)?, at, cli)
}

/// Who the records name, unless a flag does.
pub(super) fn login() -> String {
    ["USER", "LOGNAME", "USERNAME"].into_iter().find_map(|name| env::var(name).ok()).unwrap_or_default()
}

impl EditArgs {
    fn repair(&self) -> Repair {
        let repair = Repair::because(&self.why).by(self.by.clone().unwrap_or_else(login));
        let repair = self.repeat.iter().fold(repair, Repair::repeat);
        let repair = self.set.iter().fold(repair, |repair, (name, json)| repair.set_json(name, json));
        self.give.iter().fold(repair, |repair, (call, json)| repair.give_json(call, json))
    }

    fn mode(&self) -> RepairMode {
        if self.dry_run { RepairMode::DryRun } else { RepairMode::Apply }
    }

    fn print(&self, done: &RunRepair, at: &At, cli: &Cli) -> Result<ExitCode, Trouble> {
        print(&if self.json { json::document(cli.definition().name, done)? } else { text(done) })?;
        if let Some(place) = at.words().filter(|_| at.store.is_some() && !self.dry_run && !done.is_repeated) {
            say(format!(
                "note: if no process has the store open, this continues the run: {} {}{place}",
                cli.command_line("resume"),
                typable(&done.key)
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// What a repair or a fork has done, or would do.
pub(super) fn text(
    RunRepair { key, record, is_repeated, next, repeats, warnings, .. }: &RunRepair,
) -> String {
    let verb = if record.source.is_some() { "started" } else { "repaired" };
    let mut text = match (is_repeated, record.is_applied) {
        (true, _) => format!("run {} was already {verb} like this, so nothing has changed\n", typable(key)),
        (_, true) => format!("run {} was {verb}\n", typable(key)),
        (_, false) => format!("run {} would be {verb}\n", typable(key)),
    };
    edits(&mut text, record);
    if !is_repeated {
        _ = writeln!(
            text,
            "  then: {}",
            if next.is_empty() { "its branch or the run ends".to_owned() } else { next.join(", ") }
        );
    }
    if !repeats.is_empty() {
        let more = repeats
            .len()
            .checked_sub(MAX_NAMED)
            .filter(|more| *more > 0)
            .map(|more| format!(" and {more} more"));
        let ids = if record.source.is_some() { ", with new call ids" } else { "" };
        let named = repeats[..repeats.len().min(MAX_NAMED)].join(", ");
        _ = writeln!(text, "  it may repeat these effects{ids}: {named}{}", more.unwrap_or_default());
    }
    text.extend(warnings.iter().map(|warning| format!("  warning: {warning}\n")));
    text
}

/// The records of a run, for `status`.
pub(super) fn records(all: &[RepairRecord]) -> String {
    let mut text = String::new();
    for record @ RepairRecord { by, at, why, is_applied, source, .. } in all {
        let what = match (source, is_applied) {
            (Some(_), _) => "forked",
            (None, true) => "repaired",
            (None, false) => "a repair without effect",
        };
        let by = if by.is_empty() { String::new() } else { format!(" by {}", one_line(by)) };
        _ = writeln!(text, "\n{what}{by} at {}: {}", jointlambda_text::time::text(*at), one_line(why));
        edits(&mut text, record);
    }
    text
}

fn edits(text: &mut String, RepairRecord { child, source, back_to, edits, .. }: &RepairRecord) {
    text.extend(
        source.iter().map(|source| format!("  from {} of the run {}\n", source.step, typable(&source.key))),
    );
    text.extend(back_to.iter().map(|step| format!("  back to {}\n", one_line(step))));
    text.extend(child.iter().map(|key| format!("  in its child {}\n", typable(key))));
    for edit in edits {
        let [before, after] = [&edit.before, &edit.after].map(|kept| kept.as_ref().map(values::line));
        let values = after
            .map(|after| format!(": {}{after}", before.map(|before| before + " -> ").unwrap_or_default()));
        _ = writeln!(text, "  {}{}", one_line(&edit.to_string()), values.unwrap_or_default());
    }
}

pub(super) fn use_of(mode: RepairMode) -> Use {
    if mode == RepairMode::DryRun { Use::Look } else { Use::Change }
}

fn trouble(error: RepairError, at: &At, key: &str) -> Trouble {
    match error {
        RepairError::NoSuchRun(_) => at.no_such_run(key),
        RepairError::Fault(_) => Trouble::of(&error).hint("repeat the command: it takes effect once"),
        error => Trouble::of(&error),
    }
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (name, json) = Repair::split_edit(text).ok_or("write a name and its JSON, such as `total=1500`")?;
    Ok((name.to_owned(), json.to_owned()))
}
