//! Statements on rows and events, and the types of their columns.

pub(crate) mod backlog;
pub(crate) mod clock;
pub(crate) mod expiry;
pub(crate) mod limits;
pub(crate) mod queue;
pub(crate) mod remains;
pub(crate) mod statements;

use std::{sync::Arc, time::Duration};

use crate::connect::pool::{Pool, values};
use jointlambda_providers::Provider;
use jointlambda_runtime::backend::StoreError;

/// Sorts after every key with a given prefix. Keys are ASCII, and so is this: every encoding has it.
pub(crate) const LAST: char = '\x7f';
/// The bytes that a slot takes besides its value.
pub(crate) const SLOT_BYTES: usize = 8;
pub(crate) const LIMIT: usize = Provider::SERVER.limits().row_bytes;
pub(crate) const RECORD: &str = "\
insert into jl.rows (key, body, bytes, expires_at) values ($1::text, $2::bytea, 0, 0) on conflict do nothing";

/// Records a fact about the database in a row that never expires, unless that row exists.
pub(crate) async fn record(pool: &Arc<Pool>, key: String, fact: &str) -> Result<(), StoreError> {
    Ok(pool.ask(RECORD, values![key, fact.as_bytes().to_vec()]).await.map(drop)?)
}

pub(crate) fn count(stored: &tokio_postgres::Row, name: &str) -> u32 {
    stored.get::<_, i32>(name).max(0) as u32
}

pub(crate) fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(crate) fn ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}
