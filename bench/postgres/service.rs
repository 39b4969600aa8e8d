//! A service on PostgreSQL under everyday loads: `service DATABASE`, with the address of an empty database. Two
//! processes serve three workflows, and the first one is also their client.

use std::{
    env,
    error::Error,
    process::{Command, Stdio},
    time::{Duration, Instant, SystemTime},
};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use jointlambda::{Client, Status, Workflow, client, server};
use tokio::time::sleep;
use workflows::{Chain, Mailing, Sleeper};

type Result<T, E = Box<dyn Error>> = std::result::Result<T, E>;

const RUNS: u64 = 1_000;
const SLEEPERS: u64 = 10_000;
const BRANCHES: u64 = 100_000;

/// How many requests the client has in flight.
const AT_ONCE: usize = 64;

#[jointlambda::workflow_mod]
mod workflows {
    use std::time::{Duration, SystemTime};

    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(crate) async fn chain(x: u64) -> u64 {
        add(add(add(x).await).await).await
    }

    /// Returns how late the call after the sleep began.
    #[workflow]
    pub(crate) async fn sleeper(until: SystemTime) -> Duration {
        sleep_until(until).await;
        since(until).await
    }

    #[workflow]
    pub(crate) async fn mailing(letters: u64, each_ms: u64) -> usize {
        fan_out(0..letters, async |_| send(each_ms).await).await.len()
    }

    #[function]
    async fn add(x: u64) -> u64 {
        x + 1
    }

    #[function]
    async fn since(time: SystemTime) -> Duration {
        time.elapsed().unwrap_or_default()
    }

    #[function]
    async fn send(ms: u64) {
        tokio::time::sleep(Duration::from_millis(ms)).await;
    }
}

jointlambda::app!(Service = [Chain, Sleeper, Mailing]);

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<_> = env::args().skip(1).collect();
    let database = arguments.first().ok_or("usage: service DATABASE")?;
    let settings = format!("clouds.HOME.database = {database:?}");
    let workers = server::start::<Service>(&settings).await?;
    if arguments.len() > 1 {
        // The second process ends when the first one closes its input.
        tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;
    } else {
        let mut second =
            Command::new(env::current_exe()?).args([database, "second"]).stdin(Stdio::piped()).spawn()?;
        let (sql, connection) = tokio_postgres::connect(database, tokio_postgres::NoTls).await?;
        tokio::spawn(connection);
        connections(&settings, &sql).await?;
        backlog(&settings, &sql).await?;
        sleepers(&settings).await?;
        second.wait()?;
    }
    workers.stop().await;
    Ok(())
}

/// Runs a workflow `count` times, and returns the results.
async fn run_all<W: Workflow>(
    client: &Client<W>,
    name: &str,
    count: u64,
    input: impl Fn() -> W::Input,
) -> Result<Vec<W::Output>> {
    let starts =
        stream::iter(0..count).map(async |key| client.start(&format!("{name} {key}"), input()).await);
    let runs: Vec<_> = starts.buffer_unordered(AT_ONCE).try_collect().await?;
    Ok(stream::iter(&runs).map(|run| client.result(run)).buffered(AT_ONCE).try_collect().await?)
}

async fn count(sql: &tokio_postgres::Client, from: &str) -> Result<i64> {
    Ok(sql.query_one(&format!("select count(*) from {from}"), &[]).await?.get(0))
}

async fn connections(settings: &str, sql: &tokio_postgres::Client) -> Result<()> {
    const OURS: &str = "pg_stat_activity where application_name = 'jointlambda'";
    let (chains, sleepers, mailings) =
        (client::<Chain>(settings)?, client::<Sleeper>(settings)?, client::<Mailing>(settings)?);
    let load = async {
        tokio::try_join!(
            run_all(&chains, "load", RUNS, || 0),
            run_all(&sleepers, "load", RUNS, SystemTime::now),
            run_all(&mailings, "load", RUNS, || (5, 10)),
        )
    };
    let (mut load, mut most) = (std::pin::pin!(load), 0);
    loop {
        tokio::select! {
            ended = &mut load => break drop(ended?),
            () = sleep(Duration::from_millis(100)) => most = most.max(count(sql, OURS).await?),
        }
    }
    println!("| connections during {RUNS} runs of each workflow | {most} |");
    // A sweep may open a connection for a few seconds, so this takes the usual number.
    let mut idle = Vec::new();
    sleep(Duration::from_secs(10)).await;
    for _ in 0..21 {
        idle.push(count(sql, OURS).await?);
        sleep(Duration::from_secs(1)).await;
    }
    idle.sort_unstable();
    println!("| connections when idle: median, and most | {}, {} |", idle[10], idle[20]);
    Ok(())
}

async fn backlog(settings: &str, sql: &tokio_postgres::Client) -> Result<()> {
    let mailings = client::<Mailing>(settings)?;
    let wide = mailings.start("wide", (BRANCHES, 500)).await?;
    sleep(Duration::from_secs(10)).await;
    let mut slowest = Duration::ZERO;
    for key in 0..10 {
        let began = Instant::now();
        run_all(&mailings, &format!("small {key}"), 1, || (1, 0)).await?;
        slowest = slowest.max(began.elapsed());
    }
    println!("| a run of one call beside {BRANCHES} queued calls of 0.5 s: slowest of 10 | {slowest:.2?} |");
    let began = Instant::now();
    assert_eq!(mailings.cancel(&wide).await?, Status::Cancelled);
    println!("| `cancel` of that fan-out | {:.1?} |", began.elapsed());
    println!("| events that it leaves | {} |", count(sql, "jl.events").await?);
    Ok(())
}

async fn sleepers(settings: &str) -> Result<()> {
    let until = SystemTime::now() + Duration::from_secs(45);
    let late = run_all(&client::<Sleeper>(settings)?, "together", SLEEPERS, || until).await?;
    let last = late.into_iter().max().unwrap_or_default();
    println!("| {SLEEPERS} runs that sleep until one time: the last one continues after | {last:.1?} |");
    Ok(())
}
