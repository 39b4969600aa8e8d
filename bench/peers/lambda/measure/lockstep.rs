//! Counts the round trips of a run. All responses are held back until no further request comes, and are then sent together. Each
//! such *wave* is one round trip, however many requests it has.

use std::{
    sync::{Condvar, Mutex, MutexGuard},
    time::{Duration, Instant},
};

/// After this time without a request, all processes are taken to be waiting.
const QUIET: Duration = Duration::from_millis(80);

#[derive(Default)]
pub(crate) struct Lockstep {
    state: Mutex<State>,
    released: Condvar,
}

#[derive(Default)]
struct State {
    is_on: bool,
    waves: u32,
    /// How many requests a service is handling now.
    busy: usize,
    last_handled: Option<Instant>,
}

impl Lockstep {
    /// Makes a run in lockstep, and returns the number of its waves.
    pub(crate) fn count_waves(&self, run: impl FnOnce()) -> u32 {
        *self.state() = State { is_on: true, ..State::default() };
        run();
        self.state().waves
    }

    /// Stops holding responses back.
    pub(crate) fn end(&self) {
        self.state().is_on = false;
    }

    /// Handles a request at once, and returns its response with the next wave.
    pub(crate) fn request<T>(&self, handle: impl FnOnce() -> T) -> T {
        self.state().busy += 1;
        let response = handle();

        let mut state = self.state();
        state.busy = state.busy.saturating_sub(1);
        state.last_handled = Some(Instant::now());

        let wave = state.waves;
        while state.is_on && state.waves == wave {
            if state.busy == 0 && state.last_handled.is_some_and(|at| at.elapsed() >= QUIET) {
                state.waves += 1;
                self.released.notify_all();
            } else {
                state = self.released.wait_timeout(state, QUIET / 4).expect("nobody panics with the lock").0;
            }
        }
        response
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics with the lock")
    }
}
