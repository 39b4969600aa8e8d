//! A worker that is told to end waits for its calls. After its grace it leaves them to other workers.

use crate::prelude::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_that_ends_within_the_grace_needs_no_other_worker() {
    let (server, held) = (Postgres::shared(), Held::new());
    let (address, client) = (server.address(), client::<Hazard>(&server.address()));
    let mut only =
        worker("hazard-server", &address, &["--grace", "1h", "--lease", "3s", "--concurrency", "1"]);
    let run = start(&client, "held", held.input()).await;
    until(&server, &format!("select exists (select {HELD})")).await;
    only.tell_to_end();
    workers_send(&server, 3, RENEWAL).await;
    assert!(only.runs(), "it waits for its call");
    held.let_go();
    assert!(only.end().success());
    assert_eq!(in_time(client.result(&run)).await.expect("it returns"), 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_that_outlasts_the_grace_is_given_back_without_blame() {
    let (server, held) = (Postgres::shared(), Held::new());
    let (address, client) = (server.address(), client::<Hazard>(&server.address()));
    let first = worker("hazard-server", &address, &["--grace", "1s"]);
    let run = start(&client, "held", held.input()).await;
    until(&server, &format!("select exists (select {HELD})")).await;
    assert!(first.terminate().success());
    let event =
        server.ask("select distinct leased, lost, attempt from jl.events where function like '%hold'");
    assert_eq!(event, "f|0|0");
    held.let_go();
    let _second = worker("hazard-server", &address, &[]);
    assert_eq!(in_time(client.result(&run)).await.expect("it returns"), 7);
}
