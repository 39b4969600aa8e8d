//! The rows of a waiting run, its entries in the run index, events, and processes.

use crate::bounds::Bounds;

/// The state of the whole system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    /// The run, and the run that continues it after a redrive.
    pub(super) runs: [Run; 2],
    /// Whether the time has come for which the run waits.
    pub(super) reached: bool,
    pub(super) events: Vec<Event>,
    pub(super) actors: Vec<Actor>,
    /// The clients that have begun to answer, one bit each.
    pub(super) clients: u8,
    /// The answer that was reported to a client as accepted.
    pub(super) taken: Option<u8>,
    /// The faults that may still happen.
    pub(super) left: Bounds,
    /// How often `g` began.
    pub(super) begun: u8,
    /// The first input of `g`.
    pub(super) given: Option<Next>,
    pub(super) flaws: u8,
}

/// The first run, or the run that continues it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Of {
    /// The run that made the tickets.
    First,
    /// The run that continues the first one after a redrive.
    Redriven,
}

/// The rows of one run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Run {
    pub(super) is_there: bool,
    /// The outcome of `f`.
    pub(super) f: Option<F>,
    /// Whether the gate row has a body, so that any client or sweep can continue from it.
    pub(super) body: bool,
    /// The slot of the gate row.
    pub(super) slot: Option<Slot>,
    /// A separate slot for the timeout. Only a mutation uses it.
    pub(super) timer: bool,
    /// When the next look at the wait is due, while it is in the run index.
    pub(super) entry: Option<When>,
    /// Whether a sweep has overwritten the announcement of an answer.
    pub(super) unannounced: bool,
    /// The committed outcome of the fan-in.
    pub(super) join: Option<Join>,
    /// Whether the run is marked as cancelled.
    pub(super) marked: bool,
    pub(super) end: Option<End>,
    /// When the next look at the run is due.
    pub(super) look: When,
    /// Whether a sweep of the run began when nothing else was left to do, and nothing was decided since.
    pub(super) swept: bool,
}

/// The outcome of `f`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum F {
    Waits,
    Cancelled,
}

/// The content of a slot of the gate row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Slot {
    Answer(u8),
    TimedOut,
    Cancelled,
}

/// When a look is due.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum When {
    #[default]
    Soon,
    /// At the time for which the run waits.
    Then,
}

/// The outcome of the fan-in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Join {
    Next(Next),
    Cancelled,
}

/// The continuation after a wait. The glue computes it from a slot, and may draw something new each time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Next {
    pub(super) value: Slot,
    /// The actor that ran the glue.
    pub(super) by: Who,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum End {
    Returned,
    Cancelled,
    Failed,
}

/// An envelope in the queue of a platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Event {
    /// A call of `f`.
    F(Of),
    /// A call of `g`.
    G(Of, Next),
}

/// A process, and its next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Actor {
    pub(super) who: Who,
    /// The run whose rows it reads and writes.
    pub(super) of: Of,
    pub(super) step: Step,
    /// Set for a sweep that treats everything open as lost, even beside live copies.
    pub(super) rash: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Who {
    /// An execution of `f`.
    Copy,
    /// A client that answers with this value.
    Client(u8),
    Canceller,
    /// A client that redrives the run.
    Redriver,
    /// The part of a sweep that looks at waits.
    Waker,
    /// The part of a sweep that looks at runs.
    Walk,
}

/// One step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Step {
    /// Commit the outcome of `f`.
    CommitF,
    /// Give the gate row its body, and an entry in the run index.
    Create,
    /// Take over the answers that came to the previous run.
    Bring,
    /// Continue if the gate is due.
    Read,
    /// Find the run that continues, and check whether its gate row has a body.
    Find,
    /// Fill the slot if the row has no body.
    ArriveFirst,
    /// Schedule a look at the wait soon.
    Announce,
    /// Fill the slot.
    Arrive,
    /// Check whether the run was redriven in the meantime.
    FindAgain,
    /// Look at a wait that is due.
    Wake,
    /// Fill the slot with a timeout.
    TimeOut,
    /// Commit the continuation after the wait.
    Commit,
    /// Invoke the next function.
    Send(Next),
    /// Commit the continuation only after that. This is a mistake.
    CommitSent(Next),
    /// Schedule a look at the run soon.
    Look,
    /// Take the wait out of the run index.
    TakeOut,
    /// Move the next look at the wait.
    PutBack(When),
    /// Check whether an answer has come since the wait was read.
    ReadWaitAgain,
    /// Leave an answered wait to a sweep.
    Leave,
    /// Look at the run.
    Walk,
    /// Move the next look at the run to the time for which it waits.
    PutOff,
    /// Check whether something has happened since the run was read.
    ReadAgain,
    /// Mark the run as cancelled.
    Mark,
    /// Schedule a look at the run soon.
    Hurry,
    /// Cancel `f`, or what follows it.
    StopF,
    /// Fill the slot, so that no answer is accepted.
    StopSlot,
    /// Cancel what follows the wait.
    StopJoin,
    /// End the run as cancelled.
    EndCancelled,
    /// Create the run that continues, and the link to it.
    GoOn,
    /// Start what is left to do in that run.
    Begin,
}

/// A violation, recorded when it happens.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(super) enum Flaw {
    /// `g` got two different outcomes of the wait.
    Mixed = 1,
    /// `g` began with an input that was not committed.
    Uncommitted = 2,
    /// A wait timed out before its time.
    Early = 4,
    /// A sweep looked at a wait without need.
    InVain = 8,
    /// Code of another version continued the run.
    Foreign = 16,
    /// A client was told that the run has ended, although another run continued it.
    Refused = 32,
}

impl State {
    pub(super) fn has(&self, flaw: Flaw) -> bool {
        self.flaws & flaw as u8 != 0
    }

    pub(super) fn flaw(&mut self, flaw: Flaw) {
        self.flaws |= flaw as u8;
    }

    pub(super) fn run(&self, of: Of) -> &Run {
        &self.runs[of as usize]
    }

    pub(super) fn run_mut(&mut self, of: Of) -> &mut Run {
        &mut self.runs[of as usize]
    }

    /// The run to which tickets and keys lead.
    pub(super) fn latest(&self) -> Of {
        if self.run(Of::Redriven).is_there { Of::Redriven } else { Of::First }
    }

    /// The outcome of the wait, in a run that has returned.
    pub(super) fn returned_with(&self) -> Option<Slot> {
        let run = self.run(self.latest());
        match run.join {
            Some(Join::Next(next)) if run.end == Some(End::Returned) => Some(next.value),
            _ => None,
        }
    }

    pub(super) fn has_come(&self, when: When) -> bool {
        when == When::Soon || self.reached
    }

    /// Whether the next look at the wait of a run is due.
    pub(super) fn is_wait_due(&self, run: &Run) -> bool {
        run.entry.is_some_and(|entry| self.has_come(entry))
    }

    /// Whether the next look at a run is due.
    pub(super) fn is_run_due(&self, run: &Run) -> bool {
        run.is_there && run.end.is_none() && self.has_come(run.look)
    }

    /// Whether nothing is under way, so that only a sweep, a client or another fault can follow.
    pub(super) fn is_quiet(&self) -> bool {
        self.events.is_empty() && self.actors.is_empty()
    }

    /// Whether sweeps also change nothing about a run.
    pub(super) fn is_at_rest(&self, run: &Run) -> bool {
        self.is_quiet() && (run.swept || !self.is_wait_due(run) && !self.is_run_due(run))
    }

    /// Whether nothing was decided and nothing has happened since, except looks.
    pub(super) fn is_as_far_as(&self, other: &State) -> bool {
        let rows = |state: &State| state.runs.map(|run| run.decided());
        let around = (self.reached, self.clients, self.left) == (other.reached, other.clients, other.left);
        rows(self) == rows(other) && around && self.events == other.events
    }
}

impl Run {
    /// The same run without the times of looks.
    fn decided(self) -> Run {
        Run { entry: None, unannounced: false, look: When::Soon, swept: false, ..self }
    }

    /// Whether the gate is due.
    pub(super) fn is_due(&self) -> bool {
        self.slot.is_some() || self.timer
    }

    /// Whether the run has ended, or is being cancelled.
    pub(super) fn is_over(&self) -> bool {
        self.end.is_some() || self.marked
    }
}
