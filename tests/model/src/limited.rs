//! A fan-out with a limit on the branches that are under way at once: how
//! `jointlambda-runtime/src/{dispatch,join,walk}.rs` start branches.
//!
//! Two of four branches begin at once. The step of an arrival also numbers it, and number `n` starts branch
//! `n + 1`. If the answer to a copy is lost, the copy arrives again, and so does the next delivery of its
//! event. If the table keeps numbers, each of them gets the original number of the arrival. All branches
//! arrive in one row. What follows the fan-in does not matter here.

use stateright::{Model, Property};

use crate::{
    bounds::Bounds,
    check::{self, Report},
};

/// The number of branches.
const BRANCHES: usize = 4;
/// How many may be under way at once.
const AT_ONCE: u8 = 2;

/// No more than two branches are under way.
pub const AT_MOST: &str = "a limit is kept";
/// Every branch is started, and arrives.
pub const ENDS: &str = "each branch is started";
/// A branch begins once, and once more for each fault.
pub const EXECUTIONS: &str = "branches begin once";
/// The properties that must hold in every state.
const SAFE: [&str; 3] = [AT_MOST, ENDS, EXECUTIONS];

/// All branches have arrived.
pub const FULL: &str = "all branches arrived";
/// A sweep started a branch that an arrival should have started.
pub const FOUND: &str = "a sweep started a branch first";

/// The settings of a check: faults, options, and a mutation.
#[derive(Clone, Debug)]
pub struct Limited {
    /// How many faults may happen: crashes, duplicates, drops, lost answers, and sweeps beside live copies.
    pub bounds: Bounds,
    /// Whether the table keeps the number of an arrival. Otherwise a repeated arrival starts nothing.
    pub keeps_numbers: bool,
    /// Whether there are sweeps.
    pub sweeper: bool,
    /// The mutation: one mistake in the protocol.
    pub mutation: Option<Mutation>,
}

/// A mutation: one mistake with limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// The number of an arrival is the number of arrived branches at a later read.
    NumberReadLater,
    /// A sweep treats branches as lost that were not started.
    UnstartedAreLost,
    /// A repeated arrival gets a new number.
    RepeatedStartsAnother,
    /// A process starts the next branch before its own has arrived.
    GoesOnUncounted,
}

/// The state of the whole system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    /// The branches that have arrived, in the order of their numbers.
    arrived: Vec<u8>,
    /// The branches that were invoked, one bit each.
    started: u8,
    /// The branches whose calls are queued.
    events: Vec<u8>,
    actors: Vec<Actor>,
    left: Bounds,
    /// Whether a sweep was the last to act, when nothing else was left to do.
    swept: bool,
    found: bool,
    begun: [u8; BRANCHES],
    /// How many repeated arrivals were counted again.
    recounted: u8,
}

/// A copy of the call of a branch, and its next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Actor {
    branch: u8,
    step: Step,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
enum Step {
    Arrive,
    /// Read how many branches have arrived. This is a mistake.
    Count,
    /// Start a branch.
    Start(u8),
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// The platform delivers the call of a branch. The call stays in its queue if it is delivered `again`.
    Deliver {
        /// The branch.
        branch: u8,
        /// Whether the call is delivered twice.
        again: bool,
    },
    /// A platform loses the call of a branch.
    Drop(u8),
    /// A copy makes the next step.
    Act {
        /// The index of the copy.
        actor: usize,
        /// Whether the copy arrives, and the answer is lost.
        answer_lost: bool,
    },
    /// A copy crashes.
    Crash(usize),
    /// A sweep looks at the fan-out.
    Sweep,
}

impl Limited {
    /// A check with a table that keeps numbers.
    pub fn new(bounds: Bounds) -> Self {
        let bounds = if bounds.total == 0 { bounds.all_of_these() } else { bounds };
        Limited { bounds, keeps_numbers: true, sweeper: true, mutation: None }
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
        if !self.keeps_numbers {
            what += ", numbers not kept";
        }
        if !self.sweeper {
            what += ", no sweeper";
        }
        if let Some(mutation) = self.mutation {
            what += &format!(", mutation {mutation:?}");
        }
        let name = format!("at most {AT_ONCE} of {BRANCHES}");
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
    fn act(&self, state: &mut State, Actor { branch, step }: Actor) -> Option<Step> {
        match step {
            Step::Arrive => {
                let kept = state.arrived.iter().position(|other| *other == branch);
                if self.has(Mutation::GoesOnUncounted)
                    && let Some(Step::Start(other)) = next(state.arrived.len() as u8 + 1)
                    && state.started & (1 << other) == 0
                {
                    state.start(other);
                    return Some(Step::Arrive);
                }
                match kept {
                    None => state.arrived.push(branch),
                    Some(_) if self.has(Mutation::RepeatedStartsAnother) => state.recounted += 1,
                    Some(at) if self.keeps_numbers => return next(at as u8 + 1),
                    Some(_) => return None,
                }
                match self.has(Mutation::NumberReadLater) {
                    true => Some(Step::Count),
                    false => next(state.arrived.len() as u8 + state.recounted),
                }
            }
            Step::Count => next(state.arrived.len() as u8),
            Step::Start(branch) => {
                state.start(branch);
                None
            }
        }
    }

    /// A sweep sends again what must be lost: the branches that should be started by now, and have not
    /// arrived.
    fn sweep(&self, state: &mut State) {
        let all = self.has(Mutation::UnstartedAreLost);
        let started = if all { BRANCHES as u8 } else { AT_ONCE + state.arrived.len() as u8 };
        for branch in 0..started.min(BRANCHES as u8) {
            if !state.arrived.contains(&branch) {
                state.found |= state.started & (1 << branch) == 0;
                state.start(branch);
            }
        }
    }
}

/// The step that follows the arrival with this number, from 1.
fn next(number: u8) -> Option<Step> {
    let branch = AT_ONCE + number - 1;
    (usize::from(branch) < BRANCHES).then_some(Step::Start(branch))
}

impl State {
    fn start(&mut self, branch: u8) {
        self.started |= 1 << branch;
        self.events.push(branch);
    }

    fn is_quiet(&self) -> bool {
        self.events.is_empty() && self.actors.is_empty()
    }

    fn is_full(&self) -> bool {
        self.arrived.len() == BRANCHES
    }

    fn unqueue(&mut self, branch: u8) {
        let at = self.events.iter().position(|other| *other == branch);
        self.events.remove(at.expect("only what is queued is delivered or lost"));
    }
}

impl Model for Limited {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state = State { left: self.bounds, ..State::default() };
        (0..AT_ONCE).for_each(|branch| state.start(branch));
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (index, &branch) in state.events.iter().enumerate() {
            if index > 0 && state.events[index - 1] == branch {
                continue;
            }
            actions.push(Action::Deliver { branch, again: false });
            if state.left.duplicates > 0 {
                actions.push(Action::Deliver { branch, again: true });
            }
            if state.left.drops > 0 {
                actions.push(Action::Drop(branch));
            }
        }
        for (index, actor) in state.actors.iter().enumerate() {
            actions.push(Action::Act { actor: index, answer_lost: false });
            if state.left.unknowns > 0 && actor.step == Step::Arrive {
                actions.push(Action::Act { actor: index, answer_lost: true });
            }
            if state.left.crashes > 0 {
                actions.push(Action::Crash(index));
            }
        }
        if self.sweeper && !state.is_full() && (state.is_quiet() && !state.swept || state.left.sweeps > 0) {
            actions.push(Action::Sweep);
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Deliver { branch, again } => {
                match again {
                    true => state.left.spend(|left| &mut left.duplicates),
                    false => state.unqueue(branch),
                }
                state.begun[usize::from(branch)] += 1;
                state.actors.push(Actor { branch, step: Step::Arrive });
            }
            Action::Drop(branch) => {
                state.left.spend(|left| &mut left.drops);
                state.unqueue(branch);
            }
            Action::Act { actor, answer_lost } => {
                let actor = state.actors.remove(actor);
                let mut step = self.act(&mut state, actor);
                if answer_lost {
                    state.left.spend(|left| &mut left.unknowns);
                    step = Some(Step::Arrive);
                }
                state.actors.extend(step.map(|step| Actor { step, ..actor }));
            }
            Action::Crash(actor) => {
                state.left.spend(|left| &mut left.crashes);
                let actor = state.actors.remove(actor);
                state.events.push(actor.branch);
            }
            Action::Sweep => {
                if !state.is_quiet() || state.swept {
                    state.left.spend(|left| &mut left.sweeps);
                }
                self.sweep(&mut state);
            }
        }
        state.swept = action == Action::Sweep && last.is_quiet();
        state.events.sort_unstable();
        state.actors.sort_unstable();
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(AT_MOST, |_, state: &State| {
                let open = (0..BRANCHES as u8)
                    .filter(|branch| state.started & (1 << branch) != 0 && !state.arrived.contains(branch));
                open.count() <= usize::from(AT_ONCE)
            }),
            Property::always(ENDS, |model: &Limited, state: &State| {
                state.is_full() || !state.is_quiet() || model.sweeper && !state.swept
            }),
            Property::always(EXECUTIONS, |model: &Limited, state: &State| {
                let wrong = model.bounds.total - state.left.total;
                state.begun.iter().all(|begun| *begun <= 1 + wrong)
            }),
            Property::sometimes(FULL, |_, state: &State| state.is_full()),
            Property::sometimes(FOUND, |_, state: &State| state.found),
        ]
    }
}
