//! Events are left to a process for as long as it says that it is alive, and not by its clock.

use std::time::Duration;

use jointlambda::Workflow as _;
use jointlambda_server::Workers;
use jointlambda_postgres_tests::{
    deployment::{TIMEOUT, client, settings, start},
    postgres::{Disk, Postgres},
    program::Program,
    workflows::{hazard::Hazard, sums::Sums},
};
use tokio::time::timeout;

use crate::{
    crashes::is_tidy,
    held::{HELD, Held, until},
    poison::HAZARD,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_stands_still_loses_its_events_and_does_no_harm_later() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let (address, client) = (server.address(), client::<Hazard>(&server.address()));
    let first = Program::start(HAZARD, &address, &["--lease", "1s"]);
    let run = start(&client, "held", held.input()).await;
    until(&server, &format!("select exists (select {HELD})")).await;
    first.stop();
    let _second = Program::start(HAZARD, &address, &["--lease", "1s"]);
    until(&server, &format!("select exists (select {HELD} and lost = 1)")).await;
    held.let_go();
    assert_eq!(client.result(&run).await.expect("it returns"), 7);
    // The first one goes on with the same call, and finds its outcome.
    first.go_on();
    assert!(first.terminate().success());
    is_tidy(&server, 1).await;
    assert_eq!(client.result(&run).await.expect("it is as it was"), 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_that_takes_longer_than_a_lease_keeps_its_event() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let (address, client) = (server.address(), client::<Hazard>(&server.address()));
    // Each could take the event of the other. Long enough that a busy machine renews it in time.
    let settings = settings(&address).lease(Duration::from_secs(6));
    let workers = [
        Workers::start::<Hazard>(settings.clone()).await.expect("they start"),
        Workers::start::<Hazard>(settings).await.expect("they start"),
    ];
    let run = start(&client, "held", held.input()).await;
    until(&server, &format!("select exists (select {HELD})")).await;
    let lease = server.ask(&format!("select visible_at {HELD}"));
    until(&server, &format!("select clock_timestamp() > '{lease}'")).await;
    let is_renewed = server.ask(&format!("select lost = 0 and visible_at > clock_timestamp() {HELD}"));
    assert_eq!(is_renewed, "t");
    held.let_go();
    assert_eq!(client.result(&run).await.expect("it returns"), 7);
    for workers in workers {
        workers.stop().await;
    }
}

/// It is not the call's fault, however often it happens.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_returns_though_ten_workers_were_killed_with_it() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let (address, client) = (server.address(), client::<Hazard>(&server.address()));
    let begin = || Program::start(HAZARD, &address, &["--lease", "1s"]);
    let mut worker = begin();
    let run = start(&client, "held", held.input()).await;
    for lost in 0..10 {
        until(&server, &format!("select exists (select {HELD} and lost >= {lost})")).await;
        worker.kill();
        worker = begin();
    }
    until(&server, &format!("select exists (select {HELD} and lost >= 10)")).await;
    held.let_go();
    assert_eq!(client.result(&run).await.expect("it returns"), 7);
}

/// Makes the clock of the database differ from that of its workers and clients. PostgreSQL looks up names without a schema in
/// `other` first.
fn differ_by(server: &Postgres, difference: &str) {
    server.ask("create schema other");
    for (name, kind) in [("now", "stable"), ("clock_timestamp", "volatile")] {
        server.ask(&format!(
            "create function other.{name}() returns timestamptz language sql {kind} as \
             $$select pg_catalog.{name}() + interval '{difference}'$$"
        ));
    }
    server.ask("alter database postgres set search_path = other, pg_catalog");
}

/// Clients refuse to start runs if their clock is off by more than 5 minutes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_whose_clock_is_minutes_off_lose_nothing() {
    const RUNS: u64 = 20;
    for difference in ["4 minutes", "-4 minutes"] {
        let server = Postgres::start(Disk::IsQuick);
        differ_by(&server, difference);
        let (address, client) = (server.address(), client::<Sums>(&server.address()));
        let workers = Workers::start::<Sums>(settings(&address)).await.expect("they start");
        let mut runs = Vec::new();
        for x in 0..RUNS {
            runs.push(client.start(&format!("run {x}"), (x, 3)).await.expect("it starts"));
        }
        // The first sweep after it removes what has expired.
        server.ask("insert into jl.rows (key, bytes, expires_at) values ('of no run/1', 1, 1)");
        until(&server, "select not exists (select from jl.rows where key = 'of no run/1')").await;
        for (x, run) in (0..).zip(&runs) {
            let got = timeout(TIMEOUT, client.result(run)).await.expect("all runs end");
            assert_eq!(got.expect("it returns"), Sums::plain((x, 3)).await, "{difference}, run {x}");
        }
        workers.stop().await;
        is_tidy(&server, RUNS).await;
    }
}
