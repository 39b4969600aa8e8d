//! Moves rows in the run index, and takes them out of it.

use crate::{
    connect::pool::values,
    process::{
        database::Database,
        group::{Timer, Write, Written},
    },
    sql::statements,
};
use jointlambda_runtime::{backend::StoreError, id::RowKey};

/// With an incarnation, it is the timer of a run.
pub(super) async fn set(
    database: &Database,
    key: &RowKey,
    timer: Timer,
    inc: Option<i64>,
) -> Result<(), StoreError> {
    let is_set = match inc {
        Some(inc) => database.run_timers.set(key.as_str(), inc, timer.clone()).await?,
        None => {
            matches!(database.groups.write(key.as_str(), Write::Timer(timer.clone())).await?, Written::Timed)
        }
    };
    if is_set {
        return Ok(());
    }

    let Timer { part, at, looked_at, filled } = timer;
    let values = values![key.as_str().to_owned(), part, at, looked_at, filled, inc];
    Ok(database.pool.ask(statements::SET_TIMER, values).await.map(drop)?)
}
