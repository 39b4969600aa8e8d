//! The visitor that lists every step that a run has reached, so that an operator can go back to one.

use futures_util::future::BoxFuture;

use super::{TakeOver, visit_all};
use crate::{
    definition::NodeIndex,
    error::Fault,
    protocol::{
        cursor::{At, FanOut, Position, Visit, Visitor},
        extensions::at_most_once::{self, BegunRow},
        fan_in,
        outcome::{self, Committed},
    },
    runtime::Runtime,
    store::{runs::Run, step::Step},
    wire::{
        envelope::{Call, CloudSet, Continuation, Ended, Ending, path},
        wait::{WaitFor, Waiting},
    },
};

/// A call, a wait or a fan-in.
pub(crate) struct Reached {
    pub(crate) node: NodeIndex,
    pub(crate) path: Vec<u32>,
    /// Its position. From the outside in: the number of a step in its sequence, then that of a branch of it, and so on.
    pub(crate) order: Vec<u32>,
    pub(crate) wait_for: Option<WaitFor>,
    /// Whether its function, its child or its recipient has failed, or has given an `Err`.
    pub(crate) has_failed: bool,
    /// Whether it is a wait without an outcome.
    pub(crate) is_unanswered: bool,
    pub(crate) doubt: Option<Doubt>,
}

/// Where to find out whether a step has begun an `at_most_once` call whose outcome is unknown.
pub(crate) enum Doubt {
    Call(BegunRow),
    Child(Box<Waiting>),
}

/// The steps, in their order.
pub(crate) fn survey<'a>(runtime: &'a Runtime, run: &'a Run) -> BoxFuture<'a, Result<Vec<Reached>, Fault>> {
    Box::pin(async move {
        let mut all = visit_all(runtime, run, &Survey(TakeOver::new(runtime, run)), vec![0]).await?;
        all.sort_by(|one, other| one.order.cmp(&other.order));
        Ok(all)
    })
}

struct Survey<'a>(TakeOver<'a>);

type Visited = Visit<Vec<u32>, Vec<Reached>>;

impl Visitor for Survey<'_> {
    type Mark = Vec<u32>;
    type Found = Vec<Reached>;
    type Fault = Fault;

    async fn call(&self, at: At, call: Call, visit: &mut Visited) -> Result<(), Fault> {
        let step = Step::new(self.0.actor, at.frames, call.node, call.turns.clone(), at.objects);
        let settled = outcome::read(self.0.runtime, &step).await?;
        let has_failed = match &settled {
            Some(Committed::Next(next)) => next.stamp.is_err,
            Some(Committed::Ended(ending)) => is_failure(ending),
            Some(Committed::Gone) | None => false,
        };

        let doubt = at_most_once::row_unless_returned(self.0.runtime, &step, &call, settled.as_ref())?
            .map(Doubt::Call);
        visit.found.push(Reached { has_failed, doubt, ..reached(&step, visit) });
        self.follow(step, settled, visit);
        Ok(())
    }

    async fn fan_out(&self, at: At, fan_out: FanOut, visit: &mut Visited) -> Result<(), Fault> {
        let TakeOver { runtime, actor, .. } = self.0;
        let step = fan_out.fan_in(actor, &at);
        let arrived = fan_in::read_arrivals(runtime, &actor.of, &at.frames, &fan_out.frame).await?;
        let settled = match outcome::read(runtime, &step).await? {
            None => self.0.uncommitted(&step, &fan_out.frame, &at, &arrived).await?,
            settled => settled,
        };

        let wait_for = fan_out.frame.wait_for();
        let can_fail = matches!(wait_for, Some(WaitFor::Child(_) | WaitFor::Send(_)));
        // A wait that began with its outcome has got that in an earlier run.
        if !can_fail || fan_out.branches == [Continuation::Answer] {
            // The end of its time is an `Err` in the slot.
            let is_failure = |outcome: &Ending| is_failure(outcome) || matches!(outcome.ended, Ended::Err(_));
            let has_failed = can_fail && arrived.iter().flatten().any(is_failure);
            let is_unanswered = wait_for.is_some() && arrived.iter().all(Option::is_none);
            let doubt = matches!(wait_for, Some(WaitFor::Child(_)))
                .then(|| Doubt::Child(Waiting::of(runtime, actor, &at, &fan_out.frame).into()));
            visit.found.push(Reached { wait_for, has_failed, is_unanswered, doubt, ..reached(&step, visit) });
        }

        for (index, (at, continuation)) in (0..).zip(fan_out.branches(&at)) {
            let mark = [&visit.mark[..], &[index, 0]].concat();
            visit.positions.push(Position { at, continuation, mark });
        }
        self.follow(step, settled, visit);
        Ok(())
    }

    async fn end(&self, _: At, _: Ended, _: &mut Visited) -> Result<(), Fault> {
        Ok(())
    }
}

impl Survey<'_> {
    fn follow(&self, step: Step, settled: Option<Committed>, visit: &mut Visited) {
        let Some(Committed::Next(next)) = settled else { return };
        let since = self.0.actor.term.started_at.saturating_add(next.stamp.at_ms);
        let mut mark = visit.mark.clone();
        *mark.last_mut().expect("a position ends with a step") += 1;

        let at = At::new(step.frames, CloudSet::NONE, since);
        visit.positions.push(Position { at, continuation: next.continuation, mark });
    }
}

fn reached(step: &Step, visit: &Visited) -> Reached {
    let path = path(&step.frames, &step.iterations);
    Reached {
        node: step.node,
        path,
        order: visit.mark.clone(),
        wait_for: None,
        has_failed: false,
        is_unanswered: false,
        doubt: None,
    }
}

fn is_failure(ending: &Ending) -> bool {
    ending.stamp.is_err || matches!(ending.ended, Ended::Failed(_))
}
