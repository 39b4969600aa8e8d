//! Refuses settings that would forget the keys of an earlier database. Workers with `moved_from` record in a row
//! `m/WORKFLOW-STAGE-` until when those keys may be in use, and a process without `moved_from` checks that row.
//!
//! If two databases name each other there, both may be asked for a new key at once. So each puts a *fence* into the other: a run row
//! without a body, whose `looked_at` is the start time of its own run, negated so that no other row looks like it. A run that starts no
//! later cannot replace that row.

use std::{sync::Arc, time::Duration};

use crate::{
    connect::{
        error::READ_ONLY,
        pool::{Pool, values},
    },
    sql::{ms, signed},
};
use jointlambda_deploy::Names;
use jointlambda_runtime::backend::{StoreError, Timestamp};
use jointlambda_settings::database::in_schema;

/// The first workers set the time. The row stays after it, so that later ones do not begin anew.
const RECORD: &str = "\
insert into jl.rows (key, looked_at, bytes, expires_at) values ($1::text, (extract(epoch from now()) * 1000)::int8 + $2::int8, 0, 0)
on conflict do nothing";
const IS_RECORDED: &str = "select 1 from jl.rows where key = $1::text";
const FIND: &str = "\
select to_char(to_timestamp(looked_at / 1000) at time zone 'UTC', 'YYYY-MM-DD') from jl.rows
where key = $1::text and looked_at > (extract(epoch from now()) * 1000)::int8";
/// A series may keep old workers busy after that time.
const FIND_ANY: &str = "select 1 from jl.rows where key > 'm/' and key < 'm0' limit 1";
/// A transaction of the user may hold the key for long.
const FENCE: &str = "\
insert into jl.rows as r (key, looked_at, bytes, expires_at)
select $1::text, -$2::int8, 0, $2::int8 + $3::int8 where set_config('lock_timeout', '1s', true) is not null
on conflict (key) do update set
  looked_at = least(r.looked_at, excluded.looked_at),
  expires_at = case when r.body is null then greatest(r.expires_at, excluded.expires_at) else r.expires_at end
where r.body is null or r.expires_at < $2::int8";

/// A start that is in flight must not outlast its fence.
const FENCE_KEPT_FOR: Duration = Duration::from_hours(24);

/// `kept` is how long the rows of a run stay after its start.
pub(crate) async fn record(pool: &Arc<Pool>, names: &Names, kept: Duration) -> Result<(), StoreError> {
    Ok(pool.ask(RECORD, values![key(names), ms(kept)]).await.map(drop)?)
}

/// Whether workers have run here with `moved_from` before.
pub(crate) async fn is_recorded(pool: &Arc<Pool>, names: &Names) -> Result<bool, StoreError> {
    Ok(!pool.ask(IS_RECORDED, values![key(names)]).await?.is_empty())
}

/// The day until which an earlier database may have keys.
pub(crate) async fn keys_in_use_until(pool: &Arc<Pool>, names: &Names) -> Result<Option<String>, StoreError> {
    Ok(pool.ask(FIND, values![key(names)]).await?.first().map(|row| row.get(0)))
}

pub(crate) async fn check(pool: &Arc<Pool>, names: &Names) -> Result<(), StoreError> {
    let Some(until) = keys_in_use_until(pool, names).await? else { return Ok(()) };

    let key = key(names);
    let delete = in_schema("delete from jl.rows", pool.connector.address.schema.as_deref());
    Err(StoreError::Denied(format!(
        "an earlier database may have keys of this workflow until {until}, and these settings would start them again: \
         add the `[[moved_from]]` that names it; or, to give up those keys, run `{delete} where key = '{key}'` on each shard"
    )))
}

/// Fences the key of a run row, if workers of this database know of another one. Returns whether it has.
pub(crate) async fn fence(pool: &Arc<Pool>, key: String, started_at: Timestamp) -> Result<bool, StoreError> {
    if pool.ask(FIND_ANY, Vec::new()).await?.is_empty() {
        return Ok(false);
    }

    match pool.ask(FENCE, values![key, signed(started_at), ms(FENCE_KEPT_FOR)]).await {
        // An old database that was made read-only starts nothing.
        Err(error) if error.why_unwritable() == Some(READ_ONLY) => Ok(false),
        fenced => Ok(fenced.map(|_| true)?),
    }
}

fn key(names: &Names) -> String {
    format!("m/{}", names.family())
}
