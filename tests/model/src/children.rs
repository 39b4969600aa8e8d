//! A run that waits for a child: what `jointlambda-runtime/src/waits/child.rs` does.
//!
//! The parent is cancelled, fails or times out at any moment, and may be redriven once. The child's first run may
//! fail. Wake events and walks are left out, because no outcome may depend on them.

use stateright::Property;

use crate::scripts::{
    Scripted, Scripts,
    Then::{self, Blocked, Done, Next},
};

/// The input is given to one child, through duplicates and redrives.
pub const ONE_CHILD: &str = "one child is started";
/// An open parent does not wait for a child that has ended, or does not exist.
pub const PARENT_CONTINUES: &str = "the parent learns the child's end";
/// No child runs on after its parent was cancelled, or its time was over.
pub const NO_ORPHAN: &str = "an unwanted child is cancelled";
/// A redriven parent sees neither the failure that it was redriven for, nor its own cancellation.
pub const NO_STALE_END: &str = "a redrive reaches the child";
/// A redriven parent got the result of a redriven child.
pub const BOTH_REDRIVEN: &str = "parent and child were redriven";

/// A wrong version of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// The child leaves the run index with its end, so no sweep repeats its notice.
    LeavesIndexAtEnd,
    /// The child's key derives from the parent's current incarnation.
    KeyOfCurrentIncarnation,
    /// A cancellation skips a child that has no row yet.
    CancelsOnlyExisting,
    /// The dispatcher starts the child of a sealed gate.
    IgnoresSeal,
    /// The redriven wait reads the child's old run.
    RedriveKeepsRun,
    /// The child notifies the run that started it, and follows no link.
    NotifiesFirstRun,
    /// A wait takes the cancellation of its child for an outcome while its own run is being cancelled.
    ReportsOwnCancellation,
}

/// What happens to the parent's first run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// It is cancelled.
    Cancel,
    /// It is cancelled, and then redriven.
    CancelAndRedrive,
    /// Another branch or the child fails it, and then it is redriven.
    FailAndRedrive,
    /// Its wait times out.
    TimeOut,
}

/// The model.
#[derive(Clone, Copy, Debug)]
pub struct Children {
    /// What happens.
    pub event: Event,
    /// What is wrong, if anything.
    pub mutation: Option<Mutation>,
}

/// How a child's run or a wait ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum End {
    Returned,
    Failed,
    Cancelled,
    TimedOut,
    Stopped,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Gate {
    has_body: bool,
    is_sealed: bool,
    is_due: bool,
    slot: Option<End>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Child {
    exists: bool,
    end: Option<End>,
    is_indexed: bool,
}

/// The rows. Gates are indexed by the parent's run, and children by the child's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Store {
    gates: [Gate; 2],
    children: [Child; 2],
    is_over: bool,
    /// The child's run that the parent's second run waits for.
    redriven: Option<usize>,
    started: u8,
}

/// A step of an actor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Step(Op, usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Op {
    // The dispatcher and the waker of a parent's run.
    Open,
    ReadGate,
    Wake,
    ReadChild,
    Create,
    ReadParent,
    Fill(End),
    // A child's run.
    Work(End),
    ReadLink,
    Notify(usize),
    LeaveIndex,
    // The client or the timer.
    Mark,
    TimeOut,
    Seal,
    Ensure,
    Cancel,
    Stop,
    ReadOld,
    RedriveChild,
    RedriveParent,
}

impl Children {
    fn is(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    fn end(&self, child: &mut Child, end: End) {
        if child.exists && child.end.is_none() {
            child.end = Some(end);
            child.is_indexed = !self.is(Mutation::LeavesIndexAtEnd);
        }
    }
}

impl Store {
    fn child_of(&self, parent: usize) -> usize {
        self.redriven.filter(|_| parent == 1).unwrap_or(0)
    }

    fn create(&mut self, child: usize) {
        self.started += u8::from(!self.children[child].exists);
        self.children[child].exists = true;
    }
}

impl Scripts for Children {
    type Store = Store;
    type Step = Step;

    const NAME: &str = "a child run";
    const SAFE: &[&str] = &[ONE_CHILD, PARENT_CONTINUES, NO_ORPHAN, NO_STALE_END];

    fn actors(&self) -> Vec<Step> {
        use Op::*;
        let event = if self.event == Event::TimeOut { TimeOut } else { Mark };
        let mut all = [Open, Open, Wake, event].map(|op| Step(op, 0)).to_vec();
        // Otherwise the child never ends by itself.
        if matches!(self.event, Event::CancelAndRedrive | Event::FailAndRedrive) {
            all.push(Step(Work(End::Failed), 0));
            all.extend([Open, Wake, Work(End::Returned)].map(|op| Step(op, 1)));
        }
        all
    }

    fn step(&self, store: &mut Store, Step(op, run): Step) -> Then<Step> {
        use {Mutation::*, Op::*};
        let (next, gate, child) = (|op| Next(Step(op, run)), store.gates[run], store.child_of(run));
        match op {
            Open if run == 1 && store.redriven.is_none() => Blocked,
            Open => {
                store.gates[run].has_body = true;
                next(ReadGate)
            }
            ReadGate if !self.is(IgnoresSeal) && gate.is_sealed || gate.slot.is_some() => Done,
            Wake if !gate.is_due => Blocked,
            ReadGate | Wake => match store.children[child] {
                // A late notice of an earlier run only costs a read.
                Child { end: None, .. } if op == Wake => Blocked,
                _ => next(ReadChild),
            },
            ReadChild => match store.children[child] {
                Child { exists: false, .. } => next(Create),
                Child { end: Some(End::Cancelled), .. } => next(ReadParent),
                Child { end, .. } => end.map_or(Done, |end| next(Fill(end))),
            },
            Create => {
                store.create(child);
                Done
            }
            ReadParent if run == 0 && store.is_over && !self.is(ReportsOwnCancellation) => Done,
            ReadParent => next(Fill(End::Cancelled)),
            Fill(end) => {
                store.gates[run].slot.get_or_insert(end);
                Done
            }

            Work(end) => match store.children[run] {
                Child { exists: false, .. } => Blocked,
                Child { end: Some(_), is_indexed: false, .. } => Done,
                _ => {
                    self.end(&mut store.children[run], end);
                    next(ReadLink)
                }
            },
            ReadLink => next(Notify(usize::from(store.redriven.is_some() && !self.is(NotifiesFirstRun)))),
            Notify(parent) => {
                store.gates[parent].is_due |= store.gates[parent].has_body;
                next(LeaveIndex)
            }
            LeaveIndex => {
                store.children[run].is_indexed = false;
                Done
            }

            TimeOut if !gate.has_body => Blocked,
            TimeOut => {
                store.gates[0].slot.get_or_insert(End::TimedOut);
                next(Ensure)
            }
            Mark => {
                store.is_over = true;
                next(Seal)
            }
            Seal if gate.has_body && !gate.is_sealed => next(Ensure),
            Seal => {
                store.gates[0].is_sealed = true;
                next(Stop)
            }
            Ensure => {
                if !self.is(CancelsOnlyExisting) {
                    store.create(0);
                }
                next(if self.event == Event::FailAndRedrive { Stop } else { Cancel })
            }
            Cancel => {
                self.end(&mut store.children[0], End::Cancelled);
                next(Stop)
            }
            Stop => {
                store.gates[0].slot.get_or_insert(End::Stopped);
                next(ReadOld)
            }
            ReadOld if matches!(self.event, Event::Cancel | Event::TimeOut) => Done,
            ReadOld if !gate.is_sealed && store.children[0].end.is_some() => next(RedriveChild),
            ReadOld => Next(Step(RedriveParent, usize::from(self.is(KeyOfCurrentIncarnation)))),
            RedriveChild => {
                store.children[1].exists = true;
                Next(Step(RedriveParent, usize::from(!self.is(RedriveKeepsRun))))
            }
            RedriveParent => {
                store.redriven.get_or_insert(run);
                Done
            }
        }
    }

    fn properties() -> Vec<Property<Scripted<Self>>> {
        type Of = Property<Scripted<Children>>;
        vec![
            Of::always(ONE_CHILD, |_, state| state.store.started <= 1),
            Of::always(PARENT_CONTINUES, |model, state| {
                state.store.redriven.is_none()
                    || state.store.gates[1].slot.is_some()
                    || !model.is_quiet(state)
            }),
            Of::always(NO_ORPHAN, |model, state| {
                state.store.children.iter().all(|child| !child.exists || child.end.is_some())
                    || !model.is_quiet(state)
            }),
            Of::always(NO_STALE_END, |_, state| {
                let slots = state.store.gates.map(|gate| gate.slot);
                !slots.contains(&Some(End::Cancelled)) && slots != [Some(End::Failed); 2]
            }),
            Of::sometimes(BOTH_REDRIVEN, |_, state| state.store.gates[1].slot == Some(End::Returned)),
        ]
    }
}
