//! Measures how long it takes to find all Pareto-optimal plans.
//!
//! `cargo run --release -p jointlambda-plan --example plan_speed`

#![expect(clippy::disallowed_methods, reason = "it measures time")]

mod outlines;
mod smart_grid;

use std::time::{Duration, Instant};

use fastrand::Rng;
use jointlambda_plan::{Planner, allowed};
use outlines::{Size, inputs, workflow};

/// How many workflows of each size.
const WORKFLOWS: u64 = 20;

fn main() {
    println!("| functions | clouds | plans | median | longest |");
    println!("|---|---|---|---|---|");
    let problem = smart_grid::problem();
    let times = (0..WORKFLOWS).map(|_| timed(|| problem.solve(&[0; 17]).front.len()));
    row("17, XFaaS's smart grid", smart_grid::CLOUDS, times.collect());
    for (functions, clouds) in [(20, 3), (50, 4), (100, 4), (100, 8)] {
        let times = (0..WORKFLOWS).map(|seed| {
            let mut rng = Rng::with_seed(seed);
            let forks = functions / 4;
            let size =
                Size { functions, clouds, calls: functions, forks, again_percent: 2, choices_percent: 5 };
            let definition = workflow(&mut rng, size);
            let inputs = inputs(&mut rng, &definition);
            let all: Vec<_> = (0..clouds).map(Into::into).collect();
            let allowed = allowed(&definition, &all).expect("any cloud takes any function");
            timed(|| Planner::new(&definition, inputs.clone(), allowed.clone()).front().plans.len())
        });
        row(&functions.to_string(), clouds, times.collect());
    }
}

fn timed(solve: impl Fn() -> usize) -> (Duration, usize) {
    let started = Instant::now();
    let plans = solve();
    (started.elapsed(), plans)
}

fn row(functions: &str, clouds: usize, mut times: Vec<(Duration, usize)>) {
    times.sort_unstable();
    let (median, longest) = (times[times.len() / 2].0, times[times.len() - 1].0);
    let plans = times.iter().map(|(_, plans)| plans).max().copied().unwrap_or_default();
    println!("| {functions} | {clouds} | up to {plans} | {median:.1?} | {longest:.1?} |");
}
