//! Removes what a run has in other tables than that of rows: its objects, its waiters and its events.

use std::{collections::HashMap, sync::Arc};

use super::{
    backlog::{MARK_BYTES, MARK_FROM},
    limits,
};
use crate::connect::pool::{Blob, Pool, values};
use jointlambda_runtime::{
    backend::{StoreError, Timestamp},
    envelope::{RUN_MARK, run_mark},
    id::{Incarnation, RunId},
};

const OBJECTS: &str = "\
delete from jl.objects where ctid = any(array(
    select o.ctid from unnest($1::text[]) p(prefix), lateral (
        select ctid from jl.objects where key >= prefix and key < prefix || chr(127) offset 0) o))";

/// Only an event without workers waits for an hour. With `is true`, the marks are hashed.
const EVENTS: &str = "\
select id, substring(envelope, 1, 128) as head from jl.events
where due_at < now() - interval '1 hour' and (substring(envelope, $1::int4, $2::int4) in (select unnest($3::bytea[]))) is true";
const DISCARD: &str = "delete from jl.events where id = any($1::int8[])";

/// An incarnation of a run whose row is about to go.
pub(crate) struct RemovedRun<'s> {
    /// The prefix of its keys.
    pub(crate) stage: &'s str,
    pub(crate) run: RunId,
    pub(crate) started_at: Timestamp,
}

pub(crate) async fn remove(pool: &Arc<Pool>, runs: &[RemovedRun<'_>]) -> Result<(), StoreError> {
    let prefixes =
        runs.iter().map(|one| format!("{}{}", one.stage, Incarnation::of(&one.run, one.started_at)));
    let prefixes = Vec::from_iter(prefixes);

    limits::withdraw_all(pool, prefixes.clone()).await?;
    remove_events(pool, runs).await?;
    Ok(pool.ask(OBJECTS, values![prefixes]).await.map(drop)?)
}

async fn remove_events(pool: &Arc<Pool>, runs: &[RemovedRun<'_>]) -> Result<(), StoreError> {
    let starts =
        HashMap::<_, _>::from_iter(runs.iter().map(|one| (run_mark(&one.run), one.started_at.to_be_bytes())));
    let marks = Vec::from_iter(starts.keys().cloned().map(Blob));
    let events = pool.ask(EVENTS, values![MARK_FROM, MARK_BYTES, marks]).await?;

    // A run of another stage may have the same id. The start of the run follows that in the envelope.
    let is_of_removed_run = |head: &[u8]| {
        let start = starts.get(&head[RUN_MARK]);
        start.is_some_and(|start| head.windows(start.len()).any(|bytes| bytes == start))
    };
    let ids = events
        .iter()
        .filter(|event| is_of_removed_run(event.get("head")))
        .map(|event| event.get::<_, i64>("id"));
    let ids = Vec::from_iter(ids);

    if !ids.is_empty() {
        pool.ask(DISCARD, values![ids]).await?;
    }
    Ok(())
}
