//! Plans for the children that a redriven run waits for. A redriven child begins when its wait opens.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::{Plan, Planner};
use crate::{
    backoff::CONCURRENCY,
    carryover::{RedriveError, source::Source},
    codec, edit,
    error::Fault,
    lang::child::LAUNCH,
    protocol::cursor::At,
    store::runs::{Run, RunState, Status},
    waits::{
        Gate,
        child::{has_left_children, is_sealed},
    },
    wire::{
        envelope::{AwaitedChild, CloudSet, Continuation, Ending, Fork, Frame, Term},
        wait::{WaitFor, Waiting},
    },
};

/// What the children of a run need.
pub(super) struct Adopted {
    /// Whether one of them has to be redriven, or gets a result.
    pub(super) has_any: bool,
    /// Whether the end of such a child may be the cause of the run's `Err`. The losers of its races are not.
    pub(super) has_cause_of_err: bool,
    /// The refusal of the first one that cannot be redriven.
    pub(super) accepted: Result<(), RedriveError>,
}

/// What a redrive does with the child of an open wait.
enum Adoption {
    NotStarted,
    AsItIs,
    /// An operator gives its result.
    Given,
    Redriven {
        gave_err: bool,
        /// `None` if an earlier attempt has redriven it.
        plan: Result<Option<Box<Plan>>, RedriveError>,
    },
}

impl Planner<'_> {
    /// Adds the plans of the children that `left` waits for, where they need one, and makes the waits name the new runs.
    pub(super) async fn adopt_children(
        self,
        parent: &Source<'_>,
        left: &mut Continuation,
        term: &Term,
        plans: &mut Vec<Plan>,
    ) -> Result<Adopted, Fault> {
        let mut open = Vec::new();
        find_waits(left, &mut Vec::new(), &mut |around, frame| {
            let at = At::new(around.to_vec(), CloudSet::NONE, term.started_at);
            open.push(self.adopt(parent, Waiting::of(parent.reader(), &parent.run.actor, &at, frame), term));
        });
        let all: Vec<_> = stream::iter(open).buffered(CONCURRENCY).try_collect().await?;

        let mut each = all.iter();
        left.visit_fan_outs(&[], &mut |_, fork| {
            if fork.wait_for().and_then(WaitFor::child).is_some() {
                let adoption = awaited(fork).and_then(|_| each.next());
                if matches!(adoption, Some(Adoption::Redriven { .. })) {
                    fork.await_redriven_child();
                }
                if matches!(adoption, Some(Adoption::Given)) {
                    edit::child::vacate(fork);
                }
                fork.vars
                    .retain(|(index, _)| *index != LAUNCH || matches!(adoption, Some(Adoption::NotStarted)));
            }
        });

        let is_any_given = all.iter().any(|adoption| matches!(adoption, Adoption::Given));
        let mut adopted = Adopted { has_any: is_any_given, has_cause_of_err: is_any_given, accepted: Ok(()) };
        for adoption in all {
            let Adoption::Redriven { gave_err, plan } = adoption else { continue };
            adopted.has_any = true;
            adopted.has_cause_of_err |= gave_err;
            match plan {
                Ok(plan) => plans.extend(plan.map(|plan| *plan)),
                Err(refusal) => adopted.accepted = adopted.accepted.and(Err(refusal)),
            }
        }
        Ok(adopted)
    }

    async fn adopt(self, parent: &Source<'_>, waiting: Waiting, term: &Term) -> Result<Adoption, Fault> {
        // The translation gives such a wait up, or refuses it.
        if waiting.frames.iter().chain([&waiting.frame]).any(|frame| parent.has_detour(frame.join))
            || parent.reader().code.links.child_at(waiting.frame.join).is_err()
        {
            return Ok(Adoption::AsItIs);
        }

        let rows = self.runtime.home_rows();
        let wait = Gate { runtime: parent.reader(), actor: &parent.run.actor, waiting: &waiting };
        let gate = wait.read().await?;
        let is_given = self.repair.is_some_and(|repair| repair.gives_to(parent.reader(), &waiting));
        if wait.stored_launch().is_some() && is_sealed(&gate) {
            return Ok(Adoption::NotStarted);
        }
        let Some(mut child) = wait.child().await? else {
            if is_given {
                return Ok(Adoption::Given);
            }

            // The parent's rows were extended beyond the child's, which must not begin a second time.
            let may_have_expired = wait.stored_launch().is_none()
                || rows.now() + self.runtime.afterwards() > self.runtime.expires_at(&parent.run.record.term);
            return Ok(match may_have_expired {
                true => Adoption::Redriven { gave_err: true, plan: Err(RedriveError::TooLate) },
                false => Adoption::NotStarted,
            });
        };

        // Stopping a cancelled parent cancels its children.
        if child.is_open() && parent.run.state.is_cancelled() && self.will_stop(parent.run) {
            child.state = RunState::Cancelling { is_marked: false };
        }

        if is_given {
            let can_be_given = Status::of(&child) != Status::Returned
                && !self.may_still_run(parent, &waiting, &child).await?;
            return Ok(if can_be_given { Adoption::Given } else { Adoption::AsItIs });
        }

        // The wait is open again although it has an outcome.
        let slot = gate.slots.get(&0).and_then(|slot| codec::unpack_row::<Ending>(slot, "a slot").ok());
        let gave_err = slot.is_some_and(|slot| slot.stamp.is_err);
        let is_caught = waiting.wait_for().child().is_some_and(|child| child.is_caught);
        let is_needed = match Status::of(&child) {
            // No sweep has failed it yet.
            Status::Running => self.runtime.is_past(&child.record.term).await,
            Status::Returned => false,
            Status::Err => gave_err,
            Status::Failed(_) => gave_err || !is_caught || rows.now() >= child.record.term.deadline,
            Status::Cancelling | Status::Cancelled => true,
        };
        if !is_needed {
            return Ok(Adoption::AsItIs);
        }

        let is_redriven = async || Ok::<_, Fault>(rows.run(&child.actor.of.redriven()).await?.is_some());
        if is_redriven().await? {
            return Ok(Adoption::Redriven { gave_err, plan: Ok(None) });
        }

        let workflow = parent.reader().code.links.child_at(waiting.frame.join)?.name;
        let guest = self.runtime.guest_named(workflow)?;
        let plan = match (Planner { runtime: &guest, ..self }).redrive(&child, Some(term)).await {
            Ok(plan) => Ok(Some(Box::new(plan))),
            Err(RedriveError::OwnErr) => return Ok(Adoption::AsItIs),
            // The parent has code for a child that has failed.
            Err(RedriveError::HasCompensations) if is_caught && !gave_err => return Ok(Adoption::AsItIs),
            // Another client was faster, and has deleted its stored values.
            Err(_) if is_redriven().await? => Ok(None),
            Err(RedriveError::Fault(fault)) => return Err(fault),
            Err(why) => {
                Err(RedriveError::Child { workflow, key: child.record.key.clone(), why: Box::new(why) })
            }
        };
        Ok(Adoption::Redriven { gave_err, plan })
    }

    /// Whether a child, or one that it has left by failing, would have effects beside a given result.
    async fn may_still_run(self, parent: &Source<'_>, waiting: &Waiting, child: &Run) -> Result<bool, Fault> {
        let guest = parent.reader().guest(waiting.frame.join)?;
        let has_left_any = has_left_children(&guest, child) && !child.state.is_cancelled();
        Ok((child.is_open() || has_left_any) && !self.runtime.is_past(&child.record.term).await)
    }

    /// Whether the commit has yet to stop a run. One with a link was stopped before that was written.
    fn will_stop(self, run: &Run) -> bool {
        run.state.link().is_none() && !self.stopped.contains(&run.actor.of)
    }
}

/// The child that a fan-in waits for, unless its outcome is already there.
fn awaited(fork: &Fork) -> Option<AwaitedChild> {
    fork.wait_for()?.child().filter(|_| fork.branches == [Continuation::Answer])
}

/// Visits the waits for children whose outcome is not there, in the order of `visit_fan_outs`, each with the frames around
/// it.
fn find_waits(part: &Continuation, around: &mut Vec<Frame>, visit: &mut impl FnMut(&[Frame], &Frame)) {
    let Continuation::Fork(fork) = part else { return };
    let Fork { join, turns, vars, branches, fan_in } = fork;
    let of = branches.len() as u32;
    let frame = Frame { join: *join, turns: turns.clone(), of, fan_in: fan_in.clone(), ..Frame::default() };
    if awaited(fork).is_some() {
        return visit(around, &Frame { vars: vars.clone(), ..frame });
    }
    for (index, branch) in (0..).zip(branches) {
        around.push(Frame { index, ..frame.clone() });
        find_waits(branch, around, visit);
        around.pop();
    }
}
