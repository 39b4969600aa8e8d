//! The senders to a series: what `jointlambda-runtime/src/client/messaging/series.rs` does.
//!
//! The first run is open. It closes its topic, perhaps starts its successor, and ends. Or it is cancelled, and perhaps
//! redriven. The second run stays open.

use stateright::Property;

use crate::scripts::{
    Scripted, Scripts,
    Then::{self, Blocked, Done, Next},
};

/// No message is in both runs, or twice in one.
pub const STORED_ONCE: &str = "a message is stored once in a series";
/// A sender starts the second run only after the first has ended, and never in the place of its successor.
pub const STATE_KEPT: &str = "runs do not overlap, and no state is lost";
/// Every sender gets its message stored.
pub const SENDERS_END: &str = "no sender waits for ever";
/// A message went to the second run.
pub const PASSED: &str = "a sender passed the first run";

const CLOSED: u8 = u8::MAX;

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// No row records at which run the first sender of an id began.
    NoRowForId,
    /// A sender leaves an ended run without closing its topic.
    LeavesWithoutClosing,
    /// A sender leaves a closed topic at once.
    DoesNotWait,
    /// The cell names the successor before that exists.
    CellBeforeSuccessor,
    /// A sender closes the topic, and then moves the cell.
    ClosesBeforeCell,
    /// A sender that has found the run ended waits for its end, also after a redrive.
    IgnoresRedrive,
}

/// What becomes of the first run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It closes its topic, and returns.
    Returns,
    /// It closes its topic, starts its successor, and returns.
    HandsOver,
    /// The same, while it is cancelled.
    HandsOverOrIsCancelled,
    /// It is cancelled.
    IsCancelled,
    /// It is cancelled, and then open again.
    IsRedriven,
}

/// The model.
#[derive(Clone, Copy, Debug)]
pub struct Series {
    /// The message id of each sender.
    pub senders: &'static [u8],
    /// What becomes of the first run.
    pub fate: Fate,
    /// What is wrong, if anything.
    pub mutation: Option<Mutation>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Starter {
    Sender,
    FirstRun,
}

/// The rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    cell: u8,
    /// For each id, the run at which its first sender began.
    first_try: [Option<u8>; 2],
    /// For each run. That a log takes an id once is checked in `messages`, so an append is one step.
    logs: [Vec<u8>; 2],
    second: Option<Starter>,
    has_ended: bool,
    has_returned: bool,
    is_redriven: bool,
    /// How many senders have their message stored.
    stored: u8,
}

/// A step of an actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Step(Op);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Op {
    ReadCell(u8),
    Record(u8, u8),
    /// With the id and the run.
    ReadRun(u8, u8),
    Append(u8, u8),
    Wait(u8),
    /// The same for a sender that has found the run ended.
    WaitOrRetry(u8),
    MoveCell(u8),
    Close(u8),
    LookAgain(u8),
    Drain,
    StartSuccessor,
    NameSuccessor,
    Return,
    Cancel,
    Redrive,
}

impl Series {
    fn is(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }
}

impl Store {
    fn is_over(&self) -> bool {
        self.has_ended && !self.is_redriven
    }

    fn close(&mut self) {
        if !self.logs[0].contains(&CLOSED) {
            self.logs[0].push(CLOSED);
        }
    }

    fn accept(&mut self) -> Then<Step> {
        self.stored += 1;
        Done
    }
}

impl Scripts for Series {
    type Store = Store;
    type Step = Step;
    const NAME: &str = "series";
    const SAFE: &[&str] = &[STORED_ONCE, STATE_KEPT, SENDERS_END];

    fn actors(&self) -> Vec<Step> {
        let others: &[Op] = match self.fate {
            Fate::Returns | Fate::HandsOver => &[Op::Drain],
            Fate::HandsOverOrIsCancelled => &[Op::Drain, Op::Cancel],
            Fate::IsCancelled | Fate::IsRedriven => &[Op::Cancel],
        };
        self.senders.iter().map(|&id| Op::ReadCell(id)).chain(others.iter().copied()).map(Step).collect()
    }

    fn step(&self, store: &mut Store, Step(op): Step) -> Then<Step> {
        use {Mutation::*, Op::*};
        let next = |op| Next(Step(op));
        match op {
            ReadCell(id) if self.is(NoRowForId) => next(ReadRun(id, store.cell)),
            ReadCell(id) => next(Record(id, store.cell)),
            Record(id, run) => next(ReadRun(id, *store.first_try[usize::from(id)].get_or_insert(run))),
            ReadRun(id, 0) if store.is_over() && self.is(IgnoresRedrive) => next(Wait(id)),
            ReadRun(id, 0) if store.is_over() => next(WaitOrRetry(id)),
            ReadRun(id, run) => {
                if run == 1 {
                    store.second.get_or_insert(Starter::Sender);
                }
                next(Append(id, run))
            }
            Append(id, run) => match &mut store.logs[usize::from(run)] {
                log if log.contains(&id) => store.accept(),
                log if log.contains(&CLOSED) => next(Wait(id)),
                log => {
                    log.push(id);
                    store.accept()
                }
            },
            Wait(_)
                if !(store.is_over() || store.second.is_some() || store.cell > 0 || self.is(DoesNotWait)) =>
            {
                Blocked
            }
            WaitOrRetry(id) if !(store.is_over() || store.second.is_some() || store.cell > 0) => {
                next(ReadRun(id, 0))
            }
            Wait(id) | WaitOrRetry(id) => {
                next(if self.is(ClosesBeforeCell) { Close(id) } else { MoveCell(id) })
            }
            MoveCell(id) => {
                store.cell = 1;
                next(if self.is(ClosesBeforeCell) || self.is(LeavesWithoutClosing) {
                    LookAgain(id)
                } else {
                    Close(id)
                })
            }
            Close(id) => {
                store.close();
                next(if self.is(ClosesBeforeCell) { MoveCell(id) } else { LookAgain(id) })
            }
            LookAgain(id) if store.logs[0].contains(&id) => store.accept(),
            LookAgain(id) => next(ReadRun(id, 1)),
            Drain => {
                store.close();
                store.cell |= u8::from(self.is(CellBeforeSuccessor));
                next(if self.fate == Fate::Returns { Return } else { StartSuccessor })
            }
            StartSuccessor => {
                store.second.get_or_insert(Starter::FirstRun);
                next(NameSuccessor)
            }
            NameSuccessor => {
                store.cell = 1;
                next(Return)
            }
            Return => {
                store.has_returned |= !store.has_ended;
                store.has_ended = true;
                Done
            }
            Cancel => {
                store.has_ended = true;
                if self.fate == Fate::IsRedriven { next(Redrive) } else { Done }
            }
            Redrive => {
                store.is_redriven = true;
                Done
            }
        }
    }

    fn properties() -> Vec<Property<Scripted<Self>>> {
        type Of = Property<Scripted<Series>>;
        vec![
            Of::always(STORED_ONCE, |_, state| {
                let [first, second] = &state.store.logs;
                first.iter().all(|id| !second.contains(id))
            }),
            Of::always(STATE_KEPT, |model, state| {
                let Store { second, has_ended, has_returned, .. } = state.store;
                second != Some(Starter::Sender)
                    || has_ended && (!has_returned || model.scripts.fate == Fate::Returns)
            }),
            Of::always(SENDERS_END, |model, state| {
                usize::from(state.store.stored) == model.scripts.senders.len() || !model.is_quiet(state)
            }),
            Of::sometimes(PASSED, |_, state| !state.store.logs[1].is_empty()),
        ]
    }
}
