//! The statements on the tables of limits (`limits.sql`), other than the steps of keys. Names are as they are stored.

use std::sync::Arc;

use tokio_postgres::{Row, error::SqlState};

use super::{LAST, signed};
use crate::connect::{
    connection::Values,
    error::StatementError,
    pool::{Pool, values},
};
use jointlambda_runtime::{
    LimitNumbers,
    backend::{KeyLevel, KeyLoad, LimitChange, LimitRule, Standing, StoreError},
    envelope::LimitKey,
};

/// A duplicate may wait while its call runs, so permits come first.
const FIND: &str = "\
select null::bytea as key from jl.limit_permits where call = $1::text
union all select key from jl.limit_waiters where call = $1::text order by key nulls first limit 1";

/// A step that is inviting a waiter holds the lock of its key, and may want another of these rows next.
const WITHDRAW: &str = "\
delete from jl.limit_waiters where call = any(array(
    select call from jl.limit_waiters where call >= $1::text and call < $2::text for update skip locked))";

const WITHDRAW_ALL: &str = "\
delete from jl.limit_waiters where call = any(array(
    select w.call from unnest($1::text[]) p(prefix), lateral (
        select call from jl.limit_waiters where call >= prefix and call < prefix || chr(127) for update skip locked) w))";

/// The waiter may have been invited already, and is then an event without a function.
const TAKE_BACK: &str = "\
with waiter as (delete from jl.limit_waiters where call = $1::text) delete from jl.events where function = ''";

/// An old database that was made read-only runs no call.
const IS_IN_USE: &str =
    "select to_regproc('jl.limit_step') is not null and not current_setting('transaction_read_only')::bool";

const HAS_TABLES: &str = "select to_regproc('jl.limit_step') is not null";

macro_rules! loads {
    () => {
        "\
select key, case when paused_until > now_ms then paused_until end as paused_until, waiting, since,
    (select count(*) from jl.limit_permits p where p.key = k.key and execution <> 0 and until > now_ms) as running, now_ms
from (select (extract(epoch from now()) * 1000)::int8 as now_ms) clock, jl.limit_keys k
    cross join lateral (select count(*) as waiting, min(since) as since from jl.limit_waiters w where w.key = k.key) queue
where key >= $1::bytea and key < $2::bytea"
    };
}

const LOADS: &str = concat!(loads!(), " order by waiting desc, running desc, key limit $3::int8");
const TOTAL: &str = concat!(
    "select coalesce(sum(running), 0)::int8, coalesce(sum(waiting), 0)::int8, coalesce(max(now_ms - since), 0) / 1000 from (",
    loads!(),
    ") loads"
);

const LEVEL: &str = "\
select held, paused_until, tokens, tokens_at, reserved,
    (select cost from jl.limit_waiters w where w.key = k.key and rank >= head order by rank, id limit 1) as next_cost
from jl.limit_keys k where key = $1::bytea";

const RULES: &str = "\
select * from jl.limit_rules where name >= $1::bytea and name < $1::bytea || '0' and (name = $1::bytea or name >= $1::bytea || '/')
    and (is_paused or num_nonnulls(at_once, amount, burst) > 0) order by name";

/// `$6` says whether the numbers are reset, and `$7` whether it is paused, or null. The keys from `$8` to before `$9` are checked at once.
const CHANGE: &str = "\
with changed as (
    insert into jl.limit_rules as r values ($1::bytea, $2::int4, $3::int8, $4::int8, $5::int8, $7::bool is true)
    on conflict (name) do update set is_paused = coalesce($7::bool, r.is_paused), (at_once, amount, period_ms, burst) = (
        select coalesce($2::int4, r.at_once), coalesce($3::int8, r.amount), coalesce($4::int8, r.period_ms), coalesce($5::int8, r.burst)
        where not $6::bool))
update jl.limit_keys set check_at = 0, paused_until = case when not $7::bool then 0 else paused_until end,
    tokens = case when not $7::bool and tokens < 0 then 0 else tokens end
where key >= $8::bytea and key < $9::bytea";

/// The names of one key, or of all keys of a limit: from the first to before the second.
fn range(limit: &str, key: Option<&str>) -> [Vec<u8>; 2] {
    match key {
        Some(key) => [format!("{limit}/{key}"), format!("{limit}/{key}\0")],
        None => [format!("{limit}/"), format!("{limit}0")],
    }
    .map(String::into_bytes)
}

/// Runs a statement. Before the first worker with a limit, there is no table, and so no row.
async fn ask(pool: &Arc<Pool>, text: &'static str, values: Values) -> Result<Vec<Row>, StoreError> {
    match pool.ask(text, values).await {
        Err(StatementError::Failed(error)) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => {
            Ok(Vec::new())
        }
        rows => Ok(rows?),
    }
}

/// Splits a stored name into that of the limit, and the key.
fn parts(stored: &[u8]) -> (String, Option<String>) {
    let name = String::from_utf8_lossy(stored);
    name.split_once('/')
        .map_or((name.to_string(), None), |(limit, key)| (limit.to_owned(), Some(key.to_owned())))
}

/// Finds a call of the stage with this prefix.
pub(crate) async fn find(pool: &Arc<Pool>, prefix: &str, call: &str) -> Result<Standing, StoreError> {
    let rows = ask(pool, FIND, values![format!("{prefix}{call}")]).await?;
    Ok(match rows.first().map(|row| row.get::<_, Option<&[u8]>>("key").map(parts)) {
        None => Standing::Unknown,
        Some(None) => Standing::Admitted,
        Some(Some((limit, key))) => Standing::Waits(LimitKey::new(
            limit.strip_prefix(prefix).unwrap_or(&limit),
            &key.unwrap_or_default(),
        )),
    })
}

/// Removes the waiters whose calls begin with `run`.
pub(crate) async fn withdraw(pool: &Arc<Pool>, run: String) -> Result<(), StoreError> {
    ask(pool, WITHDRAW, values![run.clone(), format!("{run}{LAST}")]).await.map(drop)
}

/// The same for many runs.
pub(crate) async fn withdraw_all(pool: &Arc<Pool>, runs: Vec<String>) -> Result<(), StoreError> {
    if has_tables(pool).await? {
        pool.ask(WITHDRAW_ALL, values![runs]).await?;
    }
    Ok(())
}

/// Removes the waiter that a call of another database has left.
pub(crate) async fn take_back(pool: &Arc<Pool>, call: String) -> Result<(), StoreError> {
    Ok(pool.ask(TAKE_BACK, values![call]).await.map(drop)?)
}

/// Whether the database has limits, and can admit calls.
pub(crate) async fn is_in_use(pool: &Arc<Pool>) -> Result<bool, StoreError> {
    Ok(pool.ask(IS_IN_USE, Vec::new()).await?.first().is_some_and(|row| row.get(0)))
}

pub(crate) async fn has_tables(pool: &Arc<Pool>) -> Result<bool, StoreError> {
    Ok(pool.ask(HAS_TABLES, Vec::new()).await?.first().is_some_and(|row| row.get(0)))
}

pub(crate) async fn loads(
    pool: &Arc<Pool>,
    limit: &str,
    key: Option<&str>,
    most: usize,
) -> Result<Vec<KeyLoad>, StoreError> {
    let [first, end] = range(limit, key);
    let rows = ask(pool, LOADS, values![first, end, signed(most as u64)]).await?;
    let load = |row: &Row| {
        let (number, mut load) =
            (|column| row.get::<_, Option<i64>>(column).map(i64::unsigned_abs), KeyLoad::default());
        load.key = parts(row.get("key")).1.unwrap_or_default();
        (load.running, load.waiting) = (number("running").unwrap_or(0), number("waiting").unwrap_or(0));
        (load.waiting_since, load.paused_until) = (number("since"), number("paused_until"));
        load
    };
    Ok(rows.iter().map(load).collect())
}

/// For all keys of a limit: how many executions run, how many calls wait, and for how many seconds the oldest has.
pub(crate) async fn total(pool: &Arc<Pool>, limit: &str) -> Result<[i64; 3], StoreError> {
    let [first, end] = range(limit, None);
    Ok(ask(pool, TOTAL, values![first, end])
        .await?
        .first()
        .map_or([0; 3], |row| [0, 1, 2].map(|column| row.get(column))))
}

pub(crate) async fn level(pool: &Arc<Pool>, key: String) -> Result<KeyLevel, StoreError> {
    let rows = ask(pool, LEVEL, values![key.into_bytes()]).await?;
    let Some(row) = rows.first() else { return Ok(KeyLevel::default()) };

    let time = |column| row.get::<_, Option<i64>>(column).map(i64::unsigned_abs);
    Ok(KeyLevel {
        held: row.get::<_, i32>("held").unsigned_abs().into(),
        paused_until: time("paused_until").unwrap_or(0),
        tokens: row.get::<_, Option<f64>>("tokens").zip(time("tokens_at")),
        reserved: row.get("reserved"),
        next_cost: row.get::<_, Option<f64>>("next_cost").unwrap_or(0.0),
    })
}

pub(crate) async fn rules(pool: &Arc<Pool>, limit: &str) -> Result<Vec<LimitRule>, StoreError> {
    let rule = |row: &Row| {
        let (number, mut rule) =
            (|column| row.get::<_, Option<i64>>(column).map(i64::unsigned_abs), LimitRule::default());
        if let Some((amount, period_ms)) = number("amount").zip(number("period_ms")) {
            rule.numbers = rule.numbers.rate(amount, std::time::Duration::from_millis(period_ms));
        }
        (rule.numbers.at_once, rule.numbers.burst) =
            (row.get::<_, Option<i32>>("at_once").map(i32::unsigned_abs), number("burst"));
        (rule.key, rule.is_paused) = (parts(row.get("name")).1, row.get("is_paused"));
        rule
    };
    Ok(ask(pool, RULES, values![limit.as_bytes().to_vec()]).await?.iter().map(rule).collect())
}

pub(crate) async fn change(
    pool: &Arc<Pool>,
    limit: &str,
    key: Option<&str>,
    change: LimitChange,
) -> Result<(), StoreError> {
    let LimitNumbers { at_once, rate, burst, .. } =
        if let LimitChange::Set(numbers) = change { numbers } else { LimitNumbers::default() };
    let is_paused =
        matches!(change, LimitChange::Pause | LimitChange::Resume).then_some(change == LimitChange::Pause);
    let [first, end] = range(limit, key);
    let values = values![
        key.map_or_else(|| limit.as_bytes().to_vec(), |_| first.clone()),
        at_once.map(u32::cast_signed),
        rate.map(|rate| signed(rate.amount)),
        rate.map(|rate| signed(rate.period_ms)),
        burst.map(signed),
        change == LimitChange::Reset,
        is_paused,
        first,
        end,
    ];
    Ok(pool.ask(CHANGE, values).await.map(drop)?)
}
