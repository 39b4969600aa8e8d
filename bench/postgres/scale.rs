//! Whether PostgreSQL stays fast as runs, queues and tables grow: `scale DATABASE [MINUTES]`. It needs a superuser, an
//! empty database, and `shared_preload_libraries = pg_stat_statements`.

use std::{
    env,
    error::Error,
    fs,
    sync::Mutex,
    time::{Duration, Instant},
};

use futures_util::future::try_join_all;
use jointlambda::{Client, prelude::*, server};
use tokio_postgres::{Client as Sql, NoTls};

type Result<T, E = Box<dyn Error>> = std::result::Result<T, E>;

/// When each timed step began.
static BEGAN: Mutex<Vec<Instant>> = Mutex::new(Vec::new());

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow(max_turns = 20_000)]
    async fn chain(steps: u64, is_timed: bool) -> u64 {
        let mut x = 0;
        while x < steps {
            x = add(x, is_timed).await;
        }
        x
    }

    #[function]
    async fn add(x: u64, is_timed: bool) -> u64 {
        if is_timed {
            BEGAN.lock().expect("nobody panics with it").push(Instant::now());
        }
        x + 1
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let database = env::args().nth(1).ok_or("usage: scale DATABASE [MINUTES]")?;
    let minutes = env::args().nth(2).map_or(Ok(30), |minutes| minutes.parse())?;
    let settings = format!("fusion = false\nclouds.HOME.database = {database:?}");
    let (sql, connection) = tokio_postgres::connect(&database, NoTls).await?;
    tokio::spawn(connection);
    let (workers, client) =
        (server::start::<Chain>(&settings).await?, jointlambda::client::<Chain>(&settings)?);
    burst(&client, &sql).await?;
    long_run(&client).await?;
    full_load(&client, &sql, minutes).await?;
    workers.stop().await;
    Ok(())
}

/// Fills an empty queue, whose plans are kept, with copies of one event.
async fn burst(client: &Client<Chain>, sql: &Sql) -> Result<()> {
    sql.batch_execute(
        "create extension pg_stat_statements;
        create table sample (function text, envelope bytea);
        create function keep() returns trigger language plpgsql as $$ begin
            insert into sample values (new.function, new.envelope); return null; end $$;
        create trigger keep after insert on jl.events for each row execute function keep()",
    )
    .await?;
    client.run("sample", (1, false)).await?;
    sql.batch_execute(
        "drop trigger keep on jl.events; alter table jl.events set (autovacuum_enabled = false)",
    )
    .await?;
    for events in [2_000, 1_000_000] {
        sql.batch_execute("truncate jl.events; analyze jl.events").await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let copies = format!(
            "insert into jl.events (function, envelope) select s.* from sample s, generate_series(1, {events})"
        );
        sql.batch_execute(&format!("{copies}; select pg_stat_statements_reset()")).await?;
        // A poll also returns the cursors of two functions.
        let polls = "select total_exec_time * 1000 / (rows - 2 * calls) from pg_stat_statements
            where query ~ 'set leased' and rows - 2 * calls >= 2000";
        let each_us: f64 = loop {
            tokio::time::sleep(Duration::from_millis(20)).await;
            if let Some(row) = sql.query_opt(polls, &[]).await? {
                break row.get(0);
            }
        };
        println!("taking the first 2,000 of {events} events: {each_us:.0} µs each");
    }
    Ok(sql.batch_execute("truncate jl.events; alter table jl.events reset (autovacuum_enabled)").await?)
}

async fn long_run(client: &Client<Chain>) -> Result<()> {
    let mut took = [(10, Vec::new()), (10_000, Vec::new())];
    for run in 0..3 {
        client.run(&format!("long {run}"), (10_201, true)).await?;
        let began = std::mem::take(&mut *BEGAN.lock()?);
        for (step, all) in &mut took {
            all.extend(began[*step..].windows(2).take(200).map(|pair| pair[1] - pair[0]));
        }
    }
    for (step, mut all) in took {
        all.sort();
        println!("the median of 200 steps from step {step}, in 3 runs: {:.2?}", all[all.len() / 2]);
    }
    Ok(())
}

async fn full_load(client: &Client<Chain>, sql: &Sql, minutes: u64) -> Result<()> {
    // No setting keeps rows for less than an hour.
    sql.batch_execute(
        "create function shorten() returns trigger language plpgsql as $$ begin
            new.expires_at = date_part('epoch', now()) * 1000 + 30000; return new; end $$;
        create trigger shorten before insert on jl.rows for each row execute function shorten()",
    )
    .await?;
    println!("| minute | 10-step runs/s | memory | database |\n|---|---|---|---|");
    for minute in 1..=minutes {
        let end = Instant::now() + Duration::from_secs(60);
        let clients = (0..32).map(async |number| {
            let mut runs = 0;
            while Instant::now() < end {
                client.run(&format!("{minute} {number} {runs}"), (10, false)).await?;
                runs += 1;
            }
            Result::<u64>::Ok(runs)
        });
        let runs: u64 = try_join_all(clients).await?.iter().sum();
        let status = fs::read_to_string("/proc/self/status")?;
        let memory = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap_or_default().trim();
        let size: String =
            sql.query_one("select pg_size_pretty(pg_database_size(current_database()))", &[]).await?.get(0);
        println!("| {minute} | {} | {memory} | {size} |", runs / 60);
    }
    Ok(())
}
