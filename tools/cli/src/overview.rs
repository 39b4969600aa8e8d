//! `overview`: how each workflow is doing.

use std::{fmt::Write as _, process::ExitCode, time::Duration};

use clap::{Args, Command};
use jointlambda_lock::Hash;
use jointlambda_runtime::{Overview, Period};
use serde::Serialize;

use crate::{
    Cli, args,
    exit::{Trouble, one_line, typable},
    figures,
    help::Details as _,
    json,
    place::At,
    print,
    summary::aligned,
    workflows::{self, Answers, Unreached},
};

#[derive(Debug, Args)]
pub(super) struct OverviewArgs {
    #[command(flatten)]
    at: At,
    /// How far to look back
    #[arg(long, value_name = "TIME", value_parser = args::span, default_value = "24h")]
    last: Duration,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Document<'d> {
    workflows: Vec<OfWorkflow>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    unreached: &'d [Unreached],
}

#[derive(Serialize)]
struct OfWorkflow {
    workflow: &'static str,
    /// The hash of this binary's definition, which the command `definition` prints in full.
    #[serde(skip)]
    hash: Hash,
    #[serde(flatten)]
    overview: Overview,
}

const DETAILS: &str = "\
The command prints the numbers of runs and failures over time, and the frequent errors. Errors that differ
only in numbers are grouped. Queues and workers are shown only on PostgreSQL.

If a cloud is down, the command shows the workflows whose home is elsewhere, and exits with 2.";

pub(super) fn command(name: &str) -> Command {
    OverviewArgs::augment_args(Command::new("overview"))
        .about("Summarise recent runs, errors, queues, workers and versions")
        .details(DETAILS)
        .after_help(format!("Example:\n  {name} overview --store runs --last 7d"))
}

pub(super) fn overview(args: &OverviewArgs, all: &[Cli]) -> Result<ExitCode, Trouble> {
    let Answers { each, unreached } =
        workflows::ask_each(&args.at, all, async |client, _| client.overview(args.last).await)?;
    let workflows = Vec::from_iter(each.into_iter().map(|(cli, overview)| {
        let definition = cli.definition();
        OfWorkflow { workflow: definition.name, hash: Hash(definition.hash), overview }
    }));

    print(&match args.json {
        true => json::document(crate::name_of(all), Document { workflows, unreached: &unreached })?,
        false => workflows.iter().map(text).collect::<Vec<_>>().join("\n"),
    })?;
    Ok(workflows::report(&unreached))
}

fn text(OfWorkflow { workflow, hash, overview }: &OfWorkflow) -> String {
    let over_time = |name: &str, of: fn(&Period) -> u64| {
        let counts = || overview.periods.iter().map(of);
        let highest = counts().max().unwrap_or(0).max(1);
        let bars: String = counts()
            .filter_map(|count| "·▁▂▃▄▅▆▇█".chars().nth((8 * count).div_ceil(highest) as usize))
            .collect();
        vec![name.to_owned(), figures::count(counts().sum()), bars]
    };
    let mut rows =
        vec![over_time("runs", |period| period.runs), over_time("failures", |period| period.failures)];
    let mut row = |name: &str, count, about| rows.push(vec![name.to_owned(), figures::count(count), about]);
    for (at, version) in overview.versions.iter().enumerate() {
        let workers = version.workers.map(|workers| format!(", workers: {workers}")).unwrap_or_default();
        let id = version.short_deployment();
        let which = match (at, version.locked_hash()) {
            (0, _) => format!("this version, {id}, definition {hash}"),
            (_, Some(other)) => format!("another version, {id}, definition {other}"),
            (_, None) => format!("another version, {id}"),
        };
        row("open", version.open_runs, which + &workers);
    }
    for queue in overview.queues.iter().flatten().filter(|queue| queue.depth > 0) {
        row(
            "queued",
            queue.depth,
            format!(
                "{}, for up to {}",
                queue.function,
                figures::duration(Duration::from_millis(queue.oldest_ms))
            ),
        );
    }
    for group in &overview.errors {
        row("error", group.runs, format!("{} (last in {})", one_line(&group.pattern), typable(&group.key)));
    }
    let mut text = format!("{workflow}\n");
    aligned(&mut text, &rows);
    text.extend(
        overview.schedule.iter().map(|schedule| format!("  schedule: {}\n", crate::schedule::line(schedule))),
    );
    text.extend(
        overview
            .limits
            .iter()
            .map(crate::limit::text)
            .flat_map(|limit| limit.lines().map(|line| format!("  {line}\n")).collect::<Vec<_>>()),
    );
    if overview.truncated {
        _ = writeln!(text, "  only the newest runs were read; a shorter `--last` covers all");
    }
    text
}
