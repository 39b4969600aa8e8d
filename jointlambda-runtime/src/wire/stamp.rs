//! When a run is under way, and which copy decided an outcome.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    definition::{CloudIndex, NodeIndex},
    id::Incarnation,
    random,
    time::Timestamp,
    wire::context::Context,
};

/// How many bits of an event id are random, and how many times the others tell apart.
const RANDOM_BITS: u32 = 21;
const TICKS: u32 = 1 << (u32::BITS - RANDOM_BITS);

/// Identifies an event. Each request to a platform draws a new id, and all deliveries of its event share
/// it. Two events with the same id would only repeat some work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EventId(pub u32);

impl EventId {
    /// The id of no event.
    pub const NONE: Self = EventId(0);

    /// A new random id.
    pub fn fresh() -> Self {
        EventId(random::rng().u32(..))
    }

    /// A new id for an event that is sent now. Platforms do not say how long an event has waited, and an envelope
    /// has no other room for that. So the first bits are the time, and the others are random.
    pub(crate) fn sent_at(now: Timestamp) -> Self {
        EventId(tick(now) << RANDOM_BITS | random::rng().u32(..) >> (u32::BITS - RANDOM_BITS))
    }

    /// Whether the event was sent over 2 to 4 s ago. The time in an id repeats after 68 minutes, so this misses one
    /// in 700 older events. An id without a time counts as old.
    pub(crate) fn has_waited(self, now: Timestamp) -> bool {
        self.is_older_than(Duration::from_secs(4), now)
    }

    /// The same for any such age.
    pub(crate) fn is_older_than(self, age: Duration, now: Timestamp) -> bool {
        // The sender's clock may be a tick ahead.
        (tick(now) + TICKS + 1 - (self.0 >> RANDOM_BITS)) % TICKS > tick(age.as_millis() as u64)
    }
}

/// The time in an event id, in units of 2 s.
fn tick(now: Timestamp) -> u32 {
    (now / 2_000 % u64::from(TICKS)) as u32
}

/// What all parts of a run carry: its start and its deadline, by the clock of its home table, and its context.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Term {
    /// When the client created the run row.
    pub started_at: Timestamp,
    /// After this time the run's events are dropped unread, and a sweep fails the run.
    pub deadline: Timestamp,
    /// Set for a redriven run: the incarnation that was started first. The ids of calls derive from it.
    pub origin: Option<Incarnation>,
    /// Set for a child with an earlier deadline than its parent: the parent's. Its rows stay as long as those of the parent.
    /// A run that may hold its series also has one, so that its rows outlast a redrive. So has one that would otherwise expire
    /// before the run that it continues. It is stored in a note.
    #[serde(skip)]
    pub parent_deadline: Option<Timestamp>,
    /// It is stored in a note, too.
    #[serde(skip)]
    pub context: Context,
    /// Set after a repair has gone back, in all later runs of the key. Their calls have ids of their own, because the same node
    /// may now get other arguments. It is stored in a note, too.
    #[serde(skip)]
    pub is_rewound: bool,
}

impl Term {
    /// The term of a first run that has no parent.
    pub fn new(started_at: Timestamp, deadline: Timestamp) -> Self {
        Term {
            started_at,
            deadline,
            origin: None,
            parent_deadline: None,
            context: Context::default(),
            is_rewound: false,
        }
    }

    /// The deadline from which the expiry of the run's rows counts.
    pub(crate) fn last_deadline(&self) -> Timestamp {
        self.parent_deadline.unwrap_or(0).max(self.deadline)
    }
}

/// Which copy decided an outcome, when, and where.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The event of the copy.
    pub event: EventId,
    /// When the outcome was decided, in milliseconds since the run's start.
    pub at_ms: u64,
    /// The cloud where the copy ran.
    pub on: CloudIndex,
    /// Which delivery of the event, from 1.
    pub attempt: u32,
    /// How long the copy had run by then, in milliseconds.
    pub took_ms: u64,
    /// How often the user function had run by then, as far as the copy knew. 0 if none had run.
    pub ran: u32,
    /// Whether the user function returned an `Err`.
    pub is_err: bool,
}

/// One of several calls that ran as one instance: see `extensions/pure.rs`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inside {
    /// The call site.
    pub node: NodeIndex,
    /// The counters of the loops around the call, since the innermost fan-out.
    pub turns: Vec<u32>,
    /// How long the copy had run when the function returned, in milliseconds.
    pub by_ms: u64,
    /// How often the function had run by then, as far as the copy knew.
    pub ran: u32,
    /// Whether the function returned an `Err`.
    pub is_err: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_id_tells_whether_its_event_has_waited() {
        for sent_at in (2_000..5_000_000).step_by(999) {
            let event = EventId::sent_at(sent_at);
            assert!(!event.has_waited(sent_at - 1_999) && !event.has_waited(sent_at + 1_999), "{sent_at}");
            assert!(event.has_waited(sent_at + 4_000) && event.has_waited(sent_at + 3_600_000), "{sent_at}");
        }
    }
}
