//! The inboxes of a key that is kept in a cell. A process that loses a swap posts its request, and each swap applies all posted
//! requests. So a busy key serves many requests with one swap, where each would otherwise lose to all others.
//!
//! An inbox has [pages](super::pages), like a queue. Its cursor is among the queues of the cell, at a priority that no call has.
//!
//! A swap applies the posted leaves first. A poster is admitted if the cell then has its permit, with a lease from the time of
//! the request or later. For a rate alone, the cell lists the last 256 admitted slots. A posted entry that is older than a lease
//! is refused.

use std::ops::RangeInclusive;

use jointlambda_providers::bounds::CELL_DAYS;

use super::{
    key_state::{KeyState, Queue},
    pages::{Front, Pages, Slot},
    request::Request,
};
use crate::{backend::Admission, error::Fault, random, time::DAY_MS};

/// A row takes a limited number of writes a second, and a full page costs its next poster another request.
const INBOXES: RangeInclusive<u8> = 250..=253;
/// The queue whose `served` lists the last posted entries that were admitted without a permit.
const UNCOUNTED: u8 = 254;
const MOST_UNCOUNTED: usize = 256;
/// How many pages of each inbox one swap applies.
const PAGES_READ: u32 = 2;

/// Where a request was posted. From then on only that copy is applied.
#[derive(Clone, Copy)]
pub(super) struct Post {
    inbox: u8,
    slot: Slot,
}

/// The posted requests that a cell has not served.
pub(super) struct Posted(Vec<(u8, Front<Request>)>);

impl Post {
    pub(super) async fn new(pages: Pages<'_>, state: &KeyState, request: Request) -> Result<Self, Fault> {
        let inbox = random::rng().u8(INBOXES);
        let expires_at = request.at + u64::from(CELL_DAYS) * DAY_MS;
        let (slot, _) = pages.append(inbox, state, &request, expires_at).await?;
        Ok(Post { inbox, slot })
    }

    /// What the request has got. `None` if this state has not served it.
    pub(super) fn admission_in(self, state: &KeyState, request: Request) -> Option<Admission> {
        let has_served = |list| state.queues.get(&list).is_some_and(|queue| queue.has_served(self.slot));
        let is_uncounted =
            state.queues.get(&UNCOUNTED).is_some_and(|list| list.served.contains(&self.slot.id));

        has_served(self.inbox)
            .then(|| if is_uncounted { Admission::Uncounted } else { request.admission_in(state) })
    }

    /// Tells a cell that the earlier pages are full. They may not look so, once some of their slots have expired.
    pub(super) fn close_earlier_pages(self, state: &mut KeyState) {
        let inbox = state.queues.entry(self.inbox).or_default();
        inbox.tail = inbox.tail.max(self.slot.page);
    }
}

impl Posted {
    /// Reads all inboxes with one request.
    pub(super) async fn read(pages: Pages<'_>, state: &KeyState) -> Result<Self, Fault> {
        let unused = Queue::default();
        let cursors =
            Vec::from_iter(INBOXES.map(|inbox| (inbox, state.queues.get(&inbox).unwrap_or(&unused))));
        let fronts = pages.fronts(&cursors, PAGES_READ, |request: &Request| request.at).await?;
        Ok(Posted(INBOXES.zip(fronts).collect()))
    }

    pub(super) fn requests(&self) -> impl Iterator<Item = Request> {
        self.0.iter().flat_map(|(_, front)| &front.unserved).map(|(_, request)| *request)
    }

    /// Records that the requests are served. `admissions` has what they have got, in their order.
    pub(super) fn mark_served(self, state: &mut KeyState, admissions: &[Admission]) {
        let slots = self.0.iter().flat_map(|(_, front)| &front.unserved).map(|(slot, _)| slot.id);
        for (id, _) in slots.zip(admissions).filter(|(_, admission)| **admission == Admission::Uncounted) {
            let list = &mut state.queues.entry(UNCOUNTED).or_default().served;
            list.push(id);
            list.drain(..list.len().saturating_sub(MOST_UNCOUNTED));
        }

        // An inbox that was never used takes no room in the cell.
        for (inbox, front) in
            self.0.into_iter().filter(|(_, front)| !front.unserved.is_empty() || front.end > 0)
        {
            let cursor = state.queues.entry(inbox).or_default();
            front.unserved.iter().for_each(|(slot, _)| cursor.serve(*slot));
            cursor.turn_to(front.end);
        }
    }
}
