//! A wait for an answer or a time: what `jointlambda-runtime/src/{wake,walk,sweep,client}.rs` do to the gate
//! row of a wait, and to the run index.
//!
//! A run is `f`, a wait with one slot, and `g`, which ends the run. Up to two clients answer, each with its
//! own value. The next look at the wait, or at the run, is due either soon, or at the wait's time. Looks that
//! are due soon happen when nothing else is under way. A sweep beside live copies looks at everything, as if
//! the home table's clock had sent it too early.
//!
//! A sweep that finds a run waiting moves the run's next look to a later time, and then reads again what may
//! have changed. It does the same with the wait. In this model it does not crash between the two. If it did,
//! and what follows the wait were lost as well, the run would stand still until that later look. A client
//! does not crash either after a sweep has overwritten its announcement.
//!
//! A run that was cancelled or has failed may be redriven. Then another run continues it, with its own rows,
//! while clients, sweeps and copies of the first run are still active. A run may fail at any moment, for any
//! reason. If several clients redrive it at once, the late ones leave the new run alone.
//!
//! All events of `f` count as one. So in this model no copy finds the outcome of another event.

mod redrive;
mod state;
mod steps;

use stateright::{Model, Property};

use self::state::{End, Flaw, Join, Run, Slot, Step, When, Who};
pub use self::state::{Event, Next, Of, State};
use crate::{
    bounds::Bounds,
    check::{self, Report},
};

/// Everything that follows a wait gets the same outcome of it.
pub const ONE_OUTCOME: &str = "a wait has one outcome";
/// The function after a wait begins only when the outcome of the wait is committed.
pub const COMMIT_FIRST: &str = "a wake is committed first";
/// A run continues within minutes after its wait is answered or its time has come.
pub const ENDS: &str = "a wait that is over is noticed";
/// Without an answer, the run continues at the wait's time, and not earlier.
pub const NOT_EARLY: &str = "no wait ends early";
/// An accepted answer is the outcome, unless the run is cancelled.
pub const TAKEN: &str = "an answer that was taken counts";
/// The function after a wait begins once, and once more for each fault and each redrive.
pub const EXECUTIONS: &str = "wakes are bounded";
/// The gate row leaves the run index when the run has ended and the time has come.
pub const LEAVES: &str = "a wait leaves the run index";
/// A sweep looks at a wait early only if a client has begun to answer.
pub const RESTS: &str = "a wait costs nothing";
/// Only code of a run's own version continues from its wait.
pub const OWN_CODE: &str = "a wait goes on by its version";
/// A client that answers is not told that the run has ended while another run continues it.
pub const LEADS_ON: &str = "a ticket leads to the run that goes on";
/// The properties that must hold in every state.
const SAFE: [&str; 10] =
    [ONE_OUTCOME, COMMIT_FIRST, ENDS, NOT_EARLY, TAKEN, EXECUTIONS, LEAVES, RESTS, OWN_CODE, LEADS_ON];

/// An answer came before the wait.
pub const ANSWERED_FIRST: &str = "an answer came before its wait";
/// A run continued with an answer.
pub const ANSWERED: &str = "a run went on with an answer";
/// A run continued without an answer.
pub const TIMED_OUT: &str = "a run went on without an answer";
/// A waiting run was cancelled.
pub const CANCELLED: &str = "a wait was cancelled";
/// A redriven run continued with an answer that had come to the first run.
pub const BROUGHT: &str = "an answer outlived its run";
/// A redriven run got an answer through a ticket of the first run, and continued with it.
pub const ANSWERED_AGAIN: &str = "a ticket outlived its run";

/// The settings of a check: faults, clients, and a mutation.
#[derive(Clone, Debug)]
pub struct Waits {
    /// How many faults may happen: crashes, duplicates, drops, and sweeps beside live copies. Also whether a
    /// client cancels and redrives the run.
    pub bounds: Bounds,
    /// How many clients answer. At most two.
    pub clients: u8,
    /// Whether the second client has another version, whose code does not fit.
    pub foreign: bool,
    /// The mutation: one mistake in the protocol.
    pub mutation: Option<Mutation>,
}

/// A mutation: one mistake with waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// A client that answers before the wait trusts the run to continue, and the run trusts the client.
    /// Neither checks.
    EachTrustsTheOther,
    /// A client that found no wait answers without a check, although there may be a wait by then.
    AnswersUnasked,
    /// A client that finds a wait answers first, and schedules a sweep only afterwards.
    AnnouncedAfterwards,
    /// The timeout has its own slot.
    TimerInASlotOfItsOwn,
    /// The function after the wait is invoked before the commit.
    WakeBeforeCommit,
    /// The answer that ends a wait also takes it out of the run index.
    AnswersLeaveTheIndex,
    /// A wait is due from the start.
    CreatedAsDue,
    /// The wait leaves the run index before the next look at the run is scheduled.
    OutBeforeTheNextLook,
    /// A client of another version continues the run with its own code.
    ForeignCode,
    /// The latest time of all tables counts.
    LatestCounts,
    /// A client or a sweep invokes the next function although another one has committed it.
    SecondWakesToo,
    /// A sweep that comes too early moves the next look to the wait's time, even if an answer is announced.
    PutBack,
    /// A walk that finds only the wait moves the run's next look, and does not check whether something has
    /// happened in the meantime.
    PutOffBlindly,
    /// Waits of runs that have ended stay in the run index.
    EndedAreLeft,
    /// A client answers the run that made its ticket, even if another run continues it.
    LinkNotFollowed,
    /// A client that answered before the wait does not check whether the run was redriven in the meantime.
    FoundOnce,
    /// A wait of a redriven run does not take over an answer that came to the first run before its wait.
    EarlyAnswersAreLeft,
    /// Decisions of the first run's copies and sweeps arrive in the row of the new run.
    OldCopiesArrive,
    /// A redrive does not close the open parts of the first run.
    RedrivenUnclosed,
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
    /// A function crashes after it has begun `g`.
    Die(Event),
    /// A platform loses an event.
    Drop(Event),
    /// A client begins to answer.
    Answer(u8),
    /// A client begins to cancel the run.
    Cancel,
    /// The run fails.
    Fail,
    /// A client begins to redrive it.
    Redrive,
    /// The time for which the run waits has come.
    Tick,
    /// A sweep begins to look at a run and at its wait.
    Sweep(Of),
    /// An actor makes its next step.
    Act(usize),
    /// An actor crashes.
    Crash(usize),
}

impl Waits {
    /// A check with two clients of the run's own version.
    pub fn new(bounds: Bounds) -> Self {
        let bounds = if bounds.total == 0 { bounds.all_of_these() } else { bounds };
        Waits { bounds, clients: 2, foreign: false, mutation: None }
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
        if self.foreign {
            what += ", a client of another version";
        }
        if let Some(mutation) = self.mutation {
            what += &format!(", mutation {mutation:?}");
        }
        check::explore(self, "wait".to_owned(), what, until, &SAFE, |state, action| match action {
            Action::Act(actor) => format!("{:?}", state.actors[actor]),
            Action::Crash(actor) => format!("Crash of {:?}", state.actors[actor].who),
            action => format!("{action:?}"),
        })
    }

    fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    /// Whether a run is stalled although a sweep should have found it by now.
    fn is_stuck(&self, state: &State) -> bool {
        let run = state.run(state.latest());
        let waits = run.body && !run.is_due() && !state.reached;
        run.end.is_none() && state.is_at_rest(run) && !waits
    }
}

impl Model for Waits {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let first = Run { is_there: true, ..Run::default() };
        let (runs, events) = ([first, Run::default()], vec![Event::F(Of::First)]);
        vec![State { runs, left: self.bounds, events, ..State::default() }]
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
            if state.left.crashes > 0 && matches!(event, Event::G(..)) {
                actions.push(Action::Die(event));
            }
            if state.left.drops > 0 {
                actions.push(Action::Drop(event));
            }
        }
        for (index, actor) in state.actors.iter().enumerate() {
            actions.push(Action::Act(index));
            let reads_again = matches!(actor.step, Step::ReadAgain | Step::ReadWaitAgain);
            let is_overwritten = state.run(actor.of).unannounced && matches!(actor.who, Who::Client(_));
            if state.left.crashes > 0 && !reads_again && !is_overwritten {
                actions.push(Action::Crash(index));
            }
        }
        if state.run(state.latest()).end.is_none() {
            // Clients of one version are equivalent, so they begin in order.
            let first = state.clients.trailing_ones() as u8;
            let next = if self.foreign { 0..self.clients } else { first..self.clients.min(first + 1) };
            actions.extend(next.filter(|value| state.clients & (1 << value) == 0).map(Action::Answer));
            if state.left.cancels > 0 {
                actions.push(Action::Cancel);
            }
        }
        if !state.reached {
            actions.push(Action::Tick);
        }
        let first = state.run(Of::First);
        if state.left.redrives > 0 && state.latest() == Of::First {
            actions.push(if first.end.is_none() { Action::Fail } else { Action::Redrive });
        }
        for of in [Of::First, Of::Redriven] {
            let run = state.run(of);
            let is_free = state.is_quiet() && !state.is_at_rest(run);
            if is_free || state.left.sweeps > 0 && run.is_there && run.end.is_none() {
                actions.push(Action::Sweep(of));
            }
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        self.step(&mut state, action);
        state.events.sort_unstable();
        state.actors.sort_unstable();
        // Only decisions count as progress, and not looks.
        let is_as_far = state.is_as_far_as(last);
        for of in [Of::First, Of::Redriven] {
            let run = state.run_mut(of);
            run.swept = match action {
                Action::Sweep(looked_at) if looked_at == of => last.is_quiet(),
                _ => last.run(of).swept && is_as_far,
            };
            if run.end.is_some() {
                // The run has left the run index. This makes equivalent states equal.
                (run.look, run.unannounced) = (When::Soon, false);
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ONE_OUTCOME, |_, state: &State| !state.has(Flaw::Mixed)),
            Property::always(COMMIT_FIRST, |_, state: &State| !state.has(Flaw::Uncommitted)),
            Property::always(ENDS, |model: &Waits, state: &State| !model.is_stuck(state)),
            Property::always(NOT_EARLY, |_, state: &State| !state.has(Flaw::Early)),
            Property::always(TAKEN, |_, state: &State| {
                state.runs.iter().all(|run| match (state.taken, run.join) {
                    (Some(taken), Some(Join::Next(next))) => next.value == Slot::Answer(taken),
                    _ => true,
                })
            }),
            Property::always(EXECUTIONS, |model: &Waits, state: &State| {
                let wrong = model.bounds.total - state.left.total;
                state.begun <= 1 + wrong + (model.bounds.redrives - state.left.redrives)
            }),
            Property::always(LEAVES, |_, state: &State| {
                let is_over = |run: &Run| run.end.is_some() && state.reached && state.is_at_rest(run);
                state.runs.iter().all(|run| !is_over(run) || run.entry.is_none())
            }),
            Property::always(RESTS, |_, state: &State| !state.has(Flaw::InVain)),
            Property::always(OWN_CODE, |_, state: &State| !state.has(Flaw::Foreign)),
            Property::always(LEADS_ON, |_, state: &State| !state.has(Flaw::Refused)),
            Property::sometimes(ANSWERED_FIRST, |_, state: &State| {
                !state.run(Of::First).body && state.taken.is_some()
            }),
            Property::sometimes(ANSWERED, |_, state: &State| {
                matches!(state.returned_with(), Some(Slot::Answer(_)))
            }),
            Property::sometimes(TIMED_OUT, |_, state: &State| state.returned_with() == Some(Slot::TimedOut)),
            Property::sometimes(CANCELLED, |_, state: &State| {
                let first = state.run(Of::First);
                first.end == Some(End::Cancelled) && first.join == Some(Join::Cancelled)
            }),
            Property::sometimes(BROUGHT, |_, state: &State| {
                let first = state.run(Of::First);
                let is_redriven =
                    state.latest() == Of::Redriven && !matches!(first.join, Some(Join::Next(_)));
                is_redriven && first.slot.is_some() && first.slot == state.returned_with()
            }),
            Property::sometimes(ANSWERED_AGAIN, |_, state: &State| {
                let is_new = !matches!(state.run(Of::First).slot, Some(Slot::Answer(_)));
                let is_answer = matches!(state.returned_with(), Some(Slot::Answer(_)));
                state.latest() == Of::Redriven && is_new && is_answer
            }),
        ]
    }
}
