//! Models whose actors follow scripts. Each step of a script is one operation of a table. An actor may pause for any
//! time, and one that crashes starts again.

use std::{fmt::Debug, hash::Hash};

use stateright::{Model, Property};

use crate::check::{self, Report};

/// A protocol as scripts.
pub trait Scripts: Debug + Sized + Send + Sync + 'static {
    /// The rows.
    type Store: Clone + Debug + Default + Eq + Hash + Send + Sync;
    /// The next step of an actor, with what the actor remembers.
    type Step: Copy + Debug + Eq + Hash + Send + Sync;

    /// What is modelled.
    const NAME: &str;
    /// The properties that must always hold.
    const SAFE: &[&str];

    /// The first step of each actor.
    fn actors(&self) -> Vec<Self::Step>;

    /// Takes a step.
    fn step(&self, store: &mut Self::Store, step: Self::Step) -> Then<Self::Step>;

    /// The properties.
    fn properties() -> Vec<Property<Scripted<Self>>>;

    /// Visits every state with this many crashes.
    fn check(self, crashes: u8) -> Report {
        Scripted { scripts: self, crashes }.explore(None)
    }

    /// Looks for a violation of `property`, and stops at the first one.
    fn hunt(self, crashes: u8, property: &'static str) -> Report {
        Scripted { scripts: self, crashes }.explore(Some(property))
    }
}

/// What follows a step.
#[derive(Debug)]
pub enum Then<S> {
    /// Another step.
    Next(S),
    /// Nothing: the actor has ended.
    Done,
    /// The step cannot be taken yet.
    Blocked,
}

/// The model of some [`Scripts`].
#[derive(Debug)]
pub struct Scripted<P> {
    pub(crate) scripts: P,
    crashes: u8,
}

/// The rows, and the next step of each actor that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State<Store, Step> {
    pub(crate) store: Store,
    actors: Vec<Option<Step>>,
    crashes: u8,
}

/// What happens to an actor at a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action<Step> {
    /// It takes the step.
    Take(usize, Step),
    /// It starts again.
    Crash(usize),
}

impl<P: Scripts> Scripted<P> {
    /// Whether no actor can take a step.
    pub(crate) fn is_quiet(&self, state: &State<P::Store, P::Step>) -> bool {
        let is_blocked =
            |step: &P::Step| matches!(self.scripts.step(&mut state.store.clone(), *step), Then::Blocked);
        state.actors.iter().flatten().all(is_blocked)
    }

    fn explore(self, until: Option<&'static str>) -> Report {
        let what = format!("{} crashes, {:?}", self.crashes, self.scripts);
        check::explore(self, P::NAME.to_owned(), what, until, P::SAFE, |_, action| format!("{action:?}"))
    }
}

impl<P: Scripts> Model for Scripted<P> {
    type State = State<P::Store, P::Step>;
    type Action = Action<P::Step>;

    fn init_states(&self) -> Vec<Self::State> {
        let actors = self.scripts.actors().into_iter().map(Some).collect();
        vec![State { store: P::Store::default(), actors, crashes: self.crashes }]
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        for (actor, (step, first)) in state.actors.iter().zip(self.scripts.actors()).enumerate() {
            actions.extend(step.map(|step| Action::Take(actor, step)));
            if state.crashes > 0 && step.is_some_and(|step| step != first) {
                actions.push(Action::Crash(actor));
            }
        }
    }

    fn next_state(&self, last: &Self::State, action: Self::Action) -> Option<Self::State> {
        let mut state = last.clone();
        match action {
            Action::Take(actor, step) => match self.scripts.step(&mut state.store, step) {
                Then::Next(next) => state.actors[actor] = Some(next),
                Then::Done => state.actors[actor] = None,
                Then::Blocked => return None,
            },
            Action::Crash(actor) => {
                state.actors[actor] = Some(self.scripts.actors()[actor]);
                state.crashes -= 1;
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        P::properties()
    }
}
