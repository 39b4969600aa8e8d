//! Reads an open run that can move: it only waits, or its version has no workers.

use std::{collections::HashSet, convert::Infallible};

use futures_util::future::BoxFuture;

use super::Source;
use crate::{
    carryover::{Obstacle, for_each},
    codec,
    definition::CloudIndex,
    error::Fault,
    id::RowKey,
    lang::child::LAUNCH,
    protocol::extensions::{limits::Limits, retry},
    recovery::{
        redrive::load_values,
        walk::{OpenSteps, Reach, Resting, Waits, Walker},
    },
    runtime::Runtime,
    store::runs::{Owner, Run},
    waits::Gate,
    wire::{
        continuation::{BEGUN_AT, Part},
        envelope::Continuation,
        row::Begun,
        wait::Waiting,
    },
};

/// Where an open run is.
pub(crate) struct OpenRun<'r> {
    pub(in crate::carryover) source: Source<'r>,
    pub(in crate::carryover) resting: Resting,
    /// Whether it is in a call that its own functions may still end.
    pub(in crate::carryover) may_be_served: bool,
}

impl<'r> OpenRun<'r> {
    pub(crate) fn read(runtime: &'r Runtime, run: &'r Run) -> BoxFuture<'r, Result<Self, Obstacle>> {
        Box::pin(OpenRun::read_calls_of(runtime, run, &[Owner::Nobody], false))
    }

    /// The same for a redrive or a repair. It also takes the calls that pause before a retry.
    pub(in crate::carryover) fn read_for_redrive(
        runtime: &'r Runtime,
        run: &'r Run,
    ) -> BoxFuture<'r, Result<Self, Obstacle>> {
        Box::pin(OpenRun::read_calls_of(runtime, run, &[Owner::Nobody], true))
    }

    /// The same for an operator's `upgrade`. It also takes calls if the store cannot tell whether they have functions.
    pub(crate) fn read_for_operator(
        runtime: &'r Runtime,
        run: &'r Run,
    ) -> BoxFuture<'r, Result<Self, Obstacle>> {
        Box::pin(OpenRun::read_calls_of(runtime, run, &[Owner::Nobody, Owner::Unknown], false))
    }

    /// Takes the open calls of a run if it has one of these owners. That is a guess, which only decides whether a function
    /// may have to run again.
    async fn read_calls_of(
        runtime: &'r Runtime,
        run: &'r Run,
        owners: &[Owner],
        takes_pauses: bool,
    ) -> Result<Self, Obstacle> {
        let source = Source::new(runtime.read_only(), run)?;
        runtime.home_rows().learn_time().await?;
        if !run.is_open() || runtime.is_past(&run.record.term).await {
            return Err(Obstacle::Busy);
        }

        let reader = source.reader();
        if let Some(resting) = Walker::resting(reader, run, Reach::Waits).await? {
            return Ok(OpenRun { source, resting, may_be_served: false });
        }

        let owner = runtime.owner_of(run.record.deployment).await?;
        let takes_calls = run.state.is_move() || owners.contains(&owner);
        if !takes_calls && !takes_pauses && !runtime.has_limits() {
            return Err(Obstacle::Busy);
        }

        let resting = Walker::resting(reader, run, Reach::All).await?.ok_or(Obstacle::Busy)?;
        let may_be_served = takes_calls && owner == Owner::Unknown && !run.state.is_move();
        let is_busy = match takes_calls {
            true => may_be_served && would_interrupt(runtime, &resting.left).await?,
            false => !all_calls_wait(runtime, reader, &resting.open, takes_pauses).await?,
        };
        if is_busy { Err(Obstacle::Busy) } else { Ok(OpenRun { source, resting, may_be_served }) }
    }

    /// Reads it again, after the arrivals that its workers had left undone.
    pub(in crate::carryover) async fn read_again(&mut self) -> Result<(), Obstacle> {
        let resting = Walker::resting(self.source.reader(), self.run(), Reach::All).await?;
        self.resting = resting.filter(|resting| resting.open.arrivals.is_empty()).ok_or(Obstacle::Busy)?;
        Ok(())
    }

    pub(crate) fn run(&self) -> &'r Run {
        self.source.run
    }

    pub(crate) fn steps(&self) -> &OpenSteps {
        &self.resting.open
    }

    /// The ids of the sites where the run is.
    pub(crate) fn sites(&self) -> Vec<String> {
        let OpenSteps { waits, work, .. } = self.steps();
        let mut nodes: Vec<_> =
            waits.iter().map(|wait| wait.frame.join).chain(work.iter().map(|step| step.node)).collect();
        nodes.sort_unstable();
        nodes.dedup();
        nodes
            .into_iter()
            .filter_map(|node| Some(self.source.reader().definition.node(node)?.name.to_owned()))
            .collect()
    }

    /// What it waits for. It is busy if it would continue now, had its own version workers.
    pub(crate) async fn waits(&self) -> Result<Waits, Fault> {
        let OpenSteps { waits, work, arrivals, is_fenced, .. } = self.steps();
        let mut all =
            Waits { is_busy: *is_fenced || !work.is_empty() || !arrivals.is_empty(), ..Waits::default() };
        if all.is_busy {
            return Ok(all);
        }

        for idle in for_each(waits, |waiting| Box::pin(self.gate(waiting).peek())).await? {
            match idle {
                Some(idle) => all.add(idle),
                None => all.is_busy = true,
            }
        }
        Ok(all)
    }

    /// What is left, with its values. The inputs of children that exist are left out, and so need no translation.
    pub(in crate::carryover) async fn left(&self) -> Result<Continuation, Fault> {
        let started = for_each(&self.steps().waits, |waiting| {
            Box::pin(async move {
                let is_known = self.source.reader().code.links.child_at(waiting.frame.join).is_ok();
                let has_started = is_known && self.gate(waiting).child().await?.is_some();
                Ok(has_started.then(|| (waiting.frame.join, waiting.path())))
            })
        });
        let started: HashSet<_> = started.await?.into_iter().flatten().collect();

        let mut left = self.resting.left.clone();
        left.visit_fan_outs(&[], &mut |path, fork| {
            fork.vars.retain(|(index, _)| *index != LAUNCH || !started.contains(&(fork.join, path.to_vec())));
        });
        load_values(self.source.runtime, &self.run().actor, &mut left).await?;
        Ok(left)
    }

    fn gate<'a>(&'a self, waiting: &'a Waiting) -> Gate<'a> {
        Gate { runtime: self.source.reader(), actor: &self.run().actor, waiting }
    }
}

/// Whether all open calls of a run wait for a limit, or else for a retry. Its workers may begin one at any moment, which then
/// runs twice. So this leaves out calls with `at_most_once`.
async fn all_calls_wait(
    runtime: &Runtime,
    old: &Runtime,
    open: &OpenSteps,
    takes_pauses: bool,
) -> Result<bool, Fault> {
    let limits = &Limits::of(runtime);
    let functions = runtime.definition.functions;
    let each = for_each(&open.work, |step| {
        Box::pin(async move {
            let Ok((_, called)) = old.callee(step.node) else { return Ok(false) };
            let may_repeat =
                functions.iter().any(|function| function.name == called.name && !function.at_most_once);
            if !may_repeat {
                return Ok(false);
            }

            let pauses = takes_pauses && retry::moved::end_of_pause(runtime, step).await?.is_some();
            Ok(pauses || runtime.has_limits() && limits.awaited_by(step).await?.is_some())
        })
    });
    Ok(open.arrivals.is_empty() && !each.await?.contains(&false))
}

/// Whether an `at_most_once` call has begun, and may still return. A move would fail it as interrupted.
async fn would_interrupt(runtime: &Runtime, left: &Continuation) -> Result<bool, Fault> {
    let mut rows: Vec<(CloudIndex, RowKey)> = Vec::new();
    if runtime.definition.functions.iter().any(|function| function.at_most_once) {
        let Ok(()) = left.visit(&mut |_, part| {
            if let Part::Call(call) = part {
                rows.extend(call.carried(BEGUN_AT));
            }
            Ok::<_, Infallible>(())
        });
    }
    let each = for_each(&rows, |(cloud, key)| {
        Box::pin(async move {
            let body = runtime.rows(*cloud)?.get(key).await?.and_then(|row| row.body);
            let begun = body.map(|body| codec::unpack_row::<Begun>(&body, "the beginning of a call"));
            Ok(begun.transpose()?.is_some_and(|begun| runtime.now() < begun.until))
        })
    });
    Ok(each.await?.contains(&true))
}
