//! Refuses settings that would forget the keys of an earlier database. Workers with `moved_from` record in a row
//! `m/WORKFLOW-STAGE-` until when those keys may be in use, and a process without `moved_from` checks that row.

use std::{sync::Arc, time::Duration};

use crate::{
    connect::pool::{Pool, values},
    sql::ms,
};
use jointlambda_deploy::Names;
use jointlambda_runtime::backend::StoreError;
use jointlambda_settings::database::in_schema;

/// The first workers set the time. The row stays after it, so that later ones do not begin anew.
const RECORD: &str = "\
insert into jl.rows (key, looked_at, bytes, expires_at) values ($1::text, (extract(epoch from now()) * 1000)::int8 + $2::int8, 0, 0)
on conflict do nothing";
const FIND: &str = "\
select to_char(to_timestamp(looked_at / 1000) at time zone 'UTC', 'YYYY-MM-DD') from jl.rows
where key = $1::text and looked_at > (extract(epoch from now()) * 1000)::int8";

/// `kept` is how long the rows of a run stay after its start.
pub(crate) async fn record(pool: &Arc<Pool>, names: &Names, kept: Duration) -> Result<(), StoreError> {
    Ok(pool.ask(RECORD, values![key(names), ms(kept)]).await.map(drop)?)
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
         use the jointlambda.toml with `[[moved_from]]`; or, to give up those keys, run `{delete} where key = '{key}'` on each shard"
    )))
}

fn key(names: &Names) -> String {
    format!("m/{}", names.family())
}
