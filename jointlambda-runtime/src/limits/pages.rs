//! The queues of a key that is kept in a cell. A queue is a list of numbered rows, its pages, and a waiter is a slot in one.
//! Arrivals do not conflict, so a flood of calls joins a queue without a swap of the cell for each.

use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

use super::key_state::{KeyState, Queue};
use crate::{
    backend::{Arrival, ArrivalMode, Entry, Row},
    codec,
    error::{Fault, StoreError},
    id::{DeploymentId, Digest, RowKey, RunId},
    random,
    runtime::{Runtime, actor::Actor},
    send::kept::KeptCall,
    time::Timestamp,
    wire::envelope::{LimitKey, Term},
};

/// How many waiters a page has. Each arrival pays for the size of its row.
const PAGE: u32 = 16;
/// How many full pages a call passes before it reads the cell again.
const MOST_PASSED: u32 = 256;

/// What anybody needs to invite a call, of any workflow or version.
#[derive(Serialize, Deserialize)]
pub(super) struct Waiter {
    pub(super) workflow: String,
    pub(super) deployment: DeploymentId,
    run: RunId,
    term: Term,
    pub(super) call: RowKey,
    pub(super) cost: f64,
    since: Timestamp,
}

/// Where a call has joined a queue. The row that keeps the call has a slot with this for each time.
#[derive(Serialize, Deserialize)]
pub(super) struct Place {
    pub(super) key: LimitKey,
    pub(super) priority: u8,
    pub(super) page: u32,
    slot: u32,
    since: Timestamp,
}

/// A page as it was read.
pub(super) struct Page {
    /// The waiters that are not served, with their slots, in the order of their arrival.
    pub(super) waiters: Vec<(u32, Waiter)>,
    /// Whether no waiter will join it.
    pub(super) is_closed: bool,
}

/// The queues of one key.
#[derive(Clone, Copy)]
pub(super) struct Pages<'r> {
    runtime: &'r Runtime,
    key: Digest,
}

impl Waiter {
    pub(super) fn actor(&self) -> Actor {
        Actor::client_or_sweep(self.run.clone(), self.term.clone())
    }
}

impl Place {
    /// The last place that the row of a kept call records.
    pub(super) fn last_in(kept: Option<Row>) -> Option<Place> {
        let slots = kept?.slots.into_values();
        slots
            .filter_map(|slot| codec::unpack_row::<Place>(&slot, "a place in a queue").ok())
            .max_by_key(|place| place.since)
    }
}

impl<'r> Pages<'r> {
    pub(super) fn of(runtime: &'r Runtime, key: &LimitKey, state: &KeyState) -> Self {
        Pages { runtime, key: Digest::of(format!("{}/{}", state.epoch, key.stored()).as_bytes()) }
    }

    /// Stores a call, and appends it to its queue unless it is still there. The cell must then be told.
    pub(super) async fn join(self, entry: &Entry, state: &KeyState) -> Result<Place, Fault> {
        let (runtime, rows, Entry { holder, invitation, priority, .. }) =
            (self.runtime, self.runtime.home_rows(), entry);
        let (actor, kept) = (Actor::copy(invitation, 1), holder.call.queued());
        let body = KeptCall::body(runtime, &actor, invitation.clone()).await?;
        if let Some(place) = Place::last_in(rows.create(&kept, &actor.term, body).await?)
            && place.key == holder.key
            && self.is_waiting(&place, state).await?
        {
            return Ok(place);
        }
        let (slot, since) = (random::rng().u32(..), rows.now());
        let waiter = Waiter {
            workflow: runtime.definition.name.to_owned(),
            deployment: runtime.deployment,
            run: actor.run.clone(),
            term: actor.term.clone(),
            call: holder.call.clone(),
            cost: entry.cost,
            since,
        };
        let arrival = Arrival {
            value: codec::pack_row(&waiter),
            mode: ArrivalMode::IfOpen,
            ..rows.arrival(&actor.term, slot, PAGE)
        };
        let tail = state.queues.get(priority).map_or(0, |queue| queue.tail);
        for page in tail..tail + MOST_PASSED {
            if !rows.arrive(&self.row(*priority, page), &arrival).await?.closed {
                let place = Place { key: holder.key.clone(), priority: *priority, page, slot, since };
                let recorded = Arrival {
                    value: codec::pack_row(&place),
                    ..rows.arrival(&actor.term, slot, Arrival::NEVER_FULL)
                };
                return rows.arrive(&kept, &recorded).await.map(|_| place);
            }
        }
        Err(StoreError::Throttled.into())
    }

    /// Whether a place has not had its turn. A page expires like the run of its first waiter, so the place may also be gone.
    pub(super) async fn is_waiting(self, place: &Place, state: &KeyState) -> Result<bool, Fault> {
        let is_served = |queue: &Queue| {
            place.page < queue.head || place.page == queue.head && queue.served.contains(&place.slot)
        };
        if state.queues.get(&place.priority).is_some_and(is_served) {
            return Ok(false);
        }
        let page = self.runtime.home_rows().get(&self.row(place.priority, place.page)).await?;
        Ok(page.is_some_and(|page| page.slots.contains_key(&place.slot)))
    }

    /// Reads the first page of a queue.
    pub(super) async fn head(self, priority: u8, queue: &Queue) -> Result<Page, Fault> {
        let slots =
            self.runtime.home_rows().get(&self.row(priority, queue.head)).await?.unwrap_or_default().slots;
        let is_closed = slots.len() >= PAGE as usize || queue.head < queue.tail;
        let unserved = slots.into_iter().filter(|(slot, _)| !queue.served.contains(slot));
        // A damaged slot must not stop the queue. A sweep sends its call again.
        let read = unserved
            .filter_map(|(slot, value)| Some((slot, codec::unpack_row(&value, "a waiting call").ok()?)));
        let mut waiters: Vec<(u32, Waiter)> = read.collect();
        waiters.sort_by_key(|(_, waiter)| waiter.since);
        Ok(Page { waiters, is_closed })
    }

    /// How many calls wait, and since when.
    pub(super) async fn load(self, state: &KeyState) -> Result<(u64, Option<Timestamp>), Fault> {
        let each =
            state.queues.iter().filter(|(_, queue)| queue.has_waiters).map(|(&priority, queue)| async move {
                let first = self.head(priority, queue).await?.waiters;
                let mut count = first.len() as u64;
                if let Some(between) = (queue.tail - queue.head).checked_sub(1) {
                    let last =
                        self.head(priority, &Queue { head: queue.tail, ..Queue::default() }).await?.waiters;
                    count += u64::from(between) * u64::from(PAGE) + last.len() as u64;
                }
                Ok::<_, Fault>((count, first.first().map(|(_, waiter)| waiter.since)))
            });
        let all = try_join_all(each.collect::<Vec<_>>()).await?;
        Ok((all.iter().map(|(count, _)| count).sum(), all.iter().filter_map(|(_, since)| *since).min()))
    }

    fn row(self, priority: u8, page: u32) -> RowKey {
        RowKey::waiters(&self.key, priority, page)
    }
}
