//! Cancels and redrives runs: a page says what will happen, and its form does it.

use axum::{
    extract::{Form, Query, State},
    response::{Html, Redirect},
};
use jointlambda_runtime::{InstanceState, client::RunReport, definition::Definition};
use jointlambda_text::figures::count;
use maud::html;
use serde::Deserialize;

use crate::web::{Action, App, Refusal, home, page, run::Of};

/// The data of the form.
#[derive(Deserialize)]
pub(crate) struct Sent {
    key: String,
    /// The key, encoded. A browser changes line ends in the other.
    exact: Option<String>,
    form: String,
}

pub(crate) async fn confirm_cancel(app: State<App>, of: Query<Of>) -> Result<Html<String>, Refusal> {
    confirm(app, of, Action::Cancel).await
}

pub(crate) async fn confirm_redrive(app: State<App>, of: Query<Of>) -> Result<Html<String>, Refusal> {
    confirm(app, of, Action::Redrive).await
}

pub(crate) async fn cancel(app: State<App>, sent: Form<Sent>) -> Result<Redirect, Refusal> {
    act(app, sent, Action::Cancel).await
}

pub(crate) async fn redrive(app: State<App>, sent: Form<Sent>) -> Result<Redirect, Refusal> {
    act(app, sent, Action::Redrive).await
}

async fn confirm(
    State(app): State<App>,
    Query(Of { key, .. }): Query<Of>,
    action: Action,
) -> Result<Html<String>, Refusal> {
    let told = app.runs.run(&key).await?;
    let (path, verb) = match action {
        Action::Cancel => ("/cancel", "Cancel"),
        Action::Redrive => ("/redrive", "Redrive"),
    };
    let body = html! {
        (home(&app))
        section.card.confirm {
            h1 dir="auto" { (verb) " " (key) "?" }
            ul { @for line in consequences(app.runs.definition(), &told.report, action) { li { (line) } } }
            form method="post" action=(app.path(path)) {
                input type="hidden" name="key" value=(key);
                input type="hidden" name="exact" value=(super::encoded(&key));
                input type="hidden" name="form" value=(app.session.form);
                button.button.act type="submit" { (verb) " the run" }
                a.button href=(app.address("/run", &key)) { "Back" }
            }
        }
    };
    Ok(page(&format!("{verb} {key}"), &body))
}

async fn act(
    State(app): State<App>,
    Form(Sent { key, exact, form }): Form<Sent>,
    action: Action,
) -> Result<Redirect, Refusal> {
    app.session.check_form(&form)?;
    let key = exact
        .map_or(key, |exact| percent_encoding::percent_decode_str(&exact).decode_utf8_lossy().into_owned());
    app.runs.act(&key, action).await?;
    Ok(Redirect::to(&app.address("/run", &key)))
}

/// The consequences of an action, from the present state of the run's rows.
fn consequences(definition: &Definition, report: &RunReport, action: Action) -> Vec<String> {
    let calls =
        |number: usize| format!("{} {}", count(number as u64), if number == 1 { "call" } else { "calls" });
    // Fan-ins and waits are no calls.
    let is_call = |name: &str| {
        definition.nodes.iter().any(|node| node.name == name && definition.function_of(node).is_some())
    };
    let of = |is: fn(&InstanceState) -> bool| {
        report.instances.iter().filter(|one| is(&one.state) && is_call(&one.node)).count()
    };
    let is_kept = |state: &InstanceState| state.is_done();
    let is_open = |state: &InstanceState| matches!(state, InstanceState::Running | InstanceState::Late);
    let is_broken = |state: &InstanceState| {
        !state.is_done()
            && !matches!(state, InstanceState::Waiting { .. } | InstanceState::Late | InstanceState::Unseen)
    };
    let is_part = report.truncated || !report.unseen.is_empty() || !report.unknown_versions.is_empty();
    let more = is_part.then(|| "The run has more calls than were counted here.".to_owned());
    let lines = match action {
        Action::Cancel if report.is_of_another_version => {
            vec!["Nothing more of the run is started. Only its own version can redrive it.".to_owned()]
        }
        Action::Redrive if report.is_of_another_version => {
            vec!["The run continues on this version, from where it ended.".to_owned()]
        }
        Action::Cancel => vec![
            format!(
                "{} that {} open will not count any more, and nothing after them is started.",
                calls(of(is_open)),
                are(of(is_open))
            ),
            "A function that runs now runs on, and what it returns is dropped.".to_owned(),
            format!(
                "{} that {} done {} kept: the run can be redriven later.",
                calls(of(is_kept)),
                are(of(is_kept)),
                are(of(is_kept))
            ),
        ],
        Action::Redrive => vec![
            format!("{} {} made again, and what follows them.", calls(of(is_broken)), are(of(is_broken))),
            format!("{} that {} done {} kept.", calls(of(is_kept)), are(of(is_kept)), are(of(is_kept))),
            "The run keeps its key, and gets a new deadline.".to_owned(),
        ],
    };
    lines.into_iter().chain(more).collect()
}

fn are(number: usize) -> &'static str {
    if number == 1 { "is" } else { "are" }
}
