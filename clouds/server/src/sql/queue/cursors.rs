//! Where the polls of a worker begin in the index of events.
//!
//! Finished events stay in the index until a vacuum, which an old snapshot can put off for hours. So a poll begins
//! where the last one ended. An event whose commit was slow can appear before that, so some polls rewind to the start.
//!
//! A rewind comes once a second, for commits that took over 250 ms, and less often if an old snapshot makes it slow.

use std::{
    collections::HashMap,
    time::{Duration, Instant, SystemTime},
};

/// The pause after a rewind is this many times as long as the rewind, within bounds.
const PAUSE_PER_REWIND: u32 = 20;
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct Cursors {
    /// For each function: a time of the database before which no event is left.
    since: HashMap<String, SystemTime>,
    next_rewind: Option<Instant>,
}

impl Cursors {
    pub(super) fn is_rewind_due(&self) -> bool {
        self.next_rewind.is_none_or(|at| at <= Instant::now())
    }

    pub(super) fn rewound(&mut self, took: Duration, has_succeeded: bool) {
        if has_succeeded {
            // The functions that this poll left out rewind at their next one.
            self.since.clear();
        }
        self.next_rewind =
            Some(Instant::now() + (took * PAUSE_PER_REWIND).clamp(SHORTEST_PAUSE, LONGEST_PAUSE));
    }

    pub(super) fn of(&self, function: &str, is_rewound: bool) -> SystemTime {
        self.since.get(function).copied().filter(|_| !is_rewound).unwrap_or(SystemTime::UNIX_EPOCH)
    }

    pub(super) fn set(&mut self, function: String, since: SystemTime) {
        self.since.insert(function, since);
    }
}
