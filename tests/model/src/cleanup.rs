//! The cleanup of a run: what `jointlambda-runtime/src/recovery/cleanup.rs` does.
//!
//! Each branch stores a compensation, and then makes the call that has the effect. At any moment the run ends without a value.
//! A function begins in the same step as the read of the run's row, so a process that freezes between the two is not covered.

use stateright::Property;

use crate::scripts::{
    Scripted, Scripts,
    Then::{self, Blocked, Done, Next},
};

/// The cleanup run has the compensation of each effect.
pub const ALL_UNDONE: &str = "each effect has its compensation in the cleanup";
/// No effect follows the start of the cleanup run.
pub const NOT_OVERTAKEN: &str = "no effect follows its undo";
/// In the end the cleanup has started or was skipped, and never both.
pub const ONE_OR_SKIPPED: &str = "the cleanup starts unless it is skipped";
/// A function had its effect after the end of the run.
pub const LATE_EFFECT: &str = "an effect came after the end";

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// A function begins without reading whether its run is open.
    NoReadBeforeCall,
    /// The cleanup does not wait for the functions that have begun.
    NoWait,
    /// The time to wait counts from before the end.
    TimeBeforeEnd,
    /// The compensations are read before the end.
    LogBeforeEnd,
    /// A branch stores its compensation after its call.
    CompensationAfterCall,
    /// A sweeper reads whether the cleanup is skipped, and does not write that it is wanted.
    NoDecision,
    /// A late copy with a value takes the run's timer.
    LateValueTakesTimer,
}

/// The model.
#[derive(Clone, Copy, Debug)]
pub struct Cleanup {
    /// The branch of each execution.
    pub executions: &'static [u8],
    /// How many sweepers there are.
    pub sweepers: usize,
    /// Whether an operator tries to skip the cleanup.
    pub skips: bool,
    /// What is wrong, if anything.
    pub mutation: Option<Mutation>,
}

/// The rows, and the world outside. A set has one bit for each branch or execution.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    has_ended: bool,
    has_no_timer: bool,
    /// The branches with a compensation. That a log takes an id once is checked in `messages`.
    log: u8,
    /// The executions that have begun, and those whose time is over.
    begun: u8,
    timed_out: u8,
    /// The branches with an effect.
    effects: u8,
    has_late_effect: bool,
    /// In the place of the quiet time: the executions whose time is over by then.
    quiet: Option<u8>,
    is_wanted: Option<bool>,
    /// The compensations of the cleanup run, and the effects before its start.
    cleanup: Option<(u8, u8)>,
}

/// A step of an actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Step(Op);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Op {
    /// With the execution.
    Add(u8),
    Begin(u8),
    Effect(u8),
    End,
    LateValue,
    Skip,
    /// What only a mutant does before the end.
    LookEarly,
    /// With the executions and the compensations that a mutant has seen by then.
    ReadRun(u8, u8),
    RecordQuiet(u8, u8),
    Wait(u8),
    Decide(u8),
    Start(u8),
    LeaveIndex,
}

impl Cleanup {
    fn is(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }
}

impl Scripts for Cleanup {
    type Store = Store;
    type Step = Step;

    const NAME: &str = "cleanup";
    const SAFE: &[&str] = &[ALL_UNDONE, NOT_OVERTAKEN, ONE_OR_SKIPPED];

    fn actors(&self) -> Vec<Step> {
        let first = if self.is(Mutation::CompensationAfterCall) { Op::Begin } else { Op::Add };
        let looks_early = self.is(Mutation::TimeBeforeEnd) || self.is(Mutation::LogBeforeEnd);
        let sweepers = vec![if looks_early { Op::LookEarly } else { Op::ReadRun(0, 0) }; self.sweepers];
        let others = [Op::End].into_iter().chain(self.skips.then_some(Op::Skip));
        (0..self.executions.len() as u8).map(first).chain(sweepers).chain(others).map(Step).collect()
    }

    fn step(&self, store: &mut Store, Step(op): Step) -> Then<Step> {
        use {Mutation::*, Op::*};
        let (next, branch) =
            (|op| Next(Step(op)), |execution: u8| 1 << self.executions[usize::from(execution)]);
        match op {
            Add(execution) => {
                store.log |= branch(execution);
                if self.is(CompensationAfterCall) { Done } else { next(Begin(execution)) }
            }
            Begin(_) if store.has_ended && !self.is(NoReadBeforeCall) => Done,
            Begin(execution) => {
                store.begun |= 1 << execution;
                next(Effect(execution))
            }
            Effect(execution) if store.timed_out & 1 << execution != 0 => Done,
            Effect(execution) => {
                store.effects |= branch(execution);
                store.has_late_effect |= store.has_ended;
                if self.is(CompensationAfterCall) { next(Add(execution)) } else { Done }
            }
            End => {
                store.has_ended = true;
                next(LateValue)
            }
            LateValue => {
                store.has_no_timer |= self.is(LateValueTakesTimer);
                Done
            }
            Skip => {
                store.is_wanted.get_or_insert(false);
                Done
            }
            LookEarly => next(ReadRun(store.begun, store.log)),
            ReadRun(..) if !store.has_ended => Blocked,
            ReadRun(..) if store.has_no_timer => Done,
            ReadRun(begun, log) => {
                next(RecordQuiet(if self.is(TimeBeforeEnd) { begun } else { store.begun }, log))
            }
            RecordQuiet(begun, log) => {
                store.quiet.get_or_insert(begun);
                next(Wait(log))
            }
            Wait(log) => {
                store.timed_out |= store.quiet.filter(|_| !self.is(NoWait)).unwrap_or(0);
                next(Decide(if self.is(LogBeforeEnd) { log } else { store.log }))
            }
            Decide(_) if store.is_wanted == Some(false) => next(LeaveIndex),
            Decide(log) => {
                store.is_wanted = (!self.is(NoDecision)).then_some(true);
                next(Start(log))
            }
            Start(log) => {
                store.cleanup.get_or_insert((log, store.effects));
                next(LeaveIndex)
            }
            LeaveIndex => {
                store.has_no_timer = true;
                Done
            }
        }
    }

    fn properties() -> Vec<Property<Scripted<Self>>> {
        type Of = Property<Scripted<Cleanup>>;
        vec![
            Of::always(ALL_UNDONE, |_, state| {
                state.store.cleanup.is_none_or(|(log, _)| state.store.effects & !log == 0)
            }),
            Of::always(NOT_OVERTAKEN, |_, state| {
                state.store.cleanup.is_none_or(|(_, before)| before == state.store.effects)
            }),
            Of::always(ONE_OR_SKIPPED, |model, state| {
                let Store { cleanup, is_wanted, .. } = state.store;
                cleanup.is_some() != (is_wanted == Some(false)) || !model.is_quiet(state)
            }),
            Of::sometimes(LATE_EFFECT, |_, state| state.store.has_late_effect),
        ]
    }
}
