//! Counts for `/metrics` that take long. Such a count is kept in a row `c/NAME`, which all processes share. A scrape returns what
//! it finds there, and begins a new count in the background if that is old. Small numbers are counted at each scrape.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use crate::{
    connect::{
        background,
        pool::{Pool, values},
    },
    sql::ms,
};
use jointlambda_runtime::backend::StoreError;

/// A count is kept if it has a larger number, or has taken longer.
const LARGE: i64 = 1_000;
const SLOW: Duration = Duration::from_millis(500);
/// After this time without a scrape, the next one waits for a new count.
const KEPT_FOR: Duration = Duration::from_secs(10 * 60);

/// `looked_at` is when the last count began. Only one process gets to begin the next one.
const FIND: &str = "\
with clock as (select (extract(epoch from now()) * 1000)::int8 as ms),
kept as (select slot_ids, looked_at from jl.rows, clock where key = $1::text and expires_at + 0 between ms and ms + $3::int8)
select slot_ids as numbers, looked_at < ms - $2::int8 as is_old, looked_at from kept, clock";
const BEGIN: &str = "\
update jl.rows set looked_at = (extract(epoch from now()) * 1000)::int8 where key = $1::text and looked_at = $2::int8 returning 1";
const KEEP: &str = "\
insert into jl.rows (key, slot_ids, looked_at, bytes, expires_at)
select $1::text, $2::int8[], ms, 0, ms + $3::int8 from (select (extract(epoch from now()) * 1000)::int8 as ms) clock
on conflict (key) do update set slot_ids = excluded.slot_ids, looked_at = excluded.looked_at, expires_at = excluded.expires_at";
const FORGET: &str = "delete from jl.rows where key = $1::text";

/// Returns the numbers of `count`, which may be as old as the last scrape, or as `fresh_for`.
pub(super) async fn read(
    pool: &Arc<Pool>,
    name: &str,
    fresh_for: Duration,
    count: impl Future<Output = Result<Vec<i64>, StoreError>> + Send + 'static,
) -> Result<Vec<i64>, StoreError> {
    let key = format!("c/{name}");
    let rows = pool.ask(FIND, values![key.clone(), ms(fresh_for), ms(KEPT_FOR)]).await?;
    let pool = pool.clone();

    // The count goes on if this scrape runs out of time, so the next one has it.
    let Some(kept) = rows.first() else {
        return background::run(count_and_keep(pool, key, count, false)).await;
    };

    if kept.get("is_old") {
        let looked_at: i64 = kept.get("looked_at");
        background::spawn(async move {
            // A database that takes no writes keeps nothing, so the row expires.
            if pool.ask(BEGIN, values![key.clone(), looked_at]).await.is_ok_and(|rows| !rows.is_empty()) {
                _ = count_and_keep(pool, key, count, true).await;
            }
        });
    }
    Ok(kept.get("numbers"))
}

async fn count_and_keep(
    pool: Arc<Pool>,
    key: String,
    count: impl Future<Output = Result<Vec<i64>, StoreError>>,
    was_kept: bool,
) -> Result<Vec<i64>, StoreError> {
    let began = Instant::now();
    let numbers = count.await?;

    if began.elapsed() > SLOW || numbers.iter().any(|number| *number > LARGE) {
        _ = pool.ask(KEEP, values![key, numbers.clone(), ms(KEPT_FOR)]).await;
    } else if was_kept {
        _ = pool.ask(FORGET, values![key]).await;
    }
    Ok(numbers)
}
