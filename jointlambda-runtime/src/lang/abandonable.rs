//! Runs a user's future so that it can be abandoned.
//!
//! Code that does not await cannot be stopped. So on a multi-threaded runtime the future gets a task of its
//! own, and the caller goes on without it after the timeout. Such tasks are counted, because each keeps a
//! thread. They never keep the last thread, which clocks and requests need: another thread takes its place.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicUsize, Ordering::SeqCst},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use futures_util::future::BoxFuture;
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::{JoinHandle, block_in_place},
    time::Instant,
};

/// How many abandoned futures still keep a thread.
static LEFT: AtomicUsize = AtomicUsize::new(0);

/// How many functions of this process still run after their timeouts, because they do not await. Each keeps a
/// thread. Only the end of the process stops them.
pub fn functions_left() -> usize {
    LEFT.load(SeqCst)
}

/// How many futures are being polled now. Each keeps one of the threads that run tasks.
static POLLED: AtomicUsize = AtomicUsize::new(0);

/// How long a future waits before it takes the last thread and another thread replaces it. Most polls end
/// sooner, and replacing a thread takes longer than they do.
const TAKEOVER_DELAY: Duration = Duration::from_micros(200);

/// Whether a future keeps a thread.
#[derive(Default)]
pub(crate) struct Busy(AtomicU8);

/// The future is not being polled.
const IDLE: u8 = 0;
/// The future is being polled.
const BUSY: u8 = 1;
/// The future is being polled, and its caller has abandoned it.
const ABANDONED: u8 = 2;

impl Busy {
    /// Whether the future keeps a thread now.
    pub(crate) fn is_busy(&self) -> bool {
        self.0.load(SeqCst) != IDLE
    }

    fn begin(&self) {
        self.0.store(BUSY, SeqCst);
    }

    fn end(&self) {
        if self.0.swap(IDLE, SeqCst) == ABANDONED {
            LEFT.fetch_sub(1, SeqCst);
        }
    }

    /// Notes that the caller has abandoned the future.
    fn leave(&self) {
        if self.0.compare_exchange(BUSY, ABANDONED, SeqCst, SeqCst).is_ok() {
            LEFT.fetch_add(1, SeqCst);
        }
    }
}

/// A future that runs in a task of its own, if there are several threads. Dropping this stops it at its next
/// await.
pub(crate) enum Abandonable<T> {
    Here(BoxFuture<'static, T>),
    Task(JoinHandle<T>, Arc<Busy>),
}

impl<T: Send + 'static> Abandonable<T> {
    /// Runs the future. `busy` shows whether it keeps a thread.
    pub(crate) fn run(future: impl Future<Output = T> + Send + 'static, busy: &Arc<Busy>) -> Self {
        let threads = match Handle::try_current() {
            Ok(runtime) if runtime.runtime_flavor() == RuntimeFlavor::MultiThread => {
                runtime.metrics().num_workers()
            }
            _ => return Abandonable::Here(Box::pin(future)),
        };
        let watched = Watched { future: Box::pin(future), busy: busy.clone(), threads, waits_since: None };
        Abandonable::Task(tokio::spawn(watched), busy.clone())
    }
}

impl<T> Future for Abandonable<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        match self.get_mut() {
            Abandonable::Here(future) => future.as_mut().poll(context),
            Abandonable::Task(task, _) => match ready!(Pin::new(task).poll(context)) {
                Ok(output) => Poll::Ready(output),
                // Panics are caught inside. So the runtime is shutting down, and this thread ends with it.
                Err(_) => Poll::Pending,
            },
        }
    }
}

impl<T> Drop for Abandonable<T> {
    fn drop(&mut self) {
        if let Abandonable::Task(task, busy) = self {
            task.abort();
            busy.leave();
        }
    }
}

/// A future that records whether it is being polled.
struct Watched<T> {
    future: BoxFuture<'static, T>,
    busy: Arc<Busy>,
    /// How many threads run tasks.
    threads: usize,
    /// Since when only the last thread has been free for this future.
    waits_since: Option<Instant>,
}

impl<T> Future for Watched<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        // With a single thread, each poll would pay for a replacement. Only one function runs there at a
        // time.
        let is_last = POLLED.fetch_add(1, SeqCst) + 1 >= self.threads && self.threads > 1;
        if is_last && self.waits_since.get_or_insert_with(Instant::now).elapsed() < TAKEOVER_DELAY {
            POLLED.fetch_sub(1, SeqCst);
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        self.busy.begin();
        let polled = if is_last {
            // Another thread takes the place of this one.
            POLLED.fetch_sub(1, SeqCst);
            block_in_place(|| self.future.as_mut().poll(context))
        } else {
            self.waits_since = None;
            let polled = self.future.as_mut().poll(context);
            POLLED.fetch_sub(1, SeqCst);
            polled
        };
        self.busy.end();
        polled
    }
}
