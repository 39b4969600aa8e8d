//! The clock of the embedded clouds: tokio's time, so that it can be virtual.

use std::{
    future::Future,
    pin::{Pin, pin},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use tokio::time::Instant;

use jointlambda_runtime::{backend::Timestamp, random};

/// A clock that shows a base timestamp, plus the time that tokio says has passed, plus the time that was
/// skipped.
#[derive(Clone, Debug)]
pub struct Clock {
    base_ms: Timestamp,
    started: Instant,
    /// Shared by all clones.
    skipped_ms: Arc<AtomicU64>,
}

impl Clock {
    /// A clock that shows `base_ms` now.
    pub fn starting_at(base_ms: Timestamp) -> Self {
        Clock { base_ms, started: Instant::now(), skipped_ms: Arc::default() }
    }

    /// A clock that shows the time of day.
    pub fn of_day() -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Clock::starting_at(u64::try_from(since.as_millis()).unwrap_or(Timestamp::MAX))
    }

    /// The time that the clock shows now.
    pub fn now(&self) -> Timestamp {
        let passed_ms = u64::try_from(self.elapsed().as_millis()).unwrap_or(Timestamp::MAX);
        self.base_ms.saturating_add(passed_ms)
    }

    /// How long the clock has been running, skipped time included.
    pub fn elapsed(&self) -> Duration {
        self.started.elapsed() + self.skipped()
    }

    /// How long the clock had been running at `instant`, if no time was skipped since then.
    pub(super) fn since_start(&self, instant: Instant) -> Duration {
        instant.saturating_duration_since(self.started) + self.skipped()
    }

    /// How much time was skipped.
    pub fn skipped(&self) -> Duration {
        Duration::from_millis(self.skipped_ms.load(SeqCst))
    }

    /// Moves the clock forward to a time, unless that time has already come.
    pub(super) fn skip_to(&self, at: Timestamp) {
        let passed_ms = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(Timestamp::MAX);
        let shown = self.base_ms.saturating_add(passed_ms);
        // Other threads may skip the same time.
        self.skipped_ms.fetch_max(at.saturating_sub(shown), SeqCst);
    }
}

/// Runs `future` to its end in virtual time, on this thread. Whenever every task waits, the clock jumps to
/// the next timer. `seed` determines the random choices of the runtime, and those made through `fastrand`.
///
/// ```
/// use std::time::Duration;
/// use jointlambda_local::virtual_time;
///
/// let day = Duration::from_secs(24 * 60 * 60);
/// virtual_time(1, async { tokio::time::sleep(day).await }); // takes no time
/// ```
///
/// # Panics
/// When called from within an asynchronous context.
pub fn virtual_time<F: Future>(seed: u64, future: F) -> F::Output {
    /// Not generic, so that tokio's scheduler is not compiled again for each test.
    fn run(seed: u64, future: Pin<&mut dyn Future<Output = ()>>) {
        random::seed(seed);
        fastrand::seed(seed);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.expect("a current-thread runtime without I/O needs nothing from the system").block_on(future);
    }
    let mut output = None;
    run(seed, pin!(async { output = Some(future.await) }));
    output.expect("the future has ended")
}
