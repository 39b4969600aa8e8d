//! The limits on the overview, with buttons that pause and resume them.

use axum::{
    extract::{Form, Query, State},
    response::Redirect,
};
use jointlambda_runtime::{
    LimitNumbers, LimitReport,
    backend::{KeyLoad, LimitChange, LimitWait},
};
use jointlambda_text::figures::count;
use maud::{Html, html};
use serde::Deserialize;

use crate::{
    now::limit_wait,
    time,
    web::{Access, App, Refusal, encoded, overview},
};

/// What a button changes. It is in the URL, because a browser would change the line ends of a key in a form.
#[derive(Deserialize)]
pub(crate) struct Of {
    name: String,
    key: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct Sent {
    form: String,
    then: Action,
}

#[derive(Clone, Copy, Deserialize)]
enum Action {
    Pause,
    Resume,
}

pub(crate) async fn change(
    State(app): State<App>,
    Query(Of { name, key }): Query<Of>,
    Form(Sent { form, then }): Form<Sent>,
) -> Result<Redirect, Refusal> {
    app.session.check_form(&form)?;
    let change = match then {
        Action::Pause => LimitChange::Pause,
        Action::Resume => LimitChange::Resume,
    };

    app.runs.change_limit(&name, key.as_deref(), change).await?;
    Ok(Redirect::to(overview::PATH))
}

pub(crate) fn table(app: &App, report: &LimitReport) -> Html {
    let is_paused = |key| report.rules.iter().any(|rule| rule.is_paused && rule.key.as_deref() == key);
    let button = |key, action| button(app, report.name, key, action);

    html! {
        table.limit aria-label={ "Limit " (report.name) } {
            tr {
                th { "limit " code { (report.name) } }
                td colspan="3" { (report.declared) @if !is_paused(None) { (button(None, Action::Pause)) } }
            }
            @for rule in &report.rules { tr {
                (subject(rule.key.as_deref()))
                td colspan="3" {
                    @if rule.numbers != LimitNumbers::default() { "set to " (rule.numbers) " " }
                    @if rule.is_paused { span.badge.failed { "paused" } (button(rule.key.as_deref(), Action::Resume)) }
                }
            } }
            @if !report.keys.is_empty() { tr { th { "key" } th.number { "running" } th.number { "waiting" } th { "since" } } }
            @for load @ KeyLoad { key, .. } in &report.keys {
                tr {
                    (subject(Some(key)))
                    td.number { (count(load.running)) }
                    td.number { (count(load.waiting)) }
                    td {
                        @if let Some(since) = load.waiting_since { (time(since)) }
                        @if !key.is_empty() && !is_paused(None) && !is_paused(Some(key)) { (button(Some(key), Action::Pause)) }
                    }
                }
                @if let Some(until) = load.paused_until {
                    tr { td colspan="4" { "An error has paused it until " (time(until)) "." (button(Some(key), Action::Resume)) } }
                }
                @if let Some(wait @ LimitWait::Rate { .. }) = &load.wait {
                    tr { td colspan="4" { "Calls wait because " (limit_wait(wait)) "." } }
                }
            }
            @if report.truncated { tr { td colspan="4" { "Other keys may be in use." } } }
        }
    }
}

fn subject(key: Option<&str>) -> Html {
    html! {
        td dir="auto" {
            @match key.filter(|key| !key.is_empty()) {
                Some(key) => code { (jointlambda_text::cut(key, 40)) },
                None => "all calls",
            }
        }
    }
}

fn button(app: &App, name: &str, key: Option<&str>, action: Action) -> Html {
    let of_key = key.map(|key| format!("&key={}", encoded(key))).unwrap_or_default();
    let verb = match action {
        Action::Pause => "Pause",
        Action::Resume => "Resume",
    };

    html! {
        @if app.access == Access::Change {
            form method="post" action={ (app.path("/limit")) "?name=" (name) (of_key) } {
                input type="hidden" name="form" value=(app.session.form);
                button.button name="then" value=(verb) aria-label={ (verb) " " (name) " " (key.unwrap_or_default()) } { (verb) }
            }
        }
    }
}
