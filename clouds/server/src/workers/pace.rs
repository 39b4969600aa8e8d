//! How soon workers poll the queue again, if they have room.
//!
//! The pause is 5 to 100 ms.

use std::{
    mem,
    time::{Duration, Instant},
};

use futures_util::FutureExt as _;
use tokio::time::sleep;

use crate::process::inbox::Inbox;
use jointlambda_runtime::backoff::Backoff;

/// The pauses between polls. They double when no event has come for a while.
const IDLE: Backoff =
    Backoff { first: Duration::from_millis(5), longest: Duration::from_millis(100), jitter_percent: 0 };
const IDLE_AFTER: Duration = Duration::from_millis(100);
/// How long after its event a ring usually comes, at most.
const RING_TAKES: Duration = Duration::from_millis(5);
/// The number of the first pause that is the longest.
const SLOWEST: u32 = 6;

pub(super) struct Pace {
    /// When a poll has last found an event that nobody had rung for.
    found_at: Instant,
    /// The number of the next pause.
    idle: u32,
    /// How many polls in a row have followed a ring, and found nothing.
    misses: u32,
    is_rung: bool,
}

impl Pace {
    pub(super) fn new() -> Self {
        Pace { found_at: Instant::now(), idle: 1, misses: 0, is_rung: false }
    }

    /// A poll answers all rings that have come before it.
    pub(super) fn before_poll(&mut self, inbox: &Inbox) {
        self.is_rung |= inbox.rung.notified().now_or_never().is_some();
    }

    /// The pause after a poll that has found so many events. Only those that came without a ring are a reason to poll often.
    pub(super) fn after_poll(&mut self, events: usize) -> Duration {
        let was_rung = mem::take(&mut self.is_rung);
        self.misses = if was_rung && events == 0 { self.misses.saturating_add(1) } else { 0 };

        if was_rung && self.found_at.elapsed() < RING_TAKES {
            // The last poll has only overtaken this ring.
            self.idle = SLOWEST;
        } else if !was_rung && events > 0 {
            self.found_at = Instant::now();
            self.idle = 1;
        } else if self.found_at.elapsed() > IDLE_AFTER {
            self.idle = SLOWEST.min(self.idle + 1);
        }
        IDLE.after(self.idle)
    }

    /// Waits for a ring. All workers hear it, and one gets the event. So those that keep missing answer later, which also bounds
    /// what false rings cost.
    pub(super) async fn until_rung(&mut self, inbox: &Inbox) {
        if self.misses > 1 {
            sleep(IDLE.after(SLOWEST.min(self.misses - 1))).await;
        }

        inbox.rung.notified().await;
        self.is_rung = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::{bell::News, database::tests::unconnected};

    #[tokio::test]
    async fn only_rings_for_its_functions_wake_a_worker_and_it_answers_later_after_misses() {
        let (database, inbox) = unconnected();
        inbox.serve(["own".to_owned()].into_iter());

        let mut pace = Pace::new();
        let answers_at_once = |pace: &mut Pace, function: &str| {
            database.hear(News::Event(function));
            pace.until_rung(&inbox).now_or_never().is_some()
        };
        assert!(!answers_at_once(&mut pace, "other"));

        for _ in 0..2 {
            assert!(answers_at_once(&mut pace, "own"));
            pace.after_poll(0);
        }
        assert!(!answers_at_once(&mut pace, "own"));

        pace.until_rung(&inbox).await;
        pace.after_poll(1);
        assert!(answers_at_once(&mut pace, "own"));
    }
}
