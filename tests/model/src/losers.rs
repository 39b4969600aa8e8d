//! The losers of nested races: what `jointlambda-runtime/src/protocol/extensions/race/losers.rs` does.
//!
//! The workflow is `race!(a(), { race!(b(), { c(); join!(d(), sleep(…)) }); e() })`. Each step of an actor is one
//! operation of the table. An actor that crashes starts again, and its event may be delivered twice.

use stateright::{Model, Property};

use crate::check::{self, Report};

/// A call that is sent after its branch has lost does not begin.
pub const NO_LATE_CALL: &str = "a loser begins no call";
/// When nothing is left to do, no wait of a loser is in the run index.
pub const NO_TIMER_LEFT: &str = "the waits of losers leave the index";
/// The branch that wins the inner race is not taken for a loser.
pub const WINNER_CONTINUES: &str = "a winner continues";
const SAFE: [&str; 3] = [NO_LATE_CALL, NO_TIMER_LEFT, WINNER_CONTINUES];
/// A call was stopped by the outer race while the inner one was open.
pub const STOPPED_FROM_OUTSIDE: &str = "an outer race stopped a call";
/// A fan-in cancelled a timer.
pub const CANCELLED: &str = "a fan-in cancelled a timer";

const OUTER: usize = 0;
const INNER: usize = 1;

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// A call reads only the row of the innermost race.
    CallReadsOneRace,
    /// A wait enlists only in the innermost race.
    WaitEnlistsInOneRace,
    /// A wait reads the join rows, and then enlists.
    WaitReadsFirst,
    /// A fan-in reads its list before its join row is due.
    ListIsReadFirst,
    /// The call after the inner race also reads that race's row.
    WinnerReadsItsRace,
}

/// One operation of an actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Reads a join row, and ends the actor if it is due.
    Guard(usize),
    Begin,
    Send(Actor),
    Arrive(usize),
    ReadList(usize),
    /// Cancels the timer, if the wait was in the list.
    CancelListed,
    StartTimer,
    Enlist(usize),
    /// Reads a join row, and remembers if it is due.
    ReadRace(usize),
    CancelIfLost,
}

/// The calls of the workflow, and the copy that opens the sleep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Actor {
    A,
    B,
    C,
    D,
    E,
    Sleep,
}

const ACTORS: [Actor; 6] = [Actor::A, Actor::B, Actor::C, Actor::D, Actor::E, Actor::Sleep];

/// A copy of an actor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Running {
    step: usize,
    /// What its last reads found: the wait in the list, or a race that is due.
    found: bool,
}

/// The rows, and the copies in flight.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    is_due: [bool; 2],
    is_listed: [bool; 2],
    /// `None` without the wait's row. A cancelled timer does not start again.
    timer: Option<bool>,
    copies: [[Option<Running>; 2]; ACTORS.len()],
    /// For each actor that was sent: whether its branch had lost when that first happened.
    was_late: [Option<bool>; ACTORS.len()],
    has_begun: [bool; ACTORS.len()],
    was_stopped_from_outside: bool,
    was_cancelled_by_fan_in: bool,
    faults: u8,
}

/// What happens to a copy: the index of its actor, and its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It makes its next operation.
    Step(usize, usize),
    /// It crashes, and its event is delivered again.
    Crash(usize, usize),
    /// Its event is delivered a second time.
    Duplicate(usize),
}

/// A check of the losers.
#[derive(Clone, Debug)]
pub struct Losers {
    /// How many crashes and duplicates happen in all.
    pub faults: u8,
    /// The wrong version to check, if any.
    pub mutation: Option<Mutation>,
}

impl Losers {
    fn steps(&self, actor: Actor) -> &'static [Step] {
        use {Mutation::*, Step::*};
        match (actor, self.mutation) {
            (Actor::A, Some(ListIsReadFirst)) => &[Begin, ReadList(OUTER), Arrive(OUTER), CancelListed],
            (Actor::E, Some(WinnerReadsItsRace)) => &[Guard(INNER), Guard(OUTER), Begin],
            (Actor::D, Some(CallReadsOneRace)) => &[Guard(INNER), Begin],
            (Actor::Sleep, Some(WaitEnlistsInOneRace)) => {
                &[StartTimer, Enlist(INNER), ReadRace(OUTER), ReadRace(INNER), CancelIfLost]
            }
            (Actor::Sleep, Some(WaitReadsFirst)) => {
                &[StartTimer, ReadRace(OUTER), ReadRace(INNER), Enlist(OUTER), Enlist(INNER), CancelIfLost]
            }
            (Actor::A, _) => &[Begin, Arrive(OUTER), ReadList(OUTER), CancelListed],
            (Actor::B, _) => &[Begin, Arrive(INNER), ReadList(INNER), CancelListed, Send(Actor::E)],
            (Actor::C, _) => &[Begin, Send(Actor::Sleep), Send(Actor::D)],
            (Actor::D, _) => &[Guard(OUTER), Guard(INNER), Begin],
            (Actor::E, _) => &[Guard(OUTER), Begin],
            (Actor::Sleep, _) => {
                &[StartTimer, Enlist(OUTER), Enlist(INNER), ReadRace(OUTER), ReadRace(INNER), CancelIfLost]
            }
        }
    }

    /// Makes the next operation of a copy. Returns the copy, unless it has ended.
    fn step(&self, state: &mut State, actor: Actor, mut copy: Running) -> Option<Running> {
        let steps = self.steps(actor);
        match steps[copy.step] {
            Step::Guard(race) if state.is_due[race] => {
                state.was_stopped_from_outside |= !state.is_due[INNER];
                return None;
            }
            Step::Begin => state.has_begun[actor as usize] = true,
            Step::Send(next) => {
                let has_lost = state.is_due[OUTER] || (next != Actor::E && state.is_due[INNER]);
                state.was_late[next as usize].get_or_insert(has_lost);
                if let Some(free) = state.copies[next as usize].iter_mut().find(|copy| copy.is_none()) {
                    *free = Some(Running::default());
                }
            }
            Step::Arrive(race) => state.is_due[race] = true,
            Step::ReadList(race) => copy.found = state.is_listed[race],
            Step::ReadRace(race) => copy.found |= state.is_due[race],
            step @ (Step::CancelListed | Step::CancelIfLost) if copy.found => {
                state.was_cancelled_by_fan_in |= step == Step::CancelListed;
                state.timer = Some(false);
            }
            Step::StartTimer => _ = state.timer.get_or_insert(true),
            Step::Enlist(race) => state.is_listed[race] = true,
            Step::Guard(_) | Step::CancelListed | Step::CancelIfLost => {}
        }
        copy.step += 1;
        (copy.step < steps.len()).then_some(copy)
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
        let mutation = self.mutation.map(|mutation| format!(", mutation {mutation:?}")).unwrap_or_default();
        let what = format!("{} faults{mutation}", self.faults);
        check::explore(self, "losers of two races".to_owned(), what, until, &SAFE, |_, action| {
            format!("{action:?}")
        })
    }
}

impl State {
    fn is_quiet(&self, actors: &[Actor]) -> bool {
        actors.iter().all(|actor| self.copies[*actor as usize] == [None; 2])
    }
}

impl Model for Losers {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state = State { faults: self.faults, ..State::default() };
        state.copies[..=Actor::C as usize].fill([Some(Running::default()), None]);
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (actor, copies) in state.copies.iter().enumerate() {
            for copy in (0..2).filter(|&copy| copies[copy].is_some()) {
                actions.push(Action::Step(actor, copy));
                if state.faults > 0 {
                    actions.push(Action::Crash(actor, copy));
                    actions.extend(copies[1].is_none().then_some(Action::Duplicate(actor)));
                }
            }
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        let (actor, copy, next) = match action {
            Action::Step(actor, copy) => {
                (actor, copy, self.step(&mut state, ACTORS[actor], last.copies[actor][copy]?))
            }
            Action::Crash(actor, copy) => (actor, copy, Some(Running::default())),
            Action::Duplicate(actor) => (actor, 1, Some(Running::default())),
        };
        state.faults -= u8::from(!matches!(action, Action::Step(..)));
        state.copies[actor][copy] = next;
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(NO_LATE_CALL, |_, state: &State| {
                state
                    .was_late
                    .iter()
                    .zip(state.has_begun)
                    .all(|(late, has_begun)| !(has_begun && *late == Some(true)))
            }),
            Property::always(NO_TIMER_LEFT, |_, state: &State| {
                // The other race may stay open for long, so each fan-in must do without the other.
                let is_settled = |winner| state.is_quiet(&[winner, Actor::C, Actor::Sleep]);
                state.timer != Some(true) || !(is_settled(Actor::A) || is_settled(Actor::B))
            }),
            Property::always(WINNER_CONTINUES, |_, state: &State| {
                state.is_due[OUTER]
                    || !state.is_quiet(&[Actor::B, Actor::E])
                    || state.has_begun[Actor::E as usize]
            }),
            Property::sometimes(STOPPED_FROM_OUTSIDE, |_, state: &State| state.was_stopped_from_outside),
            Property::sometimes(CANCELLED, |_, state: &State| state.was_cancelled_by_fan_in),
        ]
    }
}
