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

pub(crate) async fn check(pool: &Arc<Pool>, names: &Names) -> Result<(), StoreError> {
    let key = key(names);
    let rows = pool.ask(FIND, values![key.clone()]).await?;
    let Some(until) = rows.first().map(|row| row.get::<_, &str>(0)) else { return Ok(()) };

    let delete = in_schema("delete from jl.rows", pool.connector.address.schema.as_deref());
    Err(StoreError::Denied(format!(
        "an earlier database may have keys of this workflow until {until}, and these settings would start them again: \
         use the jointlambda.toml with `[[moved_from]]`; or, to give up those keys, run `{delete} where key = '{key}'` on each shard"
    )))
}

fn key(names: &Names) -> String {
    format!("m/{}", names.family())
}
