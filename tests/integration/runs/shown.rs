//! `show(…)` publishes variables.

use std::time::Duration;

use jointlambda_testkit::fault::Schedule;
use serde_json::json;

use self::workflow::{NUMBERS, Order, Tally};
use crate::runs::{deploy, settle};

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::{Topic, prelude::*};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[topic]
    pub(crate) const NUMBERS: Topic<u32> = Topic::named("numbers");

    // Only `show` reads `name` and `stage`.
    #[workflow(show(name, stage, sum))]
    pub(crate) async fn tally(name: String) -> u32 {
        let mut stage = "starting";
        let mut numbers = NUMBERS.open();
        fan_out(["0s", "1h", "1h"], async |time| sleep(time).await).await;
        stage = "adding";
        let mut sum = 0;
        loop {
            match numbers.next().await {
                0 => return sum,
                number => sum += number,
            }
        }
    }

    #[workflow(show(paid, parcels, title, tries))]
    pub(crate) async fn order(title: String) {
        let mut paid = "pending";
        let mut parcels = Vec::new();
        let mut tries = 0;
        let pay = async {
            sleep("1h").await;
            paid = "reserved";
            tries += 1;
            sleep("1h").await;
            tries += 1;
            sleep("1h").await;
            paid = "paid";
            tries = 0;
        };
        let ship = async {
            catch(async { join!(sleep("1s"), sleep("2s")) }).await.ok();
            let nested = async {
                for parcel in 1..=2 {
                    sleep("2h").await;
                    parcels.push(parcel);
                }
            };
            join!(nested, sleep("5h"));
        };
        join!(pay, ship, sleep("1 day"));
    }
}

#[tokio::test(start_paused = true)]
async fn the_newest_values_are_shown_without_a_write() {
    let harness = deploy::<Tally>(&Schedule::default());
    let name = "n".repeat(5_000);
    let (client, run) = (&harness.client, harness.start("k", &name).await.unwrap());
    let shown = async || json!(client.show(&run).await.unwrap());
    settle().await;
    let fan_out = json!({ "node": "map", "arrived": 1, "of": 3 });
    assert_eq!(
        shown().await,
        json!({ "variables": { "name": name, "stage": "starting" }, "fan_out": fan_out })
    );
    harness.drain_events().await;
    harness.sweep().await;
    for number in 1..=500 {
        client.send("k", &NUMBERS, &number.to_string(), number).await.unwrap();
    }
    let before = harness.faults.operations();
    assert_eq!(shown().await, json!({ "variables": { "name": name, "stage": "adding", "sum": 125_250 } }));
    let requests = &harness.faults.log()[before..];
    assert!(
        requests.len() < 250 && requests.iter().all(|request| format!("{request:?}").starts_with("Get")),
        "{requests:?}"
    );

    client.send("k", &NUMBERS, "end", 0).await.unwrap();
    assert_eq!(json!(client.report(&run).await.unwrap().shown), json!({ "stage": "adding", "sum": 125_250 }));
}

#[test]
fn a_variable_is_shown_as_the_branch_has_it_that_changes_it() {
    jointlambda_local::virtual_time(0, async {
        let clouds = jointlambda::Embedded::<Order>::in_memory();
        let client = clouds.client();
        let run = client.start("k", "books".to_owned()).await.unwrap();
        let started_at = client.report(&run).await.unwrap().started_at;

        tokio::time::sleep(Duration::from_mins(30)).await;
        let hours = [
            ("pending", 0, vec![]),
            ("reserved", 1, vec![]),
            ("reserved", 2, vec![1]),
            ("paid", 0, vec![1]),
            ("paid", 0, vec![1, 2]),
            ("paid", 0, vec![1, 2]),
        ];
        for (paid, tries, parcels) in hours {
            let report = client.report(&run).await.unwrap();
            assert_eq!(
                json!(report.shown),
                json!({ "paid": paid, "tries": tries, "parcels": parcels, "title": "books" })
            );
            assert_eq!(report.shown_as_of, Some(started_at));
            tokio::time::sleep(Duration::from_hours(1)).await;
        }
    });
}

#[jointlambda::workflow_mod]
mod pausing {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn pausing() -> (Result<(), ()>, u8) {
        join!(refuse(), gather(1))
    }

    /// Its pause fits into its timeout, so the process waits.
    #[function(timeout = "10m", retry(attempts = 2, backoff = "1m"))]
    async fn refuse() -> Result<(), ()> {
        Err(())
    }

    #[function(batch(size = 9, wait = "50s"))]
    async fn gather(all: Vec<u8>) -> Vec<u8> {
        all
    }
}

#[tokio::test(start_paused = true)]
async fn a_pause_in_the_process_and_a_batch_that_gathers_say_until_when() {
    let clouds = jointlambda::Embedded::<pausing::Pausing>::in_memory();
    let run = clouds.client().start("one", ()).await.unwrap();
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;

    let report = clouds.client().inspect(&run, jointlambda::runs::ValuesOf::Nothing).await.unwrap();
    let seconds = |at: Option<u64>| at.map(|at| (at - report.started_at) / 1_000);
    assert_eq!(seconds(report.instances[0].retry_at), Some(60));
    assert_eq!(seconds(report.instances[1].gathers_until), Some(50));
}
