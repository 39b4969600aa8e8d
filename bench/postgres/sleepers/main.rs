//! What a million sleeping runs cost, also after a release: `sleepers DATABASE [RUNS]`.
//!
//! It needs an empty database on a server that has loaded `pg_stat_statements`. Workers and `doctor` are processes of this binary.

mod releases;

use std::{
    env, fs,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener, TcpStream},
    process::{Child, Command, ExitCode},
    time::{Duration, Instant},
};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use jointlambda::{Client, Workflow};
use tokio::time::sleep;

use self::releases::{Plan, RELEASE, first, is_second, second};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Several sweeps fall into this time.
const WATCHED_FOR: Duration = Duration::from_secs(90);

/// Copies the rows of the run `sleep-0000000` with other keys and earlier starts. Their daily checks are spread over a day.
const COPY: &str = r"
create table copies as
select name, inc, id, substr(sha256(id || int8send(inc)), 1, 16) as incarnation,
  (extract(epoch from now()) * 1000)::int8 + n * 7919::int8 % 86400 * 1000 as check_at
from (select n, name, inc - n as inc, substr(sha256('sleeper\000'::bytea || name), 1, 16) as id
  from jl.rows, generate_series(0, RUNS) n, convert_to('sleep-' || lpad(n::text, 7, '0'), 'utf8') name where key = 'FIRST') runs;

create function pg_temp.swap(body bytea, old bytea, new bytea) returns bytea language sql immutable as $$
  select decode(replace(encode(body, 'hex'), encode(old, 'hex'), encode(new, 'hex')), 'hex') $$;

insert into jl.rows (key, inc, shard, check_at, looked_at, body, bytes, expires_at)
select case when r.inc is null then encode(c.incarnation, 'hex') || substr(r.key, 33) else encode(c.id, 'hex') end,
  r.inc - r.inc + c.inc, case when r.inc is null then r.shard else left(r.shard, -1) || 'o' end,
  case when r.inc is null then r.check_at else c.check_at end, case when r.inc is null then r.looked_at else c.check_at - 86400000 end,
  pg_temp.swap(pg_temp.swap(pg_temp.swap(r.body, o.name, c.name), o.id, c.id), int8send(o.inc), int8send(c.inc)), r.bytes, r.expires_at
from copies o, jl.rows r, copies c
where o.id = '\xFIRST' and c.id <> o.id and (r.key = 'FIRST' or starts_with(r.key, encode(o.incarnation, 'hex')));
drop table copies";

/// Calls the `main` that a macro of jointlambda defines for the release of this process.
macro_rules! run {
    ($name:ident!($($more:tt)*)) => {
        if is_second() {
            jointlambda::$name!(second::Sleeper $($more)*);
            main()
        } else {
            jointlambda::$name!(first::Sleeper $($more)*);
            main()
        }
    };
}

fn main() -> ExitCode {
    match env::args().nth(1).as_deref() {
        Some("doctor" | "lock") => run!(main!()),
        Some("--metrics") => run!(serve!(, server)),
        _ => measure().map_or_else(|error| panic!("{error}"), |()| ExitCode::SUCCESS),
    }
}

#[tokio::main]
async fn measure() -> Result {
    let database = env::args().nth(1).ok_or("usage: sleepers DATABASE [RUNS]")?;
    let runs = env::args().nth(2).map_or(Ok(1_000_000), |runs| runs.parse::<u32>())?;
    let (sql, connection) = tokio_postgres::connect(&database, tokio_postgres::NoTls).await?;
    tokio::spawn(connection);
    sql.batch_execute("create extension if not exists pg_stat_statements").await?;

    let settings = format!("clouds.HOME.database = {database:?}");
    let bench = Bench { sql, database };
    let worker = bench.worker(1).await?;
    let client = jointlambda::client::<first::Sleeper>(&settings)?;
    let plan = "Yearly".to_owned();
    rate(&client, "warm", &plan).await?;
    let empty_rate = rate(&client, "empty", &plan).await?;

    eprintln!("copying {runs} runs");
    client.start("stranded", (true, "Retired".to_owned())).await?;
    let original = client.start("sleep-0000000", (true, plan.clone())).await?;
    sleep(Duration::from_secs(2)).await;
    bench
        .sql
        .batch_execute(&COPY.replace("FIRST", &original.to_string()).replace("RUNS", &runs.to_string()))
        .await?;
    bench.sql.batch_execute("vacuum analyze jl.rows").await?;

    println!("before the release:");
    let one = bench.report(&worker, 1).await?;
    println!(
        "  rate of new runs ÷ that on an empty database: {:.2}",
        rate(&client, "full", &plan).await? / empty_rate
    );

    eprintln!("starting three more workers");
    let others = [bench.worker(1).await?, bench.worker(1).await?, bench.worker(1).await?];
    let four = bench.statements(WATCHED_FOR).await?;
    println!("  statements of four workers' sweeps ÷ those of one: {:.2}", four.of_sweeps / one.of_sweeps);
    drop((worker, others));

    println!("after the release:");
    let worker = bench.worker(2).await?;
    println!("  each run was tried once within {:.0?}", bench.until_quiet(2.0 * one.all).await?);
    bench.report(&worker, 2).await?;

    let client = jointlambda::client::<second::Sleeper>(&settings)?;
    println!(
        "  rate of new runs ÷ that on an empty database: {:.2}",
        rate(&client, "next", &Plan::Yearly).await? / empty_rate
    );
    Ok(())
}

/// How many runs of one call end in a second, with 64 callers.
async fn rate<P: Clone, W: Workflow<Input = (bool, P), Output = ()>>(
    client: &Client<W>,
    prefix: &str,
    plan: &P,
) -> Result<f64> {
    const RUNS: u32 = 10_000;
    let began = Instant::now();

    let runs =
        (0..RUNS).map(async |number| client.run(&format!("{prefix}-{number}"), (false, plan.clone())).await);
    stream::iter(runs).buffer_unordered(64).try_collect::<()>().await?;
    Ok(f64::from(RUNS) / began.elapsed().as_secs_f64())
}

struct Bench {
    sql: tokio_postgres::Client,
    database: String,
}

struct Worker {
    process: Child,
    metrics: SocketAddr,
}

/// Statements in a second.
struct Statements {
    all: f64,
    /// Without the polls of the queue, and the reports of workers.
    of_sweeps: f64,
}

impl Bench {
    fn command(&self, release: u8) -> Result<Command> {
        let mut command = Command::new(env::current_exe()?);
        command.env("DATABASE_URL", &self.database).env(RELEASE, release.to_string());
        Ok(command)
    }

    async fn worker(&self, release: u8) -> Result<Worker> {
        let metrics = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let process = self.command(release)?.args(["--metrics", &metrics.to_string()]).spawn()?;

        sleep(Duration::from_secs(3)).await;
        Ok(Worker { process, metrics })
    }

    async fn statements(&self, time: Duration) -> Result<Statements> {
        const COUNT: &str = "\
            select sum(calls)::float8, coalesce(sum(calls) filter (where query ~ 'check_at' and query !~ 'jl.events'), 0)::float8
            from pg_stat_statements";
        self.sql.batch_execute("select pg_stat_statements_reset()").await?;
        sleep(time).await;

        let row = self.sql.query_one(COUNT, &[]).await?;
        let each_second = |column: usize| row.get::<_, f64>(column) / time.as_secs_f64();
        Ok(Statements { all: each_second(0), of_sweeps: each_second(1) })
    }

    /// Waits until the workers have noticed the release, and then send no more than `most` statements a second.
    async fn until_quiet(&self, most: f64) -> Result<Duration> {
        let began = Instant::now();
        let mut quiet_since = began;

        while quiet_since.elapsed() < WATCHED_FOR {
            let sent = self.statements(Duration::from_secs(10)).await?.all;
            eprintln!("{:.0?} after the release: {sent:.0} statements a second", began.elapsed());
            if sent > most {
                quiet_since = Instant::now();
            }
        }
        Ok(quiet_since - began)
    }

    async fn report(&self, worker: &Worker, release: u8) -> Result<Statements> {
        let idle = self.statements(WATCHED_FOR).await?;
        println!("  statements a second, idle: {:.0}", idle.all);

        let first = worker.scrape()?;
        let mut later = [worker.scrape()?, worker.scrape()?, worker.scrape()?];
        later.sort();
        println!("  the first scrape: {first:.0?}; the median of three more: {:.0?}", later[1]);

        let began = Instant::now();
        let doctor = self
            .command(release)?
            .args(["doctor", "--target", "server", "--database", "$DATABASE_URL"])
            .output()?;
        let names_it = String::from_utf8(doctor.stdout)?.contains("no worker: stranded");
        println!("  doctor: {:.1?}; it names the stranded run: {names_it}", began.elapsed());

        println!("  the worker's peak memory: {}", worker.peak_memory()?);
        Ok(idle)
    }
}

impl Worker {
    fn scrape(&self) -> Result<Duration> {
        let began = Instant::now();
        let mut stream = TcpStream::connect(self.metrics)?;
        stream.write_all(b"GET /metrics HTTP/1.1\r\nhost: here\r\nconnection: close\r\n\r\n")?;

        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        if !response.contains("jointlambda_open_runs{") {
            return Err("the scrape lacks the open runs".into());
        }
        Ok(began.elapsed())
    }

    fn peak_memory(&self) -> Result<String> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process.id()))?;
        Ok(status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:"))
            .ok_or("no peak is reported")?
            .trim()
            .to_owned())
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}
