//! A move of a run with a fan-out: what `jointlambda-runtime/src/carryover/commit.rs` and `client/messaging/signal.rs` do.
//!
//! The run has two branches. The first waits for a signal, makes a call, and waits again. The second waits throughout.
//! One mover may crash for good. The old deployment's sweeper finishes a move that has begun, without a translation.

use stateright::Property;

use crate::scripts::{
    Scripted, Scripts,
    Then::{self, Blocked, Done, Next},
};

/// Only one of the two runs continues from the wait.
pub const ONE_CALL: &str = "no call is made twice";
/// The run continues with the signal that was accepted.
pub const SIGNAL_COUNTS: &str = "an accepted signal counts";
/// No branch stays behind a fence.
pub const NOT_STUCK: &str = "a move that has begun ends";
/// No run is open once `cancel` has returned.
pub const CANCEL_HOLDS: &str = "a cancelled run stays cancelled";
/// The key never leads to the end that a move has written.
pub const NEVER_SEEN_CANCELLED: &str = "a moved run does not look cancelled";
/// One fence held and the other came too late, and the run still moved.
pub const MOVED_LATER: &str = "a run moved after a lost fence";

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// The old run continues from a fenced wait, as it would from a wait without a row.
    WakerIgnoresFence,
    /// The mover continues after a fence that came too late.
    IgnoresLostFence,
    /// No sweep finishes a move.
    NoSweep,
    /// A cancellation does not ask whether the run moves.
    NoFate,
    /// The old run ends before the new one exists.
    EndsFirst,
    /// A client does not look for a new run after it has stored its signal.
    NoSecondRead,
    /// The new wait does not read the old one's slot.
    BringsNoSignals,
}

/// What happens beside the move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beside {
    /// Two clients send different signals for one ticket.
    TwoSignals,
    /// One sends a signal, and one cancels the run.
    Cancel,
}

/// The model.
#[derive(Clone, Copy, Debug)]
pub struct Moves {
    /// What the clients do.
    pub beside: Beside,
    /// What is wrong, if anything.
    pub mutation: Option<Mutation>,
}

/// The rows. Arrays of two have the old run first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    /// The fences of the first wait, of the one after the call, and of the other branch.
    fenced: [bool; 3],
    /// The slot of the signal, and what the run has continued with.
    slots: [Option<u8>; 2],
    continued: [Option<u8>; 2],
    has_called: bool,
    moves: Option<bool>,
    new: Option<Left>,
    is_new_open: bool,
    has_old_ended: bool,
    cancelled: [bool; 2],
    accepted: [bool; 2],
    has_lost_fence: bool,
}

/// What a mover has read of the first branch: its wait, and the signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Left(usize, Option<u8>);

/// A step. Those of a client have its signal, and the run that it has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "`step` says what each does")]
pub enum Step {
    Command,
    Sweep,
    FenceOther(Left),
    Fence(Left),
    Decide(Left),
    Create(Left),
    End,
    Open,
    Bring(Option<u8>),
    Wake(usize),
    Call,
    Find(u8),
    ReadSlots(u8, usize),
    Fill(u8, usize),
    FindAgain(u8, usize),
    Cancel,
    Mark(usize),
}

impl Moves {
    fn is(&self, wrong: Mutation) -> bool {
        self.mutation == Some(wrong)
    }

    fn mover(&self, store: &mut Store, step: Step) -> Then<Step> {
        use {Mutation::*, Step::*};
        let (has_begun, is_busy) =
            (store.fenced.contains(&true), store.continued[0].is_some() && !store.has_called);
        match step {
            // After a crash, nobody repeats the command.
            Command if has_begun => Done,
            Command | Sweep if store.has_old_ended || store.cancelled[0] => Done,
            Command | Sweep if is_busy => Blocked,
            Sweep if !has_begun || self.is(NoSweep) => Blocked,
            Command | Sweep => Next(FenceOther(Left(store.has_called.into(), store.slots[0]))),
            FenceOther(left) => {
                store.fenced[2] = true;
                Next(Fence(left))
            }
            Fence(Left(0, _))
                if store.continued[0].is_some() && !store.fenced[0] && !self.is(IgnoresLostFence) =>
            {
                store.has_lost_fence = true;
                Next(Sweep)
            }
            Fence(left) => {
                store.fenced[left.0] = true;
                Next(Decide(left))
            }
            Decide(_) if !*store.moves.get_or_insert(true) => Done,
            Decide(left) => {
                store.has_old_ended |= self.is(EndsFirst);
                Next(Create(left))
            }
            Create(left) => {
                store.new.get_or_insert(left);
                Next(End)
            }
            _ => {
                store.has_old_ended = true;
                Done
            }
        }
    }
}

impl Scripts for Moves {
    type Store = Store;
    type Step = Step;

    const NAME: &str = "a move";
    const SAFE: &[&str] = &[ONE_CALL, SIGNAL_COUNTS, NOT_STUCK, CANCEL_HOLDS, NEVER_SEEN_CANCELLED];

    fn actors(&self) -> Vec<Step> {
        use Step::*;
        vec![
            Command,
            Sweep,
            Open,
            Wake(0),
            Wake(1),
            Call,
            Find(0),
            if self.beside == Beside::Cancel { Cancel } else { Find(1) },
        ]
    }

    fn step(&self, store: &mut Store, step: Step) -> Then<Step> {
        use {Mutation::*, Step::*};
        let latest = usize::from(store.new.is_some());
        match step {
            Open => match store.new {
                None => Blocked,
                Some(Left(0, read)) => {
                    Next(Bring(read.or(store.slots[0].filter(|_| !self.is(BringsNoSignals)))))
                }
                Some(_) => Done,
            },
            Bring(signal) => {
                (store.slots[1], store.is_new_open) = (store.slots[1].or(signal), true);
                Done
            }
            Wake(run) if store.slots[run].is_none() || run == 1 && !store.is_new_open => Blocked,
            Wake(0) if store.fenced[0] && !self.is(WakerIgnoresFence) => Done,
            Wake(run) => {
                store.continued[run] = store.slots[run];
                Done
            }
            Call if store.continued[0].is_none() => Blocked,
            Call => {
                store.has_called = true;
                Done
            }
            Find(signal) => Next(ReadSlots(signal, latest)),
            ReadSlots(signal, run)
                if store.slots[run].or(store.slots[0]).is_some_and(|there| there != signal) =>
            {
                Done
            }
            ReadSlots(signal, run) => Next(Fill(signal, run)),
            Fill(signal, run) if *store.slots[run].get_or_insert(signal) != signal => Done,
            Fill(signal, run) => Next(FindAgain(signal, run)),
            FindAgain(signal, run) if run != latest && !self.is(NoSecondRead) => {
                Next(ReadSlots(signal, latest))
            }
            FindAgain(signal, _) => {
                store.accepted[usize::from(signal)] = true;
                Done
            }
            Cancel if self.is(NoFate) => Next(Mark(latest)),
            Cancel => Next(Mark((*store.moves.get_or_insert(false)).into())),
            Mark(run) if run > latest => Blocked,
            Mark(run) => {
                store.cancelled[run] = true;
                Done
            }
            _ => self.mover(store, step),
        }
    }

    fn properties() -> Vec<Property<Scripted<Self>>> {
        type Of = Property<Scripted<Moves>>;
        vec![
            Of::always(ONE_CALL, |_, state| state.store.continued.contains(&None)),
            Of::always(SIGNAL_COUNTS, |model, state| {
                let Store { accepted, continued, cancelled, .. } = state.store;
                cancelled.contains(&true)
                    || (0..)
                        .zip(accepted)
                        .all(|(signal, is_accepted)| !is_accepted || continued.contains(&Some(signal)))
                    || !model.is_quiet(state)
            }),
            Of::always(NOT_STUCK, |model, state| {
                let Store { fenced, has_old_ended, cancelled, .. } = state.store;
                !fenced.contains(&true) || has_old_ended || cancelled[0] || !model.is_quiet(state)
            }),
            Of::always(CANCEL_HOLDS, |_, state| !(state.store.cancelled[0] && state.store.new.is_some())),
            Of::always(NEVER_SEEN_CANCELLED, |_, state| {
                !state.store.has_old_ended || state.store.new.is_some()
            }),
            Of::sometimes(MOVED_LATER, |_, state| state.store.has_lost_fence && state.store.new.is_some()),
        ]
    }
}
