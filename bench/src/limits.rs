//! Measures one key of a limit on a cloud's table, beside that table and 40 ms away from it, against the same calls without a limit.

use std::time::Duration;

use futures_util::future::join_all;
use jointlambda::{Embedded, Options};
use jointlambda_local::{CloudUsage, Config, Profile, virtual_time};
use tokio::time::{Instant, sleep};

use self::workflow::Loaded;
use crate::markdown;

const SECOND: Duration = Duration::from_secs(1);
/// When the runs begin. It is fixed, so that each measurement gives the same result.
const EPOCH_MS: u64 = 1_000_000;
/// How many runs start each second, and for how many seconds. The guide shows the short loads.
pub(crate) const SHORT_LOADS: [(u32, u32); 3] = [(10, 60), (50, 20), (200, 10)];
const LONG_OVERLOAD: (u32, u32) = (200, 100);

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::{Limit, prelude::*};
    use tokio::time;

    use super::SECOND;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("cn-shanghai");
    const SLOTS: Limit = Limit::named("slots").at_once(100);

    #[workflow(home = AWS)]
    pub(super) async fn loaded(is_far: bool, is_limited: bool) {
        match (is_far, is_limited) {
            (false, false) => near().await,
            (false, true) => near_limited().await,
            (true, false) => far().await,
            (true, true) => far_limited().await,
        }
    }

    #[function(on = AWS)]
    async fn near() {
        time::sleep(SECOND).await;
    }

    #[function(on = AWS, limit = SLOTS)]
    async fn near_limited() {
        time::sleep(SECOND).await;
    }

    #[function(on = ALI)]
    async fn far() {
        time::sleep(SECOND).await;
    }

    #[function(on = ALI, limit = SLOTS)]
    async fn far_limited() {
        time::sleep(SECOND).await;
    }
}

/// Runs that start at a steady rate.
#[derive(Clone, Copy)]
struct Load {
    per_second: u32,
    seconds: u32,
    is_far: bool,
}

struct Measured {
    per_second: f64,
    slowest: Duration,
    usage: CloudUsage,
    usd: f64,
}

/// Prints the table of all loads.
pub(crate) fn show() {
    let mut loads = SHORT_LOADS.to_vec();
    loads.push(LONG_OVERLOAD);
    markdown::print(&table(&loads));
}

pub(crate) fn table(loads: &[(u32, u32)]) -> Vec<String> {
    let mut rows = Vec::new();
    for &(per_second, seconds) in loads {
        for is_far in [false, true] {
            let load = Load { per_second, seconds, is_far };
            let limited = load.measure(true);
            let free = load.measure(false);

            rows.push(format!(
                "| {per_second} for {seconds} s | {} | {:.0} | {:.1} s | {:.1} | {:.1} |",
                if is_far { "40 ms" } else { "same cloud" },
                limited.per_second,
                limited.slowest.as_secs_f64(),
                limited.usage.cold_starts as f64 / free.usage.cold_starts as f64,
                limited.usd / free.usd,
            ));
        }
    }

    let head = "| starts a second | distance to the table | calls served a second | slowest run | instances ÷ no limit | bill ÷ no limit |";
    markdown::table(head, rows)
}

impl Load {
    fn measure(self, is_limited: bool) -> Measured {
        virtual_time(1, async {
            let profile = Profile { jitter_percent: 20, ..Profile::WAN };
            let config = Config { profile, epoch_ms: Some(EPOCH_MS), ..Embedded::<Loaded>::config() };
            let clouds = Embedded::<Loaded>::new(config, Options::default()).expect("the clouds open");
            let client = clouds.client();

            let runs = (0..self.per_second * self.seconds).map(async |number| {
                sleep(SECOND * number / self.per_second).await;
                let started_at = Instant::now();
                let run = client.start(&number.to_string(), (self.is_far, is_limited)).await;
                client.result(&run.expect("the run starts")).await.expect("the run ends");
                (Instant::now(), started_at.elapsed())
            });
            let mut ends = join_all(runs).await;
            ends.sort_unstable();

            // The first and the last tenth are left out, because the key fills and drains then.
            let steady = &ends[ends.len() / 10..ends.len() * 9 / 10];
            let time = steady[steady.len() - 1].0 - steady[0].0;
            let usage = clouds.clouds().meter();
            Measured {
                per_second: steady.len() as f64 / time.as_secs_f64(),
                slowest: ends.iter().map(|(_, took)| *took).max().expect("there are runs"),
                usd: usage.cost().items.iter().map(|item| item.usd).sum(),
                usage: usage.total().expect("there is a cloud"),
            }
        })
    }
}
