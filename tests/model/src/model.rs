//! The protocol as a transition system: the possible actions in a state, and their results.

use stateright::{Model, Property};

use crate::{
    bounds::{Bounds, Clock, Outage},
    mutation::Mutation,
    platform::Act,
    properties,
    shapes::{Cloud, NodeIndex, Shape},
    state::{Event, State},
};

/// The clouds of every shape.
pub(crate) const CLOUDS: Cloud = 2;

/// The settings of a check: a shape, faults, and a mutation.
#[derive(Clone, Debug)]
pub struct Protocol {
    /// The workflow.
    pub shape: &'static Shape,
    /// How many faults may happen.
    pub bounds: Bounds,
    /// How often a platform delivers an event before it gives up.
    pub attempts: u8,
    /// Which clouds an outage affects, and for how long.
    pub outage: Outage,
    /// Whether there are sweeps.
    pub sweeper: bool,
    /// The times, if the check is about time.
    pub clock: Option<Clock>,
    /// The mutation: one mistake in the protocol.
    pub mutation: Option<Mutation>,
    /// Whether executions are counted.
    pub counted: bool,
    /// The call that always fails until its run is redriven, by its node and branch.
    pub broken: Option<(NodeIndex, u8)>,
    /// Whether to make steps at once if their order cannot matter.
    pub reduced: bool,
    /// Whether a process may also run the next call. All functions count as compatible.
    pub fused: bool,
}

impl Protocol {
    /// The protocol on `shape`, with two deliveries of each event, and with sweeps.
    pub fn new(shape: &'static Shape, bounds: Bounds) -> Self {
        Protocol {
            shape,
            bounds: if bounds.total == 0 { bounds.all_of_these() } else { bounds },
            attempts: 2,
            outage: Outage::Passing,
            sweeper: true,
            clock: None,
            mutation: None,
            counted: false,
            broken: None,
            reduced: true,
            fused: false,
        }
    }

    pub(crate) fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    /// Whether nothing is under way that could still change a row, so that only a sweep or another fault can
    /// follow.
    pub(crate) fn is_quiet(&self, state: &State) -> bool {
        let coming_back = state.down != 0 && self.outage == Outage::Passing || state.tables_down != 0;
        state.started
            && !coming_back
            && state.actors.is_empty()
            && state.events.iter().all(|event| state.is_down(event.cloud))
    }

    pub(crate) fn sweeps(&self) -> bool {
        self.sweeper && !self.has(Mutation::NoSweeper)
    }

    pub(crate) fn is_overdue(&self, state: &State) -> bool {
        self.clock.is_some_and(|clock| state.now >= clock.deadline)
    }
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// A client starts the run, or starts it again.
    Start,
    /// The platform delivers an event. The event stays in its queue if it is delivered `again`.
    Deliver {
        /// The event.
        event: Event,
        /// Whether the event is delivered twice.
        again: bool,
    },
    /// A platform loses an event.
    Drop(Event),
    /// An event is past its run's deadline, and is dropped unread.
    Discard(Event),
    /// An actor makes a step.
    Act(usize, Act),
    /// An actor crashes.
    Crash(usize),
    /// The functions of a cloud go down.
    Down(Cloud),
    /// The functions of a cloud come back.
    Up(Cloud),
    /// The table of a cloud goes down.
    TableDown(Cloud),
    /// The table of a cloud comes back.
    TableUp(Cloud),
    /// A sweep begins.
    Sweep {
        /// Whether the run is past its deadline.
        overdue: bool,
    },
    /// A client calls `cancel` for a run that has not ended.
    Cancel,
    /// A client calls `redrive` for a run that has failed, or that was redriven and has not ended.
    Redrive,
    /// Time passes.
    Tick,
    /// All rows of the run expire.
    ExpireAll,
    /// One row expires.
    Expire(crate::data::Key),
}

/// A state that is being changed.
pub(crate) struct Step<'a> {
    pub(crate) model: &'a Protocol,
    pub(crate) state: &'a mut State,
}

impl Model for Protocol {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State { left: self.bounds, ..State::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if let Some(action) = self.at_once(state) {
            return actions.push(action);
        }
        self.events(state, actions);
        self.acts(state, actions);
        self.world(state, actions);
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        Step { model: self, state: &mut state }.take(action);
        state.settle();
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::all()
    }
}
