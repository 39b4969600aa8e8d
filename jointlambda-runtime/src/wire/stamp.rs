//! When a run is under way, and which copy decided an outcome.

use serde::{Deserialize, Serialize};

use crate::{
    definition::{CloudIndex, NodeIndex},
    id::Incarnation,
    time::Timestamp,
};

/// Identifies an event. Each request to a platform draws a random id, and all deliveries of its event share
/// it. Two events with the same id would only repeat some work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EventId(pub u32);

impl EventId {
    /// The id of no event.
    pub const NONE: Self = EventId(0);

    /// A new random id.
    pub fn fresh() -> Self {
        EventId(fastrand::u32(..))
    }
}

/// The start and the deadline of a run, by the clock of its home table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Term {
    /// When the client created the run row.
    pub started_at: Timestamp,
    /// After this time the run's events are dropped unread, and a sweep fails the run.
    pub deadline: Timestamp,
    /// Set for a redriven run: the incarnation that was started first. The ids of calls derive from it.
    pub origin: Option<Incarnation>,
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

/// One of several calls that ran as one instance: see `handler/pure.rs`.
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
