//! Functions that have shown to return at once begin in the task of their call. A task of their own, with its timers,
//! would cost more than the rest of the call.
//!
//! If such a function blocks after all, its call cannot time out. But only one runs in place at a time. So when a sweep,
//! a worker or the platform delivers the call again, the function gets a task, and times out as usual.
//!
//! Until then, the call waits for the lease on PostgreSQL, for the platform's timeout on a cloud, and for a sweep on embedded
//! clouds.

use std::{
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// A call is short if it returns within this time, without awaiting anything.
const SHORT: Duration = Duration::from_micros(200);
/// After this many short calls in a row, a function begins in place.
const STREAK: u32 = 32;

/// The timeout of the function that runs in place now.
static DEADLINE: Mutex<Option<Instant>> = Mutex::new(None);

/// How many of the last calls of a function were short.
#[derive(Default)]
pub(crate) struct Streak(AtomicU32);

/// The right to run in place.
pub(super) struct InPlace(());

impl Streak {
    /// Records the first poll of a call.
    pub(super) fn record(&self, is_ready: bool, took: Duration) {
        if !is_ready || took > SHORT {
            self.0.store(0, Relaxed);
        } else if self.0.load(Relaxed) < STREAK {
            self.0.fetch_add(1, Relaxed);
        }
    }

    pub(super) fn enter(&self, deadline: Instant) -> Option<InPlace> {
        let mut place = (self.0.load(Relaxed) >= STREAK).then(place).filter(|place| place.is_none())?;
        *place = Some(deadline);
        Some(InPlace(()))
    }
}

impl Drop for InPlace {
    fn drop(&mut self) {
        *place() = None;
    }
}

/// Whether a function still runs in place after its timeout.
pub(super) fn is_overdue() -> bool {
    place().is_some_and(|deadline| deadline < Instant::now())
}

fn place() -> MutexGuard<'static, Option<Instant>> {
    DEADLINE.lock()
}
