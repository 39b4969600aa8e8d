//! How to get from one part of a run to the next: what a continuation begins with, and what follows a committed outcome.
//!
//! A dispatch, a sweep, a cancellation, a report and a redrive all go through a run in the same way. Each of them is a
//! [`Visitor`], which only says what it does at a call, at a fan-out and at an end. Nothing in this file makes a request.

use std::{iter, sync::Arc};

use super::{
    extensions,
    outcome::{Committed, Successor},
};
use crate::{
    runtime::actor::Actor,
    store::step::Step,
    time::Timestamp,
    wire::envelope::{Call, CloudSet, Continuation, Ended, Ending, FanIn, Fork, Frame},
};

/// A position in a run.
#[derive(Clone, Debug)]
pub(crate) struct At {
    /// The fan-outs around the position.
    pub(crate) frames: Vec<Frame>,
    /// The clouds that hold objects of the run, as far as is known here.
    pub(crate) objects: CloudSet,
    /// When the continuation that leads here was committed. All visitors see the same time.
    pub(crate) since: Timestamp,
    /// For the first step of an arm of a `select!`: the waits that arms begin with, each with the index of its arm.
    pub(crate) arms: Option<Arc<[Frame]>>,
}

impl At {
    pub(crate) fn new(frames: Vec<Frame>, objects: CloudSet, since: Timestamp) -> Self {
        At { frames, objects, since, arms: None }
    }
}

/// A part of a run that is still to be visited.
#[derive(Debug)]
pub(crate) struct Position<M = ()> {
    pub(crate) at: At,
    /// The continuation to visit.
    pub(crate) continuation: Continuation,
    /// What the visitor knows about the position.
    pub(crate) mark: M,
}

/// The result of a visit to a position.
#[derive(Debug)]
pub(crate) struct Visit<M, F> {
    /// What the visitor knows about the position.
    pub(crate) mark: M,
    /// When the continuation that leads to the position was committed.
    pub(crate) since: Timestamp,
    /// The positions to visit next.
    pub(crate) positions: Vec<Position<M>>,
    pub(crate) found: F,
    /// How many parts of the run were read.
    pub(crate) looked_at: usize,
}

impl<M, F: Default> Visit<M, F> {
    pub(crate) fn new(mark: M, since: Timestamp) -> Self {
        Visit { mark, since, positions: Vec::new(), found: F::default(), looked_at: 1 }
    }
}

/// What to do at each step of a run.
pub(crate) trait Visitor: Sync {
    /// What the visitor knows about a position, besides what the run says.
    type Mark: Send + Sync;
    /// What the visitor collects.
    type Found: Default + Send;
    /// The error of a visit.
    type Fault: Send;

    /// Visits a call of a function.
    fn call(
        &self,
        at: At,
        call: Call,
        visit: &mut Visit<Self::Mark, Self::Found>,
    ) -> impl Future<Output = Result<(), Self::Fault>> + Send;

    /// Visits a fan-out.
    fn fan_out(
        &self,
        at: At,
        fan_out: FanOut,
        visit: &mut Visit<Self::Mark, Self::Found>,
    ) -> impl Future<Output = Result<(), Self::Fault>> + Send;

    /// Visits the end of a branch, or of the run.
    fn end(
        &self,
        at: At,
        ended: Ended,
        visit: &mut Visit<Self::Mark, Self::Found>,
    ) -> impl Future<Output = Result<(), Self::Fault>> + Send;

    /// Visits a wait for something from outside, such as a signal, a message or a child. That comes by itself.
    fn answer(
        &self,
        _at: At,
        _visit: &mut Visit<Self::Mark, Self::Found>,
    ) -> impl Future<Output = Result<(), Self::Fault>> + Send {
        async { Ok(()) }
    }

    /// Visits what a continuation begins with.
    fn visit(
        &self,
        at: At,
        continuation: Continuation,
        visit: &mut Visit<Self::Mark, Self::Found>,
    ) -> impl Future<Output = Result<(), Self::Fault>> + Send {
        async move {
            match Head::from(continuation) {
                Head::Call(call) => self.call(at, call, visit).await,
                // Fan-outs are rare, and this future is large.
                Head::FanOut(fan_out) => Box::pin(self.fan_out(at, fan_out, visit)).await,
                Head::End(ended) => self.end(at, ended, visit).await,
                Head::Answer => self.answer(at, visit).await,
            }
        }
    }
}

/// What a continuation begins with.
pub(crate) enum Head {
    /// A call of a function.
    Call(Call),
    /// Branches that end in a fan-in.
    FanOut(FanOut),
    /// The branch, or the run, ends.
    End(Ended),
    /// The branch ends with what comes from outside.
    Answer,
}

impl From<Continuation> for Head {
    fn from(continuation: Continuation) -> Self {
        match continuation {
            Continuation::Call(call) => Head::Call(call),
            Continuation::Fork(fork) => Head::FanOut(FanOut::from(fork)),
            Continuation::Return(value) => Head::End(Ended::Returned(value)),
            Continuation::Err(value) => Head::End(Ended::Err(value)),
            Continuation::Failed(failure) => Head::End(Ended::Failed(failure)),
            Continuation::Answer => Head::Answer,
        }
    }
}

/// A fan-out, from the point of view of its branches.
pub(crate) struct FanOut {
    /// The frame of the first branch.
    pub(crate) frame: Frame,
    /// What each branch begins with.
    pub(crate) branches: Vec<Continuation>,
}

impl From<Fork> for FanOut {
    fn from(fork: Fork) -> Self {
        FanOut { frame: Frame::of_first(&fork), branches: fork.branches }
    }
}

impl From<FanOut> for Continuation {
    fn from(FanOut { frame, branches }: FanOut) -> Self {
        let Frame { join, turns, index: _, of: _, vars, fan_in } = frame;
        Fork { join, turns, vars, branches, fan_in }.readable_by_all().into()
    }
}

impl FanOut {
    /// The positions of the branches, each with its continuation. `around` is the position of the fan-out.
    pub(crate) fn branches(self, around: &At) -> impl Iterator<Item = (At, Continuation)> {
        let FanOut { frame, branches } = self;
        let wait = |(index, arm): (u32, &Continuation)| match arm {
            Continuation::Fork(fork) if fork.fan_in.wait().is_some() => {
                Some(Frame { index, vars: Vec::new(), ..Frame::of_first(fork) })
            }
            _ => None,
        };
        let arms: Option<Arc<[_]>> = (frame.fan_in == FanIn::Select)
            .then(|| (frame.index..).zip(&branches).filter_map(wait).collect());
        (frame.index..).zip(branches).map(move |(index, continuation)| {
            let mut inside = Frame { index, ..frame.clone() };
            if continuation.is_end() {
                // This branch is never in flight. So it does not count for a limit, and nothing starts in its
                // place.
                inside.fan_in.unlimit();
            }
            let frames = around.frames.iter().cloned().chain(iter::once(inside)).collect();
            (At { frames, arms: arms.clone(), ..*around }, continuation)
        })
    }

    /// The fan-in. `around` is the position of the fan-out.
    pub(crate) fn fan_in(&self, actor: &Actor, around: &At) -> Step {
        let At { frames, objects, .. } = around;
        Step::new(actor, frames.clone(), self.frame.join, self.frame.turns.clone(), *objects)
    }
}

/// What follows a committed outcome of a step.
pub(crate) enum Follows {
    /// This continuation, in the same frames.
    Next(Vec<Frame>, Successor),
    /// The end of the innermost branch of these frames, or of the run where there are none.
    Arrival(Vec<Frame>, Ending),
    /// The end of the run: a step failed, and no branch around it may fail.
    Failure(Ending),
    /// Nothing: the run is cancelled, or gone.
    Nothing,
}

impl Follows {
    /// What follows an outcome that was committed in `frames`. A failure ends the innermost branch that may
    /// fail, however deep in it the step is.
    pub(crate) fn after(mut frames: Vec<Frame>, committed: Committed) -> Self {
        match committed {
            Committed::Next(next) => Follows::Next(frames, next),
            Committed::Gone | Committed::Ended(Ending { ended: Ended::Cancelled, .. }) => Follows::Nothing,
            Committed::Ended(ending @ Ending { ended: Ended::Failed(_), .. }) => {
                match extensions::branch_that_takes_failure(&frames) {
                    Some(branch) => {
                        frames.truncate(branch + 1);
                        Follows::Arrival(frames, ending)
                    }
                    None => Follows::Failure(ending),
                }
            }
            Committed::Ended(ending) => Follows::Arrival(frames, ending),
        }
    }
}
