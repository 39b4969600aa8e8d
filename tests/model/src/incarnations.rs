//! Runs with the same key, at the same time and one after another, whose rows expire cell by cell:
//! `jointlambda-runtime/src/{client,commit,join,sweep}.rs`, in what they do to the run row.
//!
//! A run is `b(a())`: the run row, a row for `a`, and `b`, whose commit is the end of the run. Each run
//! stores its first value. An incarnation is identified by the start time that its client proposed. Two
//! proposals are equal only if a check says so. A run may expire at any moment, even while its copies and
//! events are alive. After that, each cell of its rows may disappear, in any order, and a start may replace
//! the row. (The row of a redriven run disappears as a whole.) A value is identified by the incarnation whose
//! copy made it.

mod properties;
mod state;
mod steps;

use stateright::{Model, Property};

use self::{
    properties::SAFE,
    state::{Todo, Who},
};
pub use self::{
    properties::{
        ENDS, NO_OBJECT_LEFT, ONLY_STARTS, OUTLIVED, OWN_LINK, OWN_SLOTS, OWN_VALUES, REDRIVEN_BOTH,
        SECOND_RETURNED, STORED_WHILE_OPEN, TWO_PROPOSED, ZOMBIES,
    },
    state::{Cell, Event, Run, State},
};
use crate::{
    bounds::Bounds,
    check::{self, Report},
};

/// The settings of a check: how often a key is started, faults, and a mutation.
#[derive(Clone, Debug)]
pub struct Incarnations {
    /// How often clients start the key.
    pub starts: u8,
    /// Whether two clients may propose the same time.
    pub same_time: bool,
    /// Whether `b` always fails in runs that were not redriven.
    pub failing: bool,
    /// Whether the rows of redriven runs do not expire.
    pub redriven_stay: bool,
    /// How many faults may happen: crashes, duplicates, drops, sweeps beside live copies, and deadlines. Also
    /// how often a client cancels and redrives.
    pub bounds: Bounds,
    /// The mutation: one mistake in the protocol.
    pub mutation: Option<Mutation>,
}

/// A mutation: one mistake with incarnations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// The names of rows derive only from the run's id.
    NamesWithoutIncarnation,
    /// The end of a run does not check which incarnation the run row belongs to.
    EndWithoutCheck,
    /// A cancellation does not check it.
    CancelWithoutCheck,
    /// The link of a redrive does not check it.
    LinkWithoutCheck,
    /// The id of a redriven run derives only from the run's id.
    RedrivenByRunAlone,
    /// The creation of a run row keeps existing slots.
    CreateKeepsSlots,
    /// The creation of a run row keeps an existing `inc` attribute.
    CreateKeepsInc,
    /// A client that finds the run started does not delete what it stored.
    LoserKeepsItsValues,
    /// Such a client deletes everything that the key has stored, of every incarnation.
    LoserDeletesByKey,
    /// Such a client deletes what it stored, even if the winner proposed the same time.
    LoserDeletesItsTwin,
    /// A copy that checks whether its run is over does not check which incarnation the run row belongs to.
    ReadWithoutCheck,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// A client starts the run. It may propose the same time as another client.
    Start {
        /// The time of the other client's proposal.
        twin: Option<u8>,
    },
    /// The platform delivers an event. The event stays in its queue if it is delivered `again`.
    Deliver {
        /// The event.
        event: Event,
        /// Whether the event is delivered twice.
        again: bool,
    },
    /// A platform loses an event.
    Drop(Event),
    /// An actor makes its next step.
    Act(usize),
    /// An actor crashes.
    Crash(usize),
    /// A sweep of all open runs begins.
    Sweep {
        /// Whether the runs are past their deadlines.
        overdue: bool,
    },
    /// A client cancels the run with the key.
    Cancel,
    /// A client redrives the run.
    Redrive,
    /// The rows of an incarnation expire, and may disappear from now on.
    Pass(u8),
    /// One cell of the key's run row disappears.
    ExpireCell(Cell),
    /// The run row of a redriven run disappears.
    ExpireRun(Run),
    /// The row of `a` disappears.
    ExpireRow(u8),
}

impl Incarnations {
    /// A key that is started this many times.
    pub fn new(starts: u8, bounds: Bounds) -> Self {
        let bounds = if bounds.total == 0 { bounds.all_of_these() } else { bounds };
        Incarnations {
            starts,
            same_time: false,
            failing: false,
            redriven_stay: false,
            bounds,
            mutation: None,
        }
    }

    /// Visits every state within the bounds.
    pub fn check(self) -> Report {
        self.run(None)
    }

    /// Looks for a violation of `property`, and stops at the first one.
    pub fn hunt(self, property: &'static str) -> Report {
        self.run(Some(property))
    }

    fn run(self, until: Option<&'static str>) -> Report {
        let mut what = self.bounds.to_string();
        if self.same_time {
            what += ", at the same time";
        }
        if self.failing {
            what += ", the last call broken";
        }
        if self.redriven_stay {
            what += ", rows of redriven runs stay";
        }
        if let Some(mutation) = self.mutation {
            what += &format!(", mutation {mutation:?}");
        }
        let name = format!("{} starts of a key", self.starts);
        check::explore(self, name, what, until, &SAFE, |state, action| match action {
            Action::Act(actor) => {
                let actor = &state.actors[actor];
                format!("{:?}: {:?}", actor.who, actor.todo.last())
            }
            Action::Crash(actor) => format!("Crash of {:?}", state.actors[actor].who),
            action => format!("{action:?}"),
        })
    }

    fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    fn is_stuck(&self, state: &State) -> bool {
        state.is_quiet() && state.swept && state.has_open_runs(|inc| !state.is_past(inc.at))
    }

    /// The times that other clients propose for the key's run, and for which the run row is not created yet.
    fn twins(&self, state: &State) -> Vec<u8> {
        let proposals = state.actors.iter().filter_map(|actor| match actor.todo.last() {
            Some(Todo::Store { inc, .. } | Todo::Create { inc, .. }) if inc.parent.is_none() => Some(inc.at),
            _ => None,
        });
        proposals.filter(|_| self.same_time).collect()
    }

    fn clients(&self, state: &State, actions: &mut Vec<Action>) {
        if state.starts < self.starts {
            actions.push(Action::Start { twin: None });
            actions.extend(self.twins(state).into_iter().map(|at| Action::Start { twin: Some(at) }));
        }
        let Some(row) = state.run(Run::Key) else { return };
        if row.body.is_some() && row.end.is_none() && state.left.cancels > 0 {
            actions.push(Action::Cancel);
        }
        if row.body.is_some() && row.has_failed() && state.left.redrives > 0 {
            actions.push(Action::Redrive);
        }
    }

    fn expiry(&self, state: &State, actions: &mut Vec<Action>) {
        let runs = state.runs.iter().filter(|(run, _)| *run == Run::Key || !self.redriven_stay);
        for (run, row) in runs {
            let body = row.body.map(|body| body.inc.at);
            if let Some(at) = body.filter(|at| !state.is_past(*at)) {
                actions.push(Action::Pass(at));
            }
            if *run != Run::Key {
                if body.is_some_and(|at| state.is_past(at)) {
                    actions.push(Action::ExpireRun(*run));
                }
                continue;
            }
            for cell in Cell::ALL {
                if row.owner(cell).is_some_and(|at| state.is_past(at)) {
                    actions.push(Action::ExpireCell(cell));
                }
            }
        }
        let gone = state.rows.iter().filter(|(_, value)| state.is_past(*value));
        actions.extend(gone.map(|(name, _)| Action::ExpireRow(*name)));
    }
}

impl Model for Incarnations {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { left: self.bounds, ..State::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.clients(state, actions);
        for (index, &event) in state.events.iter().enumerate() {
            if index > 0 && state.events[index - 1] == event {
                continue;
            }
            actions.push(Action::Deliver { event, again: false });
            if state.left.duplicates > 0 {
                actions.push(Action::Deliver { event, again: true });
            }
            if state.left.drops > 0 {
                actions.push(Action::Drop(event));
            }
        }
        for (index, actor) in state.actors.iter().enumerate() {
            if index > 0 && state.actors[index - 1] == *actor {
                continue;
            }
            actions.push(Action::Act(index));
            if state.left.crashes > 0 {
                actions.push(Action::Crash(index));
            }
        }
        let is_free = state.is_quiet() && !state.swept && state.has_open_runs(|inc| !state.is_past(inc.at));
        if state.has_open_runs(|_| true) {
            if is_free || state.left.sweeps > 0 {
                actions.push(Action::Sweep { overdue: false });
            }
            if state.left.deadlines > 0 {
                actions.push(Action::Sweep { overdue: true });
            }
        }
        self.expiry(state, actions);
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        self.step(&mut state, action);
        state.settle();
        state.swept = match action {
            Action::Sweep { .. } => last.is_quiet(),
            _ => last.swept && state.is_as_far_as(last),
        };
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::all()
    }
}

/// The event of an actor that is a copy. The event is delivered again if the copy crashes.
fn event_of(who: Who) -> Option<Event> {
    match who {
        Who::Copy(event) => Some(event),
        Who::Client | Who::Sweep | Who::Redriver | Who::Canceller => None,
    }
}
