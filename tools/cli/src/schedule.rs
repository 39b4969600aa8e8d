//! `schedule`: lists, pauses, resumes and backfills schedules.

use std::{
    process::ExitCode,
    time::{Duration, SystemTime},
};

use clap::{Args, Command, ValueEnum};
use jointlambda_runtime::{Client, Overlap, ScheduleChange, ScheduleError, ScheduleReport, Tick};
use serde::Serialize;
use tokio::time::{sleep, timeout};

use crate::{
    Cli,
    exit::{Trouble, say},
    filter::instant,
    help::Details as _,
    json,
    place::{At, Use},
    print,
    run::runtime,
    summary::aligned,
};

#[derive(Debug, Args)]
pub(super) struct ScheduleArgs {
    /// What to do
    action: Action,
    #[command(flatten)]
    at: At,
    /// For `backfill`: the ticks from this time on. How long ago, as in `2d`, or a time, as in `2027-01-31`. Without an offset it is in UTC
    #[arg(long, value_name = "TIME", value_parser = instant, required_if_eq("action", "backfill"))]
    since: Option<u64>,
    /// For `backfill`: only the ticks before this time
    #[arg(long, value_name = "TIME", value_parser = instant, requires = "since")]
    until: Option<u64>,
    /// For `backfill`: also ticks that are so old that their runs are forgotten
    #[arg(long, requires = "since")]
    again: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Action {
    /// Print the times, the next tick and the last run
    List,
    /// Start no more runs
    Pause,
    /// Start runs again, from now on
    Resume,
    /// Let this version start the runs, as after a rollback
    Take,
    /// Start the past ticks that have no run
    Backfill,
}

#[derive(Serialize)]
struct Listed {
    workflow: &'static str,
    #[serde(flatten)]
    report: ScheduleReport,
}

const DETAILS: &str = "\
A pause lasts until you resume the schedule. `overview` and the web UI also show what `schedule list` prints.
If the binary has several workflows, add the workflow's name, as in `schedule pause nightly`.

If several versions are deployed, only one of them starts the scheduled runs, normally the newest. `take`
gives that job to this version.

`backfill` starts the ticks from `--since` up to but not including `--until`, and at most 10,000. Before each
start, it waits until the schedule has no open run, unless `overlap` is `allow`. For a tick older than the
`retention`, it cannot tell whether the tick has had a run, and refuses without `--again`.";

pub(super) fn command(name: &str) -> Command {
    ScheduleArgs::augment_args(Command::new("schedule"))
        .about("List, pause, resume or backfill schedules")
        .details(DETAILS)
        .after_help(format!("Examples:\n  {name} schedule list --store runs\n  {name} schedule backfill --since 2d --store runs"))
}

pub(super) fn schedule(args: &ScheduleArgs, all: &[Cli]) -> Result<ExitCode, Trouble> {
    let scheduled: Vec<_> = all.iter().filter(|cli| cli.workflow.has_schedule()).collect();
    match (scheduled.len(), args.action) {
        (0, _) => return Err(Trouble::of(&ScheduleError::NoSchedule)),
        (_, action) if action != Action::Backfill && args.since.is_some() => {
            return Err(Trouble::new("only `backfill` takes times"));
        }
        (1, _) | (_, Action::List) => {}
        _ => {
            let names: Vec<_> = scheduled.iter().map(|cli| cli.definition().name).collect();
            return Err(Trouble::new("several workflows have a schedule")
                .hint(format!("name one of {}", names.join(", "))));
        }
    }
    let (runtime, mut schedules) = (runtime()?, Vec::new());
    for cli in scheduled {
        let (workflow, to) =
            (cli.definition().name, if args.action == Action::List { Use::Look } else { Use::Change });
        let asked = args.at.ask(cli, to, async |client: &Client| {
            Ok(act(args, workflow, &args.at.for_changes(client)).await)
        });
        schedules.push(Listed {
            workflow,
            report: runtime.block_on(asked)?.map_err(|error| Trouble::of(&error))??,
        });
    }
    let mut text = String::new();
    aligned(
        &mut text,
        &schedules.iter().map(|one| vec![one.workflow.to_owned(), line(&one.report)]).collect::<Vec<_>>(),
    );
    print(&if args.json {
        json::document(crate::name_of(all), serde_json::json!({ "schedules": schedules }))?
    } else {
        text
    })?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn line(report: &ScheduleReport) -> String {
    let parts = [
        Some(report.times.clone()),
        report.is_paused.then(|| "paused".to_owned()),
        report.next.map(|next| format!("next at {}", Tick::of(next))),
        Some(report.last.as_ref().map_or_else(|| "no run yet".to_owned(), |key| format!("last run {key}"))),
        (report.dropped > 0).then(|| format!("{} skipped or missed", report.dropped)),
        report.is_of_another_version.then(|| "run by another version".to_owned()),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

async fn act(args: &ScheduleArgs, workflow: &str, client: &Client) -> Result<ScheduleReport, Trouble> {
    let change = async |change| client.change_schedule(change).await.map_err(refused);
    match args.action {
        Action::List => {}
        Action::Pause => change(ScheduleChange::Pause).await?,
        Action::Resume => change(ScheduleChange::Resume).await?,
        Action::Take => change(ScheduleChange::Take).await?,
        Action::Backfill => backfill(args, workflow, client).await?,
    }
    client.schedule().await.map_err(refused)
}

async fn backfill(args: &ScheduleArgs, workflow: &str, client: &Client) -> Result<(), Trouble> {
    // A store runs functions only in a process that stays.
    let waits =
        client.schedule().await.map_err(refused)?.overlap != Overlap::Allow && args.at.store.is_none();
    let ticks = client.ticks(args.since.unwrap_or(0), args.until.unwrap_or(u64::MAX)).map_err(refused)?;
    let first = ticks.first().ok_or_else(|| Trouble::new("the schedule has no past tick in this time"))?;
    if !args.again && SystemTime::now().duration_since(first.at).is_ok_and(|age| age > client.retention()) {
        return Err(Trouble::new(format!(
            "the tick {first} is older than the retention, so it may have had a run"
        ))
        .hint("pass `--again` to start it anyway"));
    }
    let last = ticks.last().unwrap_or(first);
    let local = client.local_time(*first).zip(client.local_time(*last));
    let local =
        local.map(|(first, last)| format!(", which is from {first} to {last} in the schedule's zone"));
    say(format!("the ticks are from {first} to {last}{}", local.unwrap_or_default()));
    for (number, &tick) in (1..).zip(&ticks) {
        if waits {
            wait_for_open_runs(workflow, client).await?;
        }
        let (key, is_new) = (tick.key(workflow), client.start_tick(tick).await.map_err(refused)?);
        say(format!("{number} of {}: {key} {}", ticks.len(), if is_new { "started" } else { "has a run" }));
    }
    Ok(())
}

/// Waits until no run of the schedule is open. Its own ticks go on meanwhile, and a run may lose its workers.
async fn wait_for_open_runs(workflow: &str, client: &Client) -> Result<(), Trouble> {
    while let Some(tick) = client.open_tick().await.map_err(refused)? {
        let key = tick.key(workflow);
        match timeout(Duration::from_secs(10), client.any_result(&client.run_id(&key))).await {
            Ok(Ok(_)) => {}
            // It has failed, or it is of another version, whose result this one cannot await.
            Ok(Err(_)) => sleep(Duration::from_millis(100)).await,
            Err(_) => say(format!("waiting for the run {key}")),
        }
    }
    Ok(())
}

fn refused(error: ScheduleError) -> Trouble {
    Trouble::of(&error)
}
