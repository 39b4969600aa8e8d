//! Counts the memory of each execution, although all executions share one process.
//!
//! While an execution is polled, its [`Account`] is the thread's current one. The services charge that account for what
//! they pass in and out. An execution that has exceeded its limit makes no further request, and is dropped.

use std::{
    cell::RefCell,
    future::{pending, poll_fn},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::Poll,
};

use bytes::Bytes;
use jointlambda_runtime::backend::{MemoryBound, Row};
use parking_lot::Mutex;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Account>>> = const { RefCell::new(None) };
}

/// How a cloud counts and limits memory: see [`Quotas::memory`](crate::Quotas::memory).
#[derive(Clone, Copy, Debug)]
pub struct Memory {
    heap: Option<Heap>,
    divisor: usize,
}

impl Memory {
    /// An estimate counts each byte this often, because a value is in memory both encoded and decoded.
    pub const ESTIMATE_FACTOR: usize = 2;

    /// Estimates the memory of an execution from its event and its objects.
    ///
    /// The estimate takes the objects that the execution holds at once, or those that it loads between two writes to a table if
    /// they are larger, times [`ESTIMATE_FACTOR`](Self::ESTIMATE_FACTOR). What a function allocates for itself does not count,
    /// and nor does what a value gains when it is decoded.
    pub const fn estimated() -> Self {
        Memory { heap: None, divisor: 1 }
    }

    /// Counts the real heap: what an execution allocates while it is polled.
    ///
    /// This needs a global allocator that counts, such as that of the crate `peak_alloc`. No other thread may allocate meanwhile,
    /// so the test also needs virtual time and a process of its own. cargo-nextest gives each test such a process.
    pub const fn counted(heap: Heap) -> Self {
        Memory { heap: Some(heap), divisor: 1 }
    }

    /// Gives each function only a part of its memory, so that a test can use smaller values.
    ///
    /// # Panics
    /// If `divisor` is 0.
    #[must_use]
    pub const fn divided_by(self, divisor: usize) -> Self {
        assert!(divisor > 0, "memory cannot be divided by 0");
        Memory { divisor, ..self }
    }

    pub(crate) fn bound(self) -> MemoryBound {
        MemoryBound::Deployed { divisor: self.divisor as u64 }
    }

    /// The limit of a function that is deployed with `memory_mb`.
    pub(crate) fn limit_bytes(&self, memory_mb: u32) -> usize {
        (memory_mb as usize).saturating_mul(1 << 20) / self.divisor
    }
}

/// Reads a global allocator that counts, such as `peak_alloc::PeakAlloc`. All figures are bytes.
#[derive(Clone, Copy, Debug)]
pub struct Heap {
    /// What is allocated now.
    pub current: fn() -> usize,
    /// The most that was allocated since the last reset.
    pub peak: fn() -> usize,
    /// Sets the peak to what is allocated now.
    pub reset_peak: fn(),
}

/// The memory of one execution.
pub(crate) struct Account {
    heap: Option<Heap>,
    limit_bytes: usize,
    /// The peak of all executions of the function.
    function_peak: Arc<AtomicUsize>,
    counts: Mutex<Counts>,
}

/// In bytes.
#[derive(Default)]
struct Counts {
    held: usize,
    peak: usize,
    /// For an estimate: the objects that were loaded since the last write to a table.
    loaded: usize,
    /// For a heap: its size when the account last looked at it.
    heap_before: usize,
}

impl Account {
    pub(crate) fn new(memory: Memory, memory_mb: u32, function_peak: Arc<AtomicUsize>) -> Arc<Self> {
        let limit_bytes = memory.limit_bytes(memory_mb);
        Arc::new(Account { heap: memory.heap, limit_bytes, function_peak, counts: Mutex::default() })
    }

    /// Runs an execution until it ends or exceeds its limit. The error describes the excess.
    pub(crate) async fn run<T>(self: Arc<Self>, execution: impl Future<Output = T>) -> Result<T, String> {
        let mut execution = pin!(execution);

        poll_fn(|context| {
            let polled = with_current(Some(self.clone()), || execution.as_mut().poll(context));
            if !self.is_exceeded() {
                return polled.map(Ok);
            }

            let peak = self.counts.lock().peak;
            Poll::Ready(Err(format!("out of memory: it needed {peak} bytes, and has {}", self.limit_bytes)))
        })
        .await
    }

    fn is_exceeded(&self) -> bool {
        self.counts.lock().peak > self.limit_bytes
    }

    /// Ignores what has happened on the heap until now.
    fn resume(&self) {
        let Some(heap) = self.heap else { return };
        (heap.reset_peak)();
        self.counts.lock().heap_before = (heap.current)();
    }

    /// Charges what has happened on the heap since [`resume`](Self::resume).
    fn settle(&self) {
        let Some(heap) = self.heap else { return };
        let counts = &mut *self.counts.lock();

        self.reach(counts, (counts.held + (heap.peak)()).saturating_sub(counts.heap_before));
        counts.held = (counts.held + (heap.current)()).saturating_sub(counts.heap_before);
    }

    fn reach(&self, counts: &mut Counts, bytes: usize) {
        counts.peak = counts.peak.max(bytes);
        self.function_peak.fetch_max(bytes, Relaxed);
    }

    /// Charges an estimate for `bytes`, for as long as the result lives.
    fn hold(self: Arc<Self>, bytes: Bytes) -> Held {
        let mut counts = self.counts.lock();
        counts.held += bytes.len();

        let estimate = counts.held.max(counts.loaded) * Memory::ESTIMATE_FACTOR;
        self.reach(&mut counts, estimate);
        drop(counts);
        Held { account: self, bytes }
    }
}

/// Bytes that count in an estimate.
pub(crate) struct Held {
    account: Arc<Account>,
    bytes: Bytes,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.account.counts.lock().held -= self.bytes.len();
    }
}

/// Returns the same bytes, such that the current execution does not pay for keeping them.
pub(crate) fn uncharged(bytes: &Bytes) -> Bytes {
    match current() {
        Some(_) => outside(|| Bytes::copy_from_slice(bytes)),
        None => bytes.clone(),
    }
}

/// Does work of the platform or of a test, whose allocations are not those of the current execution.
#[doc(hidden)]
pub fn outside<T>(work: impl FnOnce() -> T) -> T {
    if current().is_some() { with_current(None, work) } else { work() }
}

/// Like [`outside`], for a request to a store.
pub(crate) async fn in_store<T>(request: impl Future<Output = T>) -> T {
    let mut request = pin!(request);
    poll_fn(|context| outside(|| request.as_mut().poll(context))).await
}

/// Never returns if the current execution has exceeded its memory, because its process would be dead by now.
pub(crate) async fn stop_if_exceeded() {
    let is_exceeded = current().is_some_and(|account| {
        account.settle();
        account.resume();
        account.is_exceeded()
    });
    if is_exceeded {
        pending::<()>().await;
    }
}

/// Charges the current execution for an event or an object that it receives.
pub(crate) fn load(bytes: Bytes) -> Bytes {
    let Some(account) = current() else { return bytes };
    if account.heap.is_some() {
        return Bytes::copy_from_slice(&bytes);
    }

    account.counts.lock().loaded += bytes.len();
    Bytes::from_owner(account.hold(bytes))
}

/// Copies a row onto the heap of the current execution, as a network would.
pub(crate) fn load_row(row: &mut Row) {
    if current().is_some_and(|account| account.heap.is_some()) {
        for bytes in row.body.iter_mut().chain(row.slots.values_mut()) {
            *bytes = Bytes::copy_from_slice(bytes);
        }
    }
}

/// Charges the estimate of the current execution for an object that it is storing.
pub(crate) fn storing(bytes: &Bytes) -> Option<Held> {
    Some(current().filter(|account| account.heap.is_none())?.hold(bytes.clone()))
}

/// Records that the current execution writes to a table, which ends a step.
pub(crate) fn end_step() {
    if let Some(account) = current() {
        account.counts.lock().loaded = 0;
    }
}

fn current() -> Option<Arc<Account>> {
    CURRENT.with_borrow(Clone::clone)
}

fn with_current<T>(account: Option<Arc<Account>>, work: impl FnOnce() -> T) -> T {
    /// Restores the earlier account, also after a panic.
    struct Restore(Option<Arc<Account>>);

    impl Drop for Restore {
        fn drop(&mut self) {
            switch_to(self.0.take());
        }
    }

    let _restore = Restore(switch_to(account));
    work()
}

/// Changes the current account, and returns the earlier one.
fn switch_to(account: Option<Arc<Account>>) -> Option<Arc<Account>> {
    let earlier = CURRENT.replace(account.clone());
    earlier.iter().for_each(|earlier| earlier.settle());
    account.iter().for_each(|account| account.resume());
    earlier
}
