//! Moves a waiting run to this deployment. A move is a redrive with a translation: it makes a new run of what is left of
//! the old one, and links the two. `docs/internals/upgrade.md` says why each step is safe.

pub(crate) mod earlier;
pub(crate) mod saved;

use std::collections::HashSet;

use futures_util::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};
use jointlambda_lock::Refusal;

use self::earlier::Earlier;
use crate::{
    backoff::CONCURRENCY,
    codec,
    commit::{
        Decider, Settled,
        finish::Cleaner,
        wait::{Gates, Waiting},
    },
    dispatch::{
        children::ChildWait,
        messages,
        start::{self, NewRun},
    },
    error::Fault,
    flow::bounds::check_calls,
    lang::child::LAUNCH,
    recovery::{
        redrive::load_values,
        walk::{RepairVisitor, Resting},
    },
    runtime::{Runtime, actor::Actor},
    store::{
        instance::Instance,
        runs::{MAX_REDRIVES, Run},
        timers::Timers,
        topics,
    },
    wire::{
        envelope::{Arrived, Continuation, Ended, Term},
        record::{CANCEL, Link, REDRIVEN},
    },
};

/// Why a run has not moved.
#[derive(Debug)]
pub(crate) enum Obstacle {
    /// More than waits is open in it, or it is about to end.
    Busy,
    Refused(Refusal),
    Lock(jointlambda_lock::Error),
    Fault(Fault),
}

/// A run that only waits.
pub(crate) struct Mover<'r> {
    runtime: &'r Runtime,
    /// `None` if the run is of this deployment, and another process has begun to move it.
    earlier: Option<Earlier<'r>>,
    run: &'r Run,
    resting: Resting,
}

impl<'r> Mover<'r> {
    /// Reads where an open run is.
    pub(crate) fn of(runtime: &'r Runtime, run: &'r Run) -> BoxFuture<'r, Result<Self, Obstacle>> {
        Box::pin(async move {
            let earlier = (run.record.deployment != runtime.deployment)
                .then(|| Earlier::of(runtime, &run.record))
                .transpose()?;
            runtime.home_rows().learn_time().await?;
            if !run.is_open() || runtime.is_past(&run.record.term).await {
                return Err(Obstacle::Busy);
            }
            let resting =
                RepairVisitor::resting(earlier.as_ref().map_or(runtime, |earlier| &earlier.runtime), run)
                    .await?;
            Ok(Mover { runtime, earlier, run, resting: resting.ok_or(Obstacle::Busy)? })
        })
    }

    /// The ids of the sites where the run waits.
    pub(crate) fn sites(&self) -> Vec<String> {
        let mut nodes: Vec<_> = self.resting.waits.iter().map(|wait| wait.frame.join).collect();
        nodes.sort_unstable();
        nodes.dedup();
        nodes.into_iter().filter_map(|node| Some(self.old().definition.node(node)?.name.to_owned())).collect()
    }

    /// Whether the run would continue now if its own version had workers.
    pub(crate) async fn is_due(&self) -> Result<bool, Fault> {
        let (old, rows) = (self.old(), self.runtime.home_rows());
        let keys =
            |of: &dyn Fn(&Waiting) -> Option<_>| self.resting.waits.iter().filter_map(of).collect::<Vec<_>>();
        let (gates, tickets) = (keys(&|wait| Some(wait.row(old.definition).1)), keys(&Waiting::watched));
        let logs = keys(&|wait| messages::awaited(old, &self.run.actor, wait));
        let mut gates = rows.get_many(&[gates, tickets.clone(), logs.clone()].concat()).await?;
        let (logs, tickets) =
            (gates.split_off(gates.len() - logs.len()), gates.split_off(gates.len() - tickets.len()));
        Ok(self.resting.is_fenced
            || gates
                .iter()
                .any(|gate| gate.as_ref().and_then(|gate| gate.check_at).is_none_or(|at| at <= rows.now()))
            || tickets.iter().flatten().any(|ticket| ticket.slots.contains_key(&0))
            || logs.into_iter().any(topics::is_message))
    }

    /// What the new run would begin with.
    pub(crate) fn translate(&self) -> BoxFuture<'_, Result<Continuation, Obstacle>> {
        Box::pin(async move {
            let mut left = self.without_started_children().await?;
            load_values(self.runtime, &self.run.actor, &mut left).await?;
            let Some(earlier) = &self.earlier else { return Ok(left) };
            if self
                .run
                .record
                .links
                .lock
                .as_ref()
                .is_some_and(|locked| usize::from(locked.links) >= MAX_REDRIVES)
            {
                let why = format!("the run was moved or redriven {MAX_REDRIVES} times");
                return Err(Refusal { why, help: "let it end on its own binary".to_owned() }.into());
            }
            let left = earlier.translate(self.run, &left).await?;
            check_calls(self.runtime.definition, &[], &left).map_err(|fault| Refusal {
                why: fault.to_string(),
                help: "or let the run end on its own binary".to_owned(),
            })?;
            Ok(left)
        })
    }

    /// Moves the run. Each step is a conditional write, so any number of processes may do this, or repeat it.
    pub(crate) fn finish(&self) -> BoxFuture<'_, Result<(), Obstacle>> {
        Box::pin(async move {
            let (rows, Run { actor, record, .. }) = (self.runtime.home_rows(), self.run);
            let left = self.translate().await?;
            if self.for_each_wait(|wait| self.fence(wait)).await?.contains(&false) {
                // Its own sweeper frees the other branches, if no mover comes back.
                Timers::of(self.old()).check_by(self.run, rows.now() + self.runtime.pause(0)).await?;
                return Err(Obstacle::Busy);
            }
            let run = actor.of.redriven();
            let Some(link) =
                rows.decide_fate(actor, Some(Link { started_at: rows.start_time(&run), run })).await?
            else {
                // The client that cancels it may have crashed.
                rows.mark_run(actor, CANCEL, bytes::Bytes::new()).await?;
                Timers::of(self.old()).check_by(self.run, rows.now()).await?;
                return Err(Obstacle::Busy);
            };
            rows.mark_run(actor, REDRIVEN, codec::pack_row(&link)).await?;
            let new = Actor::from_wait(
                link.run,
                Term { started_at: link.started_at, origin: Some(actor.origin()), ..record.term },
            );
            let there = start::create(self.runtime, &new, NewRun::after(record), left).await?;
            self.for_each_wait(|wait| Box::pin(Gates::of(self.old()).close(wait))).await?;
            Cleaner::of(self.old()).end_moved(actor).await?;
            match there.map(|row| Run::of(new.run, row)).transpose()? {
                Some(other) if other.record.deployment != self.runtime.deployment => Err(Obstacle::Busy),
                _ => Ok(()),
            }
        })
    }

    fn old(&self) -> &Runtime {
        self.earlier.as_ref().map_or(self.runtime, |earlier| &earlier.runtime)
    }

    /// Commits a wait as cancelled, so that nothing follows it in the old run. Returns whether that came first.
    fn fence<'a>(&'a self, wait: &'a Waiting) -> BoxFuture<'a, Result<bool, Fault>> {
        Box::pin(async move {
            let instance = Instance::new(
                &self.run.actor,
                wait.frames.clone(),
                wait.frame.join,
                wait.frame.turns.clone(),
                wait.objects,
            );
            let settled = Decider::of(self.old()).commit_end(&instance, Ended::Cancelled).await?;
            Ok(matches!(settled, Settled::Ended(Arrived { ended: Ended::Cancelled, .. })))
        })
    }

    /// What is left, without the inputs of children that exist. Those need no translation.
    async fn without_started_children(&self) -> Result<Continuation, Fault> {
        let (runtime, actor) = (self.old(), &self.run.actor);
        let started = self.for_each_wait(|waiting| {
            Box::pin(async move {
                let is_known = runtime.code.links.child_at(waiting.frame.join).is_ok();
                Ok((is_known && ChildWait { runtime, actor, waiting }.read().await?.is_some())
                    .then(|| (waiting.frame.join, waiting.path())))
            })
        });
        let (started, mut left) =
            (started.await?.into_iter().flatten().collect::<HashSet<_>>(), self.resting.left.clone());
        left.visit_fan_outs(&[], &mut |path, fork| {
            fork.vars.retain(|(index, _)| *index != LAUNCH || !started.contains(&(fork.join, path.to_vec())));
        });
        Ok(left)
    }

    async fn for_each_wait<'a, T>(
        &'a self,
        step: impl Fn(&'a Waiting) -> BoxFuture<'a, Result<T, Fault>>,
    ) -> Result<Vec<T>, Fault> {
        stream::iter(self.resting.waits.iter().map(step).collect::<Vec<_>>())
            .buffer_unordered(CONCURRENCY)
            .try_collect()
            .await
    }
}

impl From<Fault> for Obstacle {
    fn from(fault: Fault) -> Self {
        Obstacle::Fault(fault)
    }
}

impl From<Refusal> for Obstacle {
    fn from(refusal: Refusal) -> Self {
        Obstacle::Refused(refusal)
    }
}

impl From<jointlambda_lock::Error> for Obstacle {
    fn from(error: jointlambda_lock::Error) -> Self {
        Obstacle::Lock(error)
    }
}
