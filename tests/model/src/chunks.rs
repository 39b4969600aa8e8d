//! Branches of a fan-out that one event brings: `jointlambda-runtime/src/{dispatch,entrypoint}/chunks.rs`,
//! and `arrive_together` of `join.rs`.
//!
//! Three branches arrive in one row. One event brings the calls of the first two, and another event the call
//! of the third. A copy arrives for all its branches in one step, if none of them has arrived. Otherwise it
//! reads the row, and arrives for the others. A sweep sends each open branch alone, and continues from a full
//! row. The copy or sweep that continues invokes what follows.
//! follows.

use stateright::{Model, Property};

use crate::{
    bounds::Bounds,
    check::{self, Report},
};

/// The number of branches.
const BRANCHES: usize = 3;
/// The branches of the first events, one bit each.
const FIRST: [u8; 2] = [0b011, 0b100];

/// No branch arrives twice: the row keeps the first end, and counts it once.
pub const ONCE: &str = "each branch arrives once";
/// What follows begins when all branches have arrived.
pub const WHEN_FULL: &str = "what follows waits for all branches";
/// What follows begins.
pub const ENDS: &str = "what follows begins";
/// A branch, and what follows, each begin once, and once more for each fault.
pub const EXECUTIONS: &str = "each call begins once";
/// The properties that must hold in every state.
const SAFE: [&str; 4] = [ONCE, WHEN_FULL, ENDS, EXECUTIONS];

/// The branches of one event arrived together.
pub const TOGETHER: &str = "two branches arrived together";
/// One of the branches had arrived before.
pub const APART: &str = "a branch had arrived alone";

/// The settings of a check: faults, and a mutation.
#[derive(Clone, Debug)]
pub struct Chunks {
    /// How many faults may happen: crashes, duplicates, drops, lost answers, and sweeps beside live copies.
    pub bounds: Bounds,
    /// The mutation: one mistake in the protocol.
    pub mutation: Option<Mutation>,
}

/// A mutation: one mistake with several branches in one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// The branches arrive on the condition that only the first of them has not.
    ConditionOnTheFirst,
    /// A copy that finds all of them arrived continues once for each.
    OnceForEachBranch,
}

/// The state of the whole system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    /// The event that filled each slot.
    slots: [Option<u8>; BRANCHES],
    /// How many arrivals the row has counted.
    filled: u8,
    events: Vec<Event>,
    /// The number of the next event.
    next: u8,
    actors: Vec<Actor>,
    left: Bounds,
    /// Whether a sweep was the last to act, when nothing else was left to do.
    swept: bool,
    /// Whether an arrival replaced another one.
    replaced: bool,
    together: bool,
    apart: bool,
    begun: [u8; BRANCHES],
    /// How often what follows was invoked.
    fired: u8,
}

/// An event, with a bit for each branch that it brings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Event {
    number: u8,
    branches: u8,
}

/// A copy of an event, and its next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Actor {
    event: Event,
    step: Step,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Step {
    /// Arrive for these branches.
    Arrive(u8),
    /// Some of these branches had arrived: read which ones. `is_full` says whether the row was full then.
    Read { branches: u8, is_full: bool },
    /// Invoke what follows, this many times.
    Fire(u8),
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// The platform delivers an event. The event stays in its queue if it is delivered `again`.
    Deliver {
        /// The event.
        event: Event,
        /// Whether the event is delivered twice.
        again: bool,
    },
    /// A platform loses an event.
    Drop(Event),
    /// A copy makes the next step.
    Act {
        /// The index of the copy.
        actor: usize,
        /// Whether the copy arrives, and the answer is lost.
        answer_lost: bool,
    },
    /// A copy crashes.
    Crash(usize),
    /// A sweep looks at the fan-in.
    Sweep,
}

impl Chunks {
    /// A check with these bounds.
    pub fn new(bounds: Bounds) -> Self {
        let bounds = if bounds.total == 0 { bounds.all_of_these() } else { bounds };
        Chunks { bounds, mutation: None }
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
        if let Some(mutation) = self.mutation {
            what += &format!(", mutation {mutation:?}");
        }
        let name = format!("two of {BRANCHES} in one event");
        check::explore(self, name, what, until, &SAFE, |state, action| match action {
            Action::Act { actor, answer_lost } => {
                let lost = if answer_lost { ", and the answer is lost" } else { "" };
                format!("{:?}{lost}", state.actors[actor])
            }
            Action::Crash(actor) => format!("Crash of {:?}", state.actors[actor]),
            action => format!("{action:?}"),
        })
    }

    fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    /// Makes a step of a copy, and returns the next one.
    fn act(&self, state: &mut State, Actor { event, step }: Actor) -> Option<Step> {
        match step {
            Step::Arrive(branches) => {
                let tested = match self.has(Mutation::ConditionOnTheFirst) {
                    true => 1 << branches.trailing_zeros(),
                    false => branches,
                };
                if state.arrived() & tested != 0 {
                    return Some(Step::Read { branches, is_full: state.is_full() });
                }
                state.together |= branches.count_ones() > 1;
                state.apart |= branches != event.branches;
                for branch in branches_of(branches) {
                    state.replaced |= state.slots[branch].replace(event.number).is_some();
                    state.filled += 1;
                }
                state.is_full().then_some(Step::Fire(1))
            }
            Step::Read { branches, is_full } => {
                let open = branches & !state.arrived();
                if open != 0 {
                    return Some(Step::Arrive(open));
                }
                let own = |branch: &usize| state.slots[*branch] == Some(event.number);
                let own = branches_of(event.branches).filter(own).count() as u8;
                let times = if self.has(Mutation::OnceForEachBranch) { own } else { own.min(1) };
                (is_full && times > 0).then_some(Step::Fire(times))
            }
            Step::Fire(times) => {
                state.fired += 1;
                (times > 1).then(|| Step::Fire(times - 1))
            }
        }
    }
}

/// The branches whose bits are set.
fn branches_of(bits: u8) -> impl Iterator<Item = usize> {
    (0..BRANCHES).filter(move |branch| bits & (1 << branch) != 0)
}

impl State {
    fn send(&mut self, branches: u8) {
        self.events.push(Event { number: self.next, branches });
        self.next += 1;
    }

    /// A sweep sends again what must be lost: calls, or what follows them.
    fn sweep(&mut self) {
        for branch in branches_of(!self.arrived()) {
            self.send(1 << branch);
        }
        self.fired += u8::from(self.is_full());
    }

    /// The branches that have arrived, one bit each.
    fn arrived(&self) -> u8 {
        let there = |(branch, slot): (usize, &Option<u8>)| u8::from(slot.is_some()) << branch;
        self.slots.iter().enumerate().map(there).sum()
    }

    /// Whether the row has counted as many arrivals as it has slots.
    fn is_full(&self) -> bool {
        usize::from(self.filled) >= BRANCHES
    }

    fn is_quiet(&self) -> bool {
        self.events.is_empty() && self.actors.is_empty()
    }

    fn unqueue(&mut self, event: Event) {
        let at = self.events.iter().position(|other| *other == event);
        self.events.remove(at.expect("only what is queued is delivered or lost"));
    }
}

impl Model for Chunks {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state = State { left: self.bounds, ..State::default() };
        FIRST.into_iter().for_each(|branches| state.send(branches));
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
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
            actions.push(Action::Act { actor: index, answer_lost: false });
            if state.left.unknowns > 0 && matches!(actor.step, Step::Arrive(_)) {
                actions.push(Action::Act { actor: index, answer_lost: true });
            }
            if state.left.crashes > 0 {
                actions.push(Action::Crash(index));
            }
        }
        if state.fired == 0 && (state.is_quiet() && !state.swept || state.left.sweeps > 0) {
            actions.push(Action::Sweep);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Deliver { event, again } => {
                match again {
                    true => state.left.spend(|left| &mut left.duplicates),
                    false => state.unqueue(event),
                }
                branches_of(event.branches).for_each(|branch| state.begun[branch] += 1);
                state.actors.push(Actor { event, step: Step::Arrive(event.branches) });
            }
            Action::Drop(event) => {
                state.left.spend(|left| &mut left.drops);
                state.unqueue(event);
            }
            Action::Act { actor, answer_lost } => {
                let actor = state.actors.remove(actor);
                let mut step = self.act(&mut state, actor);
                if answer_lost {
                    state.left.spend(|left| &mut left.unknowns);
                    step = Some(actor.step);
                }
                state.actors.extend(step.map(|step| Actor { step, ..actor }));
            }
            Action::Crash(actor) => {
                state.left.spend(|left| &mut left.crashes);
                let actor = state.actors.remove(actor);
                state.events.push(actor.event);
            }
            Action::Sweep => {
                if !state.is_quiet() || state.swept {
                    state.left.spend(|left| &mut left.sweeps);
                }
                state.sweep();
            }
        }
        state.swept = action == Action::Sweep && last.is_quiet();
        state.events.sort_unstable();
        state.actors.sort_unstable();
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONCE, |_, state: &State| {
                !state.replaced && u32::from(state.filled) == state.arrived().count_ones()
            }),
            Property::always(WHEN_FULL, |_, state: &State| {
                state.fired == 0 || state.slots.iter().all(Option::is_some)
            }),
            Property::always(ENDS, |_, state: &State| state.fired > 0 || !state.is_quiet() || !state.swept),
            Property::always(EXECUTIONS, |model: &Chunks, state: &State| {
                let wrong = model.bounds.total - state.left.total;
                state.begun.iter().chain([&state.fired]).all(|begun| *begun <= 1 + wrong)
            }),
            Property::sometimes(TOGETHER, |_, state: &State| state.together && state.fired > 0),
            Property::sometimes(APART, |_, state: &State| state.apart && state.fired > 0),
        ]
    }
}
