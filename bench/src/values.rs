//! Measures the check that storage changes no value: its time for a value of 1 KB, beside that of a warm step which stores the value.

use std::{hint::black_box, time::Instant};

use jointlambda::{Embedded, Travel, Workflow, private::ArgsCheck};
use serde::{Deserialize, Serialize};

/// The CPU time of a warm step with 1 KB on Lambda, in microseconds, as `bench/peers/lambda/run` has measured it on the
/// machine that the guide's benchmarks name.
const STEP_ON_LAMBDA_US: f64 = 884.0;
const STEPS: u32 = 5_000;
const CHECKS: u32 = 50_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Content {
    Text(String),
    Records(Vec<Record>),
    Bytes(Vec<u8>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Record {
    name: String,
    cents: u64,
    is_paid: bool,
}

/// A chain that passes on a value whose type has this trait.
macro_rules! chain {
    ($module:ident, $($traits:ident)?) => {
        mod $module {
            use jointlambda::prelude::*;

            #[derive(Serialize, Deserialize, $($traits)?)]
            pub(super) struct Value(pub(super) super::Content);

            jointlambda::workflow! {
                const AWS: Cloud = Cloud::aws("us-east-1");

                #[workflow(max_turns = 1_000_000)]
                pub(super) async fn chain(mut value: Value, steps: u32) {
                    for _ in 0..steps {
                        value = step(value).await;
                    }
                }

                #[function]
                async fn step(value: Value) -> Value {
                    value
                }
            }
        }
    };
}

chain!(equal, PartialEq);
chain!(printed, Debug);
chain!(neither,);

pub(crate) fn table() {
    let record = |number: u64| Record {
        name: format!("the item number {number}"),
        cents: 100 * number,
        is_paid: true,
    };
    let contents = [
        ("a text", Content::Text("a line. ".repeat(128))),
        ("24 records", Content::Records((0..24).map(record).collect())),
        ("a `Vec<u8>`", Content::Bytes((0..=u8::MAX).cycle().take(1024).collect())),
    ];

    println!("| 1 KB as | its type has | the check | of a warm step on Lambda | of a step in memory |");
    println!("|---|---|---|---|---|");
    for (name, content) in contents {
        row::<equal::Chain, _>(name, "`PartialEq`", equal::Value(content.clone()));
        row::<printed::Chain, _>(name, "only `Debug`", printed::Value(content.clone()));
        row::<neither::Chain, _>(name, "neither", neither::Value(content));
    }
}

fn row<W: Workflow<Input = (T, u32)>, T: Travel>(name: &str, traits: &str, value: T) {
    let tokio =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime can be built");
    // This also registers the type of the value.
    let clouds = tokio.block_on(async { Embedded::<W>::in_memory() });

    let began = Instant::now();
    for _ in 0..CHECKS {
        ArgsCheck::default().owned(black_box(&value));
    }
    let check_us = began.elapsed().as_secs_f64() * 1e6 / f64::from(CHECKS);

    let began = Instant::now();
    tokio.block_on(clouds.run("chain", (value, STEPS))).expect("the run ends");
    let step_us = began.elapsed().as_secs_f64() * 1e6 / f64::from(STEPS);

    println!(
        "| {name} | {traits} | {check_us:.1} µs | {:.1} % | {:.0} % |",
        100.0 * check_us / STEP_ON_LAMBDA_US,
        100.0 * check_us / step_us
    );
}
