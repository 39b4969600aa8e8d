//! The data of a run goes with it, from every table.

use std::time::Duration;

use jointlambda::Client;
use jointlambda_postgres_tests::till::Book;
use jointlambda_runtime::runtime::Options;

use crate::prelude::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_and_events_go_when_the_row_of_their_run_expires() {
    let server = Postgres::shared();
    let held = Held::new();
    // A workflow with a long deadline keeps the objects of the database from expiring by their age.
    register::<Till>(&server.address()).await;
    let workers = serve::<Book>(settings(&server.address())).await;
    let client = client::<Book>(&server.address());
    let input = || (3, held.beside("begun"), FREE.to_owned());

    run(&client, "expires", input()).await;
    workers.stop().await;
    start(&client, "never begun", input()).await;
    assert_eq!(server.ask("select exists (select from jl.objects), exists (select from jl.events)"), "t|t");

    server.ask("update jl.rows set expires_at = 1 where inc is not null");
    server.ask("update jl.events set due_at = now() - interval '20 days'");
    let _others = serve::<Till>(settings(&server.address())).await;
    until(&server, "select not exists (select from jl.objects) and not exists (select from jl.events)").await;
}

/// The fault search follows such a ticket to the removal, in virtual time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_with_a_long_deadline_gets_a_ticket_for_its_removal() {
    let server = Postgres::shared();
    let held = Held::new();
    let _workers = serve::<Till>(settings(&server.address())).await;
    let toml = format!("clouds.HOME.database = {:?}", server.address());
    let client: Client<Till> = jointlambda::client(&toml).unwrap();

    let run = start(&client, "short", held.beside("payments")).await;
    client.send("short", &AMOUNTS, "end", 0).await.unwrap();
    in_time(client.result(&run)).await.unwrap();

    let days = server.ask("select (check_at / 1000 - extract(epoch from now()))::int8 / 86400 from jl.rows where key like '%/z'");
    let latest = Options::default().retention + Duration::from_hours(10 * 24);
    assert!(days.parse::<u64>().unwrap() < latest.as_secs() / 86_400, "{days}");
}

/// In a deployment, `purge` would refuse the runs for a day.
#[test]
fn purge_takes_the_filters_of_list_and_has_a_dry_run() {
    let held = Held::new();
    let operate = |words: &[&str]| {
        let (stdout, stderr, code) =
            output(program("hazard").args(words).args(["--store", &held.beside("store")]));
        (code == Some(0), stdout + &stderr)
    };
    let is_there = |key: &str| operate(&["status", key]).0;

    for (key, customer) in [("one", "customer=42"), ("two", "customer=42"), ("other", "customer=7")] {
        let (succeeded, said) =
            operate(&["run", "--id", key, "--tag", customer, "--input", r#"{"x": 1, "kind": ""}"#]);
        assert!(succeeded, "{said}");
    }

    for words in [&["purge", "--tag", "customer=42", "--dry-run"][..], &["purge", "one", "--dry-run"]] {
        let (succeeded, said) = operate(words);
        assert!(succeeded && said.contains("would be"), "{said}");
    }
    assert!(!operate(&["purge", "--tag", "customer=42"]).0, "it needs a confirmation");
    assert_eq!(["one", "two", "other"].map(is_there), [true; 3]);

    let (succeeded, said) = operate(&["purge", "--tag", "customer=42", "--yes"]);
    assert!(succeeded, "{said}");
    assert_eq!(["one", "two", "other"].map(is_there), [false, false, true]);
}
