//! `limit`: lists, sets, pauses and resumes the limits of functions.

use std::{collections::BTreeMap, process::ExitCode, time::Duration};

use clap::{Args, Command, ValueEnum};
use jointlambda_runtime::{
    Client, LimitNumbers, LimitReport, RunReport, Tick,
    backend::{KeyLoad, LimitChange, LimitRule, LimitWait, Timestamp},
};
use jointlambda_text::{figures::count, shell_word, typable};

use crate::{
    Cli, args,
    doctor::{About, Finding},
    exit::Trouble,
    help::Details as _,
    json,
    place::{At, Use},
    print,
    run::runtime,
    summary::aligned,
};

#[derive(Debug, Args)]
pub(super) struct LimitArgs {
    /// What to do
    action: Action,
    /// The name of the limit. Only `list` needs none
    name: Option<String>,
    /// Only this limit key, such as a tenant's name, instead of all limit keys
    key: Option<String>,
    #[command(flatten)]
    at: At,
    /// For `set`: how many executions may run at once
    #[arg(long, value_name = "NUMBER")]
    at_once: Option<u32>,
    /// For `set`: how much attempts may cost in a period, as in `90000/1m`
    #[arg(long, value_name = "AMOUNT/TIME", value_parser = rate)]
    rate: Option<(u64, Duration)>,
    /// For `set`: how much they may cost at once after a quiet time
    #[arg(long, value_name = "AMOUNT")]
    burst: Option<u64>,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Action {
    /// Print the numbers, the rules, and the limit keys with the longest queues
    List,
    /// Replace numbers, in all versions
    Set,
    /// Go back to the numbers in the code
    Reset,
    /// Let no more calls begin
    Pause,
    /// Let calls begin again
    Resume,
}

const DETAILS: &str = "\
A limit bounds the rate or the concurrency of calls. A number for one limit key overrides a number for all
limit keys, and both override the code.

Give `reset` the same limit and limit key as you gave `set`, and give `resume` the same as you gave `pause`.
`resume` also ends a pause that `retry(after = …)` has caused. The overview of the web UI can pause and resume
a limit too.

On all backends except plain PostgreSQL, these rules apply:
- `list` cannot find the limit keys by itself, so name one. It counts the waiting call of an ended run until
  that call reaches the front of the queue.
- A change for all limit keys takes up to 40 s to apply.
- To end a pause that `retry(after = …)` has caused, give `resume` the limit key.
- At most 256 limit keys of one limit can have their own numbers or their own pause.";

pub(super) fn command(name: &str) -> Command {
    LimitArgs::augment_args(Command::new("limit"))
        .about("List, set, pause or resume the limits of functions")
        .details(DETAILS)
        .after_help(format!("Examples:\n  {name} limit list --store runs\n  {name} limit set model --rate 60000/1m --store runs"))
}

pub(super) fn limit(args: &LimitArgs, all: &[Cli]) -> Result<ExitCode, Trouble> {
    let (change, key, runtime) = (args.change()?, args.key.as_deref(), runtime()?);
    let mut limits = Vec::new();
    for (name, cli) in args.chosen(all)? {
        let asked = args.at.ask(
            cli,
            if change.is_some() { Use::Change } else { Use::Look },
            async |client: &Client| {
                Ok(async {
                    if let Some(change) = change {
                        args.at.for_changes(client).change_limit(name, key, change).await?;
                    }
                    client.limit(name, key).await
                }
                .await)
            },
        );
        limits.push(
            runtime
                .block_on(asked)?
                .map_err(|error| Trouble::of(&error))?
                .map_err(|error| Trouble::of(&error))?,
        );
    }
    print(&match args.json {
        true => json::document(crate::name_of(all), serde_json::json!({ "limits": limits }))?,
        false => limits.iter().map(text).collect(),
    })?;
    Ok(ExitCode::SUCCESS)
}

impl LimitArgs {
    fn change(&self) -> Result<Option<LimitChange>, Trouble> {
        let mut numbers = self
            .rate
            .iter()
            .fold(LimitNumbers::default(), |numbers, &(amount, period)| numbers.rate(amount, period));
        (numbers.at_once, numbers.burst) = (self.at_once, self.burst);
        match (self.action, numbers == LimitNumbers::default()) {
            (Action::Set, false) => Ok(Some(LimitChange::Set(numbers))),
            (Action::Set, true) => {
                Err(Trouble::new("`set` needs a number").hint("pass `--at-once`, `--rate` or `--burst`"))
            }
            (_, false) => Err(Trouble::new("only `set` takes numbers")),
            (Action::List, _) => Ok(None),
            (Action::Reset, _) => Ok(Some(LimitChange::Reset)),
            (Action::Pause, _) => Ok(Some(LimitChange::Pause)),
            (Action::Resume, _) => Ok(Some(LimitChange::Resume)),
        }
    }

    /// The limits that the command is about, each with a workflow that has it.
    fn chosen<'c>(&self, all: &'c [Cli]) -> Result<Vec<(&'static str, &'c Cli)>, Trouble> {
        let mut known = BTreeMap::new();
        for cli in self.at.with_runs(all).into_iter().chain(all) {
            cli.workflow.limits().iter().for_each(|limit| _ = known.entry(limit.name()).or_insert(cli));
        }
        let hint = format!("name one of {}", known.keys().copied().collect::<Vec<_>>().join(", "));
        match self.name.as_deref() {
            _ if known.is_empty() => {
                Err(Trouble::new("no function has a limit").hint("write `#[function(limit = …)]`"))
            }
            None if self.action == Action::List => Ok(known.into_iter().collect()),
            None => Err(Trouble::new("the name of the limit is missing").hint(hint)),
            Some(name) => match known.remove_entry(name) {
                Some(named) => Ok(vec![named]),
                None => Err(Trouble::new(format!("there is no limit `{}`", typable(name))).hint(hint)),
            },
        }
    }
}

/// A line for the limit, and one for each rule and key.
pub(super) fn text(report: &LimitReport) -> String {
    let subject = |key: Option<&String>| {
        key.filter(|key| !key.is_empty()).map_or("all calls".to_owned(), |key| format!("`{}`", typable(key)))
    };
    let rule = |LimitRule { key, numbers, is_paused, .. }: &LimitRule| {
        let set = (*numbers != LimitNumbers::default()).then(|| format!("set to {numbers}"));
        vec![subject(key.as_ref()), sentence([set, is_paused.then(|| "paused".to_owned())])]
    };
    let load = |KeyLoad { key, running, waiting, waiting_since, paused_until, wait, .. }: &KeyLoad| {
        let parts = [
            (*running > 0).then(|| format!("{} running", count(*running))),
            waiting_since.map(|since| format!("{} waiting since {}", count(*waiting), Tick::of(since))),
            paused_until.map(|until| format!("paused by an error until {}", Tick::of(until))),
            // The rules and the parts before have the other reasons.
            wait.filter(|wait| matches!(wait, LimitWait::Rate { .. })).as_ref().map(why),
        ];
        vec![subject(Some(key)), sentence(parts)]
    };
    let mut text = format!("limit {}: {}\n", report.name, report.declared);
    aligned(
        &mut text,
        &report.rules.iter().map(rule).chain(report.keys.iter().map(load)).collect::<Vec<_>>(),
    );
    if report.truncated {
        text.push_str(&format!("  other keys may be in use; `limit list {} KEY` shows one\n", report.name));
    }
    text
}

/// Why a limit admits no call, and until when.
pub(super) fn why(wait: &LimitWait) -> String {
    match wait.until() {
        Some(until) => format!("{wait}; the next call can begin at {}", Tick::of(until)),
        None => wait.to_string(),
    }
}

/// What `doctor` says about a limit: its pauses, and the keys whose next call cannot begin soon. It also reads the keys that some open runs
/// wait for, because only PostgreSQL can list them.
pub(super) fn findings(report: &LimitReport, open: &[RunReport], now: Timestamp) -> Vec<Finding> {
    const SOON_MS: u64 = 10_000;
    let name = report.name;

    let paused = report.rules.iter().filter(|rule| rule.is_paused);
    let paused = paused.map(|rule| (rule.key.as_deref().unwrap_or_default(), LimitWait::Paused));
    let listed = report.keys.iter().filter_map(|load| Some((&*load.key, load.wait?)));
    let awaited = open.iter().flat_map(|run| &run.instances).filter_map(|step| {
        Some((&*step.limit.as_ref().filter(|key| key.limit == name)?.key, step.limit_wait?))
    });
    let late = listed.chain(awaited).filter(|(_, wait)| wait.until() > Some(now + SOON_MS));

    let finding = |(key, wait): (&str, LimitWait)| {
        let words = if key.is_empty() { name.to_owned() } else { format!("{name} {}", shell_word(key)) };
        let todo = match wait {
            LimitWait::Rate { .. } => {
                format!("`limit set {words} --burst AMOUNT` lets more calls begin together")
            }
            _ => format!("`limit resume {words}` ends the pause"),
        };

        let of = if key.is_empty() { String::new() } else { format!(" of `{}`", typable(key)) };
        Finding::note(About::Runs, format!("the limit `{name}`{of} admits no call: {}", why(&wait)), todo)
    };
    BTreeMap::from_iter(late.chain(paused)).into_iter().map(finding).collect()
}

fn sentence<const N: usize>(parts: [Option<String>; N]) -> String {
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

fn rate(text: &str) -> Result<(u64, Duration), String> {
    let (amount, period) = text.split_once('/').ok_or("write an amount and a time, as in `90000/1m`")?;
    let amount = amount.trim().parse().map_err(|_| "the amount is a whole number, as in `90000/1m`")?;
    // People write `10/s`.
    let one = if period.starts_with(char::is_alphabetic) { "1" } else { "" };
    Ok((amount, args::span(&format!("{one}{period}"))?))
}
