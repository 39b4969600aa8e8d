//! Makes the writes of a plan. Each is conditional, so any number of processes may commit, or repeat that.
//!
//! A redrive and a move have their own orders of writes, because their safety rests on those. `docs/internals/recovery.md`
//! has these orders and the common races. These are the rarer cases of a move:
//!
//! - The run is in its last call. That call commits into the run's end, so fencing it ends the old run early. Readers see the old
//!   run as moving until the new run exists. The mover notifies the sweeper beforehand, in case the mover crashes.
//! - An `at_most_once` call is open. The new call records its beginning in the old run's row, so only one of the two calls begins.
//! - A `detach` has started another run, and has not committed. The repeated `detach` recognises the detached run by the digest of
//!   the original input.
//! - A branch has ended, and has not arrived. The mover makes the arrival, which needs no code, and reads the run again.
//!
//! # Names that outlast a move
//! A call id derives from the call's node, and after an edit a new call may have the node of an old call. A payment service would
//! then drop the new call as a duplicate. So with a lock file, the new run derives new call ids from its own incarnation. Only a
//! call that the new run repeats keeps its old id, which is stored in a variable. A run without a lock file also gets new call ids
//! once a repair rewinds it, because its later calls may have other arguments.
//!
//! Waits keep their tickets. A child keeps its key, and its parent keeps the name of the gate at which it waits. The gates for
//! messages are named after the count of such waits, and not after a node. So neither a child nor a sender needs to know the new
//! nodes.

use std::{mem, slice};

use futures_util::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};
use jointlambda_lock::Refusal;

use super::{
    Edits, Obstacle, Plan, for_each, parts,
    plan::{Stopped, Way, default_deadline_after_move},
    source::Source,
};
use crate::{
    backoff::CONCURRENCY,
    edit,
    error::{Fault, StoreError, chain},
    id::{Incarnation, RunId},
    protocol::{
        commit, end,
        extensions::{
            delivery::{queued, sweepers::SweeperOf},
            limits::Limits,
        },
        fan_in,
        outcome::Committed,
        start::{self, RunSpec},
    },
    recovery::{cleanup::CleanupStarter, expiry, recoverer::Recoverer, stranded::Stranded, walk::OpenSteps},
    runtime::{Runtime, actor::Actor},
    store::{
        runs::{EndOfHold, Run},
        series::Hold,
        step::Step,
    },
    waits::Gate,
    wire::{
        envelope::{Continuation, Ended, Ending, Task, Term},
        record::Link,
    },
};

/// Commits the plans of one workflow.
#[derive(Clone, Copy)]
pub(crate) struct Carrier<'r> {
    pub(super) runtime: &'r Runtime,
    pub(super) edits: Option<Edits<'r>>,
    /// Whether the queue delivers this work again if the process crashes.
    pub(super) is_queued: bool,
}

/// What has come of the creation of a run.
struct Created {
    /// The run, if another process has created it.
    existing: Option<Run>,
    /// Whether a later redrive needs the objects of the old run.
    has_failed_branch: bool,
}

impl<'r> Carrier<'r> {
    pub(super) fn new(runtime: &'r Runtime) -> Self {
        Carrier { runtime, edits: None, is_queued: false }
    }

    pub(crate) fn with_edits(runtime: &'r Runtime, edits: Edits<'r>) -> Self {
        Carrier { edits: Some(edits), ..Carrier::new(runtime) }
    }

    /// Brings the runs of a plan to rest. Returns whether that took any write, so that the plan has to be made again.
    pub(super) async fn prepare(self, plan: &Plan, stopped: &mut Stopped) -> Result<bool, Obstacle> {
        if let Some(record) = self.edits.and_then(|edits| edits.record)
            && plan
                .edited()
                .is_some_and(|edited| !edited.as_ref().is_ok_and(|edited| record.describes(edited)))
        {
            // The run has changed since the record was made.
            return Err(Obstacle::Busy);
        }

        let changed = self.bring_to_rest(plan, stopped).await?;
        stopped.extend(changed.iter().flatten());
        Ok(!changed.is_empty())
    }

    /// Extends the rows that a plan needs, so that its commit does not have to.
    pub(super) async fn extend(self, plan: &mut Plan) -> Result<(), Fault> {
        let runs = mem::take(&mut plan.extended);
        expiry::extend(self.runtime, &runs, self.runtime.expires_at(&plan.term)).await
    }

    /// Creates the new run, and those of its children. Returns the run if another process was faster.
    pub(crate) fn commit(self, mut plan: Plan) -> BoxFuture<'r, Result<Option<Run>, Obstacle>> {
        Box::pin(async move {
            let left = mem::replace(&mut plan.left, Continuation::Answer);
            let children = mem::take(&mut plan.children);
            match &plan.way {
                Way::Redrive => self.redrive(&plan, left, children).await,
                Way::Move { open, is_redrive } => {
                    let existing = self.replace(&plan, open, left, children).await?;
                    let is_wanted =
                        |run: Run| self.runtime.owns(&run) && (run.note.is_redrive || !is_redrive);
                    if existing.is_none_or(is_wanted) { Ok(None) } else { Err(Obstacle::Busy) }
                }
                Way::Fork(fork) => {
                    let new =
                        Actor::client_or_sweep(RunId::derive(plan.workflow, &fork.key), plan.term.clone());
                    Ok(self.create(&plan, &new, left).await?.existing)
                }
            }
        })
    }

    /// Makes the arrivals that a run's workers have left undone, which needs none of its code. Returns whether there were any.
    pub(super) async fn catch_up(self, run: &Run, open: &OpenSteps) -> Result<bool, Obstacle> {
        for (frames, ending) in &open.arrivals {
            let source = Source::new(self.runtime, run)?;
            fan_in::arrive_alone(source.reader(), &run.actor, frames, ending.clone()).await?;
        }
        Ok(!open.arrivals.is_empty())
    }

    /// Returns an entry for each run that was not at rest: its incarnation, or `None` if the next plan must see how it has ended.
    fn bring_to_rest(
        self,
        plan: &'r Plan,
        stopped: &'r Stopped,
    ) -> BoxFuture<'r, Result<Vec<Option<Incarnation>>, Obstacle>> {
        Box::pin(async move {
            let old = &plan.old;
            let was_stopped = stopped.contains(&old.actor.of);
            let mut changed = Vec::new();
            match &plan.way {
                Way::Move { open, .. } if was_stopped && !open.arrivals.is_empty() => {
                    return Err(Obstacle::Busy);
                }
                Way::Move { open, .. } if self.catch_up(old, open).await? => changed.push(Some(old.actor.of)),
                Way::Redrive if !old.has_ended() => changed.push(self.end_child(old).await.map(|()| None)?),
                Way::Redrive if !was_stopped => {
                    changed.push(self.stop(old).await.map(|()| Some(old.actor.of))?)
                }
                Way::Move { .. } | Way::Redrive | Way::Fork(_) => {}
            }

            let each = plan.children.iter().map(|child| async move {
                let guest = self.runtime.guest_named(child.workflow)?;
                Carrier::new(&guest).bring_to_rest(child, stopped).await
            });
            changed
                .extend(stream::iter(Vec::from_iter(each)).buffer_unordered(CONCURRENCY).try_concat().await?);
            Ok(changed)
        })
    }

    /// Commits each open step as cancelled. The new run makes those again, so an execution that still runs must not count too.
    async fn stop(self, run: &Run) -> Result<(), Obstacle> {
        let source = Source::new(self.runtime, run)?;
        if !Recoverer::of(source.reader()).close(run, None).await? {
            return Err(too_large(run));
        }
        if run.has_compensations() && run.awaits_cleanup() {
            self.start_empty_cleanup(run).await
        } else {
            Ok(())
        }
    }

    /// A cleanup that started later would undo what the new run adds to their common log.
    async fn start_empty_cleanup(self, run: &Run) -> Result<(), Obstacle> {
        let starter = CleanupStarter::of(self.runtime, run).ok_or_else(|| Refusal {
            why: "its cleanup has not started, and this binary does not have that workflow".to_owned(),
            help: "give it up with `cancel --skip-cleanup`".to_owned(),
        })?;
        starter.advance(None).await?;

        let now = self.runtime.home_rows().run_of(&run.actor).await?;
        if now.is_some_and(|now| now.awaits_cleanup()) { Err(Obstacle::Busy) } else { Ok(()) }
    }

    /// Ends a child that is past its deadline, or is being cancelled. One that the plan only expected to be may have ended
    /// otherwise.
    async fn end_child(self, child: &Run) -> Result<(), Obstacle> {
        if !self.runtime.home_rows().state_of(&child.actor).await?.is_cancelled() {
            if self.runtime.is_past(&child.record.term).await {
                Stranded::of(self.runtime).expire(child).await?;
            }
            return Ok(());
        }

        let source = Source::new(self.runtime, child)?;
        if Recoverer::of(source.reader()).stop(child, None).await? { Ok(()) } else { Err(too_large(child)) }
    }

    async fn redrive(
        self,
        plan: &Plan,
        mut left: Continuation,
        children: Vec<Plan>,
    ) -> Result<Option<Run>, Obstacle> {
        let old = &plan.old.actor;
        // This comes first, so that a reset stays possible if a table refuses.
        expiry::extend(self.runtime, &plan.extended, self.runtime.expires_at(&plan.term)).await?;

        if Hold::of(self.runtime, &plan.old).is_some()
            && !self.runtime.home_rows().decide_end_of_hold(&plan.old, EndOfHold::Redrive).await?
        {
            // The next plan sees the reset.
            return Err(Obstacle::Busy);
        }
        self.commit_children(children).await?;

        // The link comes first, so that the key leads to every run that continues. It also holds the start time of the new run,
        // so that all clients that redrive this run use the same names for what they store.
        let link = Link { run: old.of.redriven(), started_at: plan.term.started_at };
        let purged = || Fault::from(StoreError::Unknown("the run was purged meanwhile".to_owned()));
        let Link { run, started_at } =
            self.runtime.home_rows().begin_redrive(old, link).await?.ok_or_else(purged)?;

        // A call that is made again has its full time again.
        left.begin_times(started_at, plan.term.deadline);
        let new = Actor::client_or_sweep(run, Term { started_at, ..plan.term.clone() });
        let created = self.create(plan, &new, left).await?;

        // The new run continues, so the redrive has succeeded. The old objects also expire by themselves.
        if let Err(fault) =
            end::delete_moved_objects(self.runtime, &plan.old, created.has_failed_branch).await
        {
            tracing::warn!(run = %old.run, fault = chain(&fault), "failed to delete the objects of a redriven run");
        }
        Ok(created.existing)
    }

    /// Puts the new run in the place of an open one.
    async fn replace(
        self,
        plan: &Plan,
        open: &OpenSteps,
        left: Continuation,
        children: Vec<Plan>,
    ) -> Result<Option<Run>, Obstacle> {
        let rows = self.runtime.home_rows();
        let run @ Run { actor: old, .. } = &plan.old;
        let source = Source::new(self.runtime, run)?;
        let reader = source.reader();
        let gate = |waiting| Gate { runtime: reader, actor: old, waiting };

        // This comes first, so that the run stays as it is if a table refuses.
        expiry::extend(self.runtime, &plan.extended, self.runtime.expires_at(&plan.term)).await?;

        if !children.is_empty() {
            // They take time, and after a crash the run must not stay fenced until its daily check.
            rows.check_by(run, rows.soon()).await?;
        }

        // The outcome of the run's last call is the end of the run. So that end is its fence, and has to come later.
        let is_last =
            |step: &Step| step.frames.is_empty() && reader.node(step.node).is_ok_and(|node| node.tail);
        let is_in_last_call = open.work.iter().any(is_last);
        let mut steps = Vec::from_iter(open.work.iter().filter(|step| !is_last(step)).cloned());
        steps.extend(open.waits.iter().map(|wait| wait.join(old)));
        if for_each(&steps, |step| Box::pin(fence(reader, step.clone()))).await?.contains(&false) {
            // Its own sweeper frees the other branches, if no mover comes back.
            rows.check_at(run, rows.soon()).await?;
            return Err(Obstacle::Busy);
        }
        for_each(&open.dropped, |(wait, slot)| gate(wait).release(slice::from_ref(slot))).await?;

        let link = rows.begin_move(run).await?.ok_or(Obstacle::Busy)?;
        if is_in_last_call {
            // A late commit of that call takes the ended run out of the run index. If this process has crashed by then, no sweep
            // would find the run, so an event stands in.
            let is_queued =
                self.is_queued || SweeperOf::own(self.runtime).send(old, Vec::new(), Task::Move).await;
            if !is_queued || !end::end_moved(reader, old).await? {
                return Err(Obstacle::Busy);
            }
        }

        self.commit_children(children).await?;
        let new = Actor::from_wait(link.run, Term { started_at: link.started_at, ..plan.term.clone() });
        let created = self.create(plan, &new, left).await?;

        for_each(&open.waits, |wait| Box::pin(gate(wait).close())).await?;
        if !open.work.is_empty() {
            queued::discard(self.runtime, run.record.deployment, &old.run).await?;
            Limits::of(self.runtime).withdraw(old).await;
        }
        if is_in_last_call || end::end_moved(reader, old).await? {
            end::delete_moved_objects(reader, run, created.has_failed_branch).await?;
            end::retire_moved(reader, old).await?;
        }
        Ok(created.existing)
    }

    async fn commit_children(self, children: Vec<Plan>) -> Result<(), Obstacle> {
        let each = children.into_iter().map(|child| async move {
            let guest = self.runtime.guest_named(child.workflow)?;
            Carrier { runtime: &guest, ..self }.commit(child).await.map(drop)
        });
        stream::iter(Vec::from_iter(each)).buffer_unordered(CONCURRENCY).try_collect().await
    }

    /// Makes the edits, copies the other parts, and creates the row. That write decides.
    async fn create(self, plan: &Plan, new: &Actor, mut left: Continuation) -> Result<Created, Obstacle> {
        let runtime = self.runtime;
        let mut spec = match &plan.way {
            Way::Redrive | Way::Move { .. } => RunSpec::after(runtime, &plan.old).await?,
            Way::Fork(fork) => RunSpec::new(runtime, &new.term, &fork.key, fork.input),
        };
        if let Way::Move { is_redrive, .. } = plan.way {
            spec.note.is_redrive = is_redrive;
            spec.note.default_deadline_ms = Some(default_deadline_after_move(runtime, &plan.old));
        }
        if let (Way::Redrive, Some(cleanup)) = (&plan.way, &mut spec.note.cleanup) {
            cleanup.redriven_as = plan.old.has_compensations().then_some(new.of);
        }

        edit::pass_given_calls(runtime, new, &mut left)?;
        let edits = self.edits.filter(|edits| edits.of == plan.old.actor.of);
        if let Some(Edits { repair, record, .. }) = edits {
            let record = record.expect("edits are recorded before they are committed");
            let edited = plan.editor(runtime, repair, new).apply(&mut left).ok();
            let edited = edited.filter(|edited| record.describes(edited)).ok_or(Obstacle::Busy)?;
            spec.note.repaired = Some(edited.note(record.mark));
        }

        parts::carry_over(runtime, plan, new, &left, edits.and_then(|edits| edits.record)).await?;
        let has_failed_branch = left.has_failed_branch();
        Ok(Created { existing: start::create(runtime, new, spec, left).await?, has_failed_branch })
    }
}

fn too_large(run: &Run) -> Obstacle {
    Fault::Bound(format!("{} is too large to be redriven: start another run with a new key", run.actor.run))
        .into()
}

/// Commits a step as cancelled, so that nothing follows it in the old run. Returns whether that came first.
async fn fence(reader: &Runtime, mut step: Step) -> Result<bool, Fault> {
    // The fence of a tail call is an arrival, which must not let another branch start.
    if reader.callee(step.node).is_ok()
        && let Some(innermost) = step.frames.last_mut()
    {
        innermost.fan_in.unlimit();
    }

    let settled = commit::commit_end(reader, &step, Ended::Cancelled).await?;
    Ok(matches!(settled, Committed::Ended(Ending { ended: Ended::Cancelled, .. })))
}
