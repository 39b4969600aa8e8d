//! Kills workers and the database while runs are in flight. Every run must end, once, with the result of its
//! direct call.

use std::{collections::BTreeMap, time::Duration};

use futures_util::{StreamExt as _, stream};
use jointlambda::{RunError, Workflow as _};
use jointlambda_postgres_tests::{
    deployment::{AGAIN, TIMEOUT, client},
    postgres::{Disk, Postgres, at},
    program::Program,
    proxy::Proxy,
    workflows::sums::Sums,
};
use tokio::time::{sleep, timeout};

use crate::held::until;

pub(crate) const SUMS: &str = env!("CARGO_BIN_EXE_sums-server");
/// How many runs are in flight at a time.
const AT_ONCE: usize = 64;

/// Short leases, so that the others soon notice a killed worker.
const LEASE: &[&str] = &["--lease", "3s"];

/// Starts runs, and returns the result of each. Repeats requests while the stores are down.
async fn all_end(address: String, runs: u64, width: u64) -> BTreeMap<u64, u64> {
    let client = client::<Sums>(&address);
    let ends = stream::iter(0..runs).map(|x| {
        let client = client.clone();
        async move {
            let run = loop {
                match client.start(&format!("run {x}"), (x, width)).await {
                    Ok(run) => break run,
                    Err(_) => sleep(AGAIN).await,
                }
            };
            loop {
                match client.result(&run).await {
                    Ok(sum) => return (x, sum),
                    Err(RunError::Fault(_)) => sleep(AGAIN).await,
                    Err(error) => panic!("run {x}: {error}"),
                }
            }
        }
    });
    let ends = timeout(TIMEOUT, ends.buffer_unordered(AT_ONCE).collect::<BTreeMap<_, _>>());
    ends.await.expect("all runs end")
}

/// Checks that each run has the result of its direct call.
async fn are_right(ends: BTreeMap<u64, u64>, runs: u64, width: u64) {
    assert_eq!(ends.len() as u64, runs);
    for (x, sum) in ends {
        assert_eq!(sum, Sums::plain((x, width)).await, "run {x}");
    }
}

/// Checks that no event is left, and that each run is there once.
pub(crate) async fn is_tidy(server: &Postgres, runs: u64) {
    let left = || server.ask("select count(*) from jl.events");
    // The event of a run that has ended may still have a lease.
    let none = timeout(TIMEOUT, async {
        while left() != "0" {
            sleep(AGAIN).await;
        }
    });
    none.await.unwrap_or_else(|_| panic!("{} events are left", left()));
    let rows = server.ask("select count(*) from jl.rows where strpos(key, '/') = 0");
    assert_eq!(rows, runs.to_string(), "run rows");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_runs_end_once_while_workers_and_the_database_are_killed() {
    const RUNS: u64 = 1_000;
    let mut servers = [Postgres::start(Disk::Waits)];
    let address = servers[0].address();
    all_end_under_kills(&mut servers, address, RUNS).await;
    is_tidy(&servers[0], RUNS).await;
}

/// Kills workers and each of the servers, by how many runs have started.
pub(crate) async fn all_end_under_kills(servers: &mut [Postgres], address: String, count: u64) {
    const KILLS: u64 = 12;
    let start = || Program::start(SUMS, &address, LEASE);
    let mut workers = [start(), start()];
    let runs = tokio::spawn(all_end(address.clone(), count, 3));
    let client = client::<Sums>(&address);
    for kill in 0..KILLS {
        let run = client.run_id(&format!("run {}", (kill + 1) * count / (KILLS + 2)));
        while client.status(&run).await.is_err() && !runs.is_finished() {
            sleep(Duration::from_millis(10)).await;
        }
        if kill % 4 == 1 {
            let server = &mut servers[kill as usize / 4 % servers.len()];
            server.crash();
            server.begin();
        } else {
            let victim = fastrand::usize(..workers.len());
            workers[victim].kill();
            workers[victim] = start();
        }
    }
    are_right(runs.await.expect("all ended well"), count, 3).await;
    for server in servers {
        until(server, "select not exists (select from jl.events)").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn answers_that_are_lost_and_connections_that_are_ended_change_nothing() {
    const RUNS: u64 = 100;
    let server = Postgres::start(Disk::IsQuick);
    let proxy = Proxy::to(server.port()).await;
    let by_proxy = at(proxy.port, "postgres");
    let _worker = Program::start(SUMS, &by_proxy, LEASE);
    while server.ask("select to_regclass('jl.version') is not null") != "t" {
        sleep(AGAIN).await;
    }
    proxy.lose_every(50);
    let runs = tokio::spawn(all_end(by_proxy, RUNS, 3));
    while !runs.is_finished() {
        server.ask("select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'jointlambda' limit 3");
        sleep(AGAIN).await;
    }
    are_right(runs.await.expect("all ended well"), RUNS, 3).await;
    assert!(proxy.lost() > 0);
    proxy.lose_every(0);
    is_tidy(&server, RUNS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_that_is_told_to_end_leaves_nothing_behind() {
    let server = Postgres::start(Disk::IsQuick);
    let first = Program::start(SUMS, &server.address(), &[]);
    let runs = tokio::spawn(all_end(server.address(), 200, 3));
    while server.ask("select to_regclass('jl.version') is not null") != "t" {
        sleep(AGAIN).await;
    }
    let _second = Program::start(SUMS, &server.address(), &[]);
    assert!(first.terminate().success());
    // The first worker has released its events, so the second takes them before their leases end.
    assert_eq!(server.ask("select count(*) from jl.events where lost > 0"), "0");
    are_right(runs.await.expect("all ended well"), 200, 3).await;
    is_tidy(&server, 200).await;
    assert_eq!(server.ask("select count(*) from jl.events where lost > 0"), "0");
}
