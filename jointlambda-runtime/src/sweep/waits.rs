//! Handles the due timers of waits and retries.
//!
//! A hundred thousand waits may end together. A digest of the whole key spreads their timers over the shards of the run index,
//! and a sweep continues from 64 of them at once. It spends about a third of its time on waits, and at the end the time that runs
//! have left over. The timer of a wait leaves the index at its time, even if the run has ended before.

use futures_util::{StreamExt as _, future::BoxFuture, stream};
use tokio::time::Instant;

use super::Sweeper;
use crate::{
    backend::{Band, Row},
    backoff::{CONCURRENCY, is_past},
    error::{Fault, chain},
    id::RowKey,
    protocol::extensions::retry,
    store::timers::Timer,
    time::Timestamp,
    waits::wake::Waker,
};

/// If a timer has been due for this long, in milliseconds, it may be one that crashes sweeps.
const LATE_MS: u64 = 5 * 60 * 1000;

impl<'r> Sweeper<'r> {
    /// Handles up to `most` of them, until `until`. Returns how many runs have continued.
    pub(crate) fn wake_due(self, most: usize, until: Option<Instant>) -> BoxFuture<'r, Result<usize, Fault>> {
        Box::pin(async move {
            let (mut scan, mut woken) = (self.timers.scan(Band::Waits, most, until), 0);
            while let Some(due) = scan.next_page().await? {
                let rows = self.rows.get_each(&due).await?;
                let each = due.into_iter().zip(rows).map(|(key, row)| async move {
                    match row {
                        Ok(Some(row)) if !is_past(until) => self.wake_one(&key, row).await,
                        Ok(_) => false,
                        Err(fault) => {
                            self.postpone(&key, self.rows.now().saturating_sub(LATE_MS), &fault).await;
                            false
                        }
                    }
                });
                let each = stream::iter(each).buffer_unordered(CONCURRENCY);
                woken += each.fold(0_usize, async |all, is_woken| all + usize::from(is_woken)).await;
            }
            Ok(woken)
        })
    }

    /// Handles a timer that is due according to the index. One that fails does not delay others.
    pub(super) async fn wake_one(self, key: &RowKey, row: Row) -> bool {
        let Some(due_at) = row.check_at else { return false };
        let looked_at = row.looked_at.unwrap_or(due_at);
        let woken = async {
            if self.rows.now().saturating_sub(due_at) > LATE_MS {
                self.back_off(key, looked_at).await?;
            }
            match Timer::of_waiting(key) {
                Timer::Retry => retry::send(self.runtime, key, &row).await,
                _ => Waker::of(self.runtime).wake(key, row).await,
            }
        };
        match woken.await {
            Ok(is_woken) => return is_woken,
            Err(fault) => self.postpone(key, looked_at, &fault).await,
        }
        false
    }

    async fn postpone(self, key: &RowKey, looked_at: Timestamp, fault: &Fault) {
        tracing::warn!(%key, fault = chain(fault), "failed to continue after a wait");
        if let Err(fault) = self.back_off(key, looked_at).await {
            tracing::warn!(%key, fault = chain(&fault), "failed to postpone a timer");
        }
    }

    /// Leaves a timer to a later sweep, with pauses that double.
    async fn back_off(self, key: &RowKey, looked_at: Timestamp) -> Result<(), Fault> {
        let now = self.rows.now();
        let pause = self.runtime.pause(now.saturating_sub(looked_at).saturating_mul(4));
        self.timers.set(key, Timer::of_waiting(key), now.saturating_add(pause), looked_at).await
    }
}
