//! Tests runs on two clouds at full size: during an outage of Alibaba Cloud's functions for 10 of 30 seconds,
//! and while random processes are killed.
//!
//! ```text
//! cargo build -p jointlambda-cloud-tests --bins
//! target/heavy/clouds-tool outage failover            # Function Compute answers with errors
//! target/heavy/clouds-tool outage failover refuse     # nothing listens there
//! target/heavy/clouds-tool outage failover stall      # it answers only after the client's timeout
//! target/heavy/clouds-tool outage kills 1000
//! ```
//!
//! It fails if a run does not give the result of its direct call, if a call never runs or begins more often than
//! the faults can explain, or if processes keep trying a cloud that is down. It prints the reason in one line.

use jointlambda_cloud_tests::{
    failover::{self, Down, Plan},
    kills::{self, Load},
    pair::Pair,
    two_clouds::TwoClouds,
};

const USAGE: &str = "give `failover`, `failover refuse`, `failover stall`, or `kills` and a number of runs";

/// How many of the calls that began more than once are printed.
const SHOWN: usize = 10;

#[tokio::main]
pub(crate) async fn measure(words: &[&str]) -> Result<(), String> {
    let deployed = async || {
        let clouds = TwoClouds::start().await;
        clouds.deploy::<Pair>().await;
        clouds
    };
    let how = match words {
        ["failover"] => Down::Answers,
        ["failover", "refuse"] => Down::Refuses,
        ["failover", "stall"] => Down::Stalls,
        ["kills", runs] => {
            let load = Load { runs: runs.parse().map_err(|_| USAGE)?, at_once: 8, begun_per_kill: 13 };
            let figures = kills::run(&deployed().await, &load).await;
            println!("{figures}");
            return figures.check();
        }
        _ => return Err(USAGE.to_owned()),
    };
    let figures = failover::run(&deployed().await, &Plan { runs_per_phase: 100, at_once: 20, how }).await;
    println!("{figures}");
    for (call, count) in figures.twice.iter().take(SHOWN) {
        println!("{call} began {count} times");
    }
    figures.check()
}
