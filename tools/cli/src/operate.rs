//! `status`, `result`, `cancel` and `purge`: show a run, or end it.

use std::{
    convert::Infallible,
    future,
    io::{self, IsTerminal as _},
    process::ExitCode,
    time::{Duration, UNIX_EPOCH},
};

use super::{
    Cli,
    args::{ResultArgs, StatusArgs, StoredRun},
    exit::{Trouble, chain, one_line, say},
    figures, hints, json,
    place::Use,
    print,
    report::Ended,
    run::runtime,
    send,
    show::{Layout, Shown},
    signal, stalls,
    summary::aligned,
    tree,
};
use clap::ArgMatches;
use jointlambda_runtime::CleanupState;
use jointlambda_runtime::{
    InstanceReport, InstanceState, ValuesOf, WaitsFor,
    backend::Timestamp,
    client::{Client, PurgeError, RepairMode, RunError, RunReport, Status},
    definition::Definition,
    id::RunId,
};
use jointlambda_text::typable;

/// The end of the year 9999: the latest time that RFC 3339 can write.
const LAST_MS: Timestamp = 253_402_300_799_999;

/// Prints the state of a run.
pub(super) fn status(args: &StatusArgs, cli: &Cli) -> Result<ExitCode, Trouble> {
    let values =
        args.step.clone().unwrap_or(if args.show_values { ValuesOf::Steps } else { ValuesOf::Nothing });
    let told = Told::by(&args.run, cli, async |client, run| client.inspect(run, values.clone()).await)?;
    let json = args.json.then(|| told.json(cli.definition().name)).transpose()?;
    let told = told.with_history();
    if args.step.is_some() && told.report.instances.iter().all(|step| step.values.is_none()) {
        return Err(Trouble::new("the run has no such step with values")
            .hint("`status` without `--step` lists the steps"));
    }
    let values = crate::values::text(&told.report) + &crate::repair::records(&told.report.repairs);
    let waits = signal::waits(cli, &told.report, &args.run.at).unwrap_or_default()
        + &send::waits(cli, &told.report, &args.run.at).unwrap_or_default();
    let text = if let Some(json) = json {
        json
    } else if told.report.is_of_another_version && told.report.instances.is_empty() {
        other_version(&told) + &values
    } else {
        let parent =
            told.report.parent.as_ref().map(|parent| format!("a child of {parent}\n")).unwrap_or_default();
        format!(
            "{}{values}\n{parent}trace id {}\n{waits}",
            table(&told.report, told.error()),
            told.report.trace_id
        )
    };
    print(&text)?;
    Ok(ExitCode::SUCCESS)
}

/// The status of a run whose steps this version cannot read.
fn other_version(told: &Told) -> String {
    let time = |ms: Timestamp| {
        humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(ms.min(LAST_MS)))
    };
    let RunReport { started_at, deadline, .. } = told.report;
    format!(
        "{}started {}, deadline {}\nit belongs to another version of the workflow, whose CLI shows its steps\n",
        headline(&told.report, told.error()),
        time(started_at),
        time(deadline)
    )
}

/// Prints what a run returned, and exits as `run` does.
pub(super) fn result(args: &ResultArgs, cli: &Cli) -> Result<ExitCode, Trouble> {
    let told = of_run(&args.run, cli, Use::Look, async |client, run| {
        let summary = client.summary(run).await?;
        Ok(match summary.status {
            Status::Running | Status::Cancelling => None,
            _ => Some((summary, client.any_result(run).await)),
        })
    })?;
    let Some((summary, result)) = told else {
        return Err(Trouble::new(format!("run {} has not ended", typable(args.run.key())))
            .hint("`status` says what it waits for; `resume` continues it"));
    };
    let layout = if args.json { Layout::Compact } else { Layout::Pretty };
    let ended = match result {
        Ok(outcome) => match (cli.show)(&outcome, layout)? {
            Shown::Value(json) => Ended::Value(json),
            Shown::Error { text, json } => Ended::Error { text, json },
        },
        Err(RunError::Failed(failure)) => Ended::Failed(failure),
        Err(RunError::Cancelled) => Ended::Cancelled,
        Err(error) => return Err(Trouble::of(&error)),
    };
    if args.json {
        print(&json::document(cli.definition().name, json::Run::of(&summary).ended(&ended)?)?)?;
    } else if let Ended::Value(json) = &ended {
        print(&format!("{json}\n"))?;
    }

    let Some(trouble) = ended.trouble() else { return Ok(ExitCode::SUCCESS) };
    if !matches!(ended, Ended::Cancelled) {
        return Err(trouble);
    }
    let hint = async |client: &Client, run: &RunId| Ok(hints::after_cancellation(client, run).await);
    Err(trouble.hint(of_run(&args.run, cli, Use::Look, hint)?))
}

/// Cancels a run, and prints how it ended.
pub(super) fn cancel(run: &StoredRun, matches: &ArgMatches, cli: &Cli) -> Result<ExitCode, Trouble> {
    let [is_json, skips_cleanup] = ["json", "skip-cleanup"].map(|flag| matches.get_flag(flag));
    let name = run.key();
    let (status, open_children, cleanup) = of_run(run, cli, Use::Change, async |client, run| {
        // The children of a run that has failed keep running.
        let open_children = async {
            Ok(match client.status(run).await? {
                Status::Failed(_) => {
                    client.inspect(run, ValuesOf::Nothing).await?.with_history().open_descendants()
                }
                _ => 0,
            })
        };
        let open_children = unless_damaged(open_children.await)?.unwrap_or(0);
        let cancel = async |run: &RunId| {
            let cancelled = async {
                if skips_cleanup {
                    client.cancel_without_cleanup(run).await
                } else {
                    client.cancel(run).await
                }
            };
            tokio::select! {
                status = cancelled => status,
                never = explain_long_cancel() => match never {},
            }
        };
        let status = match cancel(run).await? {
            // The name may be that of a series, whose run has just handed over.
            Status::Returned => cancel(&client.run_named(name).await?).await?,
            status => status,
        };
        let cleanup = match cli.workflow.cleanup() {
            Some(_) => {
                unless_damaged(client.inspect(run, ValuesOf::Nothing).await)?.and_then(|run| run.cleanup)
            }
            None => None,
        };
        Ok((status, open_children, cleanup))
    })?;
    if is_json {
        let read = async |client: &Client, id: &RunId| {
            Ok((id.to_string(), unless_damaged(client.summary(id).await)?))
        };
        print(&match of_run(run, cli, Use::Look, read)? {
            (_, Some(summary)) => json::document(cli.definition().name, json::Run::of(&summary))?,
            (id, None) => {
                let known = serde_json::json!({ "run": id, "key": run.key(), "status": status.name(), "damaged": true });
                json::document(cli.definition().name, known)?
            }
        })?;
    }
    let key = typable(run.key());
    match status {
        Status::Cancelled => {
            say(format!("run {key} was cancelled"));
            cleanup.iter().map(tree::cleanup_line).for_each(say);
            if run.at.store.is_some() && cleanup.is_some_and(|cleanup| cleanup.state == CleanupState::Waiting)
            {
                say("note: unless a process has the store open, `resume` runs the cleanup");
            }
            Ok(ExitCode::SUCCESS)
        }
        Status::Cancelling => {
            Err(Trouble::new(format!("run {key} is being cancelled, and has not stopped yet"))
                .hint("a sweep of the run's own version stops it; its deadline does at the latest"))
        }
        ended @ (Status::Failed(_) | Status::Err)
            if crate::children::names_a_cleanup_run("cancel", matches) =>
        {
            say(format!("run {key} {ended}; it is abandoned, and `doctor` no longer reports it"));
            Ok(ExitCode::SUCCESS)
        }
        ended if skips_cleanup && cleanup.is_some() => {
            say(format!("run {key} {ended}; its cleanup was skipped"));
            Ok(ExitCode::SUCCESS)
        }
        ended if open_children > 0 => {
            say(format!("run {key} {ended}; cancelled its open children: {}", figures::runs(open_children)));
            Ok(ExitCode::SUCCESS)
        }
        ended => Err(Trouble::new(format!("run {key} {ended}: it is too late to cancel it"))),
    }
}

/// Only the sweep of its own version can stop some runs, and a cancellation waits for that sweep.
async fn explain_long_cancel() -> Infallible {
    tokio::time::sleep(Duration::from_secs(5)).await;
    if io::stderr().is_terminal() {
        say(
            "note: waiting for the run to stop; the run of another version stops at that version's next sweep",
        );
    }
    future::pending().await
}

/// `None` if the run is damaged.
fn unless_damaged<T>(read: Result<T, RunError>) -> Result<Option<T>, RunError> {
    match read {
        Err(RunError::Fault(fault)) if fault.is_damage() => Ok(None),
        read => read.map(Some),
    }
}

/// Removes the data of a run.
pub(super) fn purge(run: &StoredRun, mode: RepairMode, cli: &Cli) -> Result<ExitCode, Trouble> {
    let is_dry_run = mode == RepairMode::DryRun;
    let purged = of_run(run, cli, crate::repair::use_of(mode), async |client, run| {
        match if is_dry_run { client.check_purge(run).await } else { client.purge(run).await } {
            Err(PurgeError::NoSuchRun(run)) => Err(RunError::NoSuchRun(run)),
            purged => Ok(purged),
        }
    });

    // A repeated command finds no run, but may still have to rewrite the store's file.
    if !is_dry_run {
        runtime()?.block_on(run.at.finish_purge(cli))?;
    }

    purged?.map_err(|error| match error {
        PurgeError::TooEarly { .. } if run.at.store.is_some() => Trouble::new(why_not_purged(&error))
            .hint("or as soon as the process that has the store open has ended: its invocations end with it"),
        error => Trouble::new(why_not_purged(&error)),
    })?;

    let is_left = if is_dry_run { "would be left" } else { "is left" };
    say(format!("nothing {is_left} of run {}", typable(run.key())));
    Ok(ExitCode::SUCCESS)
}

/// The message of a refused purge. The error's own message counts a wait of a day in minutes.
pub(super) fn why_not_purged(error: &PurgeError) -> String {
    match error {
        PurgeError::TooEarly { minutes } => format!(
            "the last events of the run may still be delivered: purge it in {}",
            figures::duration(Duration::from_mins(*minutes))
        ),
        _ => chain(error),
    }
}

/// What to do about a damaged run.
pub(super) const REMOVE_DAMAGED: &str =
    "to remove a damaged run, `cancel` it if it is open and then `purge` it, by its key or its id";

/// Asks a client about one run.
pub(super) fn of_run<T>(
    run: &StoredRun,
    cli: &Cli,
    to: Use,
    ask: impl AsyncFn(&Client, &RunId) -> Result<T, RunError>,
) -> Result<T, Trouble> {
    let ask = async |client: &Client| ask(client, &client.run_named(run.key()).await?).await;
    let answer = runtime()?.block_on(run.at.ask(cli, to, ask))?;
    answer.map_err(|error| match error {
        RunError::NoSuchRun(_) => run.at.no_such_run(run.key()),
        RunError::Fault(ref fault) if fault.is_damage() => Trouble::of(&error).hint(REMOVE_DAMAGED),
        error => Trouble::of(&error),
    })
}

/// Formats a time as the time since the start of its run.
fn after(report: &RunReport) -> impl Fn(Timestamp) -> String {
    // Tables count in whole milliseconds.
    |at| match at.saturating_sub(report.started_at) {
        0 => "under 1 ms".to_owned(),
        ms => figures::duration(Duration::from_millis(ms)),
    }
}

/// A run, as its rows describe it.
pub(super) struct Told {
    pub(super) run: RunId,
    pub(super) report: RunReport,
    pub(super) drawn: &'static Definition,
    /// The `Err` value that it returned.
    ended: Option<Ended>,
}

impl Told {
    pub(super) fn of(run: &StoredRun, cli: &Cli) -> Result<Self, Trouble> {
        Told::by(run, cli, async |client, run| client.report(run).await)
    }

    fn by(
        run: &StoredRun,
        cli: &Cli,
        report: impl AsyncFn(&Client, &RunId) -> Result<RunReport, RunError>,
    ) -> Result<Self, Trouble> {
        let (run, report, outcome, drawn) = of_run(run, cli, Use::Look, async |client, run| {
            let report = report(client, run).await?;
            let outcome = if report.status == Status::Err { client.any_result(run).await.ok() } else { None };
            Ok((run.clone(), report, outcome, client.drawn()))
        })?;
        let ended = match outcome.map(|outcome| (cli.show)(&outcome, Layout::Compact)) {
            Some(Ok(Shown::Error { text, json })) => Some(Ended::Error { text, json }),
            // A value that cannot be written as JSON is not shown.
            _ => None,
        };
        Ok(Told { run, report, ended, drawn })
    }

    pub(super) fn with_history(self) -> Self {
        Told { report: self.report.with_history(), ..self }
    }

    /// The text of its `Err` value.
    pub(super) fn error(&self) -> Option<&str> {
        self.ended.as_ref()?.error()
    }

    pub(super) fn json(&self, workflow: &str) -> Result<String, Trouble> {
        json::document(workflow, json::Instances::of(&self.run, &self.report, self.ended.as_ref())?)
    }
}

/// The state of the run. If it has failed, a second line says why.
pub(super) fn headline(report: &RunReport, error: Option<&str>) -> String {
    let after = after(report);
    let mut text = format!("run {} {}", typable(&report.key), report.status);
    text.extend(report.activity.map(|activity| format!(": {}", activity.text(report.waits_for))));
    if report.has_no_worker {
        text.push_str("; no worker runs its version");
    }
    if let Some(ended_at) = report.ended_at {
        text.push_str(&format!(", {} after its start", after(ended_at)));
    }
    if report.is_of_another_version {
        text.push_str(&format!("; its version is {}", report.version_id));
    }
    if report.moves > 0 {
        text.push_str("; it has migrated from another version");
    }
    if report.redrives > 0 {
        let times = if report.redrives == 1 { "time" } else { "times" };
        text.push_str(&format!("; it was redriven {} {times}", report.redrives));
    }
    text.push('\n');
    if let Status::Failed(failure) = &report.status {
        text.push_str(&format!("{}\n", one_line(&failure.to_string())));
    }
    if let Some(error) = error {
        text.push_str(&format!("{}\n", one_line(error)));
    }
    text.extend(report.tags.iter().map(|tag| format!("tag {}\n", typable(tag))));
    text.extend(
        report
            .context
            .iter()
            .map(|(name, value)| format!("context {}\n", typable(&format!("{name}={value}")))),
    );
    text.extend(report.cleanup.as_ref().map(|cleanup| tree::cleanup_line(cleanup) + "\n"));
    text.extend(report.cleans_up.as_ref().map(|run| format!("it cleans up after {run}\n")));
    for version in &report.unknown_versions {
        text.push_str(&format!(
            "its steps on {version} are left out, because this binary does not know that definition\n"
        ));
    }
    for unseen in &report.unseen {
        let why = one_line(&unseen.why);
        text.push_str(&format!("{} cannot be read, and what is there is left out: {why}\n", unseen.cloud));
    }
    text.push('\n');
    text
}

/// If a run has more instances than this, those that succeeded without incident are only counted.
const MAX_LINES: usize = 100;

/// A line for the run, and one for each instance. Times are relative to the start.
pub(super) fn table(report: &RunReport, error: Option<&str>) -> String {
    let (mut text, after) = (headline(report, error) + &tree::state(report), after(report));
    let is_wide = report.instances.len() > MAX_LINES;
    let is_done = |one: &InstanceReport| one.state.is_done();
    let shown = report.instances.iter().filter(|one| !is_wide || !is_done(one)).take(MAX_LINES);
    let mut rows: Vec<_> = shown.map(|instance| cells(instance, report, &after)).collect();
    if rows.iter().all(|row| row[PATH].is_empty()) {
        rows.iter_mut().for_each(|row| drop(row.remove(PATH)));
    }
    aligned(&mut text, &rows);
    if is_wide {
        let mut counts: Vec<(&str, u64, u64)> = Vec::new();
        for one in &report.instances {
            if counts.iter().all(|(node, ..)| *node != one.node) {
                counts.push((&one.node, 0, 0));
            }
            let count = counts.iter_mut().find(|(node, ..)| *node == one.node).expect("it was added");
            (count.1, count.2) = (count.1 + u64::from(is_done(one)), count.2 + 1);
        }
        for (node, done, all) in counts {
            text.push_str(&format!("  {node}: {} of {} done\n", figures::count(done), figures::count(all)));
        }
    }
    if report.truncated {
        text.push_str(&format!(
            "  … and more than these {}\n",
            figures::count(report.instances.len() as u64)
        ));
    }

    for (at, (step, stall)) in stalls::of(report).enumerate() {
        let gap = if at == 0 { "\n" } else { "" };
        text.push_str(&format!(
            "{gap}{}, last seen {} after the start\n",
            stalls::line(step, stall),
            after(stall.at)
        ));
    }
    text + &tree::children(report, |child| table(&child.run, None))
}

/// Notable facts about how a call got its outcome.
pub(super) fn how_committed(delivery: u32, ran: u32, is_err: bool) -> Vec<String> {
    let delivery = (delivery > 1).then(|| format!("delivery {delivery}"));
    let attempts = (ran > 1).then(|| format!("{ran} attempts"));
    let outcome = is_err.then(|| "an `Err`".to_owned());
    delivery.into_iter().chain(attempts).chain(outcome).collect()
}

/// Says which call an instance belongs to, if several calls ran as one instance.
pub(super) fn part_of(instance: &InstanceReport) -> Option<String> {
    instance.part_of.as_ref().map(|first| format!("a part of `{first}`"))
}

/// The column with branch indexes and loop counters.
const PATH: usize = 1;

fn cells(instance: &InstanceReport, run: &RunReport, after: &impl Fn(Timestamp) -> String) -> Vec<String> {
    let path = if instance.path.is_empty() { String::new() } else { format!("{:?}", instance.path) };
    let state = match &instance.state {
        InstanceState::Running | InstanceState::Waiting { .. } if run.ended_at.is_some() => {
            "unfinished".to_owned()
        }
        InstanceState::Running if let Some(awaited) = &instance.limit => {
            let key = if awaited.key.is_empty() {
                String::new()
            } else {
                format!(" of `{}`", typable(&awaited.key))
            };
            let why = instance.limit_wait.map(|wait| format!(": {}", crate::limit::why(&wait)));
            let since = after(instance.since);
            format!(
                "sent after {since}, waits for the limit {}{key}{}",
                awaited.limit,
                why.unwrap_or_default()
            )
        }
        InstanceState::Running if instance.waits_for_python => {
            format!("sent after {}, waits for a Python process", after(instance.since))
        }
        InstanceState::Running if let Some(until) = instance.gathers_until => {
            format!(
                "sent after {}, its batch gathers until {} after the start at most",
                after(instance.since),
                after(until)
            )
        }
        InstanceState::Running if let Some(at) = instance.retry_at => {
            format!("sent after {}, retried {} after the start", after(instance.since), after(at))
        }
        InstanceState::Waiting { arrived, of, until } => {
            let [arrived, all] = [arrived, of].map(|count| figures::count((*count).into()));
            let until =
                until.map(|until| format!(" until {} after the start", after(until))).unwrap_or_default();
            match instance.waits_for {
                Some(WaitsFor::Time) => format!("sleeps{until}"),
                Some(WaitsFor::Signal) if *of > 1 => {
                    format!("waits for signals{until}: {arrived} of {all} have come")
                }
                Some(what) => format!("waits for {what}{until}"),
                None => format!("waits for its branches: {arrived} of {all} have ended"),
            }
        }
        InstanceState::Late if instance.has_lost() => "ended: another branch was first".to_owned(),
        InstanceState::Committed { at, .. } if instance.child_has_failed => {
            format!("ended after {}: the child has failed, or returned an `Err`", after(*at))
        }
        InstanceState::Committed { at, .. } if instance.is_write => format!("stored after {}", after(*at)),
        InstanceState::Committed { at, .. } if instance.waits_for.is_some() => {
            format!("ended after {}", after(*at))
        }
        InstanceState::Running if !instance.stalls.is_empty() => {
            format!("sent after {}, and stalled", after(instance.since))
        }
        InstanceState::Running => format!("sent after {}, and still open", after(instance.since)),
        InstanceState::Late => format!("sent after {}, and nothing waits for it", after(instance.since)),
        InstanceState::Unseen => format!("sent after {}, and not seen since", after(instance.since)),
        InstanceState::Committed { at, on, attempt, ran, is_err, .. } => {
            let on = instance.place.as_ref().unwrap_or(on);
            let committed = format!("committed after {} on {on}", after(*at));
            let how = how_committed(*attempt, *ran, *is_err);
            [vec![committed], how, part_of(instance).into_iter().collect()].concat().join(", ")
        }
        InstanceState::Failed { at, failure, .. } if failure.panic_after().is_some() => {
            format!("returned after {}, but the workflow's code after it panicked", after(*at))
        }
        InstanceState::Failed { at, on, failure } => {
            let attempts = if failure.attempts == 1 { "attempt" } else { "attempts" };
            let (on, cause) = (instance.place.as_ref().unwrap_or(on), one_line(&failure.cause));
            format!("failed after {} on {on}, {} {attempts}: {cause}", after(*at), failure.attempts)
        }
        InstanceState::Cancelled { at } => format!("cancelled after {}", after(*at)),
        _ => "in a state that this version does not know".to_owned(),
    };
    let with = instance.with.as_ref().map(|with| format!(", with {with}")).unwrap_or_default();
    let is_earlier = |hash: &&String| **hash != run.version_name;
    let version =
        instance.definition.as_ref().filter(is_earlier).map(|hash| format!(", in definition {hash}"));
    // A stall has a line of its own.
    let error = instance.last_error.as_ref().filter(|_| instance.stalls.is_empty());
    let error = error.map(|error| format!("; last error: {}", one_line(error))).unwrap_or_default();
    vec![instance.name().to_owned(), path, state + &with + &version.unwrap_or_default() + &error]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{self, committed, instance};
    use jointlambda_runtime::envelope::Failure;

    #[test]
    fn a_long_wait_for_a_purge_is_given_in_hours() {
        let why = why_not_purged(&PurgeError::TooEarly { minutes: 1_432 });
        assert!(why.ends_with("purge it in 23 h 52 min"), "{why}");
    }

    #[test]
    fn of_a_wide_run_only_what_is_not_done_has_a_line() {
        let done = committed("AWS", 1_012, 1);
        let state = |index| if index == 7 { &InstanceState::Running } else { &done };
        let instances: Vec<_> =
            (0..1_500).map(|index| instance("b", &[index], 1_012, state(index))).collect();
        let text = table(&samples::report(&Status::Running, None, &instances), None);
        assert!(
            text.ends_with("\n\n  b  [7]  sent after 12 ms, and still open\n  b: 1,499 of 1,500 done\n"),
            "{text}"
        );
    }

    #[test]
    fn a_report_has_a_line_for_each_instance() {
        let failure = Failure::new("b", vec![1], "no\nluck".to_owned(), 3);
        let on = || "ALI".to_owned();
        let waits = |arrived, of, until| InstanceState::Waiting { arrived, of, until };
        let refused =
            InstanceState::Committed { at: 1_020, on: on(), took_ms: 3, attempt: 2, ran: 3, is_err: true };
        let failed = InstanceState::Failed { at: 3_000, on: on(), failure: failure.clone() };
        let mut part = instance("a#2", &[], 1_012, &committed("AWS", 1_013, 1));
        part["part_of"] = "a".into();
        let wait = |name, what: &str, state| {
            let mut wait = instance(name, &[], 1_012, &state);
            wait["waits_for"] = what.into();
            wait
        };
        let instances = [
            instance("a", &[], 1_012, &committed("AWS", 1_012, 1)),
            part,
            instance("b", &[0], 1_012, &refused),
            instance("b", &[1], 1_012, &failed),
            instance("b", &[2], 1_012, &InstanceState::Running),
            instance("map", &[], 1_012, &waits(2, 3_000, None)),
            wait("callback", "signal", waits(0, 1, Some(10_801_000))),
            wait("sleep", "time", waits(0, 0, Some(61_000))),
            wait("sleep#2", "time", InstanceState::Late),
        ];
        let mut report = samples::report(&Status::Failed(failure), None, &instances);
        (report.redrives, report.truncated) = (1, true);
        let expected = "\
run k has failed; it was redriven 1 time
b[1] failed after 3 attempts: no luck

  a              committed after 12 ms on AWS
  a#2            committed after 13 ms on AWS, a part of `a`
  b         [0]  committed after 20 ms on ALI, delivery 2, 3 attempts, an `Err`
  b         [1]  failed after 2.00 s on ALI, 3 attempts: no luck
  b         [2]  sent after 12 ms, and still open
  map            waits for its branches: 2 of 3,000 have ended
  callback       waits for a signal until 3 h 0 min after the start
  sleep          sleeps until 1 min 0 s after the start
  sleep#2        ended: another branch was first
  … and more than these 9
";
        assert_eq!(table(&report, None), expected);
        report.ended_at = Some(3_500);
        assert!(table(&report, None).contains("\n  map            unfinished\n"));
    }
}
