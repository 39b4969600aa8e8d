//! A worker that is told to end waits for its calls. After its grace it leaves them to other workers.

use std::time::Duration;

use jointlambda::Status;
use jointlambda_server::Workers;
use jointlambda_postgres_tests::{
    deployment::{TIMEOUT, client, run, settings, start},
    postgres::{Disk, Postgres},
    program::Program,
    workflows::hazard::Hazard,
};
use tokio::time::{sleep, timeout};

use crate::{
    held::{HELD, Held, until},
    poison::HAZARD,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_that_ends_within_the_grace_needs_no_other_worker() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let (address, client) = (server.address(), client::<Hazard>(&server.address()));
    let mut worker = Program::start(HAZARD, &address, &["--grace", "5m"]);
    let run = start(&client, "held", held.input()).await;
    until(&server, &format!("select exists (select {HELD})")).await;
    worker.tell_to_end();
    // Longer than a worker without a grace would take to end.
    sleep(Duration::from_secs(3)).await;
    assert!(worker.runs(), "it waits for its call");
    held.let_go();
    assert!(worker.end().success());
    let got = timeout(TIMEOUT, client.result(&run)).await.expect("it has ended");
    assert_eq!(got.expect("it returns"), 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_that_outlasts_the_grace_is_given_back_without_blame() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let (address, client) = (server.address(), client::<Hazard>(&server.address()));
    let first = Program::start(HAZARD, &address, &["--grace", "1s"]);
    let run = start(&client, "held", held.input()).await;
    until(&server, &format!("select exists (select {HELD})")).await;
    assert!(first.terminate().success());
    let event =
        server.ask("select distinct leased, lost, attempt from jl.events where function like '%hold'");
    assert_eq!(event, "f|0|0");
    held.let_go();
    let _second = Program::start(HAZARD, &address, &[]);
    let got = timeout(TIMEOUT, client.result(&run)).await.expect("it ends");
    assert_eq!(got.expect("it returns"), 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_finishes_the_calls_of_other_runs_that_it_has_taken() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let address = format!("{}?durable_storage=true", server.address());
    Workers::start::<Hazard>(settings(&address)).await.expect("they start").stop().await;
    let client = client::<Hazard>(&address);
    let other = start(&client, "other", held.input()).await;
    let own = [
        "run",
        "--id",
        "own",
        "--input",
        r#"[1, 0, "sleep"]"#,
        "--target",
        "server",
        "--database",
        "$DATABASE_URL",
    ];
    let mut command =
        Program::with(env!("CARGO_BIN_EXE_hazard-command"), &own, &[("DATABASE_URL", &address)]);
    until(&server, &format!("select exists (select {HELD})")).await;
    assert_eq!(run(&client, "own", (1, 0, "sleep".to_owned())).await, 1);
    sleep(Duration::from_secs(3)).await;
    assert!(command.runs(), "it waits for the other run's call");
    held.let_go();
    assert!(command.end().success());
    assert_eq!(client.status(&other).await.expect("it is there"), Status::Returned);
}
