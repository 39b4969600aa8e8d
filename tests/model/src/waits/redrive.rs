//! A redrive of a run that has failed or was cancelled, and answers to tickets of the first run:
//! `Client::redrive`, `asked` of `jointlambda-runtime/src/client/messaging/signal.rs`, and `bring_answers` of
//! `waits/mod.rs`.

use super::{
    Mutation, Waits,
    state::{Actor, End, Event, F, Flaw, Join, Of, Run, Slot, State, Step, Who},
};

impl Waits {
    /// A client follows the links from the run that made its ticket, and checks the state of the wait.
    pub(super) fn find(&self, state: &mut State, actor: &mut Actor) -> Option<Step> {
        let Who::Client(value) = actor.who else { return None };
        if !self.has(Mutation::LinkNotFollowed) {
            actor.of = state.latest();
        }
        let run = *state.run(actor.of);
        let before = [state.run(Of::First).slot.filter(|_| actor.of == Of::Redriven), run.slot];
        let is_given = before.contains(&Some(Slot::Answer(value)));
        let is_other = |slot: &Slot| !matches!(slot, Slot::Cancelled) && *slot != Slot::Answer(value);
        if before.iter().flatten().any(is_other) {
            return None;
        }
        if run.is_over() {
            if is_given {
                state.taken = Some(value);
            } else if !state.run(state.latest()).is_over() {
                state.flaw(Flaw::Refused);
            }
            return None;
        }
        Some(match run.body {
            true if self.has(Mutation::AnnouncedAfterwards) => Step::Arrive,
            true => Step::Announce,
            false => Step::ArriveFirst,
        })
    }

    /// A client whose answer came before the wait, or was refused, checks whether the run was redriven in the
    /// meantime. The new run may have looked for the answer before it came.
    pub(super) fn find_again(&self, state: &mut State, actor: &Actor) -> Option<Step> {
        if actor.of != state.latest() && !self.has(Mutation::FoundOnce) {
            return Some(Step::Find);
        }
        if let Who::Client(value) = actor.who
            && state.run(actor.of).slot == Some(Slot::Answer(value))
        {
            state.taken = Some(value);
        }
        None
    }

    /// Copies an answer of the previous run into the wait.
    pub(super) fn bring(&self, state: &mut State, of: Of) {
        let first = state.run(Of::First);
        // An answer that existed at the time of the redrive is part of what is left of the first run.
        let is_early = first.f == Some(F::Cancelled);
        let came = first.slot.filter(|slot| *slot != Slot::Cancelled);
        let came = came.filter(|_| !(is_early && self.has(Mutation::EarlyAnswersAreLeft)));
        if of == Of::Redriven {
            let run = state.run_mut(of);
            run.slot = run.slot.or(came);
        }
    }

    /// Cancels everything that is open, from the first call on.
    pub(super) fn stop(&self, state: &mut State, actor: Actor) -> Option<Step> {
        let of = if self.has(Mutation::OldCopiesArrive) { state.latest() } else { actor.of };
        let closed = if actor.who == Who::Redriver { Step::GoOn } else { Step::EndCancelled };
        match actor.step {
            Step::StopF => match state.run_mut(actor.of).f.get_or_insert(F::Cancelled) {
                F::Cancelled => Some(closed),
                F::Waits => Some(Step::StopSlot),
            },
            Step::StopSlot => {
                let run = state.run_mut(of);
                run.slot = run.slot.or(Some(Slot::Cancelled));
                Some(Step::StopJoin)
            }
            Step::StopJoin => {
                let run = state.run_mut(actor.of);
                run.join = run.join.or(Some(Join::Cancelled));
                Some(closed)
            }
            _ => {
                let run = state.run_mut(actor.of);
                run.end = run.end.or(Some(End::Cancelled));
                None
            }
        }
    }
}

/// Creates the run that continues the first one, with what is left of it, unless another client was faster.
/// The link to it is created before, and leads nowhere until then.
pub(super) fn go_on(state: &mut State) -> Step {
    let first = *state.run(Of::First);
    let run = state.run_mut(Of::Redriven);
    if !run.is_there {
        let f = first.f.filter(|f| *f == F::Waits);
        let join = first.join.filter(|join| *join != Join::Cancelled);
        *run = Run { is_there: true, f, join, ..Run::default() };
    }
    Step::Begin
}

/// Starts what is left to do. If the client crashes before that, a sweep does it.
pub(super) fn begin_again(state: &mut State) -> Option<Step> {
    let run = state.run(Of::Redriven);
    let event = match (run.f, run.join) {
        _ if run.is_over() => return None,
        (None, _) => Event::F(Of::Redriven),
        (Some(_), Some(Join::Next(next))) => Event::G(Of::Redriven, next),
        (Some(_), _) => return Some(Step::Create),
    };
    state.events.push(event);
    None
}
