//! The state of the whole system: tables, events, actors, and what has been observed.
//!
//! Everything is kept sorted, so that states that differ only in the order of events are equal.

use std::fmt;

use crate::{
    bounds::Bounds,
    data::{Body, Continuation, Data, Ended, Key, Left, Name, Stamp},
    shapes::{BRANCHES, Cloud, END, NodeIndex},
    watch::Known,
};

/// The state of the whole system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    pub(crate) rows: Vec<(Key, Row)>,
    pub(crate) events: Vec<Event>,
    pub(crate) actors: Vec<Actor>,
    /// The faults that may still happen.
    pub(crate) left: Bounds,
    /// The clouds whose functions are down, one bit each.
    pub(crate) down: u8,
    /// The clouds whose tables are down, one bit each.
    pub(crate) tables_down: u8,
    /// Whether a platform has given up on an event whose call was itself at fault.
    pub(crate) failed_by_itself: bool,
    /// The calls that had an event given up, one bit each. Only in checks of fused calls.
    pub(crate) given_up: u16,
    /// Whether a client has started the run.
    pub(crate) started: bool,
    /// The number of run ids that functions have drawn.
    pub(crate) minted: u8,
    /// Whether a sweep began when nothing else was left to do, and nothing has happened since.
    pub(crate) swept: bool,
    pub(crate) expired: bool,
    pub(crate) now: u8,
    pub(crate) known: Vec<Known>,
    pub(crate) count: Count,
    pub(crate) flaws: u16,
    /// Whether a redrive has read what is left of the failed run.
    pub(crate) taken_over: bool,
    /// Whether there is a run that continues the failed one.
    pub(crate) redriven: bool,
}

/// How often user functions began, in checks that count this.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Count {
    /// The instances whose function has begun, one bit each.
    pub(crate) begun: u16,
    /// How often a function began again.
    pub(crate) extra: u8,
    /// How many things happened that may start a function again: further deliveries, sweeps, second starts
    /// and lost answers.
    pub(crate) causes: u8,
}

/// A row of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Row {
    pub(crate) body: Option<Body>,
    pub(crate) slots: [Option<Ended>; BRANCHES],
    /// The events that decided the body, and filled each slot.
    pub(crate) body_by: Stamp,
    pub(crate) slots_by: [Stamp; BRANCHES],
    /// Whether the run is being cancelled.
    pub(crate) marked: bool,
    /// Whether the row has a link to the run that continues this one.
    pub(crate) linked: bool,
    /// The number of arrivals, if a mutation counts them.
    pub(crate) count: u8,
    pub(crate) expires_at: u8,
}

/// An envelope in the queue of a platform.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Event {
    pub(crate) to: Name,
    pub(crate) data: Data,
    /// The cloud to which it was sent.
    pub(crate) cloud: Cloud,
    /// The number of deliveries so far.
    pub(crate) attempts: u8,
    /// Whether the platform has given up on the event, and reports this.
    pub(crate) given_up: bool,
    /// Distinguishes the event from others of its instance. All its deliveries share it.
    pub(crate) id: u8,
}

impl fmt::Debug for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Event { to, data, cloud, attempts, given_up, id } = self;
        write!(f, "{to:?}({data:?}), event {id}, on cloud {cloud}, after {attempts} deliveries")?;
        if *given_up { write!(f, ", given up") } else { Ok(()) }
    }
}

/// A running copy, client or sweep.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Actor {
    pub(crate) role: Role,
    pub(crate) at: At,
    pub(crate) todo: Vec<Todo>,
    /// When it began, in checks with a clock.
    pub(crate) since: u8,
    /// The call that it runs now after the call of its event, in the same process, with its input.
    pub(crate) behind: Option<(Name, Data)>,
}

impl Actor {
    /// The call that a copy of this event runs now.
    pub(crate) fn runs(&self, event: Event) -> Name {
        self.behind.map_or(event.to, |(name, _)| name)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Role {
    /// An execution of a function, for this event.
    Copy(Event),
    Client,
    /// A client that found its run already started.
    Resume,
    Sweep,
    /// A client or sweep that cancels the run.
    Stop,
    /// A client that redrives the run, until the rest of the run is dispatched.
    Redrive,
}

/// The progress of an actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum At {
    /// The user function runs, and the copy reads the home row.
    Begun,
    /// The glue has run. The commit is next.
    Computed(Continuation),
    /// A failure has arrived in a slot. The copy next reads the slot.
    FailureArrived,
    /// The outcome is being dispatched. Only with a mutation is something left to commit.
    Dispatching(Option<Continuation>),
}

/// One step of a dispatch, or of a sweep's walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Todo {
    /// Invoke the function on one of its clouds: the one that is `tried` places after the first.
    Send { to: Name, data: Data, first: u8, tried: u8 },
    /// Read whether this event has also decided the next call.
    Follow { to: Name, data: Data },
    /// Fill a slot.
    Arrive { from: Name, at: Place, ended: Ended },
    /// The second half of an arrival that is not atomic.
    WriteBack { from: Name, at: Place, ended: Ended, slots: [Option<Ended>; BRANCHES] },
    /// Create the row of a fan-in.
    Commit { join: Name, continuation: Continuation },
    /// Decide a fan-in as having no value.
    Settle { join: Name, ended: Ended },
    /// Decide an instance as cancelled.
    Cancel { name: Name },
    /// Visit what follows an instance.
    Walk { from: Name, continuation: Continuation },
    /// Read which branches have arrived.
    WalkBranches { join: Name, branches: [Option<Left>; BRANCHES], is_decided: bool },
    /// Read what is left of the failed run.
    TakeOver,
    /// Link the failed run to the run that continues it.
    Link { left: Continuation },
    /// Create the row of that run.
    GoOn { left: Continuation },
}

/// Where a branch or run ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Place {
    End { run: u8 },
    Slot { run: u8, join: NodeIndex, branch: u8 },
}

/// One bit for each call.
pub(crate) fn bit_of(name: Name) -> u16 {
    1 << (usize::from(name.node) * BRANCHES + usize::from(name.branch))
}

impl Role {
    /// The stamp of a copy of this event.
    pub(crate) fn stamp(self) -> Stamp {
        match self {
            Role::Copy(event) => Some((event.to, event.id)),
            _ => None,
        }
    }

    /// Whether the actor continues from any outcome that it finds.
    pub(crate) fn continues_any_outcome(self) -> bool {
        !matches!(self, Role::Copy(_))
    }

    /// Whether the actor visits the run part by part, and reads before it acts.
    pub(crate) fn walks(self) -> bool {
        matches!(self, Role::Resume | Role::Sweep | Role::Stop | Role::Redrive)
    }

    /// Whether the actor cancels everything that is open.
    pub(crate) fn stops(self) -> bool {
        matches!(self, Role::Stop | Role::Redrive)
    }
}

impl State {
    /// An unused id for a new event of `to`.
    pub(crate) fn fresh_id(&self, to: Name) -> u8 {
        let used = self.living().filter(|event| event.to == to).fold(0_u32, |all, event| all | 1 << event.id);
        used.trailing_ones() as u8
    }

    /// Every event that is queued or has a running copy.
    fn living(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().chain(self.actors.iter().filter_map(|actor| match &actor.role {
            Role::Copy(event) => Some(event),
            _ => None,
        }))
    }

    /// Brings equivalent states into one form, so that they are counted once: it sorts events and actors,
    /// renumbers events, and forgets which event made a row once that event is gone.
    pub(crate) fn settle(&mut self) {
        self.events.sort_unstable();
        self.actors.sort_unstable();
        let mut ids: Vec<(Name, u8)> = Vec::new();
        for event in self.living() {
            if !ids.contains(&(event.to, event.id)) {
                ids.push((event.to, event.id));
            }
        }
        let renamed = |stamp: Stamp| {
            let (to, _) = stamp?;
            let at = ids.iter().position(|id| Some(*id) == stamp)?;
            Some((to, ids[..at].iter().filter(|(other, _)| *other == to).count() as u8))
        };
        for (_, row) in &mut self.rows {
            row.body_by = renamed(row.body_by);
            row.slots_by = row.slots_by.map(renamed);
        }
        let queued = self.events.iter_mut();
        let running = self.actors.iter_mut().filter_map(|actor| match &mut actor.role {
            Role::Copy(event) => Some(event),
            _ => None,
        });
        for event in queued.chain(running) {
            event.id = renamed(Some((event.to, event.id))).map_or(0, |(_, id)| id);
        }
        self.events.sort_unstable();
        self.actors.sort_unstable();
    }

    pub(crate) fn row(&self, key: Key) -> Option<&Row> {
        let at = self.rows.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        Some(&self.rows[at].1)
    }

    /// The row with this key. It is created if it does not exist.
    pub(crate) fn row_mut(&mut self, key: Key, expires_at: u8) -> &mut Row {
        let at = self.rows.binary_search_by_key(&key, |(key, _)| *key).unwrap_or_else(|at| {
            self.rows.insert(at, (key, Row { expires_at, ..Row::default() }));
            at
        });
        &mut self.rows[at].1
    }

    /// `Cleaner::is_over`: whether the run has ended, or is being cancelled.
    pub(crate) fn is_over(&self, run: u8) -> bool {
        self.row(Key::run(run)).is_some_and(|row| row.slots[0].is_some() || row.marked)
    }

    /// The end of the run, according to its row.
    pub(crate) fn ended(&self, run: u8) -> Option<Ended> {
        self.row(Key::run(run))?.slots[0]
    }

    /// Whether there is a run that has not ended.
    pub(crate) fn is_open(&self) -> bool {
        let row = self.row(Key::run(self.current()));
        self.started && row.is_some_and(|row| row.body.is_some() && row.slots[0].is_none())
    }

    /// The run that the key leads to.
    pub(crate) fn current(&self) -> u8 {
        u8::from(self.redriven)
    }

    /// The first end of the run, even if its rows have expired.
    pub(crate) fn first_end(&self) -> Option<Ended> {
        if self.redriven { self.end_of(self.current()) } else { self.end_where(|_| true) }
    }

    /// The first end of this run.
    pub(crate) fn end_of(&self, run: u8) -> Option<Ended> {
        self.end_where(|other| other == run)
    }

    fn end_where(&self, is_it: impl Fn(u8) -> bool) -> Option<Ended> {
        let end = self.known.iter().find(|known| known.name.node == END && is_it(known.name.run));
        end.map(|known| known.outcome)
    }

    pub(crate) fn is_table_down(&self, cloud: Cloud) -> bool {
        self.tables_down & (1 << cloud) != 0
    }

    pub(crate) fn is_down(&self, cloud: Cloud) -> bool {
        self.down & (1 << cloud) != 0
    }
}
