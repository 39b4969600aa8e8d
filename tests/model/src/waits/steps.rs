//! The atomic steps of each actor.

use super::{
    Action, Mutation, Waits,
    redrive::{begin_again, go_on},
    state::{Actor, End, Event, F, Flaw, Join, Next, Of, Slot, State, Step, When, Who},
};

impl Waits {
    pub(super) fn step(&self, state: &mut State, action: Action) {
        let begin = |who, of, step| Actor { who, of, step, rash: false };
        match action {
            Action::Deliver { event, again } => {
                if again {
                    state.left.spend(|left| &mut left.duplicates);
                } else {
                    unqueue(state, event);
                }
                match event {
                    Event::F(of) => state.actors.push(begin(Who::Copy, of, Step::CommitF)),
                    Event::G(of, next) => {
                        begin_g(state, of, next);
                        let run = state.run_mut(of);
                        run.end = run.end.or(Some(End::Returned));
                    }
                }
            }
            Action::Die(event) => {
                state.left.spend(|left| &mut left.crashes);
                if let Event::G(of, next) = event {
                    begin_g(state, of, next);
                }
            }
            Action::Drop(event) => {
                state.left.spend(|left| &mut left.drops);
                unqueue(state, event);
            }
            Action::Answer(value) => {
                state.clients |= 1 << value;
                state.actors.push(begin(Who::Client(value), Of::First, Step::Find));
            }
            Action::Cancel => {
                state.left.cancels -= 1;
                state.actors.push(begin(Who::Canceller, state.latest(), Step::Mark));
            }
            Action::Fail => state.run_mut(Of::First).end = Some(End::Failed),
            Action::Redrive => {
                state.left.redrives -= 1;
                let first = if self.has(Mutation::RedrivenUnclosed) { Step::GoOn } else { Step::StopF };
                state.actors.push(begin(Who::Redriver, Of::First, first));
            }
            Action::Tick => state.reached = true,
            Action::Sweep(of) => {
                let run = state.run(of);
                let rash = !state.is_quiet() || state.is_at_rest(run);
                let is_wait_due = run.entry.is_some() && (rash || state.is_wait_due(run));
                if rash {
                    state.left.spend(|left| &mut left.sweeps);
                }
                let waker = Actor { rash, ..begin(Who::Waker, of, Step::Wake) };
                match is_wait_due {
                    true => state.actors.push(waker),
                    false => walk(state, waker),
                }
            }
            Action::Act(index) => {
                let mut actor = state.actors.remove(index);
                match self.act(state, &mut actor) {
                    Some(step) => state.actors.push(Actor { step, ..actor }),
                    None if actor.who == Who::Waker => walk(state, actor),
                    None => {}
                }
            }
            Action::Crash(index) => {
                state.left.spend(|left| &mut left.crashes);
                let Actor { who, of, .. } = state.actors.remove(index);
                if who == Who::Copy {
                    state.events.push(Event::F(of));
                }
            }
        }
    }

    /// Makes a step, and returns the next one of the same actor.
    fn act(&self, state: &mut State, actor: &mut Actor) -> Option<Step> {
        let of = actor.of;
        let run = state.run_mut(of);
        match actor.step {
            Step::CommitF => match run.f {
                None => {
                    run.f = Some(F::Waits);
                    Some(Step::Create)
                }
                Some(F::Waits) if !run.is_over() => Some(Step::Create),
                Some(F::Waits | F::Cancelled) => None,
            },
            Step::Create => {
                if !run.body {
                    run.body = true;
                    run.entry = Some(if self.has(Mutation::CreatedAsDue) { When::Soon } else { When::Then });
                }
                match of {
                    Of::First => (!self.has(Mutation::EachTrustsTheOther)).then_some(Step::Read),
                    Of::Redriven => Some(Step::Bring),
                }
            }
            Step::Bring => {
                self.bring(state, of);
                Some(Step::Read)
            }
            Step::Read => run.is_due().then_some(Step::Commit),
            Step::Find => self.find(state, actor),
            Step::FindAgain => self.find_again(state, actor),
            Step::ArriveFirst | Step::Announce | Step::Arrive => self.answer(state, *actor),
            Step::Wake => self.wake(state, *actor),
            Step::TimeOut => {
                let of = if self.has(Mutation::OldCopiesArrive) { state.latest() } else { of };
                let is_early = !state.reached;
                let run = state.run_mut(of);
                if self.has(Mutation::TimerInASlotOfItsOwn) {
                    run.timer = true;
                } else if run.slot.is_none() {
                    run.slot = Some(Slot::TimedOut);
                    if is_early {
                        state.flaw(Flaw::Early);
                    }
                }
                Some(Step::Commit)
            }
            Step::Commit => self.commit(state, *actor),
            Step::Send(next) => {
                let is_committed = run.join.is_some();
                state.events.push(Event::G(of, next));
                Some(if is_committed { self.afterwards() } else { Step::CommitSent(next) })
            }
            Step::CommitSent(next) => {
                run.join = run.join.or(Some(Join::Next(next)));
                Some(self.afterwards())
            }
            Step::Look => {
                run.look = When::Soon;
                (!self.has(Mutation::OutBeforeTheNextLook)).then_some(Step::TakeOut)
            }
            Step::TakeOut => {
                run.entry = None;
                (self.has(Mutation::OutBeforeTheNextLook) && run.end.is_none()).then_some(Step::Look)
            }
            Step::PutBack(when) => {
                let is_late = when == When::Then && run.entry == Some(When::Soon);
                run.unannounced |= is_late && !self.has(Mutation::PutBack);
                run.entry = run.entry.and(Some(when));
                Some(Step::ReadWaitAgain)
            }
            Step::ReadWaitAgain => {
                if run.is_due() {
                    run.entry = run.entry.and(Some(When::Soon));
                }
                None
            }
            Step::Leave => {
                run.entry = run.entry.and(Some(When::Soon));
                None
            }
            Step::Walk => self.look(state, *actor),
            Step::PutOff => {
                run.look = When::Then;
                (!self.has(Mutation::PutOffBlindly)).then_some(Step::ReadAgain)
            }
            Step::ReadAgain => {
                if run.is_due() || run.marked {
                    run.look = When::Soon;
                }
                None
            }
            Step::Mark => {
                run.marked = true;
                Some(Step::Hurry)
            }
            Step::Hurry => {
                run.look = When::Soon;
                Some(Step::StopF)
            }
            Step::StopF | Step::StopSlot | Step::StopJoin | Step::EndCancelled => self.stop(state, *actor),
            Step::GoOn => Some(go_on(state)),
            Step::Begin => {
                actor.of = Of::Redriven;
                begin_again(state)
            }
        }
    }

    /// The next step of a process that has continued the run, or has found that another one has.
    fn afterwards(&self) -> Step {
        if self.has(Mutation::OutBeforeTheNextLook) { Step::TakeOut } else { Step::Look }
    }

    /// A client fills the slot. If there is no wait yet, the run continues when it reaches the wait. If there
    /// is one and the client crashes, a sweep continues the run.
    fn answer(&self, state: &mut State, actor: Actor) -> Option<Step> {
        let Who::Client(value) = actor.who else { return None };
        let is_blind = self.has(Mutation::AnswersUnasked) || self.has(Mutation::EachTrustsTheOther);
        let run = state.run_mut(actor.of);
        match actor.step {
            Step::ArriveFirst if run.body && !is_blind => return Some(Step::Announce),
            Step::Announce => {
                run.entry = run.entry.and(Some(When::Soon));
                return Some(Step::Arrive);
            }
            _ => {}
        }
        let is_early = actor.step == Step::ArriveFirst;
        let is_fresh = run.slot.is_none();
        if is_fresh {
            run.slot = Some(Slot::Answer(value));
            if self.has(Mutation::AnswersLeaveTheIndex) {
                run.entry = None;
            }
            if !is_early {
                state.taken = Some(value);
            }
        }
        let is_foreign = self.foreign && value == 1;
        match state.run(actor.of).slot {
            Some(Slot::Cancelled) => Some(Step::FindAgain),
            _ if is_early && self.has(Mutation::AnswersUnasked) => Some(Step::Read),
            _ if is_early => is_fresh.then_some(Step::FindAgain),
            _ if is_foreign && !self.has(Mutation::ForeignCode) => Some(Step::Leave),
            _ => Some(Step::Commit),
        }
    }

    /// A sweep looks at a wait that seems to be due.
    fn wake(&self, state: &mut State, actor: Actor) -> Option<Step> {
        if state.run(actor.of).is_over() {
            // A sweep also has to find a run that is only marked.
            return (!self.has(Mutation::EndedAreLeft)).then(|| self.afterwards());
        }
        if state.reached {
            // The copy that created the wait may have crashed before it took over the answers to the previous
            // run.
            self.bring(state, actor.of);
        }
        let run = state.run(actor.of);
        if run.is_due() {
            return Some(Step::Commit);
        }
        if state.reached || self.has(Mutation::LatestCounts) {
            return Some(Step::TimeOut);
        }
        let entry = run.entry;
        if !actor.rash && state.clients == 0 {
            state.flaw(Flaw::InVain);
        }
        // A client that has announced an answer may be about to give it. So the next look is also soon.
        let next = if self.has(Mutation::PutBack) { When::Then } else { entry? };
        Some(Step::PutBack(next))
    }

    /// The gate is due: commits the continuation, and invokes the next function unless another actor has
    /// committed it.
    fn commit(&self, state: &mut State, actor: Actor) -> Option<Step> {
        let run = state.run_mut(actor.of);
        let value = match run.slot {
            Some(value) if !run.timer => value,
            _ => Slot::TimedOut,
        };
        let next = Next { value, by: actor.who };
        match run.join {
            None if value == Slot::Cancelled => {
                run.join = Some(Join::Cancelled);
                None
            }
            None => {
                if !self.has(Mutation::WakeBeforeCommit) {
                    run.join = Some(Join::Next(next));
                }
                if self.foreign && actor.who == Who::Client(1) {
                    state.flaw(Flaw::Foreign);
                }
                Some(Step::Send(next))
            }
            Some(Join::Next(first)) => {
                // Only the event of a function is delivered again.
                let is_ours = actor.who == Who::Copy && first.by == Who::Copy && !run.is_over();
                match is_ours || self.has(Mutation::SecondWakesToo) {
                    true => Some(Step::Send(first)),
                    false => Some(self.afterwards()),
                }
            }
            Some(Join::Cancelled) => None,
        }
    }

    /// A sweep looks at the run, and sends lost calls again.
    fn look(&self, state: &mut State, actor: Actor) -> Option<Step> {
        let is_lost = actor.rash || state.is_quiet();
        if state.run(actor.of).body {
            self.bring(state, actor.of);
        }
        let reached = state.reached;
        let run = state.run(actor.of);
        match (run.f, run.join) {
            _ if run.end.is_some() => None,
            _ if run.marked => Some(Step::StopF),
            (None, _) => {
                state.events.extend(is_lost.then_some(Event::F(actor.of)));
                None
            }
            (Some(_), Some(Join::Next(next))) => {
                state.events.extend(is_lost.then_some(Event::G(actor.of, next)));
                None
            }
            (Some(_), None) if !run.body => is_lost.then_some(Step::Create),
            (Some(_), None) if run.is_due() => is_lost.then_some(Step::Commit),
            (Some(_), None) if reached => is_lost.then_some(Step::TimeOut),
            (Some(_), None) => Some(Step::PutOff),
            (Some(_), Some(Join::Cancelled)) => None,
        }
    }
}

/// A sweep proceeds from waits to runs. It moves the run's next look before it reads anything.
fn walk(state: &mut State, sweep: Actor) {
    let is_due = state.is_run_due(state.run(sweep.of));
    let run = state.run_mut(sweep.of);
    if sweep.rash && run.end.is_none() || is_due {
        run.look = When::Soon;
        state.actors.push(Actor { who: Who::Walk, step: Step::Walk, ..sweep });
    }
}

/// `g` begins.
fn begin_g(state: &mut State, of: Of, next: Next) {
    state.begun += 1;
    if state.run(of).join != Some(Join::Next(next)) {
        state.flaw(Flaw::Uncommitted);
    }
    if *state.given.get_or_insert(next) != next {
        state.flaw(Flaw::Mixed);
    }
}

fn unqueue(state: &mut State, event: Event) {
    let at = state.events.iter().position(|other| *other == event);
    state.events.remove(at.expect("only what is queued is delivered or lost"));
}
