//! The list of runs. Its URL contains the filters.

use std::time::Duration;

use axum::{
    extract::{Query, State},
    response::{IntoResponse, Redirect, Response},
};
use jointlambda_runtime::{Filter, RunList, RunSummary, client::Bulk, id::RunId};
use jointlambda_text::figures;
use maud::{Html, html};
use serde::Deserialize;

use crate::{
    header::{key, state_badge},
    time,
    web::{
        Access, App, Refusal, encoded,
        filter::Filters,
        live::{Now, news, state},
        nav, page as framed,
    },
};

/// How many runs a page has.
const MOST: usize = 100;

/// The state of the data that the browser already shows, in requests for updates.
#[derive(Deserialize)]
pub(crate) struct Shown {
    shown: Option<u64>,
}

pub(crate) async fn page(
    State(app): State<App>,
    Query(filters): Query<Filters>,
) -> Result<Response, Refusal> {
    if RunId::parse(filters.prefix.trim()).is_some()
        && let Ok(told) = app.runs.run(filters.prefix.trim()).await
    {
        return Ok(Redirect::to(&app.address("/run", &told.report.key)).into_response());
    }
    let filter = filters.filter(&app)?;
    let list = app.runs.find(&filter, MOST).await?;
    Ok(framed(&format!("{} · runs", app.runs.definition().name), &view(&app, &filters, &filter, &list))
        .into_response())
}

pub(crate) async fn live(
    State(app): State<App>,
    Query(filters): Query<Filters>,
    Query(Shown { shown }): Query<Shown>,
) -> Result<impl IntoResponse, Refusal> {
    let filter = filters.filter(&app)?;
    Ok(news(shown, move || {
        let (app, filters, filter) = (app.clone(), filters.clone(), filter.clone());
        async move {
            let list = app.runs.find(&filter, MOST).await?;
            Ok(Now { page: view(&app, &filters, &filter, &list), state: state(&list), is_last: false })
        }
    }))
}

fn view(app: &App, filters: &Filters, filter: &Filter, list: &RunList) -> Html {
    let (definition, query, may_change) =
        (app.runs.definition(), filters.query(), app.access == Access::Change);
    // On AWS and Alibaba Cloud, each update of the full list would read the whole table.
    let is_live = filters.before.is_none() && (app.runs.all_is_cheap() || filter.is_of_open_runs());
    let applies = |bulk: Bulk| {
        may_change
            && bulk.restrict(filter.clone()).is_some_and(|filter| {
                list.next.is_some() && bulk != Bulk::Upgrade
                    || list.runs.iter().any(|run| filter.matches(run))
            })
    };
    let repaired = Bulk::restrict_to_repairs(filter.clone())
        .filter(|_| may_change && definition.lock.is_some() && !query.is_empty());
    let to_repair = repaired.and_then(|filter| list.runs.iter().find(|run| filter.matches(run)));
    html! {
        @if is_live { span data-live={ (app.path("/live")) "?" (query) "&shown=" (state(list)) } hidden {} }
        (nav(app, Some(definition.name)))
        header.card.run {
            div.title {
                h1 { (definition.name) }
                @if may_change {
                    div.actions {
                        @if !app.runs.topics().is_empty() { a.button href=(app.path("/series")) { "Send to a series…" } }
                        a.button.act href=(app.path("/start")) { "Start a run…" }
                    }
                }
            }
            @if !definition.doc.is_empty() { p.note { (definition.doc) } }
        }
        section.card aria-label="Runs" {
            (filters.form(app))
            div.actions {
                @for (bulk, text) in [(Bulk::Redrive, "Redrive all…"), (Bulk::Upgrade, "Upgrade all…"), (Bulk::Cancel, "Cancel all…")] {
                    @if applies(bulk) { a.button href={ (app.path("/bulk")) "?action=" (bulk.words()[0]) "&" (query) } { (text) } }
                }
                @if let Some(run) = to_repair { a.button href={ (app.address("/repair", &run.key)) "&all=true&" (query) } { "Repair all…" } }
            }
            @if list.runs.is_empty() {
                p.none { @if list.next.is_some() { "None of the runs so far matches. Older ones may." } @else { "There are no such runs." } }
            } @else {
                div.scroll tabindex="0" role="region" aria-label="Table of runs" {
                    table.runs {
                        thead { tr { th { "run" } th { "status" } th { "started" } th.number { "took" } th { "tags and error" } } }
                        tbody { @for run in &list.runs { (line(app, run)) } }
                    }
                }
            }
            @if let Some((at, key)) = &list.next {
                nav.pages { a.button href={ (app.path("")) "?" (query) "&before=" (at) "/" (encoded(key)) } { "older ›" } }
            }
            @if !list.damaged.is_empty() {
                p.note { "These runs are damaged: " (list.damaged.join(", ")) ". The commands cancel and purge remove them." }
            }
            @if list.unreadable > list.damaged.len() {
                p.note { (figures::count((list.unreadable - list.damaged.len()) as u64)) " more cannot be read by this version." }
            }
        }
    }
}

fn line(app: &App, run: &RunSummary) -> Html {
    let took = run.ended_at.map(|at| Duration::from_millis(at.saturating_sub(run.started_at)));
    html! {
        tr {
            td.of dir="auto" { a href=(app.address("/run", &run.key)) { (key(&run.key)) } }
            td { (state_badge(&run.status, run.activity, run.waits_for)) }
            td { (time(run.started_at)) }
            td.number { (took.map(figures::duration).unwrap_or_default()) }
            td.why {
                @for tag in &run.tags { a.tag dir="auto" href={ (app.path("")) "?tag=" (encoded(tag)) } { (tag) } " " }
                @if run.is_redriven { span.tag { "redriven" } " " }
                @if run.is_of_another_version { span.tag { "another version" } " " }
                @if run.has_no_worker { span.tag { "no worker" } " " }
                @if let Some(error) = &run.error { span dir="auto" { (jointlambda_text::cut(error, 160)) } }
            }
        }
    }
}
