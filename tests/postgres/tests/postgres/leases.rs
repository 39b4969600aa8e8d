//! Events are left to a process for as long as it says that it is alive, and not by its clock.

use std::{mem, time::Duration};

use jointlambda::Workflow as _;

use crate::{crashes::is_tidy, prelude::*};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_stands_still_loses_its_events_and_does_no_harm_later() {
    let (server, held) = (Postgres::shared(), Held::new());
    let (address, client) = (server.address(), client::<Hazard>(&server.address()));
    let first = worker("hazard-server", &address, &[]);
    let run = start(&client, "held", held.input()).await;
    until(&server, &format!("select exists (select {HELD})")).await;
    first.stop();
    let _second = worker("hazard-server", &address, &[]);
    // The second one takes a later event, and leaves this one alone while its lease lasts.
    assert_eq!(client.run("later", (1, FREE.to_owned())).await.expect("it returns"), 1);
    until(&server, "select count(*) = 1 from jl.events").await;
    assert_eq!(server.ask(&format!("select lost {HELD}")), "0");
    expire_leases(&server);
    until(&server, &format!("select exists (select {HELD} and lost = 1)")).await;
    held.let_go();
    assert_eq!(client.result(&run).await.expect("it returns"), 7);
    // The first one goes on with the same call, and finds its outcome.
    first.go_on();
    assert!(first.terminate().success());
    is_tidy(&server, 2).await;
    assert_eq!(client.result(&run).await.expect("it is as it was"), 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_that_takes_longer_than_a_lease_keeps_its_event() {
    let (server, held) = (Postgres::shared(), Held::new());
    let (address, client) = (server.address(), client::<Hazard>(&server.address()));
    // They have no room to take the event again if a slow machine renews it late.
    let workers = serve::<Hazard>(settings(&address).lease(Duration::from_secs(3)).concurrency(1)).await;
    let run = start(&client, "held", held.input()).await;
    until(&server, &format!("select exists (select {HELD})")).await;
    let ends_at = || {
        server
            .ask(&format!("select extract(epoch from visible_at) {HELD}"))
            .parse::<f64>()
            .expect("it is leased")
    };
    let mut last = ends_at();
    for _ in 0..4 {
        eventually("a renewal before the lease has ended", async || {
            let before = mem::replace(&mut last, ends_at());
            before < last && last < before + 3.0
        })
        .await;
    }
    assert_eq!(server.ask(&format!("select lost {HELD}")), "0");
    held.let_go();
    assert_eq!(client.result(&run).await.expect("it returns"), 7);
    workers.stop().await;
}

/// It is not the call's fault, however often it happens.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_returns_though_ten_workers_were_killed_with_it() {
    let (server, held) = (Postgres::shared(), Held::new());
    let (address, client) = (of_workers(&server), client::<Hazard>(&server.address()));
    let begin = || worker("hazard-server", &address, &[]);
    let mut current = begin();
    let run = start(&client, "held", held.input()).await;
    for lost in 0..10 {
        until(&server, &format!("select exists (select {HELD} and lost = {lost})")).await;
        current.kill();
        expire_leases_of_dead(&server).await;
        current = begin();
    }
    until(&server, &format!("select exists (select {HELD} and lost = 10)")).await;
    held.let_go();
    assert_eq!(client.result(&run).await.expect("it returns"), 7);
}

/// Makes the clock of the database differ from that of its workers and clients. PostgreSQL looks up names without a schema in
/// `other` first. If this is called again, open sessions see the jump.
pub(crate) fn differ_by(server: &Postgres, difference: &str) {
    server.ask("create schema if not exists other");
    for (name, kind) in [("now", "stable"), ("clock_timestamp", "volatile")] {
        server.ask(&format!(
            "create or replace function other.{name}() returns timestamptz language sql {kind} as \
             $$select pg_catalog.{name}() + interval '{difference}'$$"
        ));
    }
    server.ask(&format!("alter database {} set search_path = other, pg_catalog", server.name()));
}

/// Clients refuse to start runs if their clock is off by more than 5 minutes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_whose_clock_is_minutes_off_lose_nothing() {
    const RUNS: u64 = 20;
    for difference in ["4 minutes", "-4 minutes"] {
        let server = Postgres::shared();
        differ_by(&server, difference);
        let (address, client) = (server.address(), client::<Sums>(&server.address()));
        let workers = serve::<Sums>(settings(&address)).await;
        let mut runs = Vec::new();
        for x in 0..RUNS {
            runs.push(client.start(&format!("run {x}"), (x, 3)).await.expect("it starts"));
        }
        // The first sweep after it removes what has expired.
        server.ask("insert into jl.rows (key, bytes, expires_at) values ('of no run/1', 1, 1)");
        until(&server, "select not exists (select from jl.rows where key = 'of no run/1')").await;
        for (x, run) in (0..).zip(&runs) {
            assert_eq!(
                in_time(client.result(run)).await.expect("it returns"),
                Sums::plain((x, 3)).await,
                "{difference}, run {x}"
            );
        }
        is_tidy(&server, RUNS).await;
        workers.stop().await;
    }
}
