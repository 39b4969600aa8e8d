//! The simulation of a whole service: releases, workers that come and go, outages, and an operator, in virtual time.
//!
//! `JOINTLAMBDA_HISTORIES=FROM..TO` chooses the seeds of the histories.
//!
//! A seed also chooses the store: a database, a quorum or a cloud's queue. The workflows run with and without lock files. Among
//! them are a large value that grows, a limit, a cleanup, a function in a real Python process, and a series that holds its state
//! and has replies, a stream, a limit and compensations.

mod app;
mod bank;
mod conversation;
mod driver;
mod found;
mod history;
mod hosts;
mod limits;
mod mutants;
mod operator;
mod oracle;
mod python;
mod repairs;

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    ops::Range,
};

use jointlambda_test_support::{number, seed};

use self::{driver::simulate, history::History, oracle::Promise};

/// The operations in a history.
const LENGTH: usize = 150;
/// The histories of a run without samples.
const HISTORIES: u64 = 1_000;
/// The histories of the smallest sample.
const LEAST: u64 = 200;
/// The further histories that the seed chooses, so that each commit tries new ones.
const NEW: u64 = 50;
/// The workflows, and the pause of a limit, which only one of them has.
const FEATURES: [&str; 11] = [
    "approval",
    "campaign",
    "order",
    "pair",
    "pause",
    "shipment",
    "subscription",
    "tab",
    "talk",
    "transfer",
    "trip",
];
const EDITED: [&str; 4] = ["set", "give", "fail", "fork"];
const EVENTS: [&str; 7] = ["cancel", "freeze", "kill", "outage", "redrive", "release", "stop"];

/// In how many runs two features have met.
#[derive(Default)]
struct Meetings(BTreeMap<(&'static str, &'static str), u32>);

impl Meetings {
    fn count(&mut self, features: &BTreeSet<&'static str>) {
        for pair in features.iter().flat_map(|&a| features.iter().map(move |&b| (a, b))) {
            *self.0.entry(pair).or_default() += 1;
        }
    }

    /// For each feature, how often it has met each of the events.
    fn rows(&self) -> impl Iterator<Item = (&'static str, [u32; EVENTS.len()])> {
        let features = FEATURES.into_iter().chain(EDITED).chain(EVENTS);
        features.map(|feature| (feature, EVENTS.map(|event| *self.0.get(&(feature, event)).unwrap_or(&0))))
    }

    fn have_all_met(&self) -> bool {
        self.rows().all(|(_, counts)| !counts.contains(&0))
    }
}

/// The seeds that are tried in any case, and those that follow until all features have met. A history does not repeat exactly,
/// because tokio takes no seed for the order in which it polls and wakes. So a sample may miss a rare pair.
fn seeds() -> (Vec<u64>, Option<Range<u64>>) {
    let Ok(text) = env::var("JOINTLAMBDA_HISTORIES") else {
        let sample = LEAST.max(HISTORIES / number("JOINTLAMBDA_SAMPLE").unwrap_or(1));
        let first_new = HISTORIES + u64::from(seed() as u32) * NEW;
        return ((0..sample).chain(first_new..first_new + NEW).collect(), Some(sample..HISTORIES));
    };

    let range =
        text.split_once("..").and_then(|(from, to)| Some(from.parse::<u64>().ok()?..to.parse().ok()?));
    let range =
        range.unwrap_or_else(|| panic!("JOINTLAMBDA_HISTORIES must look like `0..100`, and is `{text}`"));
    (range.collect(), None)
}

/// Shrinks a history that breaks a promise, and describes it.
fn explain(history: History, promise: Promise) -> String {
    let broken =
        |history: &History| simulate(history).violations.into_iter().find(|one| one.promise == promise);
    let (seed, short) = (history.setup.seed, history.shrink(|history| broken(history).is_some()));
    let what = broken(&short).map(|violation| violation.what).unwrap_or_default();
    format!(
        "{promise:?} is broken: {what}\n{short}This repeats it: JOINTLAMBDA_HISTORIES={seed}..{} cargo test \
         --profile heavy -p jointlambda-fault-tests --test service",
        seed + 1
    )
}

#[test]
fn every_run_ends_right_whatever_the_workers_and_the_operator_do() {
    let mut broken = BTreeMap::new();
    let mut meetings = Meetings::default();
    let mut run = |seed, meetings: &mut Meetings| {
        let history = History::of(seed, LENGTH);
        let outcome = simulate(&history);

        for violation in outcome.violations {
            println!("history {seed}: {:?}: {}", violation.promise, violation.what);
            broken.entry(violation.promise).or_insert_with(|| history.clone());
        }
        outcome.met.iter().for_each(|features| meetings.count(features));
    };

    let (certain, further) = seeds();
    certain.into_iter().for_each(|seed| run(seed, &mut meetings));
    for seed in further.clone().unwrap_or_default() {
        if meetings.have_all_met() {
            break;
        }
        run(seed, &mut meetings);
    }

    println!("Runs in which two features met:\n{:14}{EVENTS:?}", "");
    meetings.rows().for_each(|(feature, counts)| println!("{feature:14}{counts:?}"));
    if let Some((promise, history)) = broken.pop_first() {
        panic!("{}", explain(history, promise));
    }
    assert!(meetings.have_all_met() || further.is_none(), "two features have never met");
}
