//! Does the [duties](Duty) for one run, of any version. For a duty that needs the workflow's code, a keeper of another version
//! moves the run first.
//!
//! A run past its deadline fails, or ends as cancelled if a cancellation had begun. That does not depend on what can be read: the
//! search for the call that the failure names sends nothing, and ends after 30 s.

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::{
    SweepResult,
    export::{self, Turn},
    needs::{self, Duty},
    takeover::{self, Visited},
    timing::{self, NextScan, Progress},
};
use crate::{
    backend::Row,
    backoff::is_past,
    carryover::earlier,
    error::{Fault, chain},
    id::RowKey,
    protocol::end,
    recovery::{
        cleanup::CleanupStarter,
        recoverer::{Recoverer, Resumed},
        stranded::Stranded,
        walk::{LookTimes, Waits},
    },
    runtime::{Runtime, actor::Actor},
    store::{
        rows::Rows,
        runs::{Cancel, Handover, Run, RunState, Stage},
        series,
        timers::{Timer, Timers},
        topics,
    },
    time::Timestamp,
    waits::orphans,
    wire::envelope::{CloudSet, Ended, Failure},
};

/// What a runtime has of a run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Access {
    /// It can only read the run row.
    Row,
    /// Its lock file has the definition, so it can read and stop the steps.
    Tables,
    /// The run is its own.
    Code,
}

/// One check of one run.
#[derive(Clone, Copy)]
pub(super) struct Keeper<'r> {
    pub(super) runtime: &'r Runtime,
    pub(super) run: &'r Run,
    pub(super) access: Access,
    pub(super) now: Timestamp,
    pub(super) until: Option<Instant>,
    /// Whether this sweep exports the run if it has ended.
    pub(super) exports: bool,
}

impl Access {
    pub(super) fn of(runtime: &Runtime, run: &Run) -> Self {
        match run {
            run if runtime.owns(run) => Access::Code,
            run if runtime.has_definition_of(&run.record) => Access::Tables,
            _ => Access::Row,
        }
    }
}

impl<'r> Keeper<'r> {
    pub(super) fn new(runtime: &'r Runtime, run: &'r Run, until: Option<Instant>) -> Self {
        let now = runtime.home_rows().now();
        Keeper { runtime, run, access: Access::of(runtime, run), now, until, exports: false }
    }

    /// Checks a run whose timer is due, and sets that again.
    pub(super) fn check(self, checked: &'r mut SweepResult) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let is_past_deadline = self.run.is_open() && self.runtime.is_past(&self.run.record.term).await;
            let mut duties = needs::duties(self.run, self.now, is_past_deadline);
            if duties.iter().all(|duty| self.leaves_to_others(*duty)) {
                return Ok(());
            }

            // Only its own workflow can record a hold.
            let is_ending =
                !duties.contains(&Duty::Advance) || self.run.handover == Some(Handover::Cancelled);
            if is_ending && self.run.note.may_hold && !self.is_of_own_workflow().await? {
                return match self.yields() {
                    true => Ok(()),
                    false => self.set_timer(Progress::OfOtherWorkflow).await.map(drop),
                };
            }

            if self.run.state.end().is_none() {
                if self.mark_cancellation().await? {
                    duties = &[Duty::Stop];
                }
                // This comes first, so that a run that fails every time does not keep others from their turn.
                self.set_timer(Progress::Begun).await?;
            }

            for duty in duties {
                self.perform(*duty, checked).await?;
            }
            Ok(())
        })
    }

    pub(super) async fn perform(self, duty: Duty, checked: &mut SweepResult) -> Result<(), Fault> {
        use Access::{Code, Row, Tables};
        let Keeper { runtime, run, until, .. } = self;

        match (duty, self.access) {
            (Duty::KeepSeries, Code | Tables | Row) => {
                if let Err(fault) = self.keep_series().await {
                    tracing::warn!(run = %run.actor.run, fault = chain(&fault), "failed to renew a series");
                }
            }

            (Duty::Advance, Code) => self.resume(&mut checked.swept.invoked).await?,
            (Duty::Advance, Tables) => self.move_if_busy().await?,
            // The run is stranded, and `doctor` says so.
            (Duty::Advance, Row) => {}

            (Duty::Expire, Code) => {
                let failure = Recoverer::of(runtime).overdue(run, self.now).await;
                end::end_now(runtime, &run.actor, Ended::Failed(failure), run.record.objects).await?;
                checked.swept.overdue += 1;
            }
            (Duty::Expire, Tables | Row) => Stranded::of(runtime).expire(run).await?,

            (Duty::Stop, Code) => {
                checked.swept.cancelled += usize::from(Recoverer::of(runtime).stop(run, until).await?)
            }
            (Duty::Stop, Tables) if earlier::stop(runtime, run, until).await? => {}
            // The next sweep stops the rest.
            (Duty::Stop, Tables) if is_past(until) => _ = self.set_timer(Progress::PartlyStopped).await?,
            (Duty::Stop, Tables | Row) => Stranded::of(runtime).cancel(run).await?,

            (Duty::StartCleanup, Code | Tables | Row) => self.start_cleanup().await?,
            (Duty::Retire, Code | Tables | Row) => checked.ended.extend(self.retire().await?),
        }
        Ok(())
    }

    /// Whether another process comes first for a duty.
    fn leaves_to_others(self, duty: Duty) -> bool {
        let yields = self.yields();

        match duty {
            Duty::Expire => false,
            Duty::KeepSeries | Duty::Advance => yields,
            Duty::Stop => yields && self.now < self.run.record.term.deadline,
            // Another sweep has just checked it.
            Duty::StartCleanup | Duty::Retire if self.overdue_ms().is_none() => true,
            Duty::StartCleanup => yields && CleanupStarter::of(self.runtime, self.run).is_none(),
            Duty::Retire => yields,
        }
    }

    /// Whether to wait for another process, which may have the run's definition. A frozen worker does not report.
    fn yields(self) -> bool {
        self.access == Access::Row && self.overdue_ms() < Some(2 * self.runtime.pause(0))
    }

    pub(super) fn overdue_ms(self) -> Option<u64> {
        self.run.check_at.and_then(|at| self.now.checked_sub(at))
    }

    /// Marks the run as cancelled if a crashed client has begun that, or its parent has no use for it. Returns whether it has.
    async fn mark_cancellation(self) -> Result<bool, Fault> {
        let has_begun = matches!(self.run.state, RunState::Cancelling { is_marked: false })
            || self.run.is_open() && self.run.handover == Some(Handover::Cancelled);
        match has_begun {
            true => Ok(self.rows().cancel_run(self.run).await? == Cancel::Marked),
            false => orphans::cancel(self.runtime, self.run).await,
        }
    }

    async fn is_of_own_workflow(self) -> Result<bool, Fault> {
        Ok(self.access != Access::Row || self.rows().is_of(self.runtime.definition.name, self.run).await?)
    }

    async fn keep_series(self) -> Result<(), Fault> {
        // The cell is named after the workflow.
        if !self.is_of_own_workflow().await? {
            return Ok(());
        }
        series::keep(self.runtime, &self.run.record.key, self.run.expires_at).await
    }

    /// Counts the calls that it sends again in `invoked`.
    async fn resume(self, invoked: &mut usize) -> Result<(), Fault> {
        let Keeper { runtime, run, now, .. } = self;
        let is_unsent = run.is_unsent();
        let look = (!is_unsent).then_some(LookTimes { now, before: run.checked_at });
        let resumed = match Recoverer::of(runtime).resume(run, look, self.until).await {
            Ok(resumed) => resumed,
            Err(fault) => return give_up(runtime, &run.actor, run.record.objects, &fault).await,
        };
        *invoked += resumed.sent;

        if resumed.waits.is_fenced || run.state.is_move() {
            // Another process has left a move unfinished. The run stays on its definition.
            takeover::move_if_busy(runtime, run).await?;
        }
        if let Err(fault) = &resumed.done {
            tracing::warn!(run = %run.actor.run, fault = chain(fault), "failed to check a part of a run");
        }

        self.set_timer(Progress::Walked { found: &resumed, at: self.rows().now() }).await.map(drop)
    }

    async fn move_if_busy(self) -> Result<(), Fault> {
        let Visited::Idle(waits) = takeover::check(self.runtime, self.run).await?.logged(self.run) else {
            return Ok(());
        };

        let found = &Resumed { sent: 0, is_whole: true, done: Ok(()), parts: waits.asked.len(), waits };
        self.set_timer(Progress::Walked { found, at: self.rows().now() }).await.map(drop)
    }

    async fn start_cleanup(self) -> Result<(), Fault> {
        let Keeper { runtime, run, .. } = self;
        self.set_timer(Progress::StartingCleanup).await?;
        end::finish_ended(runtime, run).await?;

        match CleanupStarter::of(runtime, run) {
            Some(starter) => starter.advance(self.until).await,
            None if runtime.drops_cleanup_of(run) => self.rows().reach(run, Stage::Skipped).await.map(drop),
            None => Ok(()),
        }
    }

    /// The run is in the run index because the process that ended it has died, because the index is behind, or to be
    /// exported. Returns this sweep's turn to do that.
    async fn retire(self) -> Result<Option<Turn>, Fault> {
        let Keeper { runtime, run, now, .. } = self;
        let next = self.set_timer(Progress::Retiring).await?;

        if let Err(fault) = end::finish_ended(runtime, run).await {
            self.set_timer(Progress::NotRetired).await?;
            return Err(fault);
        }
        if let NextScan::Export(next) = next {
            return Ok(Some(Turn { key: RowKey::run(&run.actor.run), next }));
        }

        // Its own version may come back, and export it. Only that keeps a run without a parent or a cleanup in the run index.
        let is_own_child = run.record.relations.parent.is_some() && self.is_of_own_workflow().await?;
        let is_related = is_own_child || run.note.cleanup.is_some();
        let is_exported = runtime.options.is_exported || self.access == Access::Row && !is_related;
        if self.access == Access::Code || !is_exported || now >= export::given_up_at(run) {
            end::leave_index(runtime, run).await?;
        }
        Ok(None)
    }

    /// Writes the time of the run's next scan, and returns the decision.
    async fn set_timer(self, progress: Progress<'_>) -> Result<NextScan, Fault> {
        let Keeper { run, now, .. } = self;
        let rows = self.rows();
        let started_at = run.record.term.started_at;
        let set_for_ended = async |timer, at| {
            Timers::of_deployment(rows, run.record.deployment)
                .set(&RowKey::run(&run.actor.run), timer, at, now)
                .await
        };

        let next = timing::next_scan(self, progress);
        match next {
            NextScan::Unchanged => {}
            NextScan::AtUnlessCancelled(_) if rows.state_of(&run.actor).await?.is_cancelled() => {}
            NextScan::At(at) | NextScan::AtUnlessCancelled(at) => rows.check_at(run, at).await?,
            NextScan::Recorded(at) => rows.record_check(run, now, at).await?,
            NextScan::Idle { at, if_changed } => {
                rows.record_check(run, now, at).await?;
                if let Progress::Walked { found, .. } = progress
                    && self.has_changed(&found.waits).await?
                {
                    rows.record_check(run, now, if_changed).await?;
                }
            }
            NextScan::Retire(at) => set_for_ended(Timer::RunCheck { started_at }, at).await?,
            NextScan::Export(at) => set_for_ended(Timer::Export { started_at }, at).await?,
        }
        Ok(next)
    }

    /// Whether a client has sent the run something, or begun to cancel it, since this check. Such a client may have
    /// relied on the earlier time of the next check, and then crashed.
    async fn has_changed(self, waits: &Waits) -> Result<bool, Fault> {
        let watched = waits.asked.iter().map(|(key, _)| key).chain(&waits.messages);
        let keys: Vec<_> = watched.cloned().chain([RowKey::run(&self.run.actor.run)]).collect();
        let mut rows = self.rows().get_many(&keys).await?;

        let is_cancelled = RunState::of(&rows.pop().flatten().unwrap_or_default())?.is_cancelled();
        let has_message = rows.split_off(waits.asked.len()).into_iter().any(topics::is_message);
        let filled = |row: Option<Row>| row.map_or(0, |row| row.slots.len());
        let has_outcome = waits.asked.iter().zip(rows).any(|((_, before), row)| filled(row) != *before);
        Ok(is_cancelled || has_message || has_outcome)
    }

    fn rows(self) -> Rows<'r> {
        self.runtime.home_rows()
    }
}

/// Fails a run that cannot continue, because its own code or data is at fault.
pub(super) async fn give_up(
    runtime: &Runtime,
    actor: &Actor,
    objects: CloudSet,
    fault: &Fault,
) -> Result<(), Fault> {
    let failure = Failure::new("the run", Vec::new(), fault.to_string(), 1);
    end::end_now(runtime, actor, Ended::Failed(failure), objects).await
}
