//! Wide maps in virtual time, with the latencies of Tokyo and the providers' limits. Only the last column limits
//! the number of concurrent executions.

use jointlambda::{Embedded, Options};
use jointlambda_local::{DEFAULT_CONCURRENCY, Profile, virtual_time};
use tokio::time::Instant;

use crate::{
    markdown::{self, with_commas},
    workflows::spread::Spread,
};

/// The numbers of branches.
const SIZES: [u64; 5] = [10, 100, 1_000, 10_000, 100_000];
/// When the runs begin. It is fixed, so that each measurement gives the same result.
const EPOCH_MS: u64 = 1_000_000;

pub(crate) fn table() -> Vec<String> {
    let rows = SIZES.map(|branches| {
        let unlimited = seconds(branches, usize::MAX);
        let limited = seconds(branches, DEFAULT_CONCURRENCY);
        format!("| {} | {unlimited:.2} s | {limited:.2} s |", with_commas(branches))
    });
    markdown::table("| branches | with unlimited concurrency | with Lambda's default concurrency |", rows)
}

/// The time of a run with a map of so many branches.
fn seconds(branches: u64, concurrency: usize) -> f64 {
    let mut config = Embedded::<Spread>::config();
    config.profile = Profile::TOKYO;
    config.epoch_ms = Some(EPOCH_MS);
    config.clouds[0].concurrency = concurrency;

    virtual_time(1, async move {
        let clouds = Embedded::<Spread>::new(config, Options::default()).expect("the clouds open");
        let began = Instant::now();
        let sum = clouds.run("map", branches).await.expect("the run ends");
        let time = began.elapsed();

        assert_eq!(sum, (0..branches).map(|x| x * x).sum::<u64>());
        time.as_secs_f64()
    })
}
