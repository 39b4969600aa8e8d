//! A move of a run that is in an `at_most_once` call: what `jointlambda-runtime/src/carryover/commit.rs` and
//! `extensions/at_most_once.rs` do.
//!
//! The movers take the old worker for gone, but it may continue at any time. A client cancels the run.

use stateright::Property;

use crate::scripts::{
    Scripted, Scripts,
    Then::{self, Blocked, Done, Next},
};

/// The call has an outcome in only one of the two runs.
pub const ONE_COMMIT: &str = "a call that moves commits once";
/// The function runs in only one of the two runs.
pub const BEGINS_ONCE: &str = "an at_most_once call that moves begins once";
/// The call gets an outcome, unless the run is cancelled.
pub const NOT_STUCK: &str = "a fenced call is made again";
/// Only a cancellation makes the key lead to a cancelled run.
pub const NEVER_SEEN_CANCELLED: &str = "a run that moves in a call does not look cancelled";
/// The old worker was in the function when the new run was created.
pub const OVERTAKEN: &str = "a run moved while its function ran";

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// The mover trusts that the old worker is gone.
    NoFence,
    /// The new run is created before the old one ends, although that end is the fence of the last call.
    CreatesBeforeEnd,
    /// The new run has its own row for the beginning of the call.
    OwnBegunRow,
    /// A reader believes the end that a mover has written, although the new run is missing.
    BelievesEnd,
    /// A mover leaves a run alone that has that end.
    SkipsEndedRun,
}

/// The model.
#[derive(Clone, Copy, Debug)]
pub struct MovedCalls {
    /// Whether the outcome of the call is the end of the run, and has no row of its own.
    pub is_last: bool,
    /// What is wrong, if anything.
    pub mutation: Option<Mutation>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Outcome {
    Committed,
    Fenced,
}

/// The rows. Arrays of two have the old run first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    outcomes: [Option<Outcome>; 2],
    begun: [bool; 2],
    executions: u8,
    moves: Option<bool>,
    has_new: bool,
    is_cancelled: bool,
    was_overtaken: bool,
}

/// A step. Those of a worker or a client have the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "`step` says what each does")]
pub enum Step {
    Begin(usize),
    Commit(usize),
    Read,
    Fence,
    Decide,
    End,
    Create,
    Cancel,
    Stop(usize),
}

impl MovedCalls {
    fn is(&self, wrong: Mutation) -> bool {
        self.mutation == Some(wrong)
    }

    fn has_old_ended_as_cancelled(&self, store: &Store) -> bool {
        self.is_last && store.outcomes[0] == Some(Outcome::Fenced)
    }

    fn looks_cancelled(&self, store: &Store) -> bool {
        let is_believed = store.moves != Some(true) || self.is(Mutation::BelievesEnd);
        !store.has_new && self.has_old_ended_as_cancelled(store) && is_believed
    }
}

impl Scripts for MovedCalls {
    type Store = Store;
    type Step = Step;

    const NAME: &str = "a move in a call";
    const SAFE: &[&str] = &[ONE_COMMIT, BEGINS_ONCE, NOT_STUCK, NEVER_SEEN_CANCELLED];

    fn actors(&self) -> Vec<Step> {
        vec![Step::Begin(0), Step::Begin(1), Step::Read, Step::Read, Step::Cancel]
    }

    fn step(&self, store: &mut Store, step: Step) -> Then<Step> {
        use {Mutation::*, Outcome::*, Step::*};
        match step {
            Begin(1) | Stop(1) if !store.has_new => Blocked,
            // A call that has begun elsewhere commits that it was interrupted.
            Begin(run) => {
                let row = if self.is(OwnBegunRow) { run } else { 0 };
                store.executions += u8::from(!std::mem::replace(&mut store.begun[row], true));
                Next(Commit(run))
            }
            Commit(run) => {
                store.was_overtaken |= run == 0 && store.has_new;
                store.outcomes[run].get_or_insert(Committed);
                Done
            }
            Read if store.outcomes[0] == Some(Committed) => Done,
            Read if self.is(SkipsEndedRun) && self.has_old_ended_as_cancelled(store) => Done,
            Read => Next(if self.is_last || self.is(NoFence) { Decide } else { Fence }),
            Fence | End if *store.outcomes[0].get_or_insert(Fenced) == Committed => Done,
            Fence => Next(Decide),
            Decide if !*store.moves.get_or_insert(true) => Done,
            Decide => Next(if self.is_last && !self.is(CreatesBeforeEnd) { End } else { Create }),
            End => Next(Create),
            Create if std::mem::replace(&mut store.has_new, true) => Done,
            Create if self.is(CreatesBeforeEnd) => Next(End),
            Create => Done,
            Cancel => Next(Stop((*store.moves.get_or_insert(false)).into())),
            Stop(run) => {
                store.is_cancelled = *store.outcomes[run].get_or_insert(Fenced) == Fenced;
                Done
            }
        }
    }

    fn properties() -> Vec<Property<Scripted<Self>>> {
        type Of = Property<Scripted<MovedCalls>>;
        const COMMITTED: Option<Outcome> = Some(Outcome::Committed);
        vec![
            Of::always(ONE_COMMIT, |_, state| state.store.outcomes != [COMMITTED; 2]),
            Of::always(BEGINS_ONCE, |_, state| state.store.executions <= 1),
            Of::always(NOT_STUCK, |model, state| {
                state.store.outcomes.contains(&COMMITTED)
                    || state.store.is_cancelled
                    || !model.is_quiet(state)
            }),
            Of::always(NEVER_SEEN_CANCELLED, |model, state| {
                state.store.is_cancelled || !model.scripts.looks_cancelled(&state.store)
            }),
            Of::sometimes(OVERTAKEN, |_, state| state.store.was_overtaken),
        ]
    }
}
