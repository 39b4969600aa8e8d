//! Runs the user's code that a dispatch reaches without a call and without waiting, such as that after an empty fan-out.
//!
//! It sends no request. So if this code ends the process, no run is left behind that would end each sweep, too.

use futures_util::FutureExt as _;

use super::{
    fail_fast,
    race::{self, order::arm},
    waits::until,
};
use crate::{
    codec,
    id::RunId,
    lang::child::{ChildOutcome, LAUNCH, Launch},
    protocol::{
        cursor::{At, FanOut, Head},
        fan_in,
        start::first_continuation,
    },
    runtime::{Runtime, actor::Actor},
    wire::{
        at_most,
        envelope::{CloudSet, Continuation, Ended, Ending, Frame, Value},
        wait::WaitFor,
    },
};

/// After this time a rehearsal begins no more code. A real dispatch shares long work with other executions.
const TO_BEGIN_MS: u64 = 500;

/// Runs the code that follows at once from the first continuation of a run.
pub(crate) fn rehearse(runtime: &Runtime, actor: &Actor, first: Continuation) {
    // The code may add tags to its actor.
    let actor = Actor::client_or_sweep(actor.run.clone(), actor.term.clone());
    let at = At::new(Vec::new(), CloudSet::NONE, actor.term.started_at);

    Rehearsal { runtime, actor }.advance(&at, first);
}

struct Rehearsal<'r> {
    runtime: &'r Runtime,
    actor: Actor,
}

impl Rehearsal<'_> {
    /// The end of a branch or of the run, if it comes at once. A fault stops the rehearsal, and the real dispatch reports it.
    fn advance(&self, at: &At, mut continuation: Continuation) -> Option<Ending> {
        loop {
            continuation = match Head::from(continuation) {
                Head::Call(_) | Head::Answer => return None,
                Head::End(ended) => return Some(self.ending(ended)),
                Head::FanOut(_) if self.actor.took_ms() > TO_BEGIN_MS => return None,
                Head::FanOut(fan_out) => self.continue_after(at, fan_out)?,
            };
        }
    }

    /// What follows a fan-out, if its fan-in is due at once.
    fn continue_after(&self, at: &At, fan_out: FanOut) -> Option<Continuation> {
        let frame = fan_out.frame.clone();
        let join = fan_out.fan_in(&self.actor, at);

        let arrived = match frame.wait_for() {
            None => self.arrivals(at, fan_out),
            Some(WaitFor::Time) if until(&fan_out) <= self.runtime.now() => Vec::new(),
            // An earlier arm of a `select!` may keep the child from starting.
            Some(WaitFor::Child(_) | WaitFor::Detached) if arm(&at.frames).is_none() => {
                vec![self.launch(&frame)]
            }
            Some(_) => return None,
        };
        if !race::is_due(&frame.fan_in, &arrived) {
            return None;
        }

        let runtime = self.runtime;
        let due = race::due_fan_in(runtime, join, &frame, &arrived);
        if due.arrived.iter().any(|arrived| arrived.ended.value().is_none()) {
            return None;
        }

        // No value has been stored yet, so this has nothing to wait for.
        let (continuation, _) = fan_in::run_glue(runtime, &due).now_or_never()?.ok()?;
        Some(continuation)
    }

    /// The ends of the branches that need no call, and wait for no turn.
    fn arrivals(&self, around: &At, fan_out: FanOut) -> Vec<Option<Ending>> {
        let fails_fast = fan_out.frame.fan_in.fails_fast();
        let limit = fan_out.frame.fan_in.limit();
        let started = limit.map_or(usize::MAX, |limit| at_most::first(&fan_out.branches, limit.at_once));

        let arrivals = fan_out.branches(around).enumerate().map(|(index, (at, branch))| {
            if index >= started && branch.takes_a_turn() {
                return None;
            }

            let mut ending = self.advance(&at, branch)?;
            if fails_fast {
                fail_fast::recognise_err(self.runtime, &self.actor, &mut ending).now_or_never()?.ok()?;
            }
            Some(ending)
        });
        arrivals.collect()
    }

    /// Runs the first code of a child, as its parent does. Returns the outcome of the wait if the child is detached.
    fn launch(&self, frame: &Frame) -> Option<Ending> {
        let (_, launch) = frame.vars.iter().find(|(index, _)| *index == LAUNCH)?;
        let Launch { key, input } = codec::unpack(launch.bytes()?, "the input of a child run").ok()?;
        let site = self.runtime.code.links.child_at(frame.join).ok()?;
        let guest = self.runtime.guest(frame.join).ok()?;

        let run = RunId::derive(site.name, key.as_deref().unwrap_or_default());
        let child = Actor::client_or_sweep(run, guest.term_from(self.actor.term.started_at));
        first_continuation(&guest, &child, (site.decode)(&input).ok()?).ok()?;

        let outcome = codec::pack(&ChildOutcome::Started(key?));
        Some(self.ending(Ended::Returned(Value::Inline(outcome))))
    }

    fn ending(&self, ended: Ended) -> Ending {
        Ending::of(ended, CloudSet::NONE, self.runtime.stamp(&self.actor))
    }
}
