//! Does the [duties](Duty) for one run, of any version. For a duty that needs the workflow's code, a keeper of another version
//! moves the run first.

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::{
    SweepResult,
    export::{self, Turn},
    needs::{self, Duty, NextCheck},
    takeover::{self, Visited},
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
    time::{DAY_MS, Timestamp},
    waits::orphans,
    wire::envelope::{CloudSet, Ended, Failure},
};

const RETRY_AFTER_GAP_MS: u64 = 10 * 60_000;
/// A timer that is overdue by so many of the shortest pauses was seen by no sweep.
const GAP_PAUSES: u64 = 5;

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
                    false => self.pass_on(self.now + self.runtime.pause(DAY_MS)).await,
                };
            }

            if self.run.state.end().is_none() {
                if self.mark_cancellation().await? {
                    duties = &[Duty::Stop];
                }
                // This comes first, so that a run that fails every time does not keep others from their turn.
                self.postpone().await?;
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
                    tracing::warn!(fault = chain(&fault), "failed to renew a series");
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
            (Duty::Stop, Tables) if is_past(until) => self.rows().check_at(run, self.now).await?,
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

    /// Workers of the release 54cf1f5 do not report, and another process may have the run's definition.
    fn yields(self) -> bool {
        self.access == Access::Row && self.overdue_ms() < Some(2 * self.runtime.pause(0))
    }

    /// Postpones a run for which this keeper can do nothing. After a time without sweeps, no other keeper has had its turn yet.
    async fn pass_on(self, later: Timestamp) -> Result<(), Fault> {
        let follows_gap = self.overdue_ms() > Some(GAP_PAUSES * self.runtime.pause(0));
        self.rows().check_at(self.run, if follows_gap { self.now } else { later }).await
    }

    fn overdue_ms(self) -> Option<u64> {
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
        let is_unsent = run.note.is_unsent && run.checked_at.is_none();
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

        // The next time of an old call may be a day away. So the first check after a time without workers does not count
        // while a call is open: the one that `postpone` has set sends it once more if it is still lost.
        let is_first = self.follows_gap() && run.check_at.is_some_and(|at| self.is_hours_after(at));
        if is_first && (resumed.done.is_err() || resumed.waits.is_busy) {
            return Ok(());
        }

        // A check that has sent something is recorded. Otherwise the next one would send the same calls again.
        if resumed.is_whole || resumed.sent > 0 {
            return self.schedule(&resumed).await;
        }

        // The calls that this check would have sent stay due. A cancellation has set an earlier time meanwhile.
        if self.rows().state_of(&run.actor).await?.is_cancelled() {
            return Ok(());
        }
        let has_failed = self.follows_gap() && resumed.done.is_err();
        self.rows().check_at(run, if has_failed { self.next_try() } else { self.by_age() }).await
    }

    async fn move_if_busy(self) -> Result<(), Fault> {
        let Visited::Idle(waits) = takeover::check(self.runtime, self.run).await?.logged(self.run) else {
            return Ok(());
        };
        self.schedule(&Resumed { sent: 0, is_whole: true, done: Ok(()), parts: waits.asked.len(), waits })
            .await
    }

    async fn start_cleanup(self) -> Result<(), Fault> {
        let Keeper { runtime, run, now, .. } = self;
        let pause = runtime.pause(now.saturating_sub(run.ended_at().unwrap_or(now)));
        self.rows().record_check(run, now, now.saturating_add(pause)).await?;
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
        let key = RowKey::run(&run.actor.run);
        let started_at = run.record.term.started_at;
        let (timer, next) = match self.exports {
            true => (Timer::Export { started_at }, now.saturating_add(runtime.pause(0))),
            false => (Timer::RunCheck { started_at }, self.by_age()),
        };
        Timers::of_deployment(self.rows(), run.record.deployment).set(&key, timer, next, now).await?;

        if let Err(fault) = end::finish_ended(runtime, run).await {
            // Its objects have to be deleted, also while the collector is down.
            self.check_next(next).await?;
            return Err(fault);
        }
        if self.exports {
            return Ok(Some(Turn { key, next }));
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

    /// Sets the next check by the run's age. Calls are sent again by the time of the last check, so only one counts that can send.
    async fn postpone(self) -> Result<(), Fault> {
        match self.access {
            // If this check fails, the calls must stay due. Their next time may be a day away.
            Access::Code if self.follows_gap() => self.rows().check_at(self.run, self.next_try()).await,
            Access::Code => self.rows().record_check(self.run, self.now, self.by_age()).await,
            Access::Tables => self.rows().check_at(self.run, self.by_age()).await,
            Access::Row => self.pass_on(self.by_age()).await,
        }
    }

    /// Sets the next check if the run's age alone does not give the right time.
    async fn schedule(self, found: &Resumed) -> Result<(), Fault> {
        match needs::next_check(self.runtime, self.run, self.now, found) {
            // This records the check. A later time could delay one that a client has just asked for.
            NextCheck::ByAge if self.follows_gap() => self.check_next(self.rows().soon()).await,
            NextCheck::ByAge => Ok(()),
            NextCheck::Sooner(at) => self.check_next(at).await,
            NextCheck::Idle { at, soon } => {
                self.check_next(at).await?;
                if self.has_changed(&found.waits).await? { self.check_next(soon).await } else { Ok(()) }
            }
        }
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

    /// Records this check, and sets the next one to `at`, or to the deadline if that is earlier.
    async fn check_next(self, at: Timestamp) -> Result<(), Fault> {
        let at = self.runtime.check_at(&self.run.record.term, self.now, at);
        self.rows().record_check(self.run, self.now, at).await
    }

    /// Whether its own version has not checked the run for hours, because it was idle or had no workers.
    fn follows_gap(self) -> bool {
        let last = self.run.checked_at.unwrap_or(self.run.record.term.started_at);
        self.access == Access::Code && self.is_hours_after(last)
    }

    /// Whether more time has passed than between any two checks of a busy run.
    fn is_hours_after(self, time: Timestamp) -> bool {
        self.now.saturating_sub(time) > 2 * self.runtime.pause(DAY_MS)
    }

    /// When such a check is repeated.
    fn next_try(self) -> Timestamp {
        self.by_age().min(self.now.saturating_add(RETRY_AFTER_GAP_MS))
    }

    fn by_age(self) -> Timestamp {
        self.runtime.next_check(&self.run.record.term, self.now)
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
