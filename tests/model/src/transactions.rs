//! A transaction of a frozen worker, beside a version that cancels its run without the run's definition: what
//! `jointlambda-runtime/src/recovery/stranded.rs` and `clouds/server/src/backend/table/transaction.rs` do.
//!
//! That version cannot name the row of the call. So the mark in the run row is the only fence.

use stateright::Property;

use crate::scripts::{
    Scripted, Scripts,
    Then::{self, Blocked, Done, Next},
};

/// The user's SQL takes no effect once the run is reported as cancelled.
pub const NO_LATE_COMMIT: &str = "no transaction commits after a cancellation";
/// A frozen transaction does not block the cancellation for ever.
pub const CANCEL_ENDS: &str = "a cancellation ends";
/// The transaction came first.
pub const COMMITTED_FIRST: &str = "a transaction committed before the cancellation";

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// The insert does not read the mark.
    IgnoresMark,
    /// The insert reads the mark, and does not lock the run row.
    NoLock,
    /// The database lets a transaction be idle for ever.
    NoTimeout,
}

/// The model.
#[derive(Clone, Copy, Debug)]
pub struct Transactions {
    /// Whether the worker stays frozen after its insert.
    pub stays_frozen: bool,
    /// What is wrong, if anything.
    pub mutation: Option<Mutation>,
}

/// The run row, and the state of the transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    is_marked: bool,
    is_cancelled: bool,
    is_open: bool,
    /// Once it has committed: whether the run was cancelled by then.
    was_late: Option<bool>,
}

/// A step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "`step` says what each does")]
pub enum Step {
    Insert,
    Commit,
    TimeOut,
    Mark,
    End,
}

impl Scripts for Transactions {
    type Store = Store;
    type Step = Step;

    const NAME: &str = "a transaction beside a cancellation";
    const SAFE: &[&str] = &[NO_LATE_COMMIT, CANCEL_ENDS];

    fn actors(&self) -> Vec<Step> {
        vec![Step::Insert, Step::TimeOut, Step::Mark]
    }

    fn step(&self, store: &mut Store, step: Step) -> Then<Step> {
        use {Mutation::*, Step::*};
        let is = |wrong| self.mutation == Some(wrong);
        match step {
            Insert if store.is_marked && !is(IgnoresMark) => Done,
            Insert => {
                store.is_open = true;
                Next(Commit)
            }
            Commit if self.stays_frozen => Blocked,
            Commit => {
                if std::mem::take(&mut store.is_open) {
                    store.was_late = Some(store.is_cancelled);
                }
                Done
            }
            TimeOut if !store.is_open || is(NoTimeout) => Blocked,
            TimeOut => {
                store.is_open = false;
                Next(TimeOut)
            }
            Mark if store.is_open && !is(NoLock) => Blocked,
            Mark => {
                store.is_marked = true;
                Next(End)
            }
            End => {
                store.is_cancelled = true;
                Done
            }
        }
    }

    fn properties() -> Vec<Property<Scripted<Self>>> {
        type Of = Property<Scripted<Transactions>>;
        vec![
            Of::always(NO_LATE_COMMIT, |_, state| state.store.was_late != Some(true)),
            Of::always(CANCEL_ENDS, |model, state| state.store.is_cancelled || !model.is_quiet(state)),
            Of::sometimes(COMMITTED_FIRST, |_, state| state.store.was_late == Some(false)),
        ]
    }
}
