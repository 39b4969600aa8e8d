//! Kills workers and the database while runs are in flight. Every run must end, once, with the result of its
//! direct call.

use std::{cell::Cell, slice};

use futures_util::{StreamExt as _, stream};
use jointlambda::{RunError, Workflow as _};

use crate::prelude::*;

/// How many runs are in flight at a time.
const AT_ONCE: usize = 64;

/// Does runs, checks that each has the result of its direct call, and counts them. Repeats requests while the stores are down.
async fn all_end(address: &str, runs: usize, ended: &Cell<usize>) {
    let client = client::<Sums>(address);
    let each = async |x: u64| {
        let run = start(&client, &format!("run {x}"), (x, 3)).await;
        let result = eventually("the stores to answer", async || match client.result(&run).await {
            Err(RunError::Fault(fault)) => Err(fault),
            result => Ok(result),
        });
        assert_eq!(in_time(result).await.expect("it returns"), Sums::plain((x, 3)).await, "run {x}");
        ended.set(ended.get() + 1);
    };
    stream::iter(0..runs as u64).for_each_concurrent(AT_ONCE, each).await;
}

/// Checks that no event is left, and that each run is there once.
pub(crate) async fn is_tidy(server: &Postgres, runs: u64) {
    eventually("the queue to drain", async || {
        reclaim(server);
        server.ask("select count(*) from jl.events") == "0"
    })
    .await;
    assert_eq!(
        server.ask("select count(*) from jl.rows where strpos(key, '/') = 0"),
        runs.to_string(),
        "run rows"
    );
}

/// Keeps two workers running, and kills them and each of the servers while `done` rises to `count`. Returns the workers
/// when no event is left.
pub(crate) async fn under_kills(
    servers: &mut [Postgres],
    start: impl Fn() -> Program,
    count: usize,
    done: impl Fn() -> usize,
) -> [Program; 2] {
    const KILLS: usize = 12;
    let mut workers = [start(), start()];
    for server in &*servers {
        has_tables(server).await;
    }
    let supervise = |servers: &[Postgres], workers: &mut [Program; 2]| {
        servers.iter().for_each(reclaim);
        // A worker also ends if its database crashes while it starts.
        for worker in workers {
            if !worker.runs() {
                *worker = start();
            }
        }
    };
    for kill in 0..KILLS {
        eventually("more runs", async || {
            supervise(servers, &mut workers);
            done() >= (kill + 1) * count / (KILLS + 2)
        })
        .await;
        if kill % 4 == 1 {
            let server = &mut servers[kill / 4 % servers.len()];
            server.crash();
            // Clients make requests meanwhile.
            tokio::task::yield_now().await;
            server.begin();
        } else {
            workers[fastrand::usize(..2)].kill();
        }
    }
    eventually("all runs to end", async || {
        supervise(servers, &mut workers);
        done() == count && servers.iter().all(|server| server.ask("select count(*) from jl.events") == "0")
    })
    .await;
    workers
}

/// Does runs of `sums` under those kills.
pub(crate) async fn all_end_under_kills(servers: &mut [Postgres], address: &str, runs: usize) {
    let ended = Cell::new(0);
    let kills = under_kills(servers, || worker("sums-server", address, &[]), runs, || ended.get());
    tokio::join!(all_end(address, runs, &ended), kills);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_runs_end_once_while_workers_and_the_database_are_killed() {
    let mut server = Postgres::start(Disk::Waits);
    let address = server.address();
    all_end_under_kills(slice::from_mut(&mut server), &address, 1_000).await;
    is_tidy(&server, 1_000).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn answers_that_are_lost_and_connections_that_are_ended_change_nothing() {
    let (server, ended) = (Postgres::shared(), Cell::new(0));
    let proxy = server.proxy();
    let by_proxy = server.address_through(proxy.address);
    let _worker = worker("sums-server", &by_proxy, &[]);
    workers_send(&server, 1, POLL).await;
    proxy.lose_every(50);
    let disturb = eventually("all runs to end", async || {
        server.ask(&format!(
            "select pg_terminate_backend(pid) {SESSIONS} and application_name = 'jointlambda' limit 3"
        ));
        reclaim(&server);
        ended.get() == 100
    });
    tokio::join!(all_end(&by_proxy, 100, &ended), disturb);
    assert!(proxy.counts().lost > 0);
    proxy.lose_every(0);
    is_tidy(&server, 100).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_is_told_to_end_leaves_nothing_behind() {
    let (server, ended) = (Postgres::shared(), Cell::new(0));
    let address = server.address();
    let first = worker("sums-server", &address, &[]);
    let replace = async {
        eventually("the first runs to end", async || ended.get() >= 20).await;
        let second = worker("sums-server", &address, &[]);
        assert!(first.terminate().success());
        second
    };
    // Leases last a day, so the runs end only if the first worker has released its events.
    let ((), _second) = tokio::join!(all_end(&address, 200, &ended), replace);
    is_tidy(&server, 200).await;
}
