//! Wide maps in virtual time, with the latencies of Tokyo and the providers' limits. Only the last column limits
//! the number of concurrent executions.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use jointlambda::{Embedded, Options};
use jointlambda_local::{DEFAULT_CONCURRENCY, Observer, Profile, virtual_time};
use tokio::time::Instant;

use crate::workflows::spread::Spread;

/// The numbers of branches.
const SIZES: [u32; 5] = [10, 100, 1_000, 10_000, 100_000];
/// The function that each branch calls.
const BRANCH: &str = "square";
/// When the runs begin. It is fixed, so that each measurement gives the same result.
const EPOCH_MS: u64 = 1_000_000;

/// The figures of a map.
struct Took {
    makespan: Duration,
    /// When the last branch was delivered, after the start of the run.
    last_start: Duration,
}

/// Prints the table.
pub(crate) fn table() {
    println!("| branches | time | last start | time with {DEFAULT_CONCURRENCY} executions at once |");
    println!("|---|---|---|---|");

    for n in SIZES {
        let unlimited = measure(n, usize::MAX);
        let limited = measure(n, DEFAULT_CONCURRENCY);
        println!(
            "| {n} | {} | {} | {} |",
            seconds(unlimited.makespan),
            seconds(unlimited.last_start),
            seconds(limited.makespan),
        );
    }
}

fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

/// Runs a map of `n` branches.
fn measure(n: u32, concurrency: usize) -> Took {
    let mut config = Embedded::<Spread>::config();
    config.profile = Profile::TOKYO;
    config.epoch_ms = Some(EPOCH_MS);
    config.clouds[0].concurrency = concurrency;
    virtual_time(1, async move {
        let clouds = Embedded::<Spread>::new(config, Options::default()).expect("the clouds open");
        let starts = Arc::new(Starts::default());
        clouds.clouds().observe(starts.clone());
        let began = Instant::now();
        let sum = clouds.run("map", u64::from(n)).await.expect("the run ends");
        let makespan = began.elapsed();
        assert_eq!(sum, (0..u64::from(n)).map(|x| x * x).sum::<u64>());

        let last = starts.0.lock().expect("no observer panics").expect("a branch has started");
        Took { makespan, last_start: last - began }
    })
}

/// When the last branch was delivered.
#[derive(Default)]
struct Starts(Mutex<Option<Instant>>);

impl Observer for Starts {
    fn started(&self, _: usize, function: &Arc<str>, _: u32) {
        if &**function == BRANCH {
            *self.0.lock().expect("no observer panics") = Some(Instant::now());
        }
    }
}
