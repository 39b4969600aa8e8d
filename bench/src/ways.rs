//! Measures what it saves to run several calls together: in one process, as one instance, or in chunks. The
//! functions run on AWS only and take no time. AWS's orchestrators are calculated beside them.

use std::time::Duration;

use jointlambda::{Embedded, Fusion, Options, Workflow};
use jointlambda_local::{Config, Profile, Usage, virtual_time};
use jointlambda_providers::Provider;
use tokio::time::Instant;

use crate::{
    markdown,
    services::{Service, Shape},
};

/// When the runs begin. It is fixed, so that each measurement gives the same result.
const EPOCH_MS: u64 = 1_000_000;
/// The items of a bill that pay for the protocol, not for the work of functions.
const REQUESTS: [&str; 3] = ["invocations", "table writes", "table reads"];

mod chain {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        pub(crate) async fn chain(x: u64) -> u64 {
            let x = step(step(step(step(step(x).await).await).await).await).await;
            step(step(step(step(step(x).await).await).await).await).await
        }

        #[function(memory = 128)]
        async fn step(x: u64) -> u64 {
            x + 1
        }
    }
}

mod line {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        pub(crate) async fn line(x: u64) -> u64 {
            let x = step(step(step(step(step(x).await).await).await).await).await;
            step(step(step(step(step(x).await).await).await).await).await
        }

        #[function(memory = 128, pure)]
        async fn step(x: u64) -> u64 {
            x + 1
        }
    }
}

mod map {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        pub(crate) async fn map(branches: u64) -> u64 {
            let tasks = start(branches).await;
            let squares = fan_out(tasks, async |x| square(x).await).await;
            sum(squares).await
        }

        #[function(memory = 128)]
        async fn start(branches: u64) -> Vec<u64> {
            (0..branches).collect()
        }

        #[function(memory = 128)]
        async fn square(x: u64) -> u64 {
            x * x % 100
        }

        #[function(memory = 128)]
        async fn sum(squares: Vec<u64>) -> u64 {
            squares.iter().sum()
        }
    }
}

mod chunks {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        pub(crate) async fn chunked(branches: u64) -> u64 {
            let tasks = start(branches).await;
            let squares = fan_out(tasks, async |x| square(x).await).chunks(8).await;
            sum(squares).await
        }

        #[function(memory = 128)]
        async fn start(branches: u64) -> Vec<u64> {
            (0..branches).collect()
        }

        #[function(memory = 128)]
        async fn square(x: u64) -> u64 {
            x * x % 100
        }

        #[function(memory = 128)]
        async fn sum(squares: Vec<u64>) -> u64 {
            squares.iter().sum()
        }
    }
}

/// The time of a run, and the cost of a million runs: for a chain of ten, and for maps with these numbers of branches.
pub(crate) fn table(maps: &[u32]) -> Vec<String> {
    let (fused, _) = row::<chain::Chain>("chain", "jointlambda", 0, Fusion::On);
    let (unfused, duration) = row::<chain::Chain>("chain", "jointlambda without fusion", 0, Fusion::Off);
    let (pure, _) = row::<line::Line>("chain", "jointlambda with `pure`", 0, Fusion::On);

    let mut rows = vec![fused, unfused, pure];
    rows.extend(services("chain", &Shape { calls: 10, duration, ..Shape::default() }));

    for &branches in maps {
        let name = format!("map of {branches}");
        let input = u64::from(branches);
        let (fused, _) = row::<map::Map>(&name, "jointlambda", input, Fusion::On);
        let (unfused, duration) = row::<map::Map>(&name, "jointlambda without fusion", input, Fusion::Off);
        let (chunked, _) = row::<chunks::Chunked>(&name, "jointlambda with `.chunks(8)`", input, Fusion::On);

        rows.extend([fused, unfused, chunked]);
        rows.extend(services(
            &name,
            &Shape { calls: branches + 2, fan_outs: 1, duration, ..Shape::default() },
        ));
    }
    markdown::table("| run | engine | time | values of a few bytes |", rows)
}

/// The rows of AWS's orchestrators, whose time is not known.
fn services(name: &str, shape: &Shape) -> [String; 3] {
    Service::ALL.map(|service| {
        format!("| {name} | {} | | ${:.2} |", service.name(), service.usd(shape, Provider::AWS.prices()))
    })
}

/// A row of the table, and the time of its run.
fn row<W: Workflow<Input = u64, Output = u64>>(
    name: &str,
    engine: &str,
    input: u64,
    fusion: Fusion,
) -> (String, Duration) {
    // Without latencies no read is given up, so all are counted. With latencies, the run takes realistic
    // time.
    let (usage, _) = second_run::<W>(Profile::NONE, input, fusion);
    let (_, time) = second_run::<W>(Profile::TOKYO, input, fusion);

    let items = usage.cost().items;
    let usd: f64 = items.iter().filter(|item| REQUESTS.contains(&item.what)).map(|item| item.usd).sum();
    (format!("| {name} | {engine} | {} ms | ${:.2} |", time.as_millis(), usd * 1e6), time)
}

/// The usage and the duration of the second of two runs. The first one starts the instances.
fn second_run<W: Workflow<Input = u64, Output = u64>>(
    profile: Profile,
    input: u64,
    fusion: Fusion,
) -> (Usage, Duration) {
    virtual_time(1, async {
        let config = Config { profile, epoch_ms: Some(EPOCH_MS), ..Embedded::<W>::config() };
        let clouds = Embedded::<W>::new(config, Options::default().fusion(fusion)).expect("the clouds open");
        clouds.run("cold", input).await.expect("the run ends");
        clouds.clouds().idle().await;
        let (before, began) = (clouds.clouds().meter(), Instant::now());
        let run = clouds.client().start("warm", input).await.expect("the run starts");
        clouds.clouds().idle().await;
        let (time, usage) = (began.elapsed(), clouds.clouds().meter().since(&before));
        assert_eq!(clouds.client().result(&run).await.expect("the run ends"), W::plain(input).await);
        (usage, time)
    })
}
