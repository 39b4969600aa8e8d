//! `list`: shows the runs and their states.

use std::{
    collections::HashMap,
    process::ExitCode,
    time::{Duration, SystemTime},
};

use futures_util::{StreamExt as _, stream};
use jointlambda_text::{shell_word, typable};
use serde::Serialize;

use super::{
    Cli,
    args::ListArgs,
    exit::{Trouble, one_line},
    figures, json, print,
    report::Ended,
    show::{Layout, Shown},
    summary::aligned,
    workflows::{self, Answers, Unreached},
};
use jointlambda_runtime::{
    Condition,
    backend::Timestamp,
    client::{Client, RunList, RunSummary, Status, Which},
    id::RunId,
};

/// Longer keys are truncated in the table, but not in the JSON object.
const MAX_KEY: usize = 48;
/// The same for causes of failures, and for errors.
const MAX_WHY: usize = 60;
/// How many results are read at once.
const AT_ONCE: usize = 32;

/// What a list shows of runs beside their summaries.
#[derive(Default)]
struct Details {
    /// The `Err` values that they returned.
    errors: HashMap<RunId, Ended>,
    /// Their workflows, in an application.
    workflows: HashMap<RunId, &'static str>,
}

/// Lists runs.
pub(super) fn list(args: &ListArgs, all: &[Cli]) -> Result<ExitCode, Trouble> {
    let mut filter = args.filter.filter();
    filter.after.clone_from(&args.page);
    if !args.all && filter.conditions.is_empty() && filter.tags.is_empty() && filter.error.is_empty() {
        filter.conditions.push(Condition::Running);
    }
    let which = if filter.conditions == [Condition::Running] { Which::Open } else { Which::All };
    let Answers { each, unreached } = workflows::ask_each(&args.at, all, async |client, cli| {
        let list = crate::filter::find(client, &filter, args.limit).await?;
        let errors = errors_of(client, &list, cli).await;
        Ok((list, errors))
    })?;

    let (mut list, mut details) = (RunList::default(), Details::default());
    for (cli, (own, errors)) in each {
        details.errors.extend(errors);
        if cli.app.is_some() {
            details.workflows.extend(own.runs.iter().map(|run| (run.run.clone(), cli.definition().name)));
        }
        list.merge(own);
    }
    list.cut(args.limit);

    let is_empty = list.runs.is_empty() && list.unreadable == 0;
    let text = if args.json {
        json::document(super::name_of(all), Object { unreached: &unreached, ..Object::of(&list, &details)? })?
    } else if is_empty && !unreached.is_empty() {
        "the workflows that can be read have no such runs\n".to_owned()
    } else if is_empty && filter.conditions == [Condition::Failed] {
        "no such run has failed; `--status err` lists those that returned an `Err`\n".to_owned()
    } else {
        // Only a terminal has a width. A file or a pipe gets whole lines.
        let width = console::Term::stdout().size_checked().map_or(usize::MAX, |(_, columns)| columns.into());
        table(&list, &details, which, now(), width)
    };
    print(&text)?;
    Ok(workflows::report(&unreached))
}

/// Reads the `Err` values of the runs that returned one. Leaves out values that cannot be read or written as
/// JSON.
async fn errors_of(client: &Client, list: &RunList, cli: &Cli) -> HashMap<RunId, Ended> {
    let ours = list.runs.iter().filter(|run| run.status == Status::Err && !run.is_of_another_version);
    let read: Vec<_> = ours
        .map(|RunSummary { run, .. }| async move {
            match (cli.show)(&client.any_result(run).await.ok()?, Layout::Compact) {
                Ok(Shown::Error { text, json }) => Some((run.clone(), Ended::Error { text, json })),
                _ => None,
            }
        })
        .collect();
    stream::iter(read).buffer_unordered(AT_ONCE).filter_map(std::future::ready).collect().await
}

/// The value for `--page` that continues after this list, if there are more runs.
fn next_page(list: &RunList) -> Option<String> {
    let (time, key) = list.runs.last().filter(|_| list.truncated)?.position();
    Some(format!("{time}/{key}"))
}

/// The JSON object.
#[derive(Serialize)]
struct Object<'l> {
    runs: Vec<ObjectRun<'l>>,
    unreadable: usize,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    damaged: &'l [String],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    unreached: &'l [Unreached],
    truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_page: Option<String>,
}

#[derive(Serialize)]
struct ObjectRun<'l> {
    #[serde(skip_serializing_if = "Option::is_none")]
    workflow: Option<&'static str>,
    #[serde(flatten)]
    run: json::Run<'l>,
    is_of_another_version: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_no_worker: bool,
}

impl<'l> Object<'l> {
    fn of(list: &'l RunList, details: &Details) -> Result<Self, Trouble> {
        let run = |one: &'l RunSummary| {
            let run = json::Run::of(one);
            let run = match details.errors.get(&one.run) {
                Some(error) => run.ended(error)?,
                None => run,
            };
            Ok(ObjectRun {
                workflow: details.workflows.get(&one.run).copied(),
                run,
                is_of_another_version: one.is_of_another_version,
                has_no_worker: one.has_no_worker,
            })
        };
        let runs = list.runs.iter().map(run).collect::<Result<_, Trouble>>()?;
        let RunList { unreadable, truncated, .. } = *list;
        Ok(Object {
            runs,
            unreadable,
            damaged: &list.damaged,
            unreached: &[],
            truncated,
            next_page: next_page(list),
        })
    }
}

pub(super) fn now() -> Timestamp {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

fn table(list: &RunList, details: &Details, which: Which, now: Timestamp, width: usize) -> String {
    if list.runs.is_empty() && list.unreadable == 0 {
        let none = match which {
            Which::Open => "no run is open; `--all` lists those that have ended too\n",
            _ => "there are no such runs\n",
        };
        return none.to_owned();
    }
    let mut rows: Vec<_> = list.runs.iter().map(|run| cells(run, details, now)).collect();
    jointlambda_text::fit(&mut rows, width.saturating_sub("  ".len()));
    let mut text = String::new();
    aligned(&mut text, &rows);
    if list.truncated {
        let shown = figures::count(list.runs.len() as u64);
        let next =
            next_page(list).map(|page| format!(": `--page {}` shows the next page", shell_word(&page)));
        text.push_str(&format!("  … and more than these {shown}{}\n", next.unwrap_or_default()));
    }
    if !list.damaged.is_empty() {
        list.damaged.iter().for_each(|id| text.push_str(&format!("  {id}  is damaged\n")));
        text.push_str(&format!("  {}\n", crate::operate::REMOVE_DAMAGED));
    }
    text.extend(jointlambda_page::lists::unreadable_text(list).map(|line| format!("  {line}\n")));
    text
}

fn cells(run: &RunSummary, details: &Details, now: Timestamp) -> Vec<String> {
    let key = jointlambda_text::cut(&typable(&run.key), MAX_KEY).into_owned();
    let between =
        |from: Timestamp, to: Timestamp| figures::duration(Duration::from_millis(to.saturating_sub(from)));
    let mut times = format!("started {} ago", between(run.started_at, now));
    if let Some(ended_at) = run.ended_at {
        times.push_str(&format!(", took {}", between(run.started_at, ended_at)));
    }
    if run.is_of_another_version {
        times.push_str(", another version of the workflow");
    }
    let why = match (&run.status, details.errors.get(&run.run)) {
        (Status::Failed(failure), _) => failure.to_string(),
        (_, Some(Ended::Error { text, .. })) => text.clone(),
        _ if run.has_no_worker => "no worker runs its version".to_owned(),
        _ => run.error.clone().unwrap_or_default(),
    };
    let why = jointlambda_text::cut(&one_line(&why), MAX_WHY).into_owned();
    let workflow = details.workflows.get(&run.run).map(|name| (*name).to_owned());
    let status = run.activity.map_or(run.status.to_string(), |activity| {
        format!("{}: {}", run.status, activity.text(run.waits_for))
    });
    let notes: Vec<_> = [why]
        .into_iter()
        .filter(|why| !why.is_empty())
        .chain(run.tags.iter().map(|tag| typable(tag)))
        .collect();
    workflow.into_iter().chain([key, status, times, notes.join("  ")]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use jointlambda_runtime::id::RunId;

    #[test]
    fn a_list_has_a_line_for_each_run() {
        let run = |key: &str, status: Status, ended_at: Option<Timestamp>| -> RunSummary {
            let run = serde_json::json!({
                "run": RunId::derive("w", key).to_string(),
                "key": key,
                "status": status,
                "started_at": 1_000,
                "ended_at": ended_at,
                "is_of_another_version": ended_at.is_none(),
            });
            serde_json::from_value(run).unwrap()
        };
        let runs = vec![
            run("monday", Status::Returned, Some(2_500)),
            run(&"x".repeat(60), Status::Running, None),
            run("tuesday", Status::Err, Some(1_500)),
        ];
        let error = Ended::Error { text: "no page ".repeat(9), json: String::new() };
        let errors = Details { errors: [(runs[2].run.clone(), error)].into(), ..Details::default() };
        let mut list = RunList::default();
        (list.runs, list.unreadable, list.truncated) = (runs, 1, true);
        insta::assert_snapshot!(table(&list, &errors, Which::Open, 10_000, usize::MAX));
        let narrow = table(&list, &errors, Which::Open, 10_000, 60);
        assert_eq!(jointlambda_text::widest(narrow.lines().take(3)), 60, "{narrow}");
        assert!(table(&RunList::default(), &Details::default(), Which::Open, 0, 80).contains("--all"));
    }
}
