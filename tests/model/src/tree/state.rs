//! Rows, events and actors.

use super::{BRANCHES, LEAVES, WIDTH};
use crate::bounds::Bounds;

/// The state of the whole system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    /// The event that filled the slot of each branch, or [`NOBODY`] if it no longer exists.
    pub(super) slots: [Option<u8>; BRANCHES],
    /// Which leaves have arrived in the top row.
    pub(super) top: [bool; LEAVES],
    /// The tick when the last branch arrived. Since then the next call is open.
    pub(super) full_since: Option<u8>,
    pub(super) ended: bool,
    pub(super) events: Vec<Event>,
    pub(super) actors: Vec<Actor>,
    /// The faults that may still happen.
    pub(super) left: Bounds,
    pub(super) now: u8,
    /// The tick of the previous look.
    pub(super) looked_at: u8,
    /// Since which tick there has been neither an event nor a copy.
    pub(super) still_since: Option<u8>,
    /// Whether the table of the last leaf is down.
    pub(super) dark: bool,
    /// How often each call began. The call after the fan-in comes last.
    pub(super) begun: [u8; BRANCHES + 1],
    /// The number of repeated deliveries, of all events.
    pub(super) redelivered: u8,
    /// Whether the fan-in continued before all branches had arrived.
    pub(super) early: bool,
}

/// A call: of a branch, or after the fan-in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Call {
    /// The call of this branch.
    Branch(u8),
    /// The call after the fan-in.
    Last,
}

/// An envelope in the queue of a platform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Event {
    pub(super) call: Call,
    /// Distinguishes the event from others of its call.
    pub(super) id: u8,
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
    Sweep,
}

/// One step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Todo {
    /// A branch arrives in its leaf.
    Arrive { branch: u8 },
    /// A full leaf arrives in the top row. The actor that does this continues if it `fires`.
    Climb { leaf: u8, fires: bool },
    /// A sweep that has read all leaves continues if they are full.
    Fire,
    /// A call is invoked.
    Send(Call),
    /// The run ends.
    End,
    /// A sweep reads a leaf.
    Read { leaf: u8 },
}

/// The id of an event that no longer exists.
const NOBODY: u8 = u8::MAX;

impl State {
    /// Whether all branches of a leaf have arrived.
    pub(super) fn is_full(&self, leaf: u8) -> bool {
        branches_of(leaf).all(|branch| self.slots[branch].is_some())
    }

    /// Whether a sweep is under way.
    pub(super) fn is_swept_now(&self) -> bool {
        self.actors.iter().any(|actor| actor.who == Who::Sweep)
    }

    /// Whether there is no event, and no copy of one.
    pub(super) fn is_still(&self) -> bool {
        self.events.is_empty() && self.actors.iter().all(|actor| actor.who == Who::Sweep)
    }

    fn living(&self) -> impl Iterator<Item = Event> {
        self.events.iter().copied().chain(self.actors.iter().filter_map(|actor| match actor.who {
            Who::Copy(event) => Some(event),
            Who::Sweep => None,
        }))
    }

    /// An unused id for a new event of a call.
    pub(super) fn fresh_id(&self, call: Call) -> u8 {
        let used = self.living().filter(|event| event.call == call);
        used.fold(0_u32, |all, event| all | 1 << event.id).trailing_ones() as u8
    }

    /// The tick since which a call is open. `None` if it is decided, or not called yet.
    pub(super) fn open_since(&self, call: Call) -> Option<u8> {
        match call {
            Call::Branch(branch) => self.slots[usize::from(branch)].is_none().then_some(0),
            Call::Last => self.full_since.filter(|_| !self.ended),
        }
    }

    /// Whether a call is decided, or its branch has arrived.
    fn is_decided(&self, call: Call) -> bool {
        match call {
            Call::Branch(branch) => self.slots[usize::from(branch)].is_some(),
            Call::Last => self.ended,
        }
    }

    /// A call begins.
    pub(super) fn begin(&mut self, call: Call) {
        let at = match call {
            Call::Branch(branch) => usize::from(branch),
            Call::Last => BRANCHES,
        };
        self.begun[at] += 1;
    }

    /// If events are never delivered again: forgets event ids, and delivers events that change nothing.
    pub(super) fn forget(&mut self) {
        for slot in self.slots.iter_mut().flatten() {
            *slot = NOBODY;
        }
        for event in std::mem::take(&mut self.events) {
            match self.is_decided(event.call) {
                true => self.begin(event.call),
                false => self.events.push(Event { id: 0, ..event }),
            }
        }
    }

    /// Renumbers events, and forgets which event filled a slot once that event is gone.
    pub(super) fn rename(&mut self) {
        self.events.sort_unstable();
        self.actors.sort_unstable();
        let mut ids: Vec<(Call, u8)> = Vec::new();
        for event in self.living() {
            if !ids.contains(&(event.call, event.id)) {
                ids.push((event.call, event.id));
            }
        }
        let renamed = |call: Call, id: u8| {
            let at = ids.iter().position(|one| *one == (call, id))?;
            Some(ids[..at].iter().filter(|(other, _)| *other == call).count() as u8)
        };
        for (branch, slot) in (0..).zip(&mut self.slots) {
            *slot = slot.map(|id| renamed(Call::Branch(branch), id).unwrap_or(NOBODY));
        }
        for event in &mut self.events {
            event.id = renamed(event.call, event.id).unwrap_or(NOBODY);
        }
        for actor in &mut self.actors {
            if let Who::Copy(event) = &mut actor.who {
                event.id = renamed(event.call, event.id).unwrap_or(NOBODY);
            }
        }
    }

    /// Brings equivalent states into one form, so that they are counted once.
    pub(super) fn settle(&mut self) {
        self.still_since = match self.is_still() {
            true => self.still_since.or(Some(self.now)),
            false => None,
        };
        self.events.sort_unstable();
        self.actors.sort_unstable();
    }
}

/// The branches of a leaf.
pub(super) fn branches_of(leaf: u8) -> std::ops::Range<usize> {
    let first = usize::from(leaf) * WIDTH;
    first..(first + WIDTH).min(BRANCHES)
}

/// The leaf where a branch arrives.
pub(super) fn leaf_of(branch: u8) -> u8 {
    branch / WIDTH as u8
}
