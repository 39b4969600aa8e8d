//! The oracle: calls a workflow function as ordinary Rust, and compares the result with distributed runs on
//! embedded clouds. The runs are: in order; with late, reordered and duplicate events; with all clouds being
//! one; on queues like PostgreSQL's; with functions placed by a plan; and with fusion.

use std::fmt::Debug;

use jointlambda::{Embedded, Options, Workflow};
use jointlambda_local::{Config, LocalClouds, Profile, embedded::config_of, virtual_time};
use jointlambda_runtime::untyped::AnyOutput;
use jointlambda_test_support::seed;
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::Schedule;

use crate::{
    deployments::{OneCloud, moved, on_workers},
    trial::{Runs, sound},
    unfused,
};

/// Runs `W` on each input, plain and distributed, and compares the results.
pub fn agree<W: Workflow>(inputs: impl IntoIterator<Item = W::Input>)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    for input in inputs {
        compare(&Runs::of::<W>(vec![input]));
    }
}

/// Runs `W`, plain and distributed, and checks each result with `accepts`. For runs that may end in several
/// ways.
pub fn agree_where<W: Workflow>(input: W::Input, accepts: impl Fn(&W::Output) -> bool)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    compare(&Runs::any_of::<W>(input, accepts));
}

/// Like [`agree`], for the first of these runs.
pub fn compare(runs: &Runs<'_>) {
    let (workflow, definition) = (runs.workflow, runs.workflow.definition);
    let check = |how: &str, output: AnyOutput| {
        (runs.check)(0, &output).unwrap_or_else(|why| panic!("{}, {how}: {why}", definition.name));
    };
    let embedded = |how: &str, seed, config, options| {
        virtual_time(seed, async {
            let clouds = Embedded::of(workflow, config, options).unwrap();
            check(how, clouds.run_any("key", (runs.input)(0)).await.unwrap());
            drained(clouds.clouds()).await;
        });
    };
    embedded("in order", 1, config_of(definition), unfused::options());
    let deployed = |how: &str, parts: &dyn Parts| {
        virtual_time(1, async {
            let harness = Harness::of_any(workflow, parts, &Schedule::default(), Options::default()).unwrap();
            let run = harness.start_any("key", &|| (runs.input)(0)).await.unwrap();
            check(how, harness.any_ends_of(&[run]).await.unwrap().remove(0).unwrap());
            drained(&harness.clouds).await;
            harness.check().unwrap();
        });
    };
    deployed("on one cloud", &OneCloud);
    on_workers(1_000, || unfused::with_fusion(|| deployed("on workers", &*sound())));
    let placed = moved(definition);
    embedded("elsewhere", 1, config_of(placed), Options::default().placed(placed));
    let unfused = (0..3).map(|run| (seed() + run, unfused::options()));
    let fused = (0..2).map(|run| (seed() + run, Options::default()));
    for (seed, options) in unfused.chain(fused) {
        let how = format!("restless, seed {seed}, fusion {:?}", options.fusion);
        embedded(&how, seed, restless(config_of(definition), seed), options);
    }
}

/// Adds latencies with jitter, and duplicate events.
fn restless(mut config: Config, seed: u64) -> Config {
    config.profile = Profile::TOKYO;
    config.seed = seed;
    for cloud in &mut config.clouds {
        cloud.duplicate_percent = 20;
    }
    config
}

/// Waits for late duplicates, which must find nothing to do.
async fn drained(clouds: &LocalClouds) {
    clouds.idle().await;
}
