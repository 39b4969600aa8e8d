//! Measures what a waiting client loses to polling and to cold starts, in virtual time. Each function takes the same time.

use std::time::Duration;

use jointlambda::{Embedded, Options, Workflow};
use jointlambda_local::{Config, Profile, Usage, virtual_time};
use jointlambda_providers::deployed::{Placement, StateAt};
use jointlambda_runtime::{definition::Definition, pace::Pace};
use tokio::time::Instant;

use crate::{
    markdown,
    paper::replay::{self, Call, Script},
};

/// When the runs begin. It is fixed, so that each measurement gives the same result.
const EPOCH_MS: u64 = 1_000_000;
/// How long each function takes in the table.
const TAKES_MS: u64 = 100;
const BRANCHES: u32 = 32;

#[jointlambda::workflow_mod]
mod fused {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    pub(crate) async fn fused(x: u32) -> u32 {
        fourth(third(second(first(x).await).await).await).await
    }

    #[function]
    async fn first(x: u32) -> u32 {
        x + 1
    }

    #[function]
    async fn second(x: u32) -> u32 {
        x + 1
    }

    #[function]
    async fn third(x: u32) -> u32 {
        x + 1
    }

    #[function]
    async fn fourth(x: u32) -> u32 {
        x + 1
    }
}

#[jointlambda::workflow_mod]
mod across {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow]
    pub(crate) async fn across(x: u32) -> u32 {
        fourth(third(second(first(x).await).await).await).await
    }

    #[function(on = AWS)]
    async fn first(x: u32) -> u32 {
        x + 1
    }

    #[function(on = ALI)]
    async fn second(x: u32) -> u32 {
        x + 1
    }

    #[function(on = AWS)]
    async fn third(x: u32) -> u32 {
        x + 1
    }

    #[function(on = ALI)]
    async fn fourth(x: u32) -> u32 {
        x + 1
    }
}

#[jointlambda::workflow_mod]
mod mapped {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    pub(crate) async fn mapped(branches: u32) -> u32 {
        third(fan_out(first(branches).await, async |x| second(x).await).await).await
    }

    #[function]
    async fn first(branches: u32) -> Vec<u32> {
        (0..branches).collect()
    }

    #[function]
    async fn second(x: u32) -> u32 {
        x + 1
    }

    #[function]
    async fn third(all: Vec<u32>) -> u32 {
        all.iter().sum()
    }
}

/// The times of runs of one workflow, as their client sees them.
struct Times {
    /// The client reads the result once, as soon as the last function has finished.
    notified: Duration,
    polled: Duration,
    /// No function has an instance, and the client polls.
    cold: Duration,
    /// The reads that polling adds to a run.
    polls: u64,
}

/// The table, and a sentence with the worst case of polling.
pub(crate) fn table() -> Vec<String> {
    let rows = [
        row::<fused::Fused>("four calls on one cloud", &[1; 4]),
        row::<across::Across>("four calls across two clouds", &[1; 4]),
        row::<mapped::Mapped>("a map of 32 between two calls", &[1, BRANCHES, 1]),
    ];
    let head = "| run | warm | ÷ a client that is notified | further reads | cold | cold ÷ warm | cold ÷ a central orchestrator |";
    let mut lines = markdown::table(head, rows);

    let worst = worst_of_polling::<fused::Fused>()
        .max(worst_of_polling::<across::Across>())
        .max(worst_of_polling::<mapped::Mapped>());
    lines.push(String::new());
    lines.push(format!("For functions of 10 ms to 3 s, polling costs a factor of {worst:.2} at worst."));
    lines
}

/// `branches` says how often a run calls each function.
fn row<W: Workflow<Input = u32, Output = u32>>(name: &str, branches: &[u32]) -> String {
    let Times { notified, polled, cold, polls } = measure::<W>(TAKES_MS);
    let central = virtual_time(1, replay::cold_run(config::<W>(), script::<W>(branches)));

    // A single ratio depends on where the end of the run falls between two polls.
    let around = Vec::from_iter((TAKES_MS - 10..=TAKES_MS + 10).map(measure::<W>));
    let sum = |time: fn(&Times) -> Duration| around.iter().map(time).sum::<Duration>();

    format!(
        "| {name} | {} ms | {:.2} | {polls} | {} ms | {:.2} | {:.2} |",
        polled.as_millis(),
        polled.div_duration_f64(notified),
        cold.as_millis(),
        sum(|times| times.cold).div_duration_f64(sum(|times| times.polled)),
        cold.div_duration_f64(central),
    )
}

/// The largest factor by which polling delays a result.
fn worst_of_polling<W: Workflow<Input = u32, Output = u32>>() -> f64 {
    let all = (10..=3_000).step_by(10).map(measure::<W>);
    all.map(|times| times.polled.div_duration_f64(times.notified)).fold(0.0, f64::max)
}

fn measure<W: Workflow<Input = u32, Output = u32>>(takes_ms: u64) -> Times {
    virtual_time(1, async {
        let options = Options::default().placed(state_at_home::<W>()).pace(pace(takes_ms));
        let embedded = Embedded::<W>::new(config::<W>(), options).expect("the clouds open");
        let (client, clouds) = (embedded.client(), embedded.clouds());
        let expected = W::plain(BRANCHES).await;

        let run = async |key: &str, is_notified: bool| -> (Duration, Usage) {
            let (before, began) = (clouds.meter(), Instant::now());
            let run = client.start(key, BRANCHES).await.expect("the run starts");
            if is_notified {
                clouds.idle().await;
            }
            assert_eq!(client.result(&run).await.expect("the run ends"), expected);

            let took = began.elapsed();
            clouds.idle().await;
            (took, clouds.meter().since(&before))
        };

        let (cold, _) = run("cold", false).await;
        let (polled, of_polled) = run("polled", false).await;
        let (notified, of_notified) = run("notified", true).await;

        let [of_polled, of_notified] =
            [of_polled, of_notified].map(|usage| usage.total().expect("there is a cloud"));
        Times { notified, polled, cold, polls: of_polled.table_gets - of_notified.table_gets }
    })
}

fn config<W: Workflow>() -> Config {
    Config { profile: Profile::TOKYO, epoch_ms: Some(EPOCH_MS), ..Embedded::<W>::config() }
}

fn pace(takes_ms: u64) -> Pace {
    Pace::new(move |_, _| Duration::from_millis(takes_ms))
}

/// As in a package from `new`.
fn state_at_home<W: Workflow>() -> &'static Definition {
    W::definition()
        .placed(&Placement { state: StateAt::Home, ..Placement::default() })
        .expect("it has no transaction")
}

fn script<W: Workflow>(branches: &[u32]) -> Script {
    let calls = W::definition().functions.iter().zip(branches).map(|(function, &branches)| Call {
        function: function.name,
        cloud: function.on.into(),
        branches,
        bytes: 4,
    });
    Script { input_bytes: 4, calls: calls.collect(), pace: pace(TAKES_MS) }
}
