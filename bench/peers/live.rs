//! Replies, series and streams on jointlambda. `live DATABASE` has both workers and a client, and answers loads of replies.
//! `live DATABASE apart` starts the workers in another process, and prints a table.

mod load;

use std::{
    env,
    process::{Command, Stdio},
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use jointlambda::{
    Client, Stream,
    prelude::*,
    server::{Settings, Workers},
};
use tokio::time::sleep;

/// How many chunks one sample of latencies has.
const TIMED: u32 = 1_000;
const FOLLOWERS: usize = 1_000;
const IDLE: Duration = Duration::from_secs(20);
const RUNS: usize = 1_000;

jointlambda::workflow! {
    const HERE: Cloud = Cloud::server("here");

    #[derive(Serialize, Deserialize)]
    pub(crate) enum Request {
        Echo,
        End,
        /// Emits this many chunks without a time, and then this many with one.
        Emit(u32, u32),
    }

    #[topic]
    const REQUESTS: Topic<Request, u64> = Topic::with_replies("requests");

    /// When each chunk was emitted, in microseconds.
    #[stream]
    const TIMES: Stream<Option<u64>> = Stream::named("times");

    #[workflow(max_turns = 1_000_000)]
    pub(crate) async fn live() {
        let mut requests = REQUESTS.open();
        loop {
            match requests.next().await {
                Request::Echo => {}
                Request::End => return,
                Request::Emit(untimed, timed) => emit(untimed, timed).await,
            }
            requests.reply(1).await;
        }
    }

    #[function(timeout = "5m")]
    async fn emit(untimed: u32, timed: u32) {
        let written = TIMES.write(async |out| {
            for _ in 0..untimed / 100 {
                (0..100).for_each(|_| out.emit(None));
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            for _ in 0..timed {
                out.emit(Some(now_us()));
                tokio::time::sleep(Duration::from_millis(6)).await;
            }
            // The end would write the last chunks early.
            tokio::time::sleep(Duration::from_millis(137)).await;
            Ok::<_, ()>(())
        });
        written.await.expect("it has no error");
    }
}

fn now_us() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_micros() as u64
}

fn id() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed).to_string()
}

fn quantile(all: &[f64], quantile: f64) -> f64 {
    let mut sorted = all.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[(all.len() as f64 * quantile) as usize]
}

/// The milliseconds from `emit` to the follower, for each timed chunk of some calls.
async fn latencies(client: &Client<Live>, calls: u32, untimed: u32, timed: u32) -> Result<Vec<f64>> {
    let (key, mut all) = (id(), Vec::new());
    client.start(&key, ()).await?;
    for _ in 0..calls {
        client.send(&key, &REQUESTS, &id(), Request::Emit(untimed, timed)).await?;
    }
    client.send(&key, &REQUESTS, &id(), Request::End).await?;
    let mut follower = client.follow(&key, &TIMES, 0).await?;
    while let Some(part) = follower.next().await? {
        all.extend(part.chunks.into_iter().flatten().map(|emitted| (now_us() - emitted) as f64 / 1e3));
    }
    Ok(all)
}

async fn apart(client: &Client<Live>, database: &str) -> Result<()> {
    let mut command = Command::new(env::current_exe()?);
    let mut workers = command.arg(database).stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    while client.start("asked", ()).await.is_err() {
        sleep(Duration::from_millis(100)).await;
    }
    let (series, mut asks, mut starts) = (client.series("series").or_start(()), Vec::new(), Vec::new());
    for _ in 0..RUNS {
        let began = Instant::now();
        client.ask("asked", &REQUESTS, &id(), Request::Echo).await?;
        asks.push(began.elapsed().as_secs_f64() * 1e3);
        let began = Instant::now();
        series.send(&REQUESTS, &id(), Request::End).await?;
        starts.push(began.elapsed().as_secs_f64() * 1e3);
    }
    println!(
        "| what | figure |\n|---|---|\n| from `ask` to its reply, at p50 | {:.1} ms |",
        quantile(&asks, 0.5)
    );
    let [early, late] = [&starts[10..110], &starts[RUNS - 100..]].map(|starts| quantile(starts, 0.5));
    println!(
        "| a message that starts run 10 to 110 of a series; run 900 to 1,000, at p50 | {early:.1} ms; {late:.1} ms |"
    );
    for (what, calls, untimed, timed) in [
        ("the first chunk", 100, 0, 1),
        ("chunks 1 to 1,000", 1, 0, TIMED),
        ("chunks 100,001 to 101,000", 1, 100_000, TIMED),
    ] {
        let all = latencies(client, calls, untimed, timed).await?;
        let [p50, p95] = [0.5, 0.95].map(|at| quantile(&all, at));
        println!("| {what}, from `emit` to the follower, at p50; at p95 | {p50:.0} ms; {p95:.0} ms |");
    }

    for _ in 0..FOLLOWERS {
        let key = id();
        client.start(&key, ()).await?;
        let mut follower = client.follow(&key, &TIMES, 0).await?;
        tokio::spawn(async move { follower.next().await });
    }
    // Workers would add their own polls.
    drop(workers.stdin.take());
    workers.wait()?;
    let (sql, connection) = tokio_postgres::connect(database, tokio_postgres::NoTls).await?;
    tokio::spawn(connection);
    let count = "select xact_commit + xact_rollback from pg_stat_database where datname = current_database()";
    let mut counts = [0_i64; 2];
    for transactions in &mut counts {
        sleep(IDLE).await;
        *transactions = sql.query_one(count, &[]).await?.get(0);
    }
    let requests = (counts[1] - counts[0]) as f64 / IDLE.as_secs_f64();
    println!("| requests a second of 1,000 idle followers, each of its own run | {requests:.0} |");
    Ok(())
}

#[tokio::main]
async fn main() -> Result<()> {
    let database = env::args().nth(1).expect("the first argument is the address of the database");
    let settings = format!("[clouds.HERE]\ndatabase = {database:?}\n");
    let client = jointlambda::client::<Live>(&settings)?;
    if env::args().nth(2).is_some() {
        return apart(&client, &database).await;
    }
    let workers = Workers::start::<Live>(Settings::toml(&settings)).await?;
    client.start("echo", ()).await?;
    load::serve(move |_, _| {
        let client = client.clone();
        async move { client.ask("echo", &REQUESTS, &id(), Request::Echo).await.expect("it replies") }
    })
    .await;
    workers.stop().await;
    Ok(())
}
