//! How the senders of a process reach its workers of a deployment.
//!
//! While the queue has no backlog, the workers accept *hand-offs*: the sender stores an event as leased, and passes it
//! on when the commit is confirmed. If the process dies, the lease runs out like any other.
//!
//! Such an event returns to the queue if it finds no room within 20 ms, or if the response to its commit is lost. The events with
//! which parents and children reach each other's sweepers are handed off too.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use jointlambda_runtime::random;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, mpsc},
    time::Instant,
};

use super::bell::{Bell, News};
use crate::sql::queue::Event;

/// How long after a poll the queue counts as empty. Workers without room do not poll. So hand-offs stop then, and
/// cannot starve the events in the queue.
const EMPTY_FOR: Duration = Duration::from_millis(250);
/// During a commit of this length, the run may have been cancelled, or the process frozen.
const SLOW_COMMIT: Duration = Duration::from_millis(250);

/// The ids of the database are positive. These are consecutive, so that they share the pages of the index.
static NEXT_ID: LazyLock<AtomicI64> =
    LazyLock::new(|| AtomicI64::new(i64::MIN + (random::unseeded() >> 2) as i64));

pub(crate) struct Inbox {
    /// Notified when this process has put an event into the queue.
    pub(crate) sent: Notify,
    /// Notified when another process has.
    pub(crate) rung: Notify,
    bell: Bell,
    /// The stored name of the function that all workers of the deployment serve.
    sweeper: String,
    /// The stored names of those that the workers of this process serve.
    served: Mutex<BTreeSet<String>>,
    /// With the time at which it ends.
    offer: Mutex<Option<(Arc<Offer>, Instant)>>,
}

/// What workers accept.
pub(crate) struct Offer {
    /// The names in the database.
    pub(crate) functions: BTreeSet<String>,
    /// Whether those are all functions of the deployment.
    pub(crate) has_all: bool,
    pub(crate) lease: Duration,
    pub(crate) events: mpsc::Sender<HandOff>,
}

pub(crate) enum HandOff {
    Committed(Event),
    /// The response was lost, so an event with this id may be leased to nobody.
    Unconfirmed(i64),
}

/// The promise of workers to take one event.
pub(crate) struct Reservation {
    pub(crate) id: i64,
    pub(crate) lease: Duration,
    made_at: Instant,
    permit: mpsc::OwnedPermit<HandOff>,
}

impl Inbox {
    pub(super) fn new(bell: Bell, sweeper: String) -> Self {
        Inbox {
            sent: Notify::new(),
            rung: Notify::new(),
            bell,
            sweeper,
            served: Mutex::default(),
            offer: Mutex::default(),
        }
    }

    /// From now on, the rings for these functions count.
    pub(crate) fn serve(&self, functions: impl Iterator<Item = String>) {
        self.served.lock().extend(functions);
    }

    /// Tells workers of an event in the queue: those of this process, and the others unless these will take it.
    pub(crate) fn announce(&self, function: &str) {
        self.sent.notify_one();
        if !self.offer().is_some_and(|offer| offer.functions.contains(function)) {
            self.bell.ring(News::Event(function));
        }
    }

    /// The same for events whose functions are not known.
    pub(crate) fn announce_any(&self) {
        self.sent.notify_one();
        if !self.offer().is_some_and(|offer| offer.has_all) {
            self.bell.ring(News::Event(&self.sweeper));
        }
    }

    pub(super) fn hear(&self, function: &str) {
        if self.served.lock().contains(function) {
            self.rung.notify_one();
        }
    }

    /// Accepts hand-offs for a while, after a poll has emptied the queue.
    pub(crate) fn open(&self, offer: Arc<Offer>) {
        *self.offer.lock() = Some((offer, Instant::now() + EMPTY_FOR));
    }

    /// Leaves events to the queue, and to other workers.
    pub(crate) fn close(&self) {
        if self.offer.lock().take().is_some() {
            self.bell.ring(News::Event(&self.sweeper));
        }
    }

    pub(crate) fn offer(&self) -> Option<Arc<Offer>> {
        self.offer
            .lock()
            .as_ref()
            .filter(|(_, until)| Instant::now() < *until)
            .map(|(offer, _)| offer.clone())
    }
}

impl Offer {
    pub(crate) fn reserve(&self, function: &str) -> Option<Reservation> {
        self.functions.get(function)?;
        let permit = self.events.clone().try_reserve_owned().ok()?;
        Some(Reservation {
            id: NEXT_ID.fetch_add(1, Relaxed),
            lease: self.lease,
            made_at: Instant::now(),
            permit,
        })
    }
}

impl Reservation {
    pub(crate) fn committed(self, function: String, envelope: Bytes) {
        // After a slow commit, the event counts as one that has waited.
        let is_slow = self.made_at.elapsed() > SLOW_COMMIT;
        let handed_off_at = Some(if is_slow { self.made_at } else { Instant::now() });

        self.permit.send(HandOff::Committed(Event {
            id: self.id,
            function,
            envelope,
            handed_off_at,
            ..Event::default()
        }));
    }

    pub(crate) fn unconfirmed(self) {
        self.permit.send(HandOff::Unconfirmed(self.id));
    }
}
