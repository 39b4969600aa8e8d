//! Sets the timers of many runs in one statement. They go with no group, because a user's transaction may hold the row of an open
//! run. This statement passes over such a row.

use std::{collections::HashSet, sync::Arc};

use super::group::Timer;
use crate::connect::{
    coalescer::{Bounds, Coalescer},
    pool::{Pool, values},
};
use jointlambda_runtime::backend::StoreError;

const BOUNDS: Bounds = Bounds { items: 128, lanes: 2 };

const SET: &str = "\
with free as materialized (select key from jl.rows where key = any($1::text[]) for no key update skip locked),
timed as (
  update jl.rows set shard = coalesce(($2::text[])[array_position($1::text[], key)], shard),
    check_at = ($3::int8[])[array_position($1::text[], key)],
    looked_at = coalesce(($4::int8[])[array_position($1::text[], key)], looked_at)
  where key = any(array(select key from free)) and check_at + 0 is not null and inc = ($5::int8[])[array_position($1::text[], key)])
select key from free";

struct RunTimer {
    key: String,
    inc: i64,
    timer: Timer,
}

pub(crate) struct RunTimers(Coalescer<(), RunTimer, Result<bool, StoreError>>);

impl RunTimers {
    pub(crate) fn new(pool: Arc<Pool>) -> Self {
        RunTimers(Coalescer::new(BOUNDS, move |(), timers| set_all(pool.clone(), timers)))
    }

    /// Sets the timer of a run row if it has this incarnation. Returns `false` if the caller must send that alone.
    pub(crate) async fn set(&self, key: &str, inc: i64, timer: Timer) -> Result<bool, StoreError> {
        self.0.ask((), RunTimer { key: key.to_owned(), inc, timer }).await?
    }
}

async fn set_all(pool: Arc<Pool>, all: Vec<RunTimer>) -> Vec<Result<bool, StoreError>> {
    let values = values![
        Vec::from_iter(all.iter().map(|one| one.key.clone())),
        Vec::from_iter(all.iter().map(|one| one.timer.part.clone())),
        Vec::from_iter(all.iter().map(|one| one.timer.at)),
        Vec::from_iter(all.iter().map(|one| one.timer.looked_at)),
        Vec::from_iter(all.iter().map(|one| one.inc)),
    ];
    let mut free: HashSet<String> = match pool.ask(SET, values).await {
        Ok(rows) => rows.iter().map(|row| row.get("key")).collect(),
        Err(error) => return vec![Err(error.into()); all.len()],
    };

    // Only the first timer of a key is set.
    all.iter().map(|one| Ok(free.remove(&one.key))).collect()
}
