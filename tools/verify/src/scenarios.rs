//! One list of scenarios for every backend: embedded clouds, PostgreSQL workers, the emulators and a user's account.
//!
//! A scenario gets only the public clients, the URL and its secret. The functions share no memory with it, so their results are
//! its evidence.

mod calls;
mod conversations;
mod events;
mod operations;
mod runs;
mod url;
mod waits;

use std::{
    fmt::{Debug, Display},
    time::Duration,
};

use futures_util::{StreamExt as _, future::LocalBoxFuture, stream};
use jointlambda::Client;
use tokio::time::{Instant, sleep, timeout};

pub use self::{
    events::Events,
    runs::{Runs, retried},
    url::Url,
};
use crate::{JlVerify, JlVerifyTick, JlVerifyTrip, JlVerifyUndo, JlVerifyUpload, On};

/// The time between two sweeps on a cloud.
pub const SWEEP: Duration = Duration::from_secs(60);
/// How long a scenario may take.
const PATIENCE: Duration = Duration::from_secs(12 * 60);
/// How long it waits for one thing to happen, and how often it looks.
const WAIT: Duration = Duration::from_secs(5 * 60);
const POLL: Duration = Duration::from_secs(1);

macro_rules! scenario {
    ($page:literal, $kind:ident, $run:path, $name:literal) => {
        Scenario {
            page: $page,
            name: $name,
            kind: Kind::$kind,
            is_wide: false,
            run: |trial| Box::pin($run(trial)),
        }
    };
}

/// All scenarios.
pub const SCENARIOS: &[Scenario] = &[
    scenario!("write/workflows", OnEachCloud, calls::chain, "a loop of calls returns"),
    scenario!("write/idempotency", AtHome, calls::keys, "a key names one run"),
    scenario!("write/data", OnEachCloud, calls::large_values, "values of up to 2 MB pass through the bucket"),
    scenario!("write/data", AtHome, calls::deltas, "a large value is changed in a loop"),
    scenario!("write/errors", AtHome, calls::retries, "a call is retried until it returns"),
    scenario!("write/concurrency", OnEachCloud, calls::map, "a map of 16 branches returns").wide(),
    scenario!("write/concurrency", OnEachCloud, calls::fail_fast, "a map with `at_most` fails fast"),
    scenario!("write/concurrency", OnEachCloud, calls::race, "a call wins a race against a timer"),
    scenario!("write/concurrency", AtHome, calls::interrupt, "a cancellation interrupts a function"),
    scenario!("write/larger-projects", AtHome, calls::imported, "an imported function returns"),
    scenario!("write/short-calls", AtHome, calls::batch, "calls gather in a batch").wide(),
    scenario!("write/limits", AtHome, calls::crowd, "all calls of a busy key get their turn, one at a time"),
    scenario!("write/limits", AtHome, calls::pause, "a paused limit keeps a call waiting"),
    scenario!("write/context", OnEachCloud, calls::context, "a function gets the context of its run"),
    scenario!("write/context", ThroughUrl, url::trace, "a function gets the `traceparent` of a request"),
    scenario!("write/timers", AtHome, waits::sleeps, "the sweeper's timer ends a sleep"),
    scenario!("write/timers", AtHome, waits::precise_sleeps, "a delayed event ends a precise sleep").wide(),
    scenario!("write/timers", AtHome, waits::schedule, "a schedule starts a run"),
    scenario!(
        "write/signals",
        OnEachCloud,
        waits::signals,
        "a signal ends a wait, and a late one is refused"
    ),
    scenario!("write/children", OnEachCloud, waits::children, "a child starts and ends without a sweep")
        .wide(),
    scenario!(
        "write/larger-projects",
        OnEachCloud,
        waits::other_workflow,
        "a message reaches another workflow"
    ),
    scenario!("write/cleanup", AtHome, waits::cleanup, "a cancelled run is undone"),
    scenario!("write/signals", AtHome, conversations::replies, "a repeated message gets its first reply"),
    scenario!("write/series", AtHome, conversations::handovers, "a series counts each message once"),
    scenario!("write/series", AtHome, conversations::hold, "a held series keeps its state"),
    scenario!("write/series", ThroughUrl, url::series, "a request to a series gets its reply"),
    scenario!("write/streams", OnEachCloud, conversations::stream, "a follower shows each word once"),
    scenario!("write/streams", ThroughUrl, url::follow, "a follower continues after `Last-Event-ID`"),
    scenario!("write/streams", ThroughUrl, url::reload, "one response has all parts that are there"),
    scenario!("write/streams", ThroughUrl, url::status, "a request reads what a run shows, and cancels it"),
    scenario!(
        "run/http",
        ThroughUrl,
        url::run,
        "the HTTP API starts a run, takes its message and returns its result"
    ),
    scenario!(
        "run/events",
        AtHome,
        events::uploads,
        "the event of an upload starts one run, however often it comes"
    ),
    scenario!(
        "run/events",
        AtHome,
        events::invocations,
        "each invocation starts a run, unless its key has one"
    ),
    scenario!("run/inspect", AtHome, operations::find, "a run is found by its tag, and has a report"),
    scenario!("run/inspect", OnEachCloud, operations::redrive, "a cancelled run is redriven"),
    scenario!("run/repair", AtHome, operations::repair, "a repair fails an open call"),
    scenario!("run/repair", AtHome, operations::fork, "a fork continues from a call"),
];

/// The pages and sections of the guide that have no scenario, each with the reason.
pub const WITHOUT_SCENARIO: &[(&str, &str)] = &[
    ("write/python", "it needs an image"),
    ("write/recipes", "they combine the other features"),
    ("write/short-calls#fusion", "the deployment has no fusion, so that each call is an invocation"),
    ("write/testing", "it needs no backend"),
    ("write/transactions", "they need a database"),
    ("run/quorum", "it needs a database"),
    ("run/versions", "it needs a second build"),
];

/// A promise of a feature.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// The page of the guide that makes it.
    pub page: &'static str,
    /// What it promises.
    pub name: &'static str,
    kind: Kind,
    /// Whether it needs many executions at once, or fails if one of its invocations is delayed.
    is_wide: bool,
    run: for<'t> fn(Trial<'t>) -> LocalBoxFuture<'t, Result>,
}

impl Scenario {
    const fn wide(self) -> Self {
        Scenario { is_wide: true, ..self }
    }
}

/// How many scenarios run at once.
#[derive(Clone, Copy, Debug)]
pub struct AtOnce {
    /// Of those that need few executions.
    pub narrow: usize,
    /// Of the others, which follow them. `None` runs both kinds together.
    pub wide: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Its calls are made on each cloud in turn.
    OnEachCloud,
    AtHome,
    ThroughUrl,
}

/// A deployment of the application.
#[derive(Debug)]
pub struct Target {
    /// The client of its main workflow.
    pub main: Client<JlVerify>,
    /// That of the workflow with a schedule.
    pub ticks: Client<JlVerifyTick>,
    /// That of the workflow with a cleanup.
    pub trips: Client<JlVerifyTrip>,
    /// That of the cleanup.
    pub undos: Client<JlVerifyUndo>,
    /// That of the workflow with events.
    pub uploads: Client<JlVerifyUpload>,
    /// The function that takes those events.
    pub events: Events,
    /// Its HTTP API, if that is deployed.
    pub url: Option<Url>,
    /// Its clouds, the home first.
    pub clouds: Vec<On>,
}

/// How a scenario has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It has passed, in this time.
    Passed(Duration),
    /// It has failed, for this reason.
    Failed(String),
    /// It needs the HTTP API, which is not deployed.
    HasNoUrl,
}

/// One scenario on one cloud.
#[derive(Clone, Copy)]
struct Trial<'t> {
    target: &'t Target,
    runs: Runs<'t>,
}

/// Why a promise does not hold.
struct Broken(String);

type Result<T = ()> = std::result::Result<T, Broken>;

impl<E: Display> From<E> for Broken {
    fn from(error: E) -> Self {
        Broken(error.to_string())
    }
}

impl Target {
    /// Runs all scenarios, at most so many at once, and reports each as it ends.
    pub async fn run_all(&self, at_once: AtOnce, report: impl Fn(&Scenario, On, Verdict)) {
        let trials = SCENARIOS.iter().flat_map(|scenario| {
            let count = if scenario.kind == Kind::OnEachCloud { self.clouds.len() } else { 1 };
            self.clouds[..count].iter().map(move |&on| (scenario, on))
        });
        let run = async |(scenario, on)| report(scenario, on, self.run(scenario, on).await);

        let (later, first): (Vec<_>, Vec<_>) =
            trials.partition(|(scenario, _)| scenario.is_wide && at_once.wide.is_some());
        stream::iter(first).for_each_concurrent(at_once.narrow, run).await;
        stream::iter(later).for_each_concurrent(at_once.wide, run).await;
    }

    /// Runs all scenarios, for a test.
    ///
    /// # Panics
    /// Unless all have passed.
    pub async fn assert_all_pass(&self) {
        let others = std::cell::RefCell::new(Vec::new());
        self.run_all(AtOnce { narrow: usize::MAX, wide: None }, |scenario, on, verdict| {
            if !matches!(verdict, Verdict::Passed(_)) {
                others.borrow_mut().push(format!("{} ({on:?}): {verdict:?}", scenario.name));
            }
        })
        .await;

        let others = others.into_inner();
        assert!(others.is_empty(), "{}", others.join("\n"));
    }

    async fn run(&self, scenario: &Scenario, on: On) -> Verdict {
        if scenario.kind == Kind::ThroughUrl && self.url.is_none() {
            return Verdict::HasNoUrl;
        }

        let began = Instant::now();
        let trial = Trial { target: self, runs: Runs { client: &self.main, on } };
        match timeout(PATIENCE, (scenario.run)(trial)).await {
            Ok(Ok(())) => Verdict::Passed(began.elapsed()),
            Ok(Err(Broken(why))) => Verdict::Failed(why),
            Err(_) => Verdict::Failed(format!("it has not ended after {} minutes", PATIENCE.as_secs() / 60)),
        }
    }
}

/// Fails unless a value is the expected one.
fn same<T: PartialEq<U> + Debug, U: Debug>(what: &str, actual: T, expected: U) -> Result {
    holds(actual == expected, format_args!("{what} is {actual:?}, and not {expected:?}"))
}

fn holds(condition: bool, otherwise: impl Display) -> Result {
    if condition { Ok(()) } else { Err(otherwise.into()) }
}

/// Makes an idempotent request that has to succeed.
async fn request<T, E: Display>(request: impl AsyncFn() -> std::result::Result<T, E>) -> Result<T> {
    Ok(retried(|| request(), std::result::Result::is_err).await?)
}

/// Looks until it finds something.
async fn until<T>(what: &str, look: impl AsyncFn() -> Option<T>) -> Result<T> {
    let began = Instant::now();
    while began.elapsed() < WAIT {
        if let Some(found) = look().await {
            return Ok(found);
        }
        sleep(POLL).await;
    }
    Err(format!("waited in vain for {what}").into())
}
