//! The thread that keeps the queue: it takes events, renews their leases, and reports their results. It runs
//! no functions.

use std::{
    collections::BTreeMap,
    future::pending,
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use tokio::{
    runtime::Handle,
    sync::{Notify, mpsc, watch},
    time::{sleep, timeout},
};

use super::{Ended, Served, capacity::Capacity, delivery, health, isolated};
use crate::{
    expiry,
    pool::Pool,
    queue::{Event, Queue, Verdict},
};
use jointlambda_deploy::{SWEEPER, SWEEPER_TIMEOUT_S, callbacks::Callbacks};
use jointlambda_runtime::{
    Exporter, backend::Handler, backoff::Backoff, current::functions_left, error::chain, runtime::Runtime,
};

/// How many events are taken at once.
const TAKEN: usize = 64;
/// The waits until the queue is asked again. They double when no event has come for a while.
const IDLE: Backoff =
    Backoff { first: Duration::from_millis(5), longest: Duration::from_millis(100), jitter_percent: 0 };
const IDLE_AFTER: Duration = Duration::from_millis(100);
/// The waits while the database does not answer.
const DOWN: Backoff =
    Backoff { first: Duration::from_millis(100), longest: Duration::from_secs(5), jitter_percent: 50 };
/// How often to retry the report of an event's result. After that its lease runs out, and the event is
/// delivered once more.
const REPORT_TRIES: u32 = 5;
/// How long the last reports may take when the workers end.
const LAST_REPORTS: Duration = Duration::from_secs(2);
/// After this many dead processes, an event gets a process of its own.
const ISOLATED_AFTER: u32 = 2;
/// How often to look for functions that cannot be ended, and how many looks in a row must find one. Some
/// functions only compute for long.
const CHECK_EVERY: Duration = Duration::from_secs(1);
const STUCK_CHECKS: u32 = 5;

pub(super) struct QueueWorker {
    pub(super) queue: Queue,
    pub(super) pool: Arc<Pool>,
    pub(super) sent: Arc<Notify>,
    /// The functions whose events to take, by their names in the database.
    pub(super) functions: BTreeMap<String, Served>,
    pub(super) capacity: Capacity,
    pub(super) handler: Arc<dyn Handler>,
    /// The runtime that functions run on.
    pub(super) main: Handle,
    /// Set when the workers must stop: how long to wait for running functions.
    pub(super) stopped: watch::Receiver<Option<Duration>>,
}

/// The sweeps of late runs.
pub(super) struct Sweeps {
    pub(super) runtime: Runtime,
    /// Receives ended runs, if the settings name a collector.
    pub(super) exporter: Option<Arc<dyn Exporter>>,
    pub(super) every: Duration,
}

/// When the queue last answered, in seconds since the epoch.
#[derive(Clone, Default)]
pub(super) struct Pulse(Arc<AtomicU64>);

impl Pulse {
    fn beat(&self) {
        self.0.store(seconds(), Ordering::Relaxed);
    }

    pub(super) fn age(&self) -> Duration {
        Duration::from_secs(seconds().saturating_sub(self.0.load(Ordering::Relaxed)))
    }
}

fn seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

type Ends = mpsc::UnboundedSender<(Event, Verdict)>;

impl QueueWorker {
    /// Runs until the workers are stopped, or a function cannot be ended.
    pub(super) async fn run(
        self: Arc<Self>,
        sweeps: Option<Sweeps>,
        listener: Option<TcpListener>,
        callbacks: Option<Callbacks>,
    ) -> Ended {
        let (ends, ended) = mpsc::unbounded_channel();
        let pulse = Pulse::default();
        if let Some(listener) = listener {
            tokio::spawn(health::serve(listener, pulse.clone(), callbacks.map(Arc::new)));
        }
        let sweeping = sweeps.map(|sweeps| self.main.spawn(sweep(sweeps, self.pool.clone())));
        let renewing = tokio::spawn(self.clone().renew());
        let reporting = tokio::spawn(self.clone().report_results(ended));
        let how = tokio::select! {
            () = self.take(ends, &pulse) => Ended::Stopped,
            () = self.look_for_stuck() => Ended::Stuck,
        };
        if let Some(sweeping) = sweeping {
            sweeping.abort();
        }
        if how == Ended::Stopped {
            let grace = self.stopped.borrow().unwrap_or_default();
            let _ = timeout(grace, self.idle()).await;
        }
        renewing.abort();
        let left = self.capacity.running();
        if !left.is_empty() {
            tracing::warn!(events = left.len(), "events are left to other workers");
            if let Err(error) = self.queue.let_go(left).await {
                tracing::warn!(
                    why = chain(&error),
                    "failed to return events: they are delivered again when their leases expire"
                );
            }
        }
        // Wait for the last reports. This ends by itself once all events have ended.
        let _ = timeout(LAST_REPORTS, reporting).await;
        how
    }

    /// Takes events while there is room, and starts their functions.
    async fn take(&self, ends: Ends, pulse: &Pulse) {
        let mut stopped = self.stopped.clone();
        let (mut turn, mut failures, mut last, mut idle) = (0, 0, Instant::now(), 1);
        // When `next` is set, take only events of that function, until there is room for one.
        let (mut next, mut looked) = (None, Instant::now());
        while stopped.borrow().is_none() {
            if next.is_none() && looked.elapsed() > CHECK_EVERY {
                looked = Instant::now();
                next = self.starved_function().await;
            }
            let (most, functions) = self.wanted(turn, next.as_ref());
            turn += 1;
            if most == 0 {
                tokio::select! {
                    () = self.capacity.ended.notified() => {}
                    () = stop_requested(&mut stopped) => {}
                    () = sleep(CHECK_EVERY) => {
                        // Other workers may have taken the event that the room is kept for. This also checks
                        // that the database answers.
                        (looked, next) = (Instant::now(), self.starved_function().await);
                        if self.queue.waits(Vec::new()).await.is_ok() {
                            pulse.beat();
                        }
                    }
                }
                continue;
            }
            let wait = match self.queue.take(functions, most).await {
                Ok(events) => {
                    pulse.beat();
                    (failures, next) = (0, None);
                    let count = events.len();
                    for event in events {
                        self.begin(event, &ends);
                    }
                    if count > 0 {
                        (last, idle) = (Instant::now(), 1);
                    } else if last.elapsed() > IDLE_AFTER {
                        idle += 1;
                    }
                    if count == most { Duration::ZERO } else { IDLE.after(idle) }
                }
                Err(error) => {
                    failures += 1;
                    tracing::warn!(why = chain(&error), "no events can be taken");
                    DOWN.after(failures)
                }
            };
            if !wait.is_zero() {
                tokio::select! {
                    () = sleep(wait) => {}
                    () = self.sent.notified() => {}
                    () = stop_requested(&mut stopped) => {}
                }
            }
        }
    }

    /// How many events there is room for, and the functions to take them from. Each call puts another
    /// function first, so that a long queue of one function does not block the others.
    fn wanted(&self, turn: usize, next: Option<&String>) -> (usize, Vec<String>) {
        let (events, memory_mb) = self.capacity.free();
        let fits = self
            .functions
            .iter()
            .filter(|(name, one)| one.memory_mb <= memory_mb && next.is_none_or(|next| next == *name));
        let (mut names, mut largest) = (Vec::with_capacity(self.functions.len()), 1);
        for (name, one) in fits {
            names.push(name.clone());
            largest = largest.max(one.memory_mb);
        }
        if names.is_empty() {
            return (0, names);
        }
        let first = turn % names.len();
        names.rotate_left(first);
        let by_memory = usize::try_from(memory_mb / largest).unwrap_or(usize::MAX);
        (events.min(by_memory).min(TAKEN), names)
    }

    /// A function with a waiting event that needs more memory than is free. Without this check, smaller
    /// functions could take all memory that becomes free, for ever.
    async fn starved_function(&self) -> Option<String> {
        let (_, free_mb) = self.capacity.free();
        let least_mb = self.functions.values().map(|one| one.memory_mb).min()?;
        let too_large = |one: &Served| {
            one.memory_mb > free_mb.max(least_mb) && one.memory_mb <= self.capacity.memory_mb()
        };
        let waiting: Vec<_> =
            self.functions.iter().filter(|(_, one)| too_large(one)).map(|(name, _)| name.clone()).collect();
        if waiting.is_empty() {
            return None;
        }
        // If the queue cannot be read, no event can be taken either.
        self.queue.waits(waiting).await.ok()?
    }

    fn begin(&self, event: Event, ends: &Ends) {
        let Some(function) = self.functions.get(&event.function) else { return };
        let (name, time) = (function.name.clone(), function.time);
        self.capacity.begin(event.id, function.memory_mb);
        let (handler, ends) = (self.handler.clone(), ends.clone());
        self.main.spawn(async move {
            let verdict = if event.lost >= ISOLATED_AFTER && event.given_up.is_none() {
                isolated::deliver(&*handler, &name, &event, time).await
            } else {
                delivery::deliver(&*handler, &name, &event, time).await
            };
            // The receiver is gone once the workers have ended. Then the lease was already given back.
            let _ = ends.send((event, verdict));
        });
    }

    /// Reports the results of events. One statement covers all that have ended meanwhile.
    async fn report_results(self: Arc<Self>, mut ended: mpsc::UnboundedReceiver<(Event, Verdict)>) {
        let mut some = Vec::new();
        while ended.recv_many(&mut some, TAKEN).await > 0 {
            let (mut done, mut again) = (Vec::new(), Vec::new());
            for (event, verdict) in some.drain(..) {
                self.capacity.end(event.id);
                match verdict {
                    Verdict::Done => done.push(event.id),
                    Verdict::Again { attempt, after, given_up } => {
                        again.push((event.clone(), attempt, after, given_up))
                    }
                }
            }
            for round in 1..=REPORT_TRIES {
                let mut is_reported = done.is_empty() || self.queue.done(done.clone()).await.is_ok();
                let mut left = Vec::new();
                for (event, attempt, after, given_up) in again {
                    if self.queue.again(&event, attempt, after, given_up.as_ref()).await.is_err() {
                        is_reported = false;
                        left.push((event, attempt, after, given_up));
                    }
                }
                again = left;
                if is_reported {
                    break;
                }
                DOWN.pause(round).await;
            }
        }
    }

    /// Renews the leases of all running events. If that fails, another process may run an event too, and the
    /// commit decides.
    async fn renew(self: Arc<Self>) {
        loop {
            sleep(self.queue.lease / 3).await;
            let events = self.capacity.running();
            if events.is_empty() {
                continue;
            }
            if let Err(error) = self.queue.renew(events).await {
                tracing::warn!(why = chain(&error), "leases are not renewed");
            }
        }
    }

    /// Waits until a function that cannot be ended blocks a thread. Its delivery has already failed.
    async fn look_for_stuck(&self) {
        let mut seen = 0;
        while seen < STUCK_CHECKS {
            sleep(CHECK_EVERY).await;
            // If the thread that drove tokio's timers is stuck while the others are parked, no timeout fires.
            // A new task wakes a thread, which then takes the timers over.
            self.main.spawn(async {});
            seen = if functions_left() == 0 { 0 } else { seen + 1 };
        }
        tracing::error!("a function does not await, and cannot be ended but with its process");
    }

    async fn idle(&self) {
        while !self.capacity.running().is_empty() {
            self.capacity.ended.notified().await;
        }
    }
}

/// Waits until the workers are told to stop. Never returns if the handle that stops them was dropped.
async fn stop_requested(stopped: &mut watch::Receiver<Option<Duration>>) {
    if stopped.changed().await.is_err() {
        pending().await
    }
}

/// Sweeps late runs, and removes expired rows. Any number of processes can do this at once.
async fn sweep(sweeps: Sweeps, pool: Arc<Pool>) {
    let Sweeps { runtime, exporter, every } = sweeps;
    loop {
        // A random pause, so that processes that started together do not sweep together.
        sleep(every.mul_f64(0.5 + fastrand::f64())).await;
        let time = Duration::from_secs(SWEEPER_TIMEOUT_S);
        let swept = match &exporter {
            Some(exporter) => runtime.sweep_and_export(time, &**exporter).await,
            None => runtime.sweep_for(time).await,
        };
        if let Err(fault) = swept {
            tracing::warn!(function = SWEEPER, why = chain(&fault), "runs were not looked after");
        }
        if let Err(error) = expiry::remove_expired(&pool).await {
            tracing::warn!(why = chain(&error), "what has expired was not removed");
        }
    }
}
