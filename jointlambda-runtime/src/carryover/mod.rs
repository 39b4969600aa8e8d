//! Carries a run over into a new one. A redrive, a move, a repair and a fork all take the same three steps:
//!
//! 1. [`source`] reads what is left of the old run.
//! 2. [`plan`] translates and edits that, checks the bounds, and plans for the children. Every refusal comes from here, and
//!    a dry run ends here. Its runtime cannot write.
//! 3. [`commit`] stops the old run, copies its other [`parts`], and creates the new one.
//!
//! `docs/internals/recovery.md` says why the writes of a redrive and of a move are safe.
//!
//! A function of a failed run may still commit. So a redrive stops all runs of its plan, and plans again until a plan has only
//! runs that were stopped before. The plan of a tree holds the values of all its children in memory. A move needs no second plan,
//! because a fence fails if its step has committed. The redrive of an open run is a move that begins the failed branches again.

mod commit;
pub(crate) mod earlier;
mod error;
mod forestall;
mod manifest;
mod parts;
mod plan;
pub(crate) mod saved;
mod source;

use std::collections::HashSet;

use futures_util::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};

pub use self::error::{OtherDeployment, RedriveError};
use self::plan::Planner;
pub(crate) use self::{
    commit::Carrier,
    error::Obstacle,
    forestall::forestall_redrive,
    plan::{Edits, ForkRefusal, ForkRequest, Plan, Request, Rewound, failed_branches, failed_steps},
    source::OpenRun,
};
use crate::{
    backoff::CONCURRENCY,
    error::{Fault, chain},
    runtime::{Runtime, actor::Actor},
    store::runs::Run,
    waits::orphans,
};

/// How often a redrive plans. Each plan may find further children to stop, at one more level of the tree.
const MAX_PLANS: usize = 64;

/// What has come of a redrive.
pub(crate) enum Redriven {
    /// This process has created the new run.
    Now,
    /// Another one has, and may have crashed before it sent the first calls.
    Before(Box<Run>),
    /// The run is open, and has nothing to begin again.
    Needless,
}

/// What a redrive would do. `None` if the run is open, and has nothing to begin again.
pub(crate) async fn plan_redrive(
    runtime: &Runtime,
    run: &Run,
    request: Request<'_>,
) -> Result<Option<Plan>, RedriveError> {
    plan_after(runtime, run, request, &HashSet::new()).await
}

/// Redrives a run that has ended, or the failed branches of an open one.
pub(crate) fn redrive<'a>(
    runtime: &'a Runtime,
    run: &'a Run,
    mut request: Request<'a>,
) -> BoxFuture<'a, Result<Redriven, RedriveError>> {
    Box::pin(async move {
        let carrier = Carrier { edits: request.edits, ..Carrier::new(runtime) };
        let mut stopped = HashSet::new();

        // A call that still runs may commit after a plan has read its step. So a plan is final only if its runs were stopped before.
        for _ in 0..MAX_PLANS {
            let prepared = async {
                let Some(plan) = plan_after(runtime, run, request, &stopped).await? else { return Ok(None) };
                let has_written = carrier.prepare(&plan, &mut stopped).await?;
                Ok::<_, RedriveError>(Some((plan, has_written)))
            };

            match prepared.await {
                Ok(None) => return Ok(Redriven::Needless),
                Ok(Some((_, true))) => {}
                Ok(Some((mut plan, false))) => {
                    // A quorum that has lost a store extends nothing, and nor does a client that may not scan its table.
                    if plan.can_do_without_extension(runtime)
                        && let Err(fault) = carrier.extend(&mut plan).await
                    {
                        let cause = chain(&fault);
                        tracing::warn!(run = %run.actor.run, cause, "failed to extend a run: its redrive ends before it expires");
                        request.keeps_expiry = true;
                        continue;
                    }

                    let existing = carrier.commit(plan).await?;
                    return Ok(existing.map_or(Redriven::Now, |run| Redriven::Before(run.into())));
                }
                // Another process may have been faster, and then has deleted the stored values.
                Err(error) => {
                    return match runtime.home_rows().run(&run.actor.of.redriven()).await {
                        Ok(Some(_)) if run.is_open() => Err(RedriveError::Busy),
                        Ok(Some(existing)) => Ok(Redriven::Before(existing.into())),
                        _ => Err(error),
                    };
                }
            }
        }
        Err(RedriveError::Busy)
    })
}

/// What a move to this definition would do.
pub(crate) async fn plan_move(open: &OpenRun<'_>) -> Result<Plan, Obstacle> {
    plan::of_move(open).await
}

/// Moves an open run to this definition. Any number of processes may do this, or repeat it.
pub(crate) fn move_run<'a>(runtime: &'a Runtime, open: OpenRun<'a>) -> BoxFuture<'a, Result<(), Obstacle>> {
    Box::pin(move_with(Carrier::new(runtime), open))
}

/// Finishes a move that another process has begun, unless that process has finished it.
pub(crate) fn finish_move<'a>(runtime: &'a Runtime, actor: &'a Actor) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let rows = runtime.home_rows();
        let Some(run) = rows.run_of(actor).await? else { return Ok(()) };
        let run = rows.resolve(run).await?;

        let carrier = Carrier { is_queued: true, ..Carrier::new(runtime) };
        match async { move_with(carrier, OpenRun::read(runtime, &run).await?).await }.await {
            Err(Obstacle::Fault(fault)) => Err(fault),
            _ => Ok(()),
        }
    })
}

/// Whether the sweeps of this deployment will take over a run that has no workers.
pub(crate) async fn will_move(runtime: &Runtime, run: &Run) -> Result<bool, Fault> {
    match async { plan_move(&OpenRun::read(runtime, run).await?).await }.await {
        Ok(_) | Err(Obstacle::Busy) => Ok(runtime.takes_over_runs()),
        Err(Obstacle::Refused(_) | Obstacle::Lock(_)) => Ok(false),
        Err(Obstacle::Fault(fault)) => Err(fault),
    }
}

/// What a fork would do.
pub(crate) async fn plan_fork(
    runtime: &Runtime,
    latest: &Run,
    request: ForkRequest<'_>,
) -> Result<Plan, ForkRefusal> {
    plan::of_fork(runtime.read_only(), latest, request).await
}

async fn plan_after(
    runtime: &Runtime,
    run: &Run,
    request: Request<'_>,
    stopped: &plan::Stopped,
) -> Result<Option<Plan>, RedriveError> {
    let planner = Planner::new(runtime, run, request, stopped);
    if run.is_open() {
        planner.redrive_branches(&OpenRun::read_for_redrive(runtime, run).await?).await
    } else {
        planner.redrive(run, None).await.map(Some)
    }
}

async fn move_with(carrier: Carrier<'_>, mut open: OpenRun<'_>) -> Result<(), Obstacle> {
    // After a move, an orphan would work until the first check of its new run.
    if orphans::cancel(carrier.runtime, open.run()).await? {
        return Err(Obstacle::Busy);
    }
    if carrier.catch_up(open.run(), open.steps()).await? {
        open.read_again().await?;
    }
    carrier.commit(plan_move(&open).await?).await.map(drop)
}

async fn for_each<'a, S, T>(
    all: &'a [S],
    act: impl Fn(&'a S) -> BoxFuture<'a, Result<T, Fault>>,
) -> Result<Vec<T>, Fault> {
    stream::iter(all.iter().map(act).collect::<Vec<_>>()).buffer_unordered(CONCURRENCY).try_collect().await
}
