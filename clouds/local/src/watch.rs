//! Waits for a row to change, without polling and without state per row.
//!
//! Keys are hashed to a fixed number of cells. A cell counts the writes to its keys, and remembers the count
//! at the last read. So a wait notices a change that came between the read and the wait. Keys that share a
//! cell can disturb each other: a wait may end early, which the contract allows, or miss a change if another
//! read came in between. So each wait also ends by itself: after [`LEAST_WAIT`] if something was written
//! lately, and less often while a run waits for hours.

use std::{
    hash::BuildHasher as _,
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use foldhash::fast::FixedState;
use tokio::{sync::Notify, time::Instant};

use jointlambda_runtime::id::RowKey;

/// The shortest time after which a wait ends without a change.
pub const LEAST_WAIT: Duration = Duration::from_millis(200);
/// The longest time after which it ends. The row may have expired.
const MOST_WAIT: Duration = Duration::from_secs(60);

const CELLS: usize = 4096;
/// Cells are made in blocks, on first use. Tests open clouds for each of many small runs.
const BLOCK: usize = 16;

#[derive(Default)]
struct Cell {
    writes: AtomicU64,
    seen: AtomicU64,
    /// When the last write was, in milliseconds since the watch was created.
    written_ms: AtomicU64,
    changed: Notify,
}

pub(super) struct Watch {
    blocks: Box<[OnceLock<Box<[Cell; BLOCK]>>]>,
    made: Instant,
}

impl Watch {
    pub(super) fn new() -> Self {
        Watch { blocks: Box::new([const { OnceLock::new() }; CELLS / BLOCK]), made: Instant::now() }
    }

    /// Call this after a write to the row has taken effect.
    pub(super) fn wrote(&self, key: &RowKey) {
        let cell = self.cell(key);
        cell.written_ms.store(self.age_ms(), Ordering::SeqCst);
        cell.writes.fetch_add(1, Ordering::SeqCst);
        cell.changed.notify_waiters();
    }

    /// Reads a row with `read`. A change after that ends the next wait.
    pub(super) fn reading<T>(&self, key: &RowKey, read: impl FnOnce() -> T) -> T {
        let cell = self.cell(key);
        let writes = cell.writes.load(Ordering::SeqCst);
        let answer = read();
        cell.seen.store(writes, Ordering::SeqCst);
        answer
    }

    pub(super) async fn changed(&self, key: &RowKey) {
        let cell = self.cell(key);
        let mut changed = std::pin::pin!(cell.changed.notified());
        changed.as_mut().enable();
        if cell.writes.load(Ordering::SeqCst) == cell.seen.load(Ordering::SeqCst) {
            // If a change was missed, it came shortly before this call. So the wait is about as long as the
            // row has been quiet.
            let quiet_ms = self.age_ms().saturating_sub(cell.written_ms.load(Ordering::SeqCst));
            let longest = Duration::from_millis(quiet_ms).clamp(LEAST_WAIT, MOST_WAIT);
            // A change and a timeout both end the wait: the caller reads the row again.
            let _ = tokio::time::timeout(longest, changed).await;
        }
    }

    fn age_ms(&self) -> u64 {
        u64::try_from(self.made.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn cell(&self, key: &RowKey) -> &Cell {
        let index = hash(key) % CELLS;
        &self.blocks[index / BLOCK].get_or_init(Box::default)[index % BLOCK]
    }
}

/// The same seed in every process, so that a run in virtual time is reproducible. Keys are made of digests,
/// so no user can choose them to collide.
pub(super) const HASHER: FixedState = FixedState::with_seed(0);

/// Takes bits that a hash map with the same hasher does not look at first.
pub(super) fn hash(key: &RowKey) -> usize {
    (HASHER.hash_one(key) >> 32) as usize & 0xff_ffff
}
