//! Lines: successive calls of `pure` functions that run as one step.
//!
//! The step has the name, row and stamp of the first call. It runs the first function, the glue, the
//! second function, and so on, until the glue returns something other than a call of the line: a call with an
//! effect, branches, a wait, or the end. Only that is committed. So every rule for a step also holds for
//! a line, and after a crash the next execution starts again with the first call.

use std::borrow::Cow;

use crate::{
    error::Fault,
    lang::machine::{Input, Outcome},
    protocol::glue::{self, Loaded},
    runtime::Runtime,
    store::{
        payload::Bases,
        step::{Ran, Step},
    },
    wire::{
        envelope::{Call, Continuation, Frame},
        stamp::Inside,
    },
};

/// How many calls of a line its row describes at most.
const MAX_RECORDED: usize = 64;

/// The end of a line.
pub(crate) struct CompletedLine {
    /// What follows the line, still to be committed.
    pub(crate) continuation: Continuation,
    /// What the last user function did.
    pub(crate) ran: Ran,
    pub(crate) excerpt: bytes::Bytes,
    /// The calls of the line, if there were several.
    pub(crate) line: Vec<Inside>,
    pub(crate) bases: Bases,
}

/// The position in a line. A call that is not `pure` is a line of one.
pub(crate) struct Line<'a> {
    /// The place of the current call.
    pub(crate) at: Cow<'a, Step>,
    /// The current call.
    pub(crate) call: Cow<'a, Call>,
    /// The frames around it, with the variables that were loaded for earlier calls.
    pub(crate) frames: Cow<'a, [Frame]>,
    /// The calls that have returned.
    returned: Vec<Inside>,
}

impl<'a> Line<'a> {
    pub(crate) fn begin(step: &'a Step, first: &'a Call) -> Self {
        let frames = Cow::Borrowed(&step.frames[..]);
        Line { at: Cow::Borrowed(step), call: Cow::Borrowed(first), frames, returned: Vec::new() }
    }

    /// The place of the current call, unless that is the first one.
    pub(crate) fn inner_call(&self) -> Option<&Step> {
        (!self.returned.is_empty()).then_some(&self.at)
    }

    /// Runs the glue on the outcome of the current call. Moves to the next call of the line, or returns the end
    /// of the line.
    pub(crate) fn advance(
        &mut self,
        runtime: &Runtime,
        outcome: Outcome,
        loaded: Loaded,
    ) -> Result<Option<CompletedLine>, Fault> {
        let at = self.at.to_mut();
        at.ran = Ran { times: outcome.times, is_err: outcome.is_err };
        if self.returned.len() < MAX_RECORDED {
            self.returned.push(recorded(at));
        }
        self.frames = Cow::Owned(loaded.frames.clone());
        let excerpt = runtime.excerpt(runtime.node(at.node)?, &*outcome.value);
        match glue::after_call(runtime, at, Input::One(outcome.value), loaded)? {
            Continuation::Call(next) if runtime.node(at.node)?.line.contains(&next.node) => {
                (at.node, at.iterations) = (next.node, next.turns.clone());
                self.call = Cow::Owned(next);
                Ok(None)
            }
            continuation => {
                // The stamp describes a single call.
                let line =
                    if self.returned.len() > 1 { std::mem::take(&mut self.returned) } else { Vec::new() };
                let bases = std::mem::take(&mut at.bases);
                Ok(Some(CompletedLine { continuation, ran: at.ran, line, excerpt, bases }))
            }
        }
    }
}

/// What the row says about a call that has just returned.
fn recorded(at: &Step) -> Inside {
    let Ran { times: ran, is_err } = at.ran;
    Inside { node: at.node, turns: at.iterations.clone(), by_ms: at.actor.took_ms(), ran, is_err }
}
