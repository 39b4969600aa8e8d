//! Keeps a request that was made before a restart of the server from being sent after it. The server may be a promoted standby or a
//! restored backup now, and lack the commits that the request builds on.

use std::cell::Cell;

use tokio::{sync::watch, time::Instant};

tokio::task_local! {
    /// When the facts were last known to hold on which the requests of this task build.
    static VALID_AT: Cell<Instant>;
}

/// That time for the current task. Without a [`scope`], a request builds on nothing.
pub(crate) fn valid_at() -> Instant {
    VALID_AT.try_with(Cell::get).unwrap_or_else(|_| Instant::now())
}

pub(crate) fn scope<F: Future>(valid_at: Instant, requests: F) -> impl Future<Output = F::Output> {
    VALID_AT.scope(Cell::new(valid_at), requests)
}

/// Moves the time of the current scope.
pub(crate) fn revalidate(at: Instant) {
    VALID_AT.with(|valid_at| valid_at.set(valid_at.get().max(at)));
}

/// The restarts of one database.
#[derive(Default)]
pub(crate) struct Restarts(watch::Sender<Noticed>);

#[derive(Default)]
struct Noticed {
    count: u64,
    last: Option<Instant>,
}

impl Restarts {
    pub(super) fn record(&self) {
        self.0.send_modify(|noticed| {
            *noticed = Noticed { count: noticed.count + 1, last: Some(Instant::now()) }
        });
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.borrow().count
    }

    pub(crate) fn has_any_since(&self, time: Instant) -> bool {
        self.0.borrow().last.is_some_and(|last| last > time)
    }

    /// Waits until there have been more than `count`.
    pub(crate) async fn more_than(&self, count: u64) {
        _ = self.0.subscribe().wait_for(|noticed| noticed.count > count).await;
    }
}
