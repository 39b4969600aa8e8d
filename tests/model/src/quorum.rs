//! One row of a quorum, on three stores: what `clouds/quorum` does with it. `clouds/quorum/src/lib.rs` has the protocol.
//!
//! Each caller makes one request. It may suspect any store at any time and start again, and the write that it gave up
//! on may arrive later or never. A caller that crashes is one that takes no more steps. From each state, a lone
//! caller also tries to finish with each store down.

mod caller;
mod history;
mod store;

use stateright::{Model, Property};

pub use self::history::Request;
use self::{
    caller::Caller,
    history::{Call, is_linearizable},
    store::{Command, Message, PAIRS, Stores, pair},
};
use crate::check::{self, Report};

/// Callers use this many epochs. The lone caller may need three more.
const EPOCHS: usize = 4;
/// A lone caller that takes more steps never ends.
const STEPS: usize = 100;

/// One table could have given all responses.
pub const LINEARIZABLE: &str = "every history is linearizable";
/// With any store down, a lone caller finishes.
pub const ENDS: &str = "a request ends with one store down";
/// A row that was created is in the run index of two stores.
pub const INDEXED: &str = "an open run is in the index of two stores";
const SAFE: [&str; 3] = [LINEARIZABLE, ENDS, INDEXED];
/// All callers have a response, and the row has left its first epoch.
pub const MOVED: &str = "all requests ended, and the row moved";

/// The settings of a check.
#[derive(Clone, Debug, Default)]
pub struct Quorum {
    /// The request of each caller.
    pub requests: &'static [Request],
    /// How many of the first callers finish before the next one begins.
    pub sequential: usize,
    /// How often callers suspect a store, in all.
    pub suspicions: u8,
    /// Whether a write may arrive after its caller gave up on it.
    pub late_writes: bool,
    /// Whether sweeps remove index entries at any time, and not only when time passes.
    pub sweeps: bool,
    /// Whether a store may come back empty.
    pub wipes: bool,
    /// How often time passes. A run expires at the second tick after its start.
    pub ticks: u8,
    /// One mistake in the protocol.
    pub mutation: Option<Mutation>,
}

/// One mistake in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// Only a seal at the tail ends an epoch.
    IgnoreSealAtHead,
    /// An epoch begins before the earlier ones are sealed.
    BeginUnsealed,
    /// A base is always made of the state of epoch 0.
    DropLaterState,
    /// A move carries the state from before its seal.
    ReadBeforeSeal,
    /// A base counts although the tail was sealed.
    CountBaseAtSealedTail,
    /// A store accepts arrivals at a sealed row without a body.
    ArriveUnfenced,
    /// An arrival continues to the tail although the head was sealed.
    CopyFromSealedHead,
    /// A read does not complete the conditional arrivals that came before the body.
    ReadPastOpenSlot,
    /// The copies of an expired run count for the next run with its key.
    CountEarlierRun,
    /// A seal may expire before the row that it leads to.
    LeaveSealsUnrenewed,
    /// A sweep removes the index entry of any sealed copy.
    RetireEarly,
    /// A store that came back empty is used.
    SkipIdentity,
    /// A sweep only seals the copy that a repeated start left at a store that had been down.
    KeepRejectedStart,
    /// A purge deletes the copies of a row that has not moved.
    PurgeDeletes,
}

/// The state of the whole system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    stores: Stores,
    /// `None` before a caller begins, and after it has ended.
    callers: Vec<Option<Caller>>,
    calls: Vec<Option<Call>>,
    late: Option<Message>,
    suspicions: u8,
    wiped: Option<u8>,
    now: u8,
    has_crashed: bool,
    violated: Option<&'static str>,
}

/// One atomic step.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// A caller begins, and perhaps suspects a store. It sends its first message.
    Begin(usize, Option<u8>),
    /// A store handles the next message of a caller.
    Step(usize),
    /// Of two concurrent reads, the tail's comes first.
    TailFirst(usize),
    /// A caller suspects the store that it waits for, and its message is lost.
    GiveUp(usize),
    /// The same, and the message is only late.
    Delay(usize),
    /// The late message arrives.
    Deliver,
    /// A sweep removes the index entry of an epoch, at its head (0) or tail (1).
    Retire(usize, usize),
    /// A store loses all rows.
    Wipe(u8),
    /// Time passes, with a sweep.
    Tick,
    /// A store removes an expired copy.
    Expire(usize, usize),
    /// All callers crash. Many states become one, which is then checked once.
    Crash,
    /// A lone caller makes a request with each store down.
    Check,
}

impl Quorum {
    /// A check of concurrent requests.
    pub fn of(requests: &'static [Request], suspicions: u8) -> Self {
        Quorum { requests, suspicions, ..Quorum::default() }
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
        let what = format!("{self:?}");
        check::explore(self, "quorum".to_owned(), what, until, &SAFE, |state, action| match action {
            Action::Step(at) => format!("{action:?}: {:?}", state.callers[at].map(|one| one.message())),
            _ => format!("{action:?}"),
        })
    }

    fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    /// A store without its identity counts as down.
    fn is_up(&self, state: &State, store: u8) -> bool {
        state.wiped != Some(store) || self.has(Mutation::SkipIdentity)
    }

    fn step(&self, state: &mut State, at: usize) -> Option<()> {
        let mut caller = state.callers[at]?;
        let message = caller.message();
        if message.epoch >= EPOCHS || !self.is_up(state, message.store()) {
            return None;
        }
        let response = caller.receive(self, state.stores.handle(message));
        state.callers[at] = response.is_none().then_some(caller);
        if let Some(response) = response {
            state.calls[at].as_mut()?.end(response, state.now);
        }
        Some(())
    }

    fn may_retire(&self, stores: &Stores, epoch: usize, side: usize) -> bool {
        let is_early = self.has(Mutation::RetireEarly) && stores.is_sealed(epoch, side);
        stores.is_listed(epoch, side) && (epoch < stores.current() || is_early)
    }

    fn tick(&self, state: &mut State) {
        for (epoch, side) in copies() {
            if self.may_retire(&state.stores, epoch, side) {
                state.stores.retire(epoch, side, !self.has(Mutation::KeepRejectedStart));
            }
        }
        // No request takes as long as a run is kept.
        for caller in &mut state.callers {
            caller.take_if(|caller| caller.began < state.now);
        }
        state.now += 1;
    }

    fn violated(&self, state: &State) -> Option<&'static str> {
        for down in (0..PAIRS).filter(|down| state.wiped.is_none_or(|wiped| wiped == *down)) {
            for request in [Request::Read, self.requests[0]] {
                let mut call = Call::after(&state.calls, request, state.calls.len(), state.now);
                let (mut stores, mut caller) = (state.stores, Caller::new(self, &call, Some(down)));
                let response = (0..STEPS).find_map(|_| caller.receive(self, stores.handle(caller.message())));
                let Some(response) = response else { return Some(ENDS) };
                call.end(response, state.now);
                if !is_linearizable(&state.calls, call) {
                    return Some(LINEARIZABLE);
                }
            }
        }
        let is_created = state.calls.iter().flatten().any(Call::saw_body);
        (self.sweeps && is_created && state.stores.listing() < 2).then_some(INDEXED)
    }
}

fn copies() -> impl Iterator<Item = (usize, usize)> {
    (0..EPOCHS).flat_map(|epoch| [(epoch, 0), (epoch, 1)])
}

impl Model for Quorum {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let (callers, calls) = (vec![None; self.requests.len()], vec![None; self.requests.len()]);
        vec![State { callers, calls, suspicions: self.suspicions, now: 1, ..State::default() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.has_crashed {
            return actions.push(Action::Check);
        }
        actions.push(Action::Crash);
        let may_suspect = state.suspicions > 0;
        for (at, (caller, call)) in state.callers.iter().zip(&state.calls).enumerate() {
            if call.is_none() {
                actions.push(Action::Begin(at, None));
                actions.extend((0..PAIRS).filter(|_| may_suspect).map(|one| Action::Begin(at, Some(one))));
            }
            if let Some(caller) = caller {
                actions.push(Action::Step(at));
                actions.extend(caller.reads_both().then_some(Action::TailFirst(at)));
                actions.extend(may_suspect.then_some(Action::GiveUp(at)));
                let may_be_late =
                    self.late_writes && state.late.is_none() && caller.message().command != Command::Get;
                actions.extend((may_suspect && may_be_late).then_some(Action::Delay(at)));
            }
            if at < self.sequential && !call.is_some_and(|call| call.has_ended()) {
                break;
            }
        }
        actions.extend(state.late.map(|_| Action::Deliver));
        actions.extend((0..PAIRS).filter(|_| self.wipes && state.wiped.is_none()).map(Action::Wipe));
        actions.extend((state.now <= self.ticks && state.calls[0].is_some()).then_some(Action::Tick));
        // Copies outlive their row by longer than a request and a sweep take.
        let oldest = state.callers.iter().flatten().map(|caller| caller.began).min().unwrap_or(state.now);
        let is_swept =
            self.ticks > 0 && !copies().any(|(epoch, side)| self.may_retire(&state.stores, epoch, side));
        for (epoch, side) in copies() {
            if self.sweeps && self.may_retire(&state.stores, epoch, side) {
                actions.push(Action::Retire(epoch, side));
            }
            if is_swept && state.stores.has_expired(epoch, side, oldest) {
                actions.push(Action::Expire(epoch, side));
            }
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Begin(at, suspected) => {
                state.suspicions -= u8::from(suspected.is_some());
                let call = Call::after(&state.calls, self.requests[at], at, state.now);
                (state.calls[at], state.callers[at]) =
                    (Some(call), Some(Caller::new(self, &call, suspected)));
                self.step(&mut state, at)?;
            }
            Action::Step(at) => self.step(&mut state, at)?,
            Action::TailFirst(at) => {
                state.callers[at].as_mut()?.read_tail_first();
                self.step(&mut state, at)?;
            }
            Action::GiveUp(at) | Action::Delay(at) => {
                let message = state.callers[at]?.message();
                state.late = state.late.or((action == Action::Delay(at)).then_some(message));
                state.suspicions -= 1;
                state.callers[at] = Some(Caller::new(self, &state.calls[at]?, Some(message.store())));
            }
            Action::Deliver => _ = state.stores.handle(state.late.take()?),
            Action::Retire(epoch, side) => state.stores.retire(epoch, side, true),
            Action::Wipe(store) => {
                state.wiped = Some(store);
                let lost = copies().filter(|&(epoch, side)| pair(epoch)[side] == store);
                lost.for_each(|(epoch, side)| state.stores.remove(epoch, side));
            }
            Action::Tick => self.tick(&mut state),
            Action::Expire(epoch, side) => state.stores.remove(epoch, side),
            Action::Crash => {
                state = State { callers: Vec::new(), late: None, suspicions: 0, has_crashed: true, ..state };
            }
            Action::Check => state.violated = Some(self.violated(last)?),
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(LINEARIZABLE, |_, state: &State| state.violated != Some(LINEARIZABLE)),
            Property::always(ENDS, |_, state: &State| state.violated != Some(ENDS)),
            Property::always(INDEXED, |_, state: &State| state.violated != Some(INDEXED)),
            Property::sometimes(MOVED, |_, state: &State| {
                state.stores.current() > 0
                    && state.calls.iter().all(|call| call.is_some_and(|call| call.has_ended()))
            }),
        ]
    }
}
