//! The queue of a database, as workers use it. A worker takes an event with a lease, handles it, and then
//! removes it or returns it.
//!
//! No write here waits for the disk. In the worst case, a crash of the server loses a lease or the removal of
//! an event. Then the event is delivered once more.
//!
//! The first 256 branches of a fan-out queue like any call. Workers take the other branches only when nothing else is due, so a
//! small run does not wait for them. After 10 minutes, one more of them becomes an ordinary event every second.

mod cursors;
mod holder;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

pub(crate) use self::{cursors::Cursors, holder::HOLDER};
use super::{
    backlog::{MARK_BYTES, MARK_FROM},
    ms,
};
use crate::connect::{
    connection::Values,
    pool::{Blob, Pool, values},
};
use jointlambda_runtime::{
    backend::StoreError,
    error::{Cause, GivenUp},
    runtime::OwnRuns,
};

/// Whether an event is deferred (`backend/functions.rs`), and may be taken before its time if there is room.  A sweeper has
/// no such events, and may have thousands of delayed ones, which the first condition skips.
macro_rules! deferred {
    () => {
        "f.name not like '%-sweeper' and visible_at > now() and due_at <= now() and not leased and attempt = 0 and lost = 0"
    };
}

/// Reads the index once for each function: one read for all of them would have to sort the backlog. `now()` limits
/// what the index returns; `clock_timestamp()` would not. Deferred events are read only if the others leave room.
/// If an event was still leased, its process has died.
///
/// `$4` has the cursor of each function, and rows without an id have the next ones. They stay a little behind, for events
/// whose commit is in flight. `$5` skips the entries that leases have left before the deferred events. `$7` has
/// the most events of each function.
///
/// Only events that meet `$condition` are taken.
macro_rules! take {
    ($condition:expr) => {
        concat!(
            "\
with f as materialized (select unnest($1::text[]) as name, unnest($4::timestamptz[]) as since, unnest($7::int8[]) as most),
due as materialized (
    select f.name, e.* from f cross join lateral (
        select id, visible_at from jl.events where function = f.name and visible_at between f.since and now()",
            $condition,
            "
        order by visible_at limit f.most for update skip locked) e
    limit $2::int8),
deferred as materialized (
    select e.id from f cross join lateral (
        select id from jl.events where function = f.name and visible_at > now() + $5::int8 * interval '1 ms' and ",
            deferred!(),
            $condition,
            "
        order by visible_at limit f.most - (select count(*) from due where name = f.name) for update skip locked) e
    limit $2::int8 - (select count(*) from due)),
taken as (
    update jl.events e set leased = true, lost = e.lost + e.leased::int4, visible_at = now() + $3::int8 * interval '1 ms',
        why = case when e.cause is null then $6::text else e.why end
    where e.id = any(array(select id from due union all select id from deferred))
    returning e.id, e.function, e.envelope, e.attempt, e.lost, e.cause, e.why,
        greatest(extract(epoch from now() - e.due_at) * 1000, 0)::int8 as age_ms)
select *, null::timestamptz as since from taken
union all
select null, name, null, null, null, null, null, null, least(now() - interval '250 ms',
    case when (select count(*) from due) = $2::int8 or (select count(*) from due where name = f.name) = f.most
        then coalesce((select max(visible_at) from due where name = f.name), since) end)
from f"
        )
    };
}

const TAKE: &str = take!("");
/// `$10` has the marks of some runs, and `$11` the events that these runs share with others.
const TAKE_OF_RUNS: &str =
    take!(" and substring(envelope, $8::int4, $9::int4) = any($10::bytea[]) and id <> all($11::int8[])");

/// Events are deferred for at least twice as long.
const LONGEST_SKIP: Duration = Duration::from_secs(5 * 60);

const WAITS: &str = concat!(
    "\
select name as function from unnest($1::text[]) with ordinality f(name, n)
where exists (select from jl.events where function = f.name and visible_at <= now())
    or exists (select from jl.events where function = f.name and ",
    deferred!(),
    ")
order by n limit 1"
);

const RENEW: &str = "\
update jl.events set visible_at = now() + $2::int8 * interval '1 ms' where id = any($1::int8[]) and leased";
const DONE: &str = "delete from jl.events where id = any($1::int8[])";
/// Has no effect if another process has taken the event since the lease ran out.
const AGAIN: &str = "\
update jl.events set leased = false, attempt = $2::int4, cause = $3::text, why = $4::text,
  visible_at = now() + $5::int8 * interval '1 ms'
where id = $1::int8 and attempt <= $2::int4 and lost = $6::int4";
const LET_GO: &str =
    "update jl.events set leased = false, visible_at = now() where id = any($1::int8[]) and leased";

const HOLDERS: &str = "\
select distinct why from jl.events
where function = any($1::text[]) and visible_at > now() and leased and cause is null and starts_with(why, $2::text)";
/// They come before all other events of their functions.
const END_LEASES: &str = "\
update jl.events set visible_at = 'epoch' where function = any($1::text[]) and visible_at > now() and leased and why = any($2::text[])";

/// An event that this process has leased.
#[derive(Clone, Debug, Default)]
pub(crate) struct Event {
    pub(crate) id: i64,
    /// The function's name in the database.
    pub(crate) function: String,
    pub(crate) envelope: Bytes,
    /// How many deliveries failed with an error.
    pub(crate) attempt: u32,
    /// How many deliveries ended because their process died.
    pub(crate) lost: u32,
    /// Set when the event was given up, and its function must get the report.
    pub(crate) given_up: Option<GivenUp>,
    /// How long it has been due.
    pub(crate) age: Duration,
    /// When this process committed it, if it was not taken from the queue.
    pub(crate) handed_off_at: Option<Instant>,
}

/// What to do with an event after its delivery.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Verdict {
    /// Remove it.
    Done,
    /// Deliver it again.
    Again {
        /// How many deliveries have failed.
        attempt: u32,
        after: Duration,
        given_up: Option<GivenUp>,
    },
}

/// The events of a database.
#[derive(Clone)]
pub(crate) struct Queue {
    pub(crate) pool: Arc<Pool>,
    /// How long a process keeps an event for itself. If the process dies, another one takes the event after
    /// that.
    pub(crate) lease: Duration,
    /// Set if this process takes the events of only some runs.
    pub(crate) only: Option<Arc<Only>>,
}

/// The events that a process takes, if it leaves all other runs alone.
pub(crate) struct Only {
    runs: OwnRuns,
    /// The events with the mark of such a run that have turned out to be for other runs, too.
    shared: Mutex<Vec<i64>>,
}

impl Only {
    pub(crate) fn new(runs: OwnRuns) -> Arc<Self> {
        Arc::new(Only { runs, shared: Mutex::default() })
    }
}

impl Queue {
    /// Takes at most `most` events of these functions. Events of the functions that come first in the list
    /// are taken first. Each function comes with a bound of its own.
    pub(crate) async fn take(
        &self,
        functions: Vec<(String, usize)>,
        most: usize,
        cursors: &mut Cursors,
    ) -> Result<Vec<Event>, StoreError> {
        let Some(only) = &self.only else {
            return self.lease(TAKE, Vec::new(), functions, most, cursors).await;
        };

        let marks = Vec::from_iter(only.runs.marks().into_iter().map(Blob));
        let skipped = only.shared.lock().clone();
        let condition = values![MARK_FROM, MARK_BYTES, marks, skipped];
        // A run may become known after its events were sent, so each poll begins at the start.
        let events = self.lease(TAKE_OF_RUNS, condition, functions, most, &mut Cursors::default()).await?;

        let (shared, own): (Vec<_>, Vec<_>) =
            events.into_iter().partition(|event| OwnRuns::is_shared(&event.envelope));
        if !shared.is_empty() {
            let ids = Vec::from_iter(shared.iter().map(|event| event.id));
            only.shared.lock().extend(&ids);
            // Otherwise their leases run out.
            _ = self.let_go(ids).await;
        }
        Ok(own)
    }

    /// Sends one form of `take!`, with the values of its condition.
    async fn lease(
        &self,
        statement: &'static str,
        condition: Values,
        functions: Vec<(String, usize)>,
        most: usize,
        cursors: &mut Cursors,
    ) -> Result<Vec<Event>, StoreError> {
        let bounds = Vec::from_iter(functions.iter().map(|(_, bound)| most.min(*bound) as i64));
        let functions = Vec::from_iter(functions.into_iter().map(|(name, _)| name));

        let (began, is_rewound) = (Instant::now(), cursors.is_rewind_due());
        let skip = if is_rewound { Duration::ZERO } else { self.lease.min(LONGEST_SKIP) };
        let since: Vec<_> = functions.iter().map(|function| cursors.of(function, is_rewound)).collect();
        let mut values: Values =
            values![functions, most as i64, ms(self.lease), since, ms(skip), HOLDER.as_deref(), bounds];
        values.extend(condition);

        let rows = self.pool.ask(statement, values).await;
        if is_rewound {
            cursors.rewound(began.elapsed(), rows.is_ok());
        }
        let (next, rows): (Vec<_>, Vec<_>) =
            rows?.into_iter().partition(|row| row.get::<_, Option<i64>>("id").is_none());
        next.iter().for_each(|row| cursors.set(row.get("function"), row.get("since")));
        let events = rows.into_iter().map(|row| {
            let attempt = row.get::<_, i32>("attempt").max(0) as u32;
            let cause: Option<&str> = row.get("cause");
            let given_up = cause.map(|cause| GivenUp {
                cause: cause_of(cause),
                why: row.get::<_, Option<String>>("why").unwrap_or_default(),
                attempts: attempt,
            });
            Event {
                id: row.get("id"),
                function: row.get("function"),
                envelope: Bytes::copy_from_slice(row.get("envelope")),
                attempt,
                lost: row.get::<_, i32>("lost").max(0) as u32,
                given_up,
                age: Duration::from_millis(row.get::<_, i64>("age_ms").max(0) as u64),
                handed_off_at: None,
            }
        });
        Ok(events.collect())
    }

    /// The first of these functions that has an event to take.
    pub(crate) async fn waits(&self, functions: Vec<String>) -> Result<Option<String>, StoreError> {
        Ok(self.pool.ask(WAITS, values![functions]).await?.first().map(|row| row.get("function")))
    }

    /// Ends the leases of the processes that have died on this machine.
    pub(crate) async fn end_leases_of_dead(&self, functions: Vec<String>) -> Result<(), StoreError> {
        let Some(machine) = holder::MACHINE.as_deref() else { return Ok(()) };
        let holders = self.pool.ask(HOLDERS, values![functions.clone(), machine]).await?;

        let dead = Vec::from_iter(
            holders.iter().map(|row| row.get::<_, String>(0)).filter(|one| holder::is_dead(one)),
        );
        if !dead.is_empty() {
            self.pool.ask(END_LEASES, values![functions, dead]).await?;
        }
        Ok(())
    }

    pub(crate) async fn renew(&self, events: Vec<i64>) -> Result<(), StoreError> {
        Ok(self.pool.ask(RENEW, values![events, ms(self.lease)]).await.map(drop)?)
    }

    pub(crate) async fn done(&self, events: Vec<i64>) -> Result<(), StoreError> {
        Ok(self.pool.ask(DONE, values![events]).await.map(drop)?)
    }

    /// Returns an event for another delivery, if its verdict says so.
    pub(crate) async fn again(&self, event: &Event, verdict: &Verdict) -> Result<(), StoreError> {
        let &Verdict::Again { attempt, after, ref given_up } = verdict else { return Ok(()) };
        let cause = given_up.as_ref().map(|given_up| word_of(given_up.cause));
        let why = given_up.as_ref().map(|given_up| self.pool.connector.storable(&given_up.why));
        let values = values![event.id, attempt as i32, cause, why, ms(after), event.lost as i32];
        Ok(self.pool.ask(AGAIN, values).await.map(drop)?)
    }

    /// Returns events to other processes, as if this one had never taken them.
    pub(crate) async fn let_go(&self, events: Vec<i64>) -> Result<(), StoreError> {
        Ok(self.pool.ask(LET_GO, values![events]).await.map(drop)?)
    }
}

/// The word for a cause in the table.
pub(crate) fn word_of(cause: Cause) -> &'static str {
    match cause {
        Cause::Function => "function",
        Cause::Call => "call",
        _ => "surroundings",
    }
}

pub(crate) fn cause_of(word: &str) -> Cause {
    match word {
        "function" => Cause::Function,
        "call" => Cause::Call,
        _ => Cause::Surroundings,
    }
}
