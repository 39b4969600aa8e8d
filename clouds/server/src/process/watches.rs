//! Looks for all rows that the clients of this process wait for, in one statement. Rings usually come first, but they do not pass a
//! pooler in transaction mode, and not every process sends them.
//!
//! A result is looked for after about a tenth of the time that it has been awaited. The pauses are powers of two, and end at their
//! multiples, so that many rows fall due together.
//!
//! Those pauses are 4 to 256 ms, or at least 64 ms while rings come. A reply or a chunk is looked for every 64 ms.

use std::{
    collections::{BTreeMap, HashMap, hash_map::Entry},
    mem,
    sync::{Arc, LazyLock},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout_at},
};

use crate::connect::{
    background,
    pool::{Pool, values},
};
use jointlambda_runtime::backend::Watched;

/// Milliseconds since [`EPOCH`].
type Tick = u64;

static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The shortest pause while watchers are being woken without a poll.
const PAUSE_BESIDE_RINGS_MS: u64 = 64;
/// For how long after the last such watcher that holds.
const TRUSTED_FOR_MS: u64 = 1_000;

/// A run that is gone counts as one that has ended. A restore may lack it.
const FOUND: &str =
    "select key, true as is_body from jl.rows where key = any($1::text[]) and body is not null
union all (select unnest($2::text[]), false
  except select key, false from jl.rows where key = any($2::text[]) and 0 <> all(slot_ids))";

/// What a client waits for in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Awaited {
    /// A reply, a chunk, or a run.
    Body,
    /// The end of a run, beside one of those.
    End,
    /// The end of a run, for its result.
    Result,
}

/// With the stored key of the row.
type Subject = (Awaited, String);

pub(crate) struct Watches {
    pool: Arc<Pool>,
    state: Mutex<State>,
    /// Notified when a row is due before all others.
    earlier: Notify,
}

#[derive(Default)]
struct State {
    watches: HashMap<Subject, Watch>,
    /// It may still name a subject that is gone, or is due at another time.
    due: BTreeMap<Tick, Vec<Subject>>,
    /// When a watcher was last woken without a poll.
    told_at: Option<Tick>,
    is_polling: bool,
}

struct Watch {
    /// Dropping it wakes the watchers.
    sender: watch::Sender<()>,
    since: Tick,
    due_at: Tick,
}

impl From<Watched> for Awaited {
    fn from(watched: Watched) -> Self {
        match watched {
            Watched::Body => Awaited::Body,
            Watched::FirstSlot => Awaited::End,
        }
    }
}

impl Awaited {
    /// The shortest and the longest pause. A follower waits anew for each chunk, so its waits are always young.
    fn pauses_ms(self) -> (u64, u64) {
        match self {
            Awaited::Body | Awaited::End => (64, 64),
            Awaited::Result => (4, 256),
        }
    }
}

impl Watches {
    pub(crate) fn new(pool: Arc<Pool>) -> Arc<Self> {
        Arc::new(Watches { pool, state: Mutex::default(), earlier: Notify::new() })
    }

    /// Waits until the row has what is awaited, or may have been lost. While the database is down, it goes on waiting.
    pub(crate) async fn watch(self: &Arc<Self>, key: String, awaited: Awaited) {
        let mut receiver = {
            let mut state = self.state.lock();
            let first = state.first_due();
            let receiver = state.subscribe((awaited, key), now());

            if !mem::replace(&mut state.is_polling, true) {
                background::spawn(self.clone().poll(self.pool.connector.restarts.count()));
            } else if state.first_due() != first {
                self.earlier.notify_one();
            }
            receiver
        };
        _ = receiver.changed().await;
    }

    /// Wakes the watchers of a row at once, because it is known to have this. Returns whether it had any.
    pub(crate) fn wake(&self, key: &str, watched: Watched) -> bool {
        let mut state = self.state.lock();
        let had_watchers = state.remove(key, watched);
        if had_watchers {
            state.told_at = Some(now());
        }
        had_watchers
    }

    /// Polls for as long as anything is watched.
    async fn poll(self: Arc<Self>, mut known_restarts: u64) {
        loop {
            let Some(tick) = self.state.lock().next_poll() else { return };
            if timeout_at(*EPOCH + Duration::from_millis(tick), self.earlier.notified()).await.is_ok() {
                continue;
            }

            let (bodies, ends) = self.state.lock().take_due(now());
            if bodies.is_empty() && ends.is_empty() {
                continue;
            }

            let Ok(found) = self.pool.ask(FOUND, values![bodies, ends]).await else { continue };
            for row in found {
                let watched = if row.get("is_body") { Watched::Body } else { Watched::FirstSlot };
                self.state.lock().remove(row.get("key"), watched);
            }

            // A failover may have lost a run or a message, and another one may have its key now.
            let restarts = self.pool.connector.restarts.count();
            if mem::replace(&mut known_restarts, restarts) != restarts {
                self.state.lock().watches.clear();
            }
        }
    }
}

impl State {
    fn subscribe(&mut self, subject: Subject, now: Tick) -> watch::Receiver<()> {
        let due_at = self.next_look(subject.0, now, now);

        match self.watches.entry(subject) {
            Entry::Occupied(known) => known.get().sender.subscribe(),
            Entry::Vacant(new) => {
                self.due.entry(due_at).or_default().push(new.key().clone());
                new.insert(Watch { sender: watch::Sender::new(()), since: now, due_at }).sender.subscribe()
            }
        }
    }

    /// Wakes the watchers of a row. Returns whether it had any.
    fn remove(&mut self, key: &str, watched: Watched) -> bool {
        let mut remove = |awaited| self.watches.remove(&(awaited, key.to_owned())).is_some();
        match watched {
            Watched::Body => remove(Awaited::Body),
            Watched::FirstSlot => remove(Awaited::End) | remove(Awaited::Result),
        }
    }

    fn next_look(&self, awaited: Awaited, since: Tick, now: Tick) -> Tick {
        let is_told = self.told_at.is_some_and(|at| now < at + TRUSTED_FOR_MS);
        let (shortest_ms, longest_ms) = awaited.pauses_ms();
        let shortest_ms = if is_told { PAUSE_BESIDE_RINGS_MS } else { shortest_ms };

        let pause_ms = 1 << ((now - since) / 10).clamp(shortest_ms, longest_ms).ilog2();
        (now + pause_ms / 2 + 1).next_multiple_of(pause_ms)
    }

    fn first_due(&self) -> Option<Tick> {
        self.due.keys().next().copied()
    }

    /// `None` ends the polling.
    fn next_poll(&mut self) -> Option<Tick> {
        self.is_polling = !self.due.is_empty();
        self.first_due()
    }

    /// The keys of the bodies and of the ends to look for now. Each gets its next time, and rows without watchers are forgotten.
    fn take_due(&mut self, now: Tick) -> (Vec<String>, Vec<String>) {
        let later = self.due.split_off(&(now + 1));
        let mut bodies = Vec::new();
        let mut ends = Vec::new();

        for subject in mem::replace(&mut self.due, later).into_values().flatten() {
            let Some(watch) = self.watches.get(&subject).filter(|watch| watch.due_at <= now) else {
                continue;
            };
            if watch.sender.is_closed() {
                self.watches.remove(&subject);
                continue;
            }

            let (awaited, key) = &subject;
            if *awaited == Awaited::Body { &mut bodies } else { &mut ends }.push(key.clone());

            let due_at = self.next_look(*awaited, watch.since, now);
            self.watches.entry(subject.clone()).and_modify(|watch| watch.due_at = due_at);
            self.due.entry(due_at).or_default().push(subject);
        }
        (bodies, ends)
    }
}

fn now() -> Tick {
    EPOCH.elapsed().as_millis() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times of the statements up to `end`.
    fn polls(state: &mut State, end: Tick) -> Vec<Tick> {
        let mut times = Vec::new();
        while let Some(tick) = state.next_poll().filter(|tick| *tick <= end) {
            let (bodies, ends) = state.take_due(tick);
            times.extend((bodies.len() + ends.len() > 0).then_some(tick));
        }
        times
    }

    #[test]
    fn a_result_is_late_by_a_tenth_of_its_wait_at_most() {
        let mut state = State::default();
        let _watcher = state.subscribe((Awaited::Result, "run".to_owned()), 0);

        let times = polls(&mut state, 60_000);
        for (earlier, later) in times.iter().zip(&times[1..]) {
            assert!(later - earlier <= (earlier * 3 / 20).clamp(6, 384), "from {earlier} to {later}");
        }
        assert!(times.len() < 300, "{} polls", times.len());
    }

    #[test]
    fn old_watches_share_their_polls_and_nothing_stays_behind() {
        let mut state = State::default();
        let subscribe = |since: Tick| state.subscribe((Awaited::Body, since.to_string()), since);
        let watchers = Vec::from_iter((0..4).map(subscribe));

        polls(&mut state, 1_024);
        assert_eq!(polls(&mut state, 2_048).len(), 16);

        drop(watchers);
        assert!(polls(&mut state, 4_096).is_empty());
        assert!(state.watches.is_empty() && !state.is_polling);
    }
}
