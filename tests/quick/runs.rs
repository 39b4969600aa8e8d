//! Children, messages, shown state, schedules, the HTTP API and what runs share, on the embedded clouds.

mod addressed;
mod children;
mod damage;
mod deadlines;
mod filters;
mod http;
mod lifecycle;
mod limits;
mod live;
mod messages;
mod parallel_tests;
mod randomness;
mod schedules;
mod shown;
mod stopping;

use std::time::Duration;

use jointlambda::{Options, Workflow};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::{Faults, Schedule};

struct Sound;

impl Parts for Sound {
    fn sweeps_when_idle(&self) -> bool {
        false
    }
}

fn deploy<W: Workflow>(schedule: &Schedule) -> Harness<W> {
    Harness::of(&Sound, Faults::new(schedule), Options::default(), |_| {}).unwrap()
}

/// Lets all events be handled. No sweep comes meanwhile.
async fn settle() {
    tokio::time::sleep(Duration::from_secs(1)).await;
}
