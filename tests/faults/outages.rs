//! Outages, for a while or for good. Either a cloud's functions go down at any invocation that a run makes,
//! or tables go down at any request.

use std::{
    borrow::Cow,
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda_runtime::backend::{Backend, Invoked, StoreError};
use jointlambda_testing::harness::Parts;
use jointlambda_testkit::{
    fault::Operation,
    layer::{self, Event, Layer},
};
use jointlambda_trials::{
    plain::Plain,
    search::{Incident, Search, Stricken},
    trial::Runs,
};
use tokio::time::Instant;

use crate::{
    cancelling::shapes::race::Race,
    keys_used_again::frozen::{GONE, Reuse, Twice},
    many_faults::{chain::Chain, fan::Fan, turns::Turns},
    redriving::shapes,
    redundancy::{saw_two, three::Three},
};

/// An outage that begins at the `from`-th request.
#[derive(Clone)]
struct Span {
    from: u64,
    lasts: Option<Duration>,
    requests: Arc<AtomicU64>,
    since: Arc<std::sync::OnceLock<Instant>>,
}

impl Span {
    fn new(from: u64, lasts: Option<Duration>) -> Self {
        Span { from, lasts, requests: Arc::default(), since: Arc::default() }
    }

    fn describe(&self) -> String {
        self.lasts.map_or("ForGood".to_owned(), |lasts| format!("For{lasts:?}"))
    }

    /// Whether the outage has begun.
    fn has_begun(&self) -> bool {
        self.requests.load(Relaxed) > self.from
    }

    /// Counts a request. Returns whether the outage hits it.
    fn is_now(&self) -> bool {
        if self.requests.fetch_add(1, Relaxed) < self.from {
            return false;
        }
        let since = self.since.get_or_init(Instant::now);
        self.lasts.is_none_or(|lasts| since.elapsed() < lasts)
    }
}

/// The functions of one cloud refuse events, from some invocation on. Invocations on all clouds count.
#[derive(Clone)]
struct Outage {
    cloud: usize,
    span: Span,
}

impl Incident for Outage {
    fn name(&self) -> String {
        format!("functions{}:Down{}", self.cloud, self.span.describe())
    }

    fn at(&self, point: u64) -> Box<dyn Stricken> {
        Box::new(Outage { span: Span::new(point, self.span.lasts), ..self.clone() })
    }
}

impl Stricken for Outage {
    fn has_happened(&self) -> bool {
        self.span.has_begun()
    }
}

impl Parts for Outage {
    fn backends(&self, _cloud: usize, sound: Vec<Backend>) -> Vec<Backend> {
        layer::over_all(sound, |cloud| Down { outage: self.clone(), is_it: cloud == self.cloud })
    }

    fn may_lose_events(&self) -> bool {
        // In a long outage platforms give up on events, but the sweeper does not.
        true
    }
}

struct Down {
    outage: Outage,
    is_it: bool,
}

impl Layer for Down {
    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        if self.outage.span.is_now() && self.is_it {
            return Invoked::Unavailable("it is down".to_owned());
        }
        event.send(beneath).await
    }
}

/// Tries an outage of each of `clouds` from every invocation on.
pub(crate) fn survives(scenario: Plain<'_>, clouds: &[usize], lasts: Option<Duration>) {
    let outage = |&cloud: &usize| Rc::new(Outage { cloud, span: Span::new(0, lasts) }) as _;
    if let Some(tally) = Search::new(scenario).incidents(|_| clouds.iter().map(outage).collect()).run() {
        assert!(tally.tried >= clouds.len(), "functions invoke");
    }
}

/// The tables of some clouds refuse requests of functions and sweeps, from some request on. Requests to all
/// tables count.
#[derive(Clone)]
struct TablesDown {
    clouds: &'static [usize],
    victims: Victims,
    refusal: StoreError,
    span: Span,
}

/// Who is refused by the tables.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Victims {
    Functions,
    ClientsToo,
}

impl TablesDown {
    fn over(&self, sound: Vec<Backend>) -> Vec<Backend> {
        let down = |cloud| DownTable { outage: self.clone(), is_it: self.clouds.contains(&cloud) };
        sound.into_iter().enumerate().map(|(cloud, backend)| down(cloud).over_table(backend)).collect()
    }
}

impl Incident for TablesDown {
    fn name(&self) -> String {
        format!("tables{:?}:{:?}{}", self.clouds, self.refusal, self.span.describe()).replace(' ', "")
    }

    fn at(&self, point: u64) -> Box<dyn Stricken> {
        Box::new(TablesDown { span: Span::new(point, self.span.lasts), ..self.clone() })
    }
}

impl Stricken for TablesDown {
    fn has_happened(&self) -> bool {
        self.span.has_begun()
    }
}

impl Parts for TablesDown {
    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        if self.victims == Victims::ClientsToo { self.over(sound) } else { sound }
    }

    fn stopper(&self, sound: Vec<Backend>) -> Vec<Backend> {
        self.client(sound)
    }

    fn backends(&self, _cloud: usize, sound: Vec<Backend>) -> Vec<Backend> {
        self.over(sound)
    }

    fn may_lose_events(&self) -> bool {
        true
    }
}

struct DownTable {
    outage: TablesDown,
    is_it: bool,
}

impl Layer for DownTable {
    async fn reach<'b>(&self, _: Operation, beneath: &'b Backend) -> layer::Result<Cow<'b, Backend>> {
        if self.outage.span.is_now() && self.is_it {
            Err(self.outage.refusal.clone())
        } else {
            Ok(Cow::Borrowed(beneath))
        }
    }
}

/// The outages of one cloud's tables, of the other's and of both.
fn outages_of_tables(victims: Victims, refusals: &[StoreError], seconds: &[u64]) -> Vec<Rc<dyn Incident>> {
    let mut outages = Vec::new();
    for clouds in [&[0][..], &[1], &[0, 1]] {
        for refusal in refusals {
            for &seconds in seconds {
                let span = Span::new(0, Some(Duration::from_secs(seconds)));
                outages.push(Rc::new(TablesDown { clouds, victims, refusal: refusal.clone(), span }) as _);
            }
        }
    }
    outages
}

#[test]
fn a_run_survives_tables_that_are_down_for_a_while() {
    let refusals = [
        StoreError::Throttled,
        StoreError::Unavailable("down".to_owned()),
        StoreError::Denied("down".to_owned()),
    ];
    for scenario in [Plain::of::<Chain>(3), Plain::of::<Fan>(vec![2, 1, 5]), Plain::of::<Turns>(1)] {
        Search::new(scenario)
            .incidents(|_| outages_of_tables(Victims::Functions, &refusals, &[5, 90, 3600]))
            .run();
    }
}

#[test]
fn a_run_survives_a_cloud_that_goes_down_for_good_where_there_is_another() {
    survives(Plain::of::<Chain>(3), &[1], None);
    survives(Plain::of::<Fan>(vec![2, 1, 5]), &[1], None);
    survives(Plain::of::<Turns>(2), &[1], None);
}

#[test]
fn a_run_waits_for_the_only_cloud_that_can_go_on() {
    for lasts in [5, 90, 3600] {
        let lasts = Some(Duration::from_secs(lasts));
        survives(Plain::of::<Chain>(3), &[0, 1], lasts);
        survives(Plain::of::<Fan>(vec![2, 1, 5]), &[0, 1], lasts);
        survives(Plain::of::<Turns>(2), &[0, 1], lasts);
    }
}

#[test]
fn the_first_that_are_ok_come_from_where_functions_run() {
    survives(Plain::of::<Race>(3), &[1], None);
    for lasts in [5, 90] {
        let lasts = Some(Duration::from_secs(lasts));
        survives(Plain::of::<Race>(3), &[0, 1], lasts);
        survives(Plain(Runs::any_of::<Three>(vec![1, 2, 3], saw_two)), &[0, 1], lasts);
    }
}

#[test]
fn starts_cancellations_and_redrives_survive_tables_that_are_down_for_a_while() {
    let cancelled = Reuse { cancelled: true, ..GONE };
    let redriven = Reuse { redriven: Some([Duration::ZERO; 2]), ..GONE };
    let refusals = [StoreError::Unavailable("down".to_owned())];
    for scenario in [
        Twice::new::<Chain>(GONE, [3, 4]),
        Twice::new::<Fan>(cancelled, [vec![2, 1, 5], vec![4, 7]]),
        Twice::new::<shapes::chain::Chain>(redriven, [3, 4]),
    ] {
        Search::new(scenario)
            .incidents(|_| outages_of_tables(Victims::ClientsToo, &refusals, &[90, 3600]))
            .run();
    }
}
