//! Logs and metrics that one can alert on.

use std::{fs, process::Command};

use serde_json::Value;

use super::{Shop, item};
use crate::{prelude::*, started::get};

const FORGED: &str = "broken\n2027-01-01T00:00:00Z ERROR forged \u{1b}[2J";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_event_and_each_panic_is_one_line_with_its_run() {
    for format in ["text", "json"] {
        let shop = Shop::open(&format!("[telemetry]\nlogs = \"{format}\"")).await;
        for (key, name, panic) in
            [("function", FORGED, "panicked: broken"), ("glue", "glue", "panicked: between")]
        {
            assert_eq!(shop.start(key, &item(name)), 200);
            let (result, log) = (shop.result(key).await, shop.log());
            assert_eq!(result["failure"]["attempts"], 1, "{result}");
            let run = result["run"].as_str().unwrap();
            assert!(log.lines().any(|line| line.contains(panic) && line.contains(run)), "{log}");
        }
        for line in shop.log().lines() {
            let is_event = match format {
                "json" => serde_json::from_str::<Value>(line).is_ok_and(|event| event["level"].is_string()),
                _ => {
                    line == "workers started"
                        || (line.starts_with("20") && !line.starts_with("2027-01-01T00:00:00Z"))
                }
            };
            assert!(is_event && !line.contains('\u{1b}'), "{line}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_alerts_are_valid_and_their_counters_begin_at_zero() {
    let shop = Shop::open("").await;
    let docs = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/run");
    let promtool = |words: &[&str]| {
        let (stdout, stderr, code) = output(Command::new("promtool").args(words).current_dir(docs));
        assert_eq!(code, Some(0), "{stdout}{stderr}");
    };
    promtool(&["check", "rules", "alerts.yml"]);
    promtool(&["test", "rules", concat!(env!("CARGO_MANIFEST_DIR"), "/alerts.yml")]);
    assert_eq!(shop.start("waits", &item("wait")), 200);
    let (rules, metrics) =
        (fs::read_to_string(format!("{docs}/alerts.yml")).unwrap(), get(shop.metrics, "/metrics"));
    let names = rules
        .split(|c: char| !c.is_alphanumeric() && c != '_')
        .filter(|word| word.starts_with("jointlambda_"));
    for name in names.filter(|name| !name.contains("quorum")) {
        assert!(metrics.contains(&format!("\n{name}{{")), "{name} is not in {metrics}");
    }
    assert!(metrics.contains("runs_ended_total{workflow=\"order\",status=\"failed\"} 0"), "{metrics}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_and_the_metrics_show_a_secret_that_the_workers_lack() {
    let shop = Shop::open("").await;
    let (is_well, said) = shop.operate("one", &["doctor"]);
    assert!(is_well && said.contains("invocations are signed"), "{said}");
    let (is_well, said) = shop.operate("other", &["doctor"]);
    assert!(!is_well && said.contains("different secrets"), "{said}");
    assert!(!shop.operate("other", &["run", "--detach", "--input", &item("tea")]).0);

    // This client compares no secret, like one of an earlier release.
    let earlier = client::<jointlambda_postgres_tests::orders::Order>(&shop.server.address());
    let items = serde_json::from_str(r#"[{"name": "tea"}]"#).unwrap();
    earlier.start("unsigned", (items, None)).await.unwrap();
    let counted = "events_dropped_total{workflow=\"order\",reason=\"unsigned\"} 1";
    eventually("the dropped event", async || get(shop.metrics, "/metrics").contains(counted)).await;
}

/// Counters are global, so no other test uses this workflow.
mod counted {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        #[workflow]
        pub(super) async fn counted(number: u8) -> u8 {
            echo(number).await
        }

        #[function]
        async fn echo(number: u8) -> u8 {
            number
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_of_a_transaction_counts_when_that_has_committed() {
    let (server, metrics) = (Postgres::shared(), free_address());
    let workers = serve::<counted::Counted>(settings(&server.address()).metrics(metrics)).await;
    let (pool, client) = (
        sqlx::PgPool::connect(&server.address()).await.unwrap(),
        client::<counted::Counted>(&server.address()),
    );
    let has_started = |runs| {
        get(metrics, "/metrics").contains(&format!("runs_started_total{{workflow=\"counted\"}} {runs}\n"))
    };
    for commits in [false, true] {
        let mut transaction = pool.begin().await.unwrap();
        client.start_in(&mut transaction, "one", 1).await.unwrap();
        assert!(has_started(0));
        if commits { transaction.commit().await } else { transaction.rollback().await }.unwrap();
    }
    (0..2).for_each(|scrape| assert!(has_started(1), "{scrape}"));
    workers.stop().await;
}
