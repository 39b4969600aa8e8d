//! Which clock decides. Decisions that cannot be undone use the times of the tables, and the earliest time
//! counts: `jointlambda-runtime/src/{entrypoint,sweep,client}.rs`, where they check whether a time is over.
//!
//! A run is one call. After its deadline, a function drops its event, and a sweep fails the run. After its
//! row has expired, a later start replaces the row. Time is counted in ticks. At most one table is wrong, by
//! more than all ticks of the check. Any process's own clock may be wrong. An answer of a table tells a
//! process the table's time, and a process may ask any number of tables.

mod state;

use stateright::{Model, Property};

pub use self::state::State;
use self::state::{Actor, Does, Flaw};
use crate::check::{self, Report};

/// When the run is past its deadline.
const DEADLINE: u8 = 2;
/// When the run row has expired.
const EXPIRY: u8 = 4;
/// When the check stops.
const HORIZON: u8 = 5;

/// No event is dropped, and no run fails, before the run's deadline.
pub const NOT_EARLY: &str = "nothing is given up early";
/// No run row is replaced before its expiry.
pub const NOT_REPLACED: &str = "no live run is replaced";
/// Every run ends: before its deadline by its call, and after it by a sweep.
pub const ENDS: &str = "a run ends by the clock";
/// The properties that must hold in every state.
const SAFE: [&str; 3] = [NOT_EARLY, NOT_REPLACED, ENDS];

/// An event was dropped, or a run failed, because the deadline was over.
pub const GIVEN_UP: &str = "something was past its deadline";
/// A run row was replaced.
pub const REPLACED: &str = "an expired row was replaced";
/// A wrong table answered a process.
pub const MISLED: &str = "a process heard a wrong time";

/// The settings of a check: the number of tables, which one is wrong, and a mutation.
#[derive(Clone, Debug)]
pub struct Clocks {
    /// The number of tables of the workflow.
    pub tables: u8,
    /// The table with the wrong time, and whether it is ahead.
    pub wrong: Option<(u8, bool)>,
    /// How often the event may be lost.
    pub drops: u8,
    /// The mutation: one mistake in the protocol.
    pub mutation: Option<Mutation>,
}

/// A mutation: one mistake with time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// Until a table has answered, a process uses its own clock.
    LocalClock,
    /// A process decides by the time of one table.
    OneTableIsEnough,
    /// The latest time counts.
    LatestCounts,
    /// A process without a table's answer decides nothing, and no process asks a table.
    NobodyAsks,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// The platform delivers the event to a process whose clock is right or ahead.
    Deliver {
        /// Whether the clock is ahead.
        ahead: bool,
    },
    /// The event is lost.
    Drop,
    /// A sweep begins.
    Sweep {
        /// Whether the sweep's clock is ahead.
        ahead: bool,
    },
    /// A client starts the run again.
    Start {
        /// Whether the client's clock is ahead.
        ahead: bool,
    },
    /// A table answers a process.
    Hear {
        /// The index of the process.
        actor: usize,
        /// The table.
        table: u8,
    },
    /// A process carries out its task.
    Act(usize),
    /// Time passes.
    Tick,
}

impl Clocks {
    /// A check with this many tables. The clock of one may be wrong.
    pub fn new(tables: u8, wrong: Option<(u8, bool)>) -> Self {
        Clocks { tables, wrong, drops: 1, mutation: None }
    }

    /// Visits every state.
    pub fn check(self) -> Report {
        self.run(None)
    }

    /// Looks for a violation of `property`, and stops at the first one.
    pub fn hunt(self, property: &'static str) -> Report {
        self.run(Some(property))
    }

    fn run(self, until: Option<&'static str>) -> Report {
        let mut what = match self.wrong {
            None => "clocks of processes ahead".to_owned(),
            Some((table, true)) => format!("clocks of processes ahead, and table {table}"),
            Some((table, false)) => format!("clocks of processes ahead, table {table} behind"),
        };
        if let Some(mutation) = self.mutation {
            what += &format!(", mutation {mutation:?}");
        }
        let name = format!("clocks, {} tables", self.tables);
        check::explore(self, name, what, until, &SAFE, |state, action| match action {
            Action::Act(actor) => format!("{:?}", state.actors[actor]),
            action => format!("{action:?}"),
        })
    }

    fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    /// Whether a table says that a time has come.
    fn says(&self, table: u8, now: u8, moment: u8) -> bool {
        match self.wrong {
            Some((wrong, ahead)) if wrong == table => ahead,
            _ => now >= moment,
        }
    }

    /// Whether a process believes that a time has come, and so makes a decision that cannot be undone.
    fn is_past(&self, state: &State, actor: &Actor, moment: u8) -> bool {
        let mut heard = (0..self.tables).filter(|table| actor.has_heard(*table));
        let says = |table| self.says(table, state.now, moment);
        match self.mutation {
            Some(Mutation::LocalClock) if actor.heard == 0 => actor.ahead || state.now >= moment,
            Some(Mutation::OneTableIsEnough) => actor.heard != 0 && heard.all(says),
            Some(Mutation::LatestCounts) => actor.heard != 0 && heard.any(says),
            _ => heard.filter(|table| says(*table)).count() == usize::from(self.tables),
        }
    }

    /// What a process does once it has asked as many tables as it will.
    fn act(&self, state: &mut State, actor: Actor) {
        match actor.does {
            Does::Function if self.is_past(state, &actor, DEADLINE) => state.give_up(DEADLINE),
            Does::Function => state.ended = true,
            Does::Sweep if self.is_past(state, &actor, DEADLINE) => {
                state.give_up(DEADLINE);
                state.ended = true;
            }
            Does::Sweep => state.event |= !state.ended && !state.has(Does::Function),
            Does::Start => {
                if self.is_past(state, &actor, EXPIRY) {
                    state.replace(EXPIRY);
                }
            }
        }
    }

    /// Whether all tables are right.
    fn is_right(&self) -> bool {
        self.wrong.is_none()
    }
}

impl Model for Clocks {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { event: true, drops: self.drops, ..State::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for ahead in [false, true] {
            if state.event {
                actions.push(Action::Deliver { ahead });
            }
            if !state.ended && !state.has(Does::Sweep) {
                actions.push(Action::Sweep { ahead });
            }
            if !state.replaced && !state.has(Does::Start) {
                actions.push(Action::Start { ahead });
            }
        }
        if state.event && state.drops > 0 {
            actions.push(Action::Drop);
        }
        for (index, actor) in state.actors.iter().enumerate() {
            let silent = (0..self.tables).filter(|table| !actor.has_heard(*table));
            let asks = !self.has(Mutation::NobodyAsks);
            actions.extend(silent.filter(|_| asks).map(|table| Action::Hear { actor: index, table }));
            actions.push(Action::Act(index));
        }
        if state.now < HORIZON {
            actions.push(Action::Tick);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        let begin = |does, ahead| Actor { does, ahead, heard: 0 };
        match action {
            Action::Deliver { ahead } => {
                state.event = false;
                state.actors.push(begin(Does::Function, ahead));
            }
            Action::Drop => {
                state.event = false;
                state.drops -= 1;
            }
            Action::Sweep { ahead } => state.actors.push(begin(Does::Sweep, ahead)),
            Action::Start { ahead } => state.actors.push(begin(Does::Start, ahead)),
            Action::Hear { actor, table } => state.actors[actor].heard |= 1 << table,
            Action::Act(actor) => {
                let actor = state.actors.remove(actor);
                self.act(&mut state, actor);
            }
            Action::Tick => state.now += 1,
        }
        state.actors.sort_unstable();
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(NOT_EARLY, |_, state: &State| state.flaws & Flaw::Early as u8 == 0),
            Property::always(NOT_REPLACED, |_, state: &State| state.flaws & Flaw::Replaced as u8 == 0),
            Property::always(ENDS, ends),
            Property::sometimes(GIVEN_UP, |_, state: &State| state.given_up),
            Property::sometimes(REPLACED, |_, state: &State| state.replaced),
            Property::sometimes(MISLED, |model: &Clocks, state: &State| {
                let wrong = model.wrong.map(|(table, _)| table);
                wrong.is_some_and(|table| state.actors.iter().any(|actor| actor.has_heard(table)))
            }),
        ]
    }
}

/// Whether a sweep that has asked every table can still end an open run. It may invoke the call again, or
/// fail the run after its deadline. If a table is behind, it can only do the former.
fn ends(model: &Clocks, state: &State) -> bool {
    let deaf = model.has(Mutation::NobodyAsks);
    let hears_all = Actor { does: Does::Sweep, ahead: false, heard: if deaf { 0 } else { u8::MAX } };
    let fails = model.is_past(state, &hears_all, DEADLINE);
    state.ended || !model.is_right() || state.now < DEADLINE || fails
}
