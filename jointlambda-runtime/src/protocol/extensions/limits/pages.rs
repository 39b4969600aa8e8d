//! The queues of a key that is kept in a cell. A queue is a list of numbered rows, its pages, and a waiter is a slot in one.
//! Arrivals do not conflict, so a flood of calls joins a queue without a swap of the cell for each.
//!
//! Pages are read consistently, and neither they nor the cells are in the run index. A queue in that index would lag, and would
//! take 16 queries on each cloud.

use std::time::Duration;

use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::key_state::{KeyState, Queue};
use crate::{
    backend::{Arrival, ArrivalMode, Entry, Row},
    backoff::Backoff,
    codec,
    error::{Fault, StoreError},
    id::{DeploymentId, Digest, RowKey, RunId},
    protocol::extensions::delivery::kept::KeptCall,
    random,
    runtime::{Runtime, actor::Actor},
    time::Timestamp,
    wire::envelope::{LimitKey, Term},
};

/// How many waiters a page has. Each arrival pays for the size of its row.
const PAGE: u32 = 16;
/// How many full pages a value passes before it pauses. The tail in the cell is often a few pages behind.
const PASSED_AT_ONCE: u32 = 4;
/// How often it pauses before its call gives up, and is delivered again.
const MOST_PAUSES: u32 = 32;
/// A page opens only when the one before is full. So in a burst, all who try at once are refused but one page of them.
const CROWDED: Backoff =
    Backoff { first: Duration::from_millis(100), longest: Duration::from_secs(1), jitter_percent: 100 };
/// How many pages of waiters one request reads at most.
const MOST_READ: u32 = 4;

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
    priority: u8,
    page: u32,
    slot: u32,
    since: Timestamp,
}

/// A place in a list of pages.
#[derive(Clone, Copy)]
pub(super) struct Slot {
    pub(super) page: u32,
    pub(super) id: u32,
}

/// The first pages of a list, as they were read.
pub(super) struct Front<T> {
    /// In the order of their arrival.
    pub(super) unserved: Vec<(Slot, T)>,
    /// The first page that is not known to be full.
    pub(super) end: u32,
    /// Whether that page was read too, so that nothing is behind these.
    pub(super) is_all: bool,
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

    /// Stores a call, and appends it to its queue unless it is still there. The cell must then be told, with the tail that this returns.
    pub(super) async fn join(self, entry: &Entry, state: &KeyState) -> Result<u32, Fault> {
        let (runtime, rows, Entry { holder, invitation, priority, .. }) =
            (self.runtime, self.runtime.home_rows(), entry);
        let (actor, kept) = (Actor::of_event(invitation, 1), holder.call.queued());
        let body = KeptCall::body(runtime, &actor, invitation.clone()).await?;
        if let Some(place) = Place::last_in(rows.create(&kept, &actor.term, body).await?)
            && place.key == holder.key
            && self.is_waiting(&place, state).await?
        {
            return Ok(place.page);
        }

        let since = rows.now();
        let waiter = Waiter {
            workflow: runtime.definition.name.to_owned(),
            deployment: runtime.deployment,
            run: actor.run.clone(),
            term: actor.term.clone(),
            call: holder.call.clone(),
            cost: entry.cost,
            since,
        };
        let (slot, is_first) = self.append(*priority, state, &waiter, rows.expires_at(&actor.term)).await?;

        let place =
            Place { key: holder.key.clone(), priority: *priority, page: slot.page, slot: slot.id, since };
        let recorded = Arrival {
            value: codec::pack_row(&place),
            ..rows.arrival(&actor.term, slot.id, Arrival::NEVER_FULL)
        };
        rows.arrive(&kept, &recorded).await?;

        // Only the first waiter of a page moves the tail, so the others need no swap.
        Ok(if is_first { slot.page } else { 0 })
    }

    /// Adds a value to the first page of a list that is not full. Also returns whether it is the first there.
    pub(super) async fn append(
        self,
        list: u8,
        state: &KeyState,
        value: &(impl Serialize + Sync),
        expires_at: Timestamp,
    ) -> Result<(Slot, bool), Fault> {
        let id = random::rng().u32(..);
        let arrival = Arrival {
            value: codec::pack_row(value),
            mode: ArrivalMode::IfOpen,
            ..Arrival::at(id, PAGE, expires_at)
        };

        let mut page = state.queues.get(&list).map_or(0, |queue| queue.tail);
        for pauses in 1..=MOST_PAUSES {
            for _ in 0..PASSED_AT_ONCE {
                let arrived = self.runtime.home_rows().arrive(&self.row(list, page), &arrival).await?;
                if !arrived.closed {
                    return Ok((Slot { page, id }, arrived.filled == 1));
                }
                page += 1;
            }

            CROWDED.pause(pauses).await;
            page = self.skip_full(list, page).await?;
        }
        Err(StoreError::Throttled.into())
    }

    /// Returns the first page from this one on that was not seen full. A read costs a tenth of a refused arrival, and one full page
    /// shows that all before it are full.
    async fn skip_full(self, list: u8, mut page: u32) -> Result<u32, Fault> {
        let mut stride = 1;
        while stride > 0 {
            let row = self.runtime.home_rows().get(&self.row(list, page + stride - 1)).await?;
            if row.is_some_and(|row| row.slots.len() >= PAGE as usize) {
                page += stride;
                stride *= 2;
            } else {
                stride /= 2;
            }
        }
        Ok(page)
    }

    /// Whether a place has not had its turn. A page expires like the run of its first waiter, so the place may also be gone.
    pub(super) async fn is_waiting(self, place: &Place, state: &KeyState) -> Result<bool, Fault> {
        let slot = Slot { page: place.page, id: place.slot };
        if state.queues.get(&place.priority).is_some_and(|queue| queue.has_served(slot)) {
            return Ok(false);
        }
        let page = self.runtime.home_rows().get(&self.row(place.priority, place.page)).await?;
        Ok(page.is_some_and(|page| page.slots.contains_key(&place.slot)))
    }

    /// Reads the first pages of a queue.
    pub(super) async fn waiters(self, priority: u8, queue: &Queue) -> Result<Front<Waiter>, Fault> {
        let pages = MOST_READ.min(queue.tail - queue.head + 1);
        Ok(self.fronts(&[(priority, queue)], pages, |waiter: &Waiter| waiter.since).await?.remove(0))
    }

    /// Reads so many pages of each list, with one request.
    pub(super) async fn fronts<T: DeserializeOwned>(
        self,
        lists: &[(u8, &Queue)],
        pages: u32,
        arrived_at: fn(&T) -> Timestamp,
    ) -> Result<Vec<Front<T>>, Fault> {
        let mut keys = Vec::new();
        for (list, queue) in lists {
            keys.extend((queue.head..queue.head + pages).map(|page| self.row(*list, page)));
        }

        let rows = self.runtime.home_rows().get_many(&keys).await?;
        let each = lists.iter().zip(rows.chunks(pages as usize));
        Ok(each.map(|((_, queue), rows)| Front::new(queue, rows, arrived_at)).collect())
    }

    /// How many calls wait, and since when.
    pub(super) async fn load(self, state: &KeyState) -> Result<(u64, Option<Timestamp>), Fault> {
        let each =
            state.queues.iter().filter(|(_, queue)| queue.has_waiters).map(|(&priority, queue)| async move {
                let first = self.waiters(priority, queue).await?;
                let mut count = first.unserved.len() as u64;
                if let Some(between) = queue.tail.checked_sub(first.end).filter(|_| !first.is_all) {
                    let last = Queue { head: queue.tail, tail: queue.tail, ..Queue::default() };
                    let in_last = self.waiters(priority, &last).await?.unserved.len();
                    count += u64::from(between) * u64::from(PAGE) + in_last as u64;
                }
                Ok::<_, Fault>((count, first.unserved.first().map(|(_, waiter)| waiter.since)))
            });
        let all = try_join_all(each.collect::<Vec<_>>()).await?;
        Ok((all.iter().map(|(count, _)| count).sum(), all.iter().filter_map(|(_, since)| *since).min()))
    }

    fn row(self, list: u8, page: u32) -> RowKey {
        RowKey::waiters(&self.key, list, page)
    }
}

impl<T: DeserializeOwned> Front<T> {
    fn new(queue: &Queue, rows: &[Option<Row>], arrived_at: fn(&T) -> Timestamp) -> Self {
        let mut front = Front { unserved: Vec::new(), end: queue.head, is_all: false };

        for row in rows {
            let page = front.end;
            let slots = row.iter().flat_map(|row| &row.slots);
            let unserved = slots.clone().map(|(&id, value)| (Slot { page, id }, value));
            // A damaged slot must not stop the queue. A sweep sends its call again.
            let read = unserved.filter(|(slot, _)| !queue.has_served(*slot)).filter_map(|(slot, value)| {
                Some((slot, codec::unpack_row(value, "a slot of a queue").ok()?))
            });
            front.unserved.extend(read);

            // Rows are not read at one moment, so a later page does not show that this one was full.
            if slots.count() < PAGE as usize && page >= queue.tail {
                front.is_all = true;
                break;
            }
            front.end += 1;
        }

        front.unserved.sort_by_key(|(slot, value)| (slot.page, arrived_at(value)));
        front
    }
}
