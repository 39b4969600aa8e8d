//! Looks for all rows that the followers and askers of this process wait for, in one statement.
//!
//! `LISTEN` would save the polls. But it does not pass a pooler in transaction mode, and `NOTIFY` makes all commits take one lock.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::{
    sync::watch,
    time::{MissedTickBehavior, interval},
};

use crate::connect::{
    background, lock,
    pool::{Pool, values},
};
use jointlambda_runtime::backend::Watched;

const POLL_EVERY: Duration = Duration::from_millis(60);

const FOUND: &str =
    "select key, true as is_body from jl.rows where key = any($1::text[]) and body is not null
union all select key, false from jl.rows where key = any($2::text[]) and 0 = any(slot_ids)";

pub(crate) struct Watches {
    pool: Arc<Pool>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By the stored key. Dropping a sender wakes its watchers.
    bodies: HashMap<String, watch::Sender<()>>,
    slots: HashMap<String, watch::Sender<()>>,
    is_polling: bool,
}

impl Watches {
    pub(crate) fn new(pool: Arc<Pool>) -> Arc<Self> {
        Arc::new(Watches { pool, state: Mutex::default() })
    }

    /// Waits until the row has what is watched. While the database is down, it goes on waiting.
    pub(crate) async fn watch(self: &Arc<Self>, key: String, watched: Watched) {
        let mut receiver = {
            let mut state = lock(&self.state);
            if !std::mem::replace(&mut state.is_polling, true) {
                background::spawn(self.clone().poll());
            }
            state.of(watched).entry(key).or_default().subscribe()
        };
        _ = receiver.changed().await;
    }

    /// Wakes the watchers of a row at once, because this process has written it.
    pub(crate) fn wake(&self, key: &str, watched: Watched) {
        lock(&self.state).of(watched).remove(key);
    }

    /// Polls for as long as anything is watched.
    async fn poll(self: Arc<Self>) {
        let mut ticks = interval(POLL_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks.reset();
        loop {
            ticks.tick().await;
            let Some([bodies, slots]) = lock(&self.state).keys() else { return };
            for row in self.pool.ask(FOUND, values![bodies, slots]).await.unwrap_or_default() {
                self.wake(
                    row.get("key"),
                    if row.get("is_body") { Watched::Body } else { Watched::FirstSlot },
                );
            }
        }
    }
}

impl State {
    fn of(&mut self, watched: Watched) -> &mut HashMap<String, watch::Sender<()>> {
        match watched {
            Watched::Body => &mut self.bodies,
            Watched::FirstSlot => &mut self.slots,
        }
    }

    /// The keys that still have watchers. If there are none, the polling ends.
    fn keys(&mut self) -> Option<[Vec<String>; 2]> {
        let keys = [&mut self.bodies, &mut self.slots].map(|all| {
            all.retain(|_, sender| !sender.is_closed());
            all.keys().cloned().collect::<Vec<_>>()
        });
        self.is_polling = keys.iter().any(|keys| !keys.is_empty());
        self.is_polling.then_some(keys)
    }
}
