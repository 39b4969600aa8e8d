//! How long a page of runs takes among a million: `lists DATABASE`. It needs an empty database.

use std::time::{Duration, Instant};

use jointlambda::{
    prelude::*,
    runs::{Activity, Condition, Filter},
    server,
};

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn order(plan: String) -> Result<()> {
        if plan == "ask" {
            let (_, approval) = callback::<()>();
            approval.await;
        }
        charge(plan).await
    }

    #[function]
    async fn charge(plan: String) -> Result<()> {
        if plan == "refuse" { Err(Error::new("refused")) } else { Ok(()) }
    }
}

/// Copies the run `order-0000000` with other keys and later starts, one each 80 ms, with its tag. One in 1,000 gets
/// the end of a run that returned an `Err`.
const COPY: &str = r"
create table copies as
select n, r.inc + 80 * n as inc, r.shard, r.expires_at, substr(sha256('order\000'::bytea || name), 1, 16) as id,
  overlay(overlay(r.body placing name from 13) placing int8send(r.inc + 80 * n) from position(int8send(r.inc) in r.body)) as body,
  case when n % 1000 = 0 then e.slot_values else r.slot_values end as ended
from jl.rows r, jl.rows e, generate_series(1, 1000000) n, convert_to('order-' || lpad(n::text, 7, '0'), 'utf8') name
where r.key = 'RETURNED' and e.key = 'ERR';
insert into jl.rows (key, inc, shard, body, slot_ids, slot_values, slot_numbers, filled, bytes, expires_at)
select encode(id, 'hex'), inc, shard, body, '{0}', ended, '{0}', 1, 0, expires_at from copies;
insert into jl.rows (key, bytes, expires_at)
select tag || lpad(to_hex(inc), 16, '0') || encode(id, 'hex'), 0, expires_at
from copies, (select left(key, 35) as tag from jl.rows where key like 'g/%RETURNED') t where n % 2 = 0;
insert into jl.rows (key, slot_ids, slot_values, slot_numbers, filled, bytes, expires_at)
select left(encode(sha256(id || int8send(c.inc)), 'hex'), 32) || '/g', slot_ids, slot_values, slot_numbers, 1, 0, c.expires_at
from copies c, (select * from jl.rows where key like '%/g' and position('region=eu' in slot_values[1]) > 0) t where n % 2 = 0;
drop table copies; analyze jl.rows";

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let database = std::env::args().nth(1).ok_or("usage: lists DATABASE")?;
    let settings = format!("clouds.HOME.database = {database:?}");
    let (sql, connection) = tokio_postgres::connect(&database, tokio_postgres::NoTls).await?;
    tokio::spawn(connection);
    let (workers, client) =
        (server::start::<Order>(&settings).await?, jointlambda::client::<Order>(&settings)?);
    for number in 0..200 {
        client.tagged("customer", 42).start(&format!("open-{number}"), "ask".to_owned()).await?;
    }
    client.tagged("region", "eu").run("order-0000000", String::new()).await??;
    _ = client.run("refused", "refuse".to_owned()).await?;
    workers.stop().await;
    eprintln!("copying a million runs");
    let (returned, err) = (client.run_id("order-0000000"), client.run_id("refused"));
    sql.batch_execute(&COPY.replace("RETURNED", &returned.to_string()).replace("ERR", &err.to_string()))
        .await?;
    let middle = client.summary(&returned).await?.started_at + 40_000_000;

    println!("| filter | runs | median of 5 |\n|---|---|---|");
    let page = async |name: &str, set: &dyn Fn(&mut Filter)| {
        let (mut filter, mut times, mut found) = (Filter::default(), Vec::new(), 0);
        set(&mut filter);
        for _ in 0..5 {
            let began = Instant::now();
            found = client.find(&filter, 100).await?.runs.len();
            times.push(began.elapsed());
        }
        times.sort();
        println!("| {name} | {found} | {:.0?} |", times[2]);
        Ok::<_, jointlambda::RunError>(())
    };
    page("none", &|_| {}).await?;
    page("a date", &|it| it.until = Some(middle)).await?;
    page("a rare status", &|it| it.conditions = vec![Condition::Err]).await?;
    page("waiting for a signal", &|it| it.conditions = vec![Condition::Doing(Activity::Waiting)]).await?;
    page("a tag of the oldest 200", &|it| it.tags = vec!["customer=42".into()]).await?;
    page("a tag of half", &|it| it.tags = vec!["region=eu".into()]).await?;
    page("that tag and an error", &|it| (it.tags, it.error) = (vec!["region=eu".into()], "refused".into()))
        .await?;
    page("a prefix of the oldest 1,000", &|it| it.prefix = "order-0000".into()).await?;
    page("a prefix of the oldest 100,000", &|it| it.prefix = "order-00".into()).await?;
    page("that prefix and that tag", &|it| {
        (it.prefix, it.tags) = ("order-00".into(), vec!["region=eu".into()])
    })
    .await?;
    let began = Instant::now();
    let overview = client.overview(Duration::from_hours(24)).await?;
    println!(
        "the overview of {} runs: {:.1?}",
        overview.periods.iter().map(|period| period.runs).sum::<u64>(),
        began.elapsed()
    );
    Ok(())
}
