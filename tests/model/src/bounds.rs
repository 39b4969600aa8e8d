//! How many faults may happen in one check.

use crate::shapes::Cloud;

/// How often each fault may happen in one run. A fault may happen at any step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Bounds {
    /// The limit for all faults together.
    pub total: u8,
    /// An event is delivered, and stays in its queue to be delivered again.
    pub duplicates: u8,
    /// A platform loses an event, and reports nothing.
    pub drops: u8,
    /// A copy, the client or a sweep crashes.
    pub crashes: u8,
    /// A cloud refuses an event, or loses it without an answer.
    pub refusals: u8,
    /// A cloud accepts an event, and its answer is lost.
    pub unknowns: u8,
    /// The functions of a cloud go down.
    pub outages: u8,
    /// The client starts the run again with the same key.
    pub restarts: u8,
    /// A sweep begins while copies are alive.
    pub sweeps: u8,
    /// A sweep finds the run past its deadline.
    pub deadlines: u8,
    /// The table of a cloud goes down, and comes back. Not included in [`any`](Bounds::any).
    pub tables: u8,
    /// A client cancels the run. This is not a fault, so it does not count in `total`.
    pub cancels: u8,
    /// A client redrives the run after it has failed. This is not a fault either.
    pub redrives: u8,
}

impl Bounds {
    /// Any `total` faults, in any order.
    pub fn any(total: u8) -> Self {
        Bounds {
            total,
            duplicates: total,
            drops: total,
            crashes: total,
            refusals: total,
            unknowns: total,
            outages: total,
            restarts: total,
            sweeps: total,
            deadlines: total,
            tables: 0,
            cancels: 0,
            redrives: 0,
        }
    }

    /// Also lets a client cancel the run at any moment.
    pub fn and_cancel(self) -> Self {
        Bounds { cancels: 1, ..self }
    }

    /// Also lets clients redrive the run up to `redrives` times, several of them at once, too.
    pub fn and_redrive(self, redrives: u8) -> Self {
        Bounds { redrives, ..self }
    }

    /// Removes the limit for all faults together.
    pub(crate) fn all_of_these(self) -> Self {
        let Bounds { duplicates, drops, crashes, refusals, unknowns, outages, restarts, .. } = self;
        let sum = duplicates + drops + crashes + refusals + unknowns + outages + restarts;
        Bounds { total: sum + self.sweeps + self.deadlines + self.tables, ..self }
    }

    /// Uses up one fault of a kind.
    pub(crate) fn spend(&mut self, kind: impl Fn(&mut Bounds) -> &mut u8) {
        *kind(self) -= 1;
        self.total -= 1;
        // Limit each kind to what is left in total, so that equivalent states are equal.
        let total = self.total;
        for left in [
            &mut self.duplicates,
            &mut self.drops,
            &mut self.crashes,
            &mut self.refusals,
            &mut self.unknowns,
            &mut self.outages,
            &mut self.restarts,
            &mut self.sweeps,
            &mut self.deadlines,
            &mut self.tables,
        ] {
            *left = total.min(*left);
        }
    }
}

/// Which cloud an outage affects, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// Any cloud. It comes back.
    Passing,
    /// This cloud, for good.
    ForGood(Cloud),
}

/// Times for checks of how long rows must stay, in ticks since the start of the run. An event may wait any
/// time for its delivery. Without a clock, rows expire once no event of the run is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clock {
    /// The deadline. After it, events are dropped unread, and a sweep fails the run.
    pub deadline: u8,
    /// The longest time that a function, a client or a sweep runs.
    pub timeout: u8,
    /// How far the clock of a function may be wrong, in both directions.
    pub skew: u8,
    /// How long after the deadline a sweep begins to fail the run, at the latest.
    pub lag: u8,
    /// How long every row stays after the deadline.
    pub grace: u8,
    /// How long a row stays after it was written, if that is longer.
    pub retention: u8,
}

impl Clock {
    /// When the check stops, because everything has expired.
    pub(crate) fn horizon(self) -> u8 {
        self.deadline + self.grace + self.retention + 1
    }
}
