//! The page of a run.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::{
    Run, body_with,
    web::{
        Access, App, Refusal, Told, base, encoded, home,
        live::{Now, news, state},
        page as framed,
        streams::{self, StreamText},
    },
};
use axum::{
    extract::{Query, State},
    response::{Html, IntoResponse},
};
use jointlambda_runtime::{ChildReport, ValuesOf, backend::Timestamp, client::Status};
use maud::html;

use serde::Deserialize;

/// The run that a request is for. A key can contain any character, so it is not part of the path.
#[derive(Deserialize)]
pub(crate) struct Of {
    pub(crate) key: String,
    /// The state of the data that the browser already shows, in requests for updates.
    #[serde(default)]
    shown: Option<u64>,
}

pub(crate) async fn page(
    State(app): State<App>,
    Query(Of { key, .. }): Query<Of>,
) -> Result<Html<String>, Refusal> {
    let told = app.runs.run(&key).await?;
    let title = format!("{key} · {}", app.runs.definition().name);
    Ok(framed(&title, &view(&app, &told, &app.runs.streams(&told.report.key).await?)))
}

pub(crate) async fn live(State(app): State<App>, Query(Of { key, shown }): Query<Of>) -> impl IntoResponse {
    news(shown, move || {
        let (app, key) = (app.clone(), key.clone());
        async move {
            let told = app.runs.run(&key).await?;
            let is_last = told.report.ended_at.is_some();
            let streams = app.runs.streams(&told.report.key).await?;
            Ok(Now {
                page: view(&app, &told, &streams),
                state: state(&(&told.report, &streams[..])),
                is_last,
            })
        }
    })
}

fn view(app: &App, told: &Told, streams: &[StreamText]) -> maud::Html {
    let settings = app.runs.bill_settings();
    let bill =
        settings.map(|settings| crate::estimated_bill(app.runs.definition(), &told.report, now(), &settings));
    let run = Run {
        definition: app.runs.definition(),
        id: &told.id,
        report: &told.report,
        error: told.error.as_deref(),
        value: told.value.as_deref(),
        bill: bill.as_ref(),
        source: told.source.as_deref(),
        now: now(),
    };
    let is_open = told.report.ended_at.is_none();
    html! {
        @if is_open { span data-live={ (app.address("/run/live", &told.report.key)) "&shown=" (state(&(&told.report, streams))) } hidden {} }
        span data-step=(app.address("/run/step", &told.report.key)) hidden {}
        (home(app))
        (body_with(&run, &actions(app, told), &streams::cards(streams)))
    }
}

/// Links to the actions that are possible for the run.
fn actions(app: &App, told: &Told) -> maud::Html {
    let report = &told.report;
    let is_running = report.status == Status::Running;
    let is_known = !report.is_of_another_version || app.runs.definition().lock.is_some();
    let can_continue = match report.status {
        Status::Running => report.has_failed_branch(),
        Status::Failed(_) | Status::Err | Status::Cancelled => {
            report.parent.is_none() && report.cleanup.as_ref().is_none_or(|cleanup| !cleanup.undoes)
        }
        _ => false,
    };
    let all = [
        ("/signal", "Answer…", is_running && report.instances.iter().any(|step| step.signals.is_some())),
        ("/send", "Send a message…", is_running && !app.runs.topics().is_empty()),
        ("/cancel", "Cancel…", is_running),
        ("/redrive", "Redrive…", is_known && can_continue),
        ("/repair", "Repair…", app.runs.definition().lock.is_some() && (can_continue || is_running)),
    ];
    // A failure of a child is the cause of its parent's, and is redriven there.
    let children = report.children.iter().filter(|child| child.run.status != Status::Returned).take(3);
    let title = |child: &ChildReport| {
        let step = report.instances.iter().rfind(|step| step.child.as_ref() == Some(&child.run.key));
        let path =
            step.map(|step| &step.path).filter(|path| !path.is_empty()).map(|path| format!("{path:?}"));
        format!("Child: {}{} {}", child.workflow, path.unwrap_or_default(), child.run.status)
    };
    let relatives = report
        .parent
        .iter()
        .map(|parent| (format!("Parent: {}", parent.workflow), &parent.workflow, &parent.key))
        .chain(
            report
                .cleans_up
                .iter()
                .map(|run| (format!("Aborted run: {}", run.workflow), &run.workflow, &run.key)),
        )
        .chain(report.cleanup.iter().filter(|cleanup| cleanup.status.is_some()).map(|cleanup| {
            (format!("Cleanup: {} {}", cleanup.workflow, cleanup.text()), &cleanup.workflow, &cleanup.key)
        }))
        .chain(children.map(|child| (title(child), &child.workflow, &child.run.key)));
    html! {
        div.actions {
            @for (title, workflow, key) in relatives.filter(|(_, workflow, _)| app.workflows.contains(&workflow.as_str())) {
                a.button href={ (base(workflow)) "/run?key=" (encoded(key)) } { (title) }
            }
            @for (path, text, _) in all.into_iter().filter(|(.., is_possible)| *is_possible && app.access == Access::Change) {
                a.button href=(app.address(path, &report.key)) { (text) }
            }
        }
    }
}

/// A step: the index of its node, and its path with dots.
#[derive(Deserialize)]
pub(crate) struct Step {
    key: String,
    node: usize,
    path: String,
}

/// The values of a step, as a part for its panel.
pub(crate) async fn step(
    State(app): State<App>,
    Query(Step { key, node, path }): Query<Step>,
) -> Html<String> {
    let node = app.runs.definition().nodes.get(node).map_or("", |node| node.name).to_owned();
    let values = app
        .runs
        .values(&key, ValuesOf::Step(node, path.split('.').filter_map(|index| index.parse().ok()).collect()))
        .await;
    let part = html! {
        @match values {
            Err(why) => p.trouble { (why) },
            Ok(None) => p.note { "To see arguments, attempts and results, start " code { "ui" } " with " code { "--show-values" } "." },
            Ok(Some(all)) => @for (at, values) in all.iter().enumerate() {
                @if at > 0 { p { strong { "After a redrive" } } }
                @for (label, kept) in values.labelled() { h3 { (label) } (crate::values::value(kept)) }
            },
        }
    };
    Html(part.into_string())
}

#[expect(clippy::disallowed_methods, reason = "the server tells the pages the time")]
pub(crate) fn now() -> Timestamp {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}
