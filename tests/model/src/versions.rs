//! Runs of two deployments in one table: what `jointlambda-runtime/src/{sweep,entrypoint}.rs` do with data of
//! another version.
//!
//! A run is one call. The run index gives each sweep only the first due run. This stands for the limit of a
//! real sweep. Runs with even numbers belong to deployment 0, the others to deployment 1. Neither deployment
//! can read the other's rows. An event may reach a function of the other deployment, as happens if code is
//! replaced in place.

use stateright::{Model, Property};

use crate::check::{self, Report};

/// The maximum number of runs in a check.
const RUNS: usize = 3;
/// How often a platform delivers an event before it gives up.
const ATTEMPTS: u8 = 2;

/// Only a run's own deployment decides its outcome.
pub const OWN_OUTCOME: &str = "a run is decided by its version";
/// Every run ends, unless its deployment no longer exists.
pub const ENDS: &str = "no version blocks another";
/// The properties that must hold in every state.
const SAFE: [&str; 2] = [OWN_OUTCOME, ENDS];

/// A function got an event of the other deployment.
pub const MISLED: &str = "an event came to another version";
/// A sweep invoked a call again.
pub const SENT_AGAIN: &str = "a sweep sent a lost event again";
/// All runs have ended.
pub const ALL_ENDED: &str = "runs of both versions ended";

/// The settings of a check: the number of runs, and a mutation.
#[derive(Clone, Debug)]
pub struct Versions {
    /// The number of runs.
    pub runs: u8,
    /// Whether deployment 0 no longer exists: it has neither functions nor sweeps.
    pub gone: bool,
    /// How many events may be lost.
    pub drops: u8,
    /// How many events may reach the other deployment.
    pub misled: u8,
    /// The mutation: one mistake in the protocol.
    pub mutation: Option<Mutation>,
}

/// A mutation: one mistake with data of another version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// A sweep fails a run whose row it cannot read.
    SweepFailsTheForeign,
    /// A sweep that finds such a run leaves it in its place in the index, and does nothing else.
    ForeignRunsBlockTheIndex,
    /// A sweep moves the next look at such a run, so that the run's own deployment never finds it due.
    SweepPostponesTheForeign,
    /// If an event of another deployment is given up, its run fails.
    RefusedEventsFailTheRun,
}

/// The state of the whole system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    /// The runs in the order in which they are due.
    index: Vec<u8>,
    runs: [Run; RUNS],
    drops: u8,
    misled: u8,
    /// The number of sweeps since anything else happened. The deployments take turns.
    swept: u8,
    foreign: bool,
    sent_again: bool,
}

/// A run and its event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Run {
    ended: bool,
    event: Option<Event>,
}

/// An event: how often it was delivered, and whether it goes to the other deployment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Event {
    attempts: u8,
    misled: bool,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// The platform delivers the event of a run.
    Deliver(u8),
    /// The event of a run goes to the other deployment from now on.
    Mislead(u8),
    /// The event of a run is lost.
    Drop(u8),
    /// A deployment sweeps.
    Sweep(u8),
}

impl Versions {
    /// A check with this many runs.
    pub fn new(runs: u8) -> Self {
        Versions { runs, gone: false, drops: 2, misled: 1, mutation: None }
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
        let gone = if self.gone { ", deployment 0 gone" } else { "" };
        let mut what = format!("{} drops, {} events misled{gone}", self.drops, self.misled);
        if let Some(mutation) = self.mutation {
            what += &format!(", mutation {mutation:?}");
        }
        let name = format!("versions, {} runs", self.runs);
        check::explore(self, name, what, until, &SAFE, |_, action| format!("{action:?}"))
    }

    fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    fn is_there(&self, deployment: u8) -> bool {
        !self.gone || deployment != 0
    }

    fn deliver(&self, state: &mut State, run: u8) {
        let row = &mut state.runs[usize::from(run)];
        let Some(mut event) = row.event.take() else { return };
        if !event.misled {
            row.ended = true;
            return;
        }
        // The function refuses the event, and the platform delivers it again until it gives up. This decides
        // nothing, because it says nothing about the call.
        event.attempts += 1;
        if event.attempts < ATTEMPTS {
            row.event = Some(event);
        } else if self.has(Mutation::RefusedEventsFailTheRun) {
            state.foreign |= !row.ended;
            row.ended = true;
        }
    }

    /// A sweep reads only its own deployment's part of the index. It skips runs that it cannot read there.
    fn sweep(&self, state: &mut State, deployment: u8) {
        let whole = matches!(
            self.mutation,
            Some(
                Mutation::SweepFailsTheForeign
                    | Mutation::ForeignRunsBlockTheIndex
                    | Mutation::SweepPostponesTheForeign
            )
        );
        let open = |run: &u8| !state.runs[usize::from(*run)].ended;
        let due = state.index.iter().copied().filter(open).find(|run| whole || run % 2 == deployment);
        let Some(run) = due else { return };
        let row = &mut state.runs[usize::from(run)];
        if run % 2 == deployment {
            if row.event.is_none() {
                row.event = Some(Event::default());
                state.sent_again = true;
            }
        } else if self.has(Mutation::ForeignRunsBlockTheIndex) {
            return;
        } else if self.has(Mutation::SweepFailsTheForeign) {
            state.foreign = true;
            row.ended = true;
        }
        state.index.retain(|other| *other != run);
        state.index.push(run);
    }

    fn is_quiet(&self, state: &State) -> bool {
        state.runs.iter().all(|run| run.event.is_none())
    }

    /// Whether a run of an existing deployment is still open, although each deployment has swept once for
    /// each run since anything else happened.
    fn is_blocked(&self, state: &State) -> bool {
        let open = (0..self.runs).any(|run| !state.runs[usize::from(run)].ended && self.is_there(run % 2));
        open && self.is_quiet(state) && state.swept >= 2 * self.runs
    }
}

impl Model for Versions {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut runs = [Run::default(); RUNS];
        for (run, row) in (0..self.runs).zip(&mut runs) {
            row.event = self.is_there(run % 2).then_some(Event::default());
        }
        let index = (0..self.runs).collect();
        vec![State { index, runs, drops: self.drops, misled: self.misled, ..State::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for run in 0..self.runs {
            if let Some(event) = state.runs[usize::from(run)].event {
                actions.push(Action::Deliver(run));
                if state.drops > 0 {
                    actions.push(Action::Drop(run));
                }
                if state.misled > 0 && !event.misled {
                    actions.push(Action::Mislead(run));
                }
            }
        }
        // The deployments sweep in turns, because each has its own timer.
        if self.is_quiet(state) && state.swept < 2 * self.runs {
            actions.push(Action::Sweep(state.swept % 2));
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Deliver(run) => self.deliver(&mut state, run),
            Action::Mislead(run) => {
                state.misled -= 1;
                state.runs[usize::from(run)].event = Some(Event { attempts: 0, misled: true });
            }
            Action::Drop(run) => {
                state.drops -= 1;
                state.runs[usize::from(run)].event = None;
            }
            Action::Sweep(deployment) if self.is_there(deployment) => self.sweep(&mut state, deployment),
            Action::Sweep(_) => {}
        }
        state.swept = if matches!(action, Action::Sweep(_)) { last.swept + 1 } else { 0 };
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(OWN_OUTCOME, |_, state: &State| !state.foreign),
            Property::always(ENDS, |model: &Versions, state: &State| !model.is_blocked(state)),
            Property::sometimes(MISLED, |_, state: &State| {
                state.runs.iter().any(|run| run.event.is_some_and(|event| event.attempts > 0))
            }),
            Property::sometimes(SENT_AGAIN, |_, state: &State| state.sent_again),
            Property::sometimes(ALL_ENDED, |model: &Versions, state: &State| {
                state.runs[..usize::from(model.runs)].iter().all(|run| run.ended)
            }),
        ]
    }
}
