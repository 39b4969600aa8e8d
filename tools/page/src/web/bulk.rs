//! An action on all runs of a filter. One page counts them, and its form starts a job for exactly those runs. The job's
//! page shows its progress, and can stop it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::{
    extract::{Form, Query, State},
    http::StatusCode,
    response::{Html, IntoResponse, Redirect},
};
use futures_util::{StreamExt as _, future::ready, stream};
use jointlambda_runtime::{Filter, MAX_LISTED, Repair, RepairMode, client::Bulk};
use jointlambda_text::figures;
use maud::html;
use serde::Deserialize;

use crate::{
    header::{cut, key},
    web::{
        App, Change, Refusal, Refused, Runs,
        filter::Filters,
        home,
        live::{Now, news, state},
        page,
    },
};

/// How many jobs are kept, besides those that run.
const MAX_JOBS: usize = 16;
/// How many runs a page names.
const MAX_NAMED: usize = 10;

/// The jobs of a workflow, the newest last.
pub(crate) type Jobs = Mutex<Vec<Arc<Job>>>;

pub(crate) struct Job {
    number: usize,
    action: Action,
    query: String,
    filter: Filter,
    keys: Vec<String>,
    progress: Mutex<Progress>,
}

/// What a job does to each run.
pub(crate) enum Action {
    Change(Bulk),
    Repair(Repair),
}

#[derive(Debug, Default)]
struct Progress {
    phase: Phase,
    changed: usize,
    /// Keys, with reasons.
    refused: Vec<(String, String)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Phase {
    #[default]
    Counted,
    Running,
    Stopping,
    Ended,
}

#[derive(Deserialize)]
pub(crate) struct Asked {
    action: Bulk,
}

#[derive(Deserialize)]
pub(crate) struct Of {
    job: usize,
}

#[derive(Deserialize)]
pub(crate) struct Sent {
    form: String,
    phase: Phase,
}

pub(crate) async fn count(
    State(app): State<App>,
    Query(filters): Query<Filters>,
    Query(Asked { action }): Query<Asked>,
) -> Result<Html<String>, Refusal> {
    prepare(&app, &filters, Action::Change(action)).await
}

/// Counts the runs of a filter, and asks whether to start the job.
pub(crate) async fn prepare(app: &App, filters: &Filters, action: Action) -> Result<Html<String>, Refusal> {
    let (mut keys, mut next) = match &action {
        Action::Change(action) => (Vec::new(), action.restrict(filters.filter(app)?)),
        Action::Repair(_) => (Vec::new(), Bulk::restrict_to_repairs(filters.filter(app)?)),
    };
    let filter = next.clone().unwrap_or_default();
    while let Some(mut filter) = next.take().filter(|_| keys.len() < Bulk::MAX_RUNS) {
        let found = app.runs.find(&filter, MAX_LISTED).await?;
        keys.extend(found.runs.into_iter().map(|run| run.key));
        filter.after = found.next;
        next = filter.after.is_some().then_some(filter);
    }
    let mut jobs = locked(&app.jobs);
    let number = jobs.last().map_or(0, |last| last.number + 1);
    jobs.retain(|job| job.number + MAX_JOBS > number || locked(&job.progress).phase == Phase::Running);
    let job =
        Arc::new(Job { number, action, query: filters.query(), filter, keys, progress: Mutex::default() });
    jobs.push(job.clone());
    Ok(page(job.action.words()[0], &job.now(app).page))
}

pub(crate) async fn show(State(app): State<App>, Query(of): Query<Of>) -> Result<Html<String>, Refusal> {
    let job = of.find(&app)?;
    Ok(page(job.action.words()[0], &job.now(&app).page))
}

pub(crate) async fn live(State(app): State<App>, Query(of): Query<Of>) -> Result<impl IntoResponse, Refusal> {
    let job = of.find(&app)?;
    Ok(news(None, move || ready(Ok(job.now(&app)))))
}

/// Starts or stops a job.
pub(crate) async fn advance(
    State(app): State<App>,
    Query(of): Query<Of>,
    Form(Sent { form, phase }): Form<Sent>,
) -> Result<Redirect, Refusal> {
    app.session.check_form(&form)?;
    let job = of.find(&app)?;
    let mut progress = locked(&job.progress);
    if matches!((progress.phase, phase), (Phase::Counted, Phase::Running) | (Phase::Running, Phase::Stopping))
    {
        progress.phase = phase;
        if phase == Phase::Running {
            tokio::spawn(job.clone().run(app.clone()));
        }
    }
    Ok(Redirect::to(&job.url(&app, "/job")))
}

impl Action {
    fn words(&self) -> [&'static str; 2] {
        match self {
            Action::Change(action) => action.words(),
            Action::Repair(_) => ["repair", "repaired"],
        }
    }

    async fn apply(&self, runs: &dyn Runs, key: &str, filter: &Filter) -> Result<(), Refused> {
        match self {
            Action::Change(action) => runs.change(key, Change::Bulk(*action, filter.clone())).await,
            Action::Repair(repair) => {
                match runs.repair(key, repair, RepairMode::Apply, filter).await?.is_repeated {
                    true => Err(Refused::Failed(
                        "it had this repair already; another reason makes it a new one".to_owned(),
                    )),
                    false => Ok(()),
                }
            }
        }
    }
}

impl Of {
    fn find(&self, app: &App) -> Result<Arc<Job>, Refusal> {
        let found = locked(&app.jobs).iter().find(|job| job.number == self.job).cloned();
        found.ok_or_else(|| {
            Refusal(StatusCode::NOT_FOUND, "This count is too old: go back to the list.".to_owned())
        })
    }
}

impl Job {
    async fn run(self: Arc<Self>, app: App) {
        let keys =
            self.keys.clone().into_iter().take_while(|_| locked(&self.progress).phase == Phase::Running);
        let change = |key: String| {
            let (job, runs) = (self.clone(), app.runs.clone());
            // A change may block its task.
            tokio::spawn(async move {
                match job.action.apply(&*runs, &key, &job.filter).await {
                    Ok(()) => locked(&job.progress).changed += 1,
                    Err(why) => locked(&job.progress).refused.push((key, cut(&why.to_string()))),
                }
            })
        };
        stream::iter(keys).map(change).buffer_unordered(Bulk::AT_ONCE).count().await;
        locked(&self.progress).phase = Phase::Ended;
    }

    fn url(&self, app: &App, path: &str) -> String {
        format!("{}?job={}", app.path(path), self.number)
    }

    fn now(&self, app: &App) -> Now {
        let progress = locked(&self.progress);
        let state = state(&(progress.phase, progress.changed, progress.refused.len()));
        Now { page: self.view(app, &progress), state, is_last: progress.phase == Phase::Ended }
    }

    fn view(&self, app: &App, &Progress { phase, changed, ref refused }: &Progress) -> maud::Html {
        let ([verb, done], all) = (self.action.words(), self.keys.len());
        let title = format!("{}{} {}", verb[..1].to_uppercase(), &verb[1..], figures::runs(all));
        let link = |run: &str| html! { a dir="auto" href=(app.address("/run", run)) { (key(run)) } };
        html! {
            @if matches!(phase, Phase::Running | Phase::Stopping) { span data-live=(self.url(app, "/job/live")) hidden {} }
            (home(app))
            section.card.confirm {
                @if phase == Phase::Counted {
                    h1 { (title) "?" }
                    @if matches!(self.action, Action::Change(Bulk::Redrive) | Action::Repair(_)) && app.runs.definition().lock.is_some() {
                        p.note { "Runs of other versions migrate to this version." }
                    }
                    ul {
                        @for run in self.keys.iter().take(MAX_NAMED) { li { (link(run)) } }
                        @if all > MAX_NAMED { li { "and " (figures::count((all - MAX_NAMED) as u64)) " more" } }
                    }
                } @else {
                    h1 role="status" { (figures::count(changed as u64)) " of " (figures::runs(all)) " " (done) }
                    progress max=(all) value=(changed + refused.len()) {}
                    @if !refused.is_empty() { p.trouble { (figures::runs(refused.len())) " could not be " (done) "." } }
                    ul { @for (run, why) in refused.iter().take(MAX_NAMED) { li { (link(run)) ": " span dir="auto" { (why) } } } }
                }
                form method="post" action=(self.url(app, "/job")) {
                    input type="hidden" name="form" value=(app.session.form);
                    @match phase {
                        Phase::Counted if all > 0 => button.button.act name="phase" value="running" { (title) },
                        Phase::Running => button.button name="phase" value="stopping" { "Stop" },
                        Phase::Ended if (changed < all || all >= Bulk::MAX_RUNS) && matches!(self.action, Action::Change(_)) => {
                            a.button href={ (app.path("/bulk")) "?action=" (verb) "&" (self.query) } { "Repeat for the others…" }
                        }
                        _ => {}
                    }
                    a.button href={ (app.path("")) "?" (self.query) } { "Back to the list" }
                }
            }
        }
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
