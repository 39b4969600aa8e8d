//! Calls that begin in the process that has committed their events, and what a run asks of the database.

use std::fs;

use futures_util::future::join_all;
use jointlambda::{RunError, StartError, Status};

use crate::{groups::SLOW, prelude::*};

/// A server that counts statements.
pub(crate) fn counting() -> Postgres {
    let settings = [
        "shared_preload_libraries=pg_stat_statements",
        "pg_stat_statements.track_planning=on",
        "autovacuum=off",
    ];
    let server = Postgres::start_with(Disk::IsQuick, &settings);
    server.ask("create extension pg_stat_statements");
    server
}

/// The sum of a column of `pg_stat_statements`, for the statements that match a pattern.
pub(crate) fn sum(server: &Postgres, column: &str, pattern: &str) -> u64 {
    let sql = format!("select coalesce(sum({column}), 0) from pg_stat_statements where query ~ '{pattern}'");
    server.ask(&sql).parse().expect("it is a number")
}

const WRITES: &str = "(insert into|update) jl.rows";
const READS: &str = "^select key, inc";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_takes_a_statement_for_each_commit_and_concurrent_runs_share_them() {
    let server = counting();
    let workers = serve::<Count>(without_repair(&server.address())).await;
    let client = client::<Count>(&server.address());
    // A process that stalls reads and polls more. So each count must be reached once.
    let mut rounds = 0..;
    let mut reached = async |runs: u64, steps: u64, is_reached: fn(u64, u64) -> bool| {
        eventually("few writes and reads", async || {
            server.ask("select pg_stat_statements_reset()");
            let round = rounds.next().expect("there are enough numbers");
            let keys = (0..runs).map(|run| format!("{run} of {runs} in {round}"));
            for result in join_all(keys.map(async |key| client.run(&key, steps).await)).await {
                assert_eq!(result.expect("it returns"), steps);
            }
            let (writes, reads) = (sum(&server, "calls", WRITES), sum(&server, "calls", READS));
            is_reached(writes, reads).then_some(()).ok_or((writes, reads))
        })
        .await;
    };
    reached(1, 2, |writes, reads| (writes, reads) == (4, 0)).await;
    server.ask(SLOW);
    reached(32, 10, |writes, _| writes <= 2 * 32).await;

    server.ask("select pg_stat_statements_reset()");
    for _ in 0..100 {
        client.status(&client.run_id("0 of 1 in 0")).await.expect("it is there");
    }
    assert!(sum(&server, "plans", READS) <= 12, "a connection keeps its plan");
    assert_eq!(client.run("0 of 1 in 0", 2).await.expect("it has returned"), 2);
    let other = client.run("0 of 1 in 0", 3).await;
    assert!(matches!(other, Err(RunError::NotStarted(StartError::OtherInput { .. }))), "{other:?}");
    is_drained(&server).await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_begins_whose_event_is_not_committed() {
    let (server, held) = (Postgres::shared(), Held::new());
    let workers = serve::<Mailing>(without_repair(&server.address())).await;
    // The statement returns its rows, and then its commit fails.
    server.ask(
        "create function refuse() returns trigger language plpgsql as $$ begin raise 'refused event %', new.id; end $$;
        create constraint trigger refuse after insert on jl.events initially deferred for each row execute function refuse()",
    );
    let (client, sent) = (client::<Mailing>(&server.address()), held.file() + " sent");
    held.let_go();
    // Only an event that is handed off has a negative id.
    eventually("a hand-off", async || {
        client.start("one", (3, sent.clone(), held.file())).await.expect_err("it is refused");
        server.said().contains("refused event -")
    })
    .await;
    workers.stop().await;
    assert!(fs::read(sent).is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_lost_response_no_event_waits_for_its_lease() {
    let server = Postgres::shared();
    let proxy = server.proxy();
    let address = server.address_through(proxy.address);
    let workers = serve::<Count>(without_repair(&address)).await;
    for key in ["one", "two", "three"] {
        // The response of a group has the keys that it has created.
        proxy.lose_next_with("/0/5");
        assert_eq!(run(&client::<Count>(&address), key, 10).await, 10);
    }
    assert_eq!(proxy.counts().lost, 3);
    is_drained(&server).await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endless_chain_starves_no_queued_run_and_can_be_cancelled() {
    let server = Postgres::shared();
    let workers = serve::<Count>(without_repair(&server.address()).concurrency(1)).await;
    let endless = client::<Count>(&server.address()).start("endless", u64::MAX).await.expect("it starts");
    until(&server, "select count(*) > 50 from jl.rows").await;
    let elsewhere = client::<Count>(&(server.address() + "?application_name=elsewhere"));
    assert_eq!(run(&elsewhere, "queued", 3).await, 3);
    let cancelled = in_time(elsewhere.cancel(&endless)).await;
    assert_eq!(cancelled.expect("the stores answer"), Status::Cancelled);
    is_drained(&server).await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_function_that_was_always_short_times_out_when_it_blocks() {
    let server = Postgres::shared();
    // The lease of a call that blocks its delivery must run out by itself. One of another call may, and that does no harm.
    let mut command = worker_command("hazard-server", &server.address(), &["--lease", "3s"]);
    let _worker = Program::spawn(command.env("TOKIO_WORKER_THREADS", "2"));
    let client = client::<Hazard>(&server.address());
    for x in 0..50 {
        assert_eq!(run(&client, &x.to_string(), (x, "return".to_owned())).await, x);
    }
    start(&client, "blocks", (0, "block".to_owned())).await;
    until(&server, "select exists (select from jl.events where attempt > 0)").await;
    assert_eq!(run(&client, "beside it", (1, "return".to_owned())).await, 1);
}
