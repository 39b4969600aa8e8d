//! Run rows, the rows of `a`, stored values, events and actors.

use crate::bounds::Bounds;

/// An incarnation: the time that its client proposed, and the incarnation that it continues, if any.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Inc {
    pub(super) at: u8,
    pub(super) parent: Option<u8>,
}

/// The id of a run, which names its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Run {
    /// The run with the key.
    Key,
    /// The run that continues an incarnation. With a mutation, the incarnation is missing.
    Redriven(Option<u8>),
}

/// The state of the whole system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    pub(super) runs: Vec<(Run, RunRow)>,
    /// The rows of `a` by name, each with the incarnation that made its value.
    pub(super) rows: Vec<(u8, u8)>,
    /// The incarnations that have stored something, one bit each.
    pub(super) objects: u16,
    /// The incarnations whose rows have expired, one bit each.
    pub(super) past: u16,
    pub(super) events: Vec<Event>,
    pub(super) actors: Vec<Actor>,
    /// The faults that may still happen.
    pub(super) left: Bounds,
    pub(super) starts: u8,
    /// The number of proposed times.
    pub(super) proposed: u8,
    /// Whether a sweep began when nothing else was left to do, and no row has changed since.
    pub(super) swept: bool,
    /// Whether an actor has crashed.
    pub(super) crashed: bool,
    pub(super) flaws: u8,
}

/// A run row. Each slot records the incarnation that filled it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct RunRow {
    pub(super) body: Option<Body>,
    /// The attribute on which arrivals are conditional.
    pub(super) inc: Option<u8>,
    pub(super) end: Option<(End, u8)>,
    pub(super) link: Option<(Run, u8)>,
    pub(super) cancel: Option<u8>,
}

/// A part of a row that can disappear separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cell {
    /// The body.
    Body,
    /// The attribute that identifies the incarnation.
    Inc,
    /// The slot END.
    End,
    /// The slot with the link.
    Link,
    /// The slot CANCEL.
    Cancel,
}

impl Cell {
    pub(super) const ALL: [Cell; 5] = [Cell::Body, Cell::Inc, Cell::End, Cell::Link, Cell::Cancel];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Body {
    pub(super) inc: Inc,
    /// The value of `a` with which a redriven run begins. Without it, the run begins with `a`.
    pub(super) kept: Option<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum End {
    Returned,
    Failed,
    Cancelled,
}

/// An envelope: a call of `a`, or of `b` with a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Event {
    pub(super) inc: Inc,
    pub(super) value: Option<u8>,
}

/// A running actor. Its next step is the last one in the list.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Actor {
    pub(super) who: Who,
    pub(super) todo: Vec<Todo>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Who {
    Copy(Event),
    Client,
    Sweep,
    Redriver,
    Canceller,
}

/// One step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Todo {
    /// Store the first value of a proposed incarnation.
    Store { inc: Inc, kept: Option<u8> },
    /// Create the run row of a proposed incarnation.
    Create { inc: Inc, kept: Option<u8> },
    /// Delete what an incarnation has stored.
    Delete { at: u8 },
    /// Invoke a function.
    Send(Event),
    /// Read the row of `a`, or run `a`.
    Run { inc: Inc },
    /// Create the row of `a`.
    Commit { inc: Inc },
    /// End a run.
    End { inc: Inc, end: End },
    /// Mark the run row as being cancelled.
    Mark { inc: Inc },
    /// Record in the run row which run continues this one.
    Link { inc: Inc, kept: Option<u8> },
    /// Look at an open run.
    Look { inc: Inc, kept: Option<u8> },
}

/// A violation, recorded when it happens.
#[derive(Clone, Copy, Debug)]
#[repr(u8)]
pub(super) enum Flaw {
    /// A run got a value of another run.
    ForeignValue = 1,
    /// An arrival created a run row.
    RowOfNothing = 2,
    /// A value that an open run had stored was missing.
    ValueGone = 4,
    /// A late copy continued although its run row was missing, or belonged to another incarnation.
    Zombie = 8,
}

impl RunRow {
    /// The incarnation to which a cell belongs. `None` if the cell does not exist.
    pub(super) fn owner(&self, cell: Cell) -> Option<u8> {
        match cell {
            Cell::Body => self.body.map(|body| body.inc.at),
            Cell::Inc => self.inc,
            Cell::End => self.end.map(|(_, by)| by),
            Cell::Link => self.link.map(|(_, by)| by),
            Cell::Cancel => self.cancel,
        }
    }

    pub(super) fn expire(&mut self, cell: Cell) {
        match cell {
            Cell::Body => self.body = None,
            Cell::Inc => self.inc = None,
            Cell::End => self.end = None,
            Cell::Link => self.link = None,
            Cell::Cancel => self.cancel = None,
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.end, Some((End::Failed, _)))
    }
}

impl State {
    pub(super) fn run(&self, run: Run) -> Option<&RunRow> {
        self.runs.iter().find(|(other, _)| *other == run).map(|(_, row)| row)
    }

    /// The row of a run. It is created if it does not exist.
    pub(super) fn run_mut(&mut self, run: Run) -> &mut RunRow {
        let at = self.runs.iter().position(|(other, _)| *other == run).unwrap_or_else(|| {
            self.runs.push((run, RunRow::default()));
            self.runs.len() - 1
        });
        &mut self.runs[at].1
    }

    pub(super) fn row(&self, name: u8) -> Option<u8> {
        self.rows.iter().find(|(other, _)| *other == name).map(|(_, value)| *value)
    }

    pub(super) fn is_past(&self, at: u8) -> bool {
        self.past & (1 << at) != 0
    }

    pub(super) fn has_stored(&self, at: u8) -> bool {
        self.objects & (1 << at) != 0
    }

    pub(super) fn flaw(&mut self, flaw: Flaw) {
        self.flaws |= flaw as u8;
    }

    /// Proposes the next time.
    pub(super) fn propose(&mut self) -> u8 {
        self.proposed += 1;
        self.proposed - 1
    }

    /// Whether nothing is under way, so that only a sweep, a client or another fault can follow.
    pub(super) fn is_quiet(&self) -> bool {
        self.actors.is_empty() && self.events.is_empty()
    }

    /// Whether both states have the same rows, and nothing else has happened that could let a run continue.
    pub(super) fn is_as_far_as(&self, other: &State) -> bool {
        let rows = self.runs == other.runs && self.rows == other.rows;
        rows && self.left == other.left && self.starts == other.starts
    }

    /// The bodies of the runs that have not ended.
    pub(super) fn open_runs(&self) -> impl Iterator<Item = (&RunRow, Body)> {
        self.runs.iter().filter_map(|(_, row)| Some((row, row.body.filter(|_| row.end.is_none())?)))
    }

    pub(super) fn has_open_runs(&self, which: impl Fn(Inc) -> bool) -> bool {
        self.open_runs().any(|(_, body)| which(body.inc))
    }

    /// Brings equivalent states into one form, so that they are counted once.
    pub(super) fn settle(&mut self) {
        self.runs.retain(|(_, row)| *row != RunRow::default());
        self.runs.sort_unstable_by_key(|(run, _)| *run);
        self.rows.sort_unstable();
        self.events.sort_unstable();
        self.actors.sort_unstable();
    }
}
