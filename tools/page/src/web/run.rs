//! The page of a run.

use std::time::{SystemTime, UNIX_EPOCH};

use crate::{
    Run, body,
    web::{
        Access, App, Refusal, Told, home,
        live::{Now, news, state},
        page as framed,
    },
};
use axum::{
    extract::{Query, State},
    response::{Html, IntoResponse},
};
use jointlambda_runtime::{backend::Timestamp, client::Status};
use maud::{Markup, html};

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
    Ok(framed(&title, &view(&app, &told)))
}

pub(crate) async fn live(State(app): State<App>, Query(Of { key, shown }): Query<Of>) -> impl IntoResponse {
    news(shown, move || {
        let (app, key) = (app.clone(), key.clone());
        async move {
            let told = app.runs.run(&key).await?;
            let is_last = told.report.ended_at.is_some();
            Ok(Now { page: view(&app, &told), state: state(&told.report), is_last })
        }
    })
}

fn view(app: &App, told: &Told) -> Markup {
    let bill = app
        .runs
        .replicas()
        .map(|both| crate::bill_on_quorum(app.runs.definition(), &told.report, now(), both));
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
        @if is_open { span data-live={ (app.address("/run/live", &told.report.key)) "&shown=" (state(&told.report)) } hidden {} }
        (home(app))
        (body(&run, &actions(app, told)))
    }
}

/// Links to the actions that are possible for the run.
fn actions(app: &App, told: &Told) -> Markup {
    let key = &told.report.key;
    let action = match told.report.status {
        _ if app.access == Access::Look => None,
        Status::Running => Some(("/cancel", "Cancel…")),
        _ if told.report.is_of_another_version || told.report.parent.is_some() => None,
        Status::Failed(_) | Status::Err | Status::Cancelled => Some(("/redrive", "Redrive…")),
        _ => None,
    };
    html! { @if let Some((path, text)) = action { a.button href=(app.address(path, key)) { (text) } } }
}

pub(crate) fn now() -> Timestamp {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}
