//! Outages, for a while or for good. Either a cloud's functions go down at any invocation that a run makes,
//! or tables go down at any request.

use std::{
    borrow::Cow,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda::Workflow;
use jointlambda_local::virtual_time;
use jointlambda_runtime::backend::{Backend, Invoked, StoreError};
use jointlambda_testkit::{
    fault::{Operation, Schedule},
    layer::{self, Event, Layer},
};
use jointlambda_trials::faulty::{Parts, report, say, under};
use tokio::time::Instant;

use crate::{
    cancelling::shapes::race::Race,
    keys_used_again::frozen::{self, GONE, Reuse},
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
pub(crate) fn survives<W: Workflow>(input: W::Input, clouds: &[usize], lasts: Option<Duration>)
where
    W::Input: Clone,
    W::Output: PartialEq + std::fmt::Debug,
{
    let expected = virtual_time(0, W::plain(input.clone()));
    survives_where::<W>(input, clouds, lasts, |output| *output == expected);
}

/// Like [`survives`], for a run that may end in several ways.
fn survives_where<W: Workflow>(
    input: W::Input,
    clouds: &[usize],
    lasts: Option<Duration>,
    accepts: impl Fn(&W::Output) -> bool,
) where
    W::Input: Clone,
    W::Output: PartialEq + std::fmt::Debug,
{
    for &cloud in clouds {
        for from in 0.. {
            let outage = Outage { cloud, span: Span::new(from, lasts) };
            if let Err(why) = under::<W>(&|| Box::new(outage.clone()), input.clone(), &accepts) {
                panic!("cloud {cloud} down from invocation {from} on, for {lasts:?}: {why}");
            }
            if !outage.span.has_begun() {
                assert!(from > 0, "functions invoke");
                break;
            }
        }
    }
}

/// The tables of some clouds refuse requests of functions and sweeps, from some request on. Requests to all
/// tables count.
#[derive(Clone)]
struct TablesDown {
    clouds: &'static [usize],
    /// Whether the tables refuse clients too.
    clients: bool,
    refusal: StoreError,
    span: Span,
}

impl TablesDown {
    fn over(&self, sound: Vec<Backend>) -> Vec<Backend> {
        let down = |cloud| DownTable { outage: self.clone(), is_it: self.clouds.contains(&cloud) };
        sound.into_iter().enumerate().map(|(cloud, backend)| down(cloud).over_table(backend)).collect()
    }
}

impl Parts for TablesDown {
    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        if self.clients { self.over(sound) } else { sound }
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

/// Tries outages of one cloud's tables, of the other's and of both, from every request on.
fn survives_without_tables<W: Workflow>(input: W::Input)
where
    W::Input: Clone,
    W::Output: PartialEq + std::fmt::Debug,
{
    let expected = virtual_time(0, W::plain(input.clone()));
    let (mut failures, mut tried) = (Vec::new(), 0);
    let refusals = [
        StoreError::Throttled,
        StoreError::Unavailable("it is down".to_owned()),
        StoreError::Denied("it is down".to_owned()),
    ];
    for (clouds, refusal) in [&[0][..], &[1], &[0, 1]]
        .into_iter()
        .flat_map(|clouds| refusals.iter().map(move |refusal| (clouds, refusal)))
    {
        for lasts in [5, 90, 3600].map(Duration::from_secs) {
            for from in 0.. {
                let span = Span::new(from, Some(lasts));
                let outage = TablesDown { clouds, clients: false, refusal: refusal.clone(), span };
                let run =
                    under::<W>(&|| Box::new(outage.clone()), input.clone(), &|output| *output == expected);
                if let Err(why) = run {
                    failures
                        .push(format!("{clouds:?} from request {from} on, for {lasts:?}, {refusal}: {why}"));
                }
                tried += 1;
                if !outage.span.has_begun() {
                    break;
                }
            }
        }
    }
    say(format_args!("`{}` through {tried} outages of tables", W::definition().name));
    report::<W>(&failures);
}

#[test]
fn a_run_survives_tables_that_are_down_for_a_while() {
    survives_without_tables::<Chain>(3);
    survives_without_tables::<Fan>(vec![2, 1, 5]);
    survives_without_tables::<Turns>(1);
}

#[test]
fn a_run_survives_a_cloud_that_goes_down_for_good_where_there_is_another() {
    survives::<Chain>(3, &[1], None);
    survives::<Fan>(vec![2, 1, 5], &[1], None);
    survives::<Turns>(2, &[1], None);
}

#[test]
fn a_run_waits_for_the_only_cloud_that_can_go_on() {
    for lasts in [5, 90, 3600] {
        let lasts = Some(Duration::from_secs(lasts));
        survives::<Chain>(3, &[0, 1], lasts);
        survives::<Fan>(vec![2, 1, 5], &[0, 1], lasts);
        survives::<Turns>(2, &[0, 1], lasts);
    }
}

#[test]
fn the_first_that_are_ok_come_from_where_functions_run() {
    survives::<Race>(3, &[1], None);
    for lasts in [5, 90] {
        let lasts = Some(Duration::from_secs(lasts));
        survives::<Race>(3, &[0, 1], lasts);
        survives_where::<Three>(vec![1, 2, 3], &[0, 1], lasts, saw_two);
    }
}

/// Runs `W` twice with the same key. The tables go down from every `stride`-th request on, for clients and
/// for functions.
fn are_started_and_stopped_without_tables<W: Workflow>(reuse: Reuse, inputs: &[W::Input; 2], stride: u64)
where
    W::Input: Clone,
    W::Output: PartialEq + std::fmt::Debug,
{
    let (mut failures, mut tried) = (Vec::new(), 0);
    for clouds in [&[0][..], &[1], &[0, 1]] {
        for lasts in [90, 3600].map(Duration::from_secs) {
            for from in (0..).step_by(stride as usize) {
                let (span, refusal) =
                    (Span::new(from, Some(lasts)), StoreError::Unavailable("it is down".to_owned()));
                let outage = TablesDown { clouds, clients: true, refusal, span };
                let trial = frozen::twice::<W>(
                    &|| Box::new(outage.clone()),
                    reuse,
                    inputs,
                    &Schedule::default(),
                    None,
                );
                if let Err(why) = trial {
                    failures
                        .push(format!("{reuse:?}, {clouds:?} from request {from} on, for {lasts:?}: {why}"));
                }
                tried += 1;
                if !outage.span.has_begun() {
                    break;
                }
            }
        }
    }
    say(format_args!("`{}` twice through {tried} outages of tables", W::definition().name));
    report::<W>(&failures);
}

#[test]
fn starts_cancellations_and_redrives_survive_tables_that_are_down_for_a_while() {
    are_started_and_stopped_without_tables::<Chain>(GONE, &[3, 4], 1);
    let cancelled = Reuse { cancelled: true, ..GONE };
    are_started_and_stopped_without_tables::<Fan>(cancelled, &[vec![2, 1, 5], vec![4, 7]], 1);
    let redriven = Reuse { redriven: Some([Duration::ZERO; 2]), ..GONE };
    are_started_and_stopped_without_tables::<shapes::chain::Chain>(redriven, &[3, 4], 1);
}
