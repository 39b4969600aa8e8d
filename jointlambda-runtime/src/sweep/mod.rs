//! Sweeps: look after runs that have not ended in time. A sweep continues from waits whose time has come,
//! sends lost calls again, fails runs at their deadline, and finishes interrupted cancellations.
//!
//! A sweep needs no lock, because everything it does is idempotent. Any number of sweeps may run at once,
//! beside running functions.

mod export;
mod moves;
mod other_versions;

use std::time::Duration;

use futures_util::{StreamExt, future::BoxFuture, stream};
use tokio::time::Instant;

use crate::{
    backend::{Band, Row},
    backoff::is_past,
    codec,
    commit::finish::Cleaner,
    error::{Fault, chain},
    id::{RowKey, RunId},
    recovery::{
        repair::{Repair, Resumed},
        traced::Exporter,
        walk::{LookTimes, Waits},
    },
    runtime::{Runtime, actor::Actor},
    store::{
        rows::Rows,
        runs::Run,
        timers::{Timer, Timers},
        topics,
    },
    time::Timestamp,
    timer::wait::Waker,
    wire::{
        envelope::{CloudSet, Ended, Failure, Term},
        record::{CANCEL, END, FATE, RunRecord},
    },
};

use self::export::Turn;

/// Runs that a sweep looks at side by side.
const AT_ONCE: usize = 32;
/// How many runs it reads from the index at once.
const PAGE: usize = 1_000;
/// The part of its time that a sweep uses, in percent. The rest is for work that is still under way.
const USED_PERCENT: u32 = 80;
/// The part of that time after which young runs have their turn, in percent, however many waits are over.
const WAITS_PERCENT: u32 = 35;
/// The part of that time after which old runs have their turn, in percent.
const YOUNG_PERCENT: u32 = 70;
/// Where runs are exported, the part of that after which, in percent, it is their turn.
const OPEN_PERCENT: u32 = 90;
/// The longest time between two looks at a run in which nothing is open but waits, in milliseconds.
const DAY_MS: u64 = 24 * 3_600 * 1_000;

/// The result of a sweep.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Swept {
    /// How many waits were over, so that their runs continued.
    pub woken: usize,
    /// Runs that were looked at. One that has ended counts once, however long it waits to be exported.
    pub runs: usize,
    /// How many calls were open for too long, and were sent again.
    pub invoked: usize,
    /// How many runs were past their deadline, and were failed.
    pub overdue: usize,
    /// How many interrupted cancellations were finished.
    pub cancelled: usize,
    /// How many ended runs were exported.
    pub exported: usize,
    /// How many exports failed. Later sweeps try again, until a day after the run's end.
    pub unexported: usize,
}

impl Swept {
    fn add(&mut self, other: Swept) {
        self.woken += other.woken;
        self.runs += other.runs;
        self.invoked += other.invoked;
        self.overdue += other.overdue;
        self.cancelled += other.cancelled;
        self.exported += other.exported;
        self.unexported += other.unexported;
    }
}

/// What came of looks at runs.
#[derive(Default)]
struct SweepResult {
    swept: Swept,
    /// Those that have ended, and are to be exported.
    ended: Vec<Turn>,
}

impl SweepResult {
    fn add(&mut self, other: SweepResult) {
        self.swept.add(other.swept);
        self.ended.extend(other.ended);
        // Later sweeps find the others.
        self.ended.truncate(PAGE);
    }
}

/// How much a sweep may do.
#[derive(Clone, Copy, Debug)]
struct Limits {
    runs: usize,
    until: Option<Instant>,
}

impl Runtime {
    /// Looks at up to `max_runs` runs that are due, and at as many waits.
    ///
    /// # Errors
    /// The run index cannot be read. If a single run cannot be repaired, this is logged, and a later sweep
    /// tries again. It does not delay other runs.
    pub async fn sweep(&self, max_runs: usize) -> Result<Swept, Fault> {
        Sweeper::of(self).sweep(max_runs, None).await
    }

    /// Looks at due waits and runs, many at once, until there are none or most of `time` has passed. Waits
    /// come first, and then young runs. Each kind leaves time for the others.
    ///
    /// # Errors
    /// The run index cannot be read.
    pub async fn sweep_for(&self, time: Duration) -> Result<Swept, Fault> {
        Sweeper::of(self).sweep(usize::MAX, Some(time)).await
    }

    /// Like [`sweep_for`](Self::sweep_for), and also exports ended runs if
    /// [`Options::exported`](crate::Options::exported) is set.
    ///
    /// # Errors
    /// The run index cannot be read. A failed export is not an error.
    pub async fn sweep_and_export(&self, time: Duration, exporter: &dyn Exporter) -> Result<Swept, Fault> {
        let sweeper = Sweeper { exporter: Some(exporter), ..Sweeper::of(self) };
        let swept = sweeper.sweep(usize::MAX, Some(time)).await?;
        if swept.unexported > 0 {
            tracing::warn!(runs = swept.unexported, "failed to export ended runs");
        }
        Ok(swept)
    }
}

/// Looks after due runs.
#[derive(Clone, Copy)]
struct Sweeper<'r> {
    runtime: &'r Runtime,
    rows: Rows<'r>,
    timers: Timers<'r>,
    cleaner: Cleaner<'r>,
    repair: Repair<'r>,
    exporter: Option<&'r dyn Exporter>,
}

impl<'r> Sweeper<'r> {
    fn of(runtime: &'r Runtime) -> Self {
        let (rows, timers) = (runtime.home_rows(), Timers::of(runtime));
        Sweeper {
            runtime,
            rows,
            timers,
            cleaner: Cleaner::of(runtime),
            repair: Repair::of(runtime),
            exporter: None,
        }
    }

    fn sweep(self, max_runs: usize, time: Option<Duration>) -> BoxFuture<'r, Result<Swept, Fault>> {
        Box::pin(async move {
            let began = Instant::now();
            // The table's time decides what is due. A new process with a slow clock would otherwise find nothing.
            self.rows.learn_time().await?;
            let used = time.map(|time| time / 100 * USED_PERCENT);
            let after = |percent| used.map(|used| began + used / 100 * percent);
            let is_exported = self.runtime.options.is_exported;
            let open_until = after(if is_exported { OPEN_PERCENT } else { 100 });
            let mut woken = self.wake(max_runs, after(WAITS_PERCENT)).await?;
            let young = Limits { runs: max_runs, until: after(YOUNG_PERCENT) };
            let mut looked = self.sweep_band(Band::Young, young).await?;
            let old = Limits { runs: max_runs - looked.swept.runs, until: open_until };
            looked.add(self.sweep_band(Band::Old, old).await?);
            // Very many waits may have ended at one time. If none had, the index is not read again.
            if used.is_some() && woken > 0 {
                woken += self.wake(max_runs, open_until).await?;
            }
            let SweepResult { mut swept, ended } = looked;
            swept.woken += woken;
            if is_exported {
                swept.add(self.export_ended(ended, Limits { runs: max_runs, until: after(100) }).await?);
            }
            self.runtime.log_clocks_apart();
            Ok(swept)
        })
    }

    async fn wake(self, most: usize, until: Option<Instant>) -> Result<usize, Fault> {
        // Other workflows need no read of the index.
        if !self.runtime.has_waits() {
            return Ok(0);
        }
        Waker::of(self.runtime).wake_due(most, until).await
    }

    async fn sweep_band(self, band: Band, limits: Limits) -> Result<SweepResult, Fault> {
        let (mut scan, mut all) = (self.timers.scan(band), SweepResult::default());
        while all.swept.runs < limits.runs {
            let due = scan.next_page(PAGE.min(limits.runs - all.swept.runs)).await?;
            if due.is_empty() {
                break;
            }
            let looks = stream::iter(due).map(|key| async move {
                if is_past(limits.until) {
                    return None;
                }
                self.look(&key, limits.until).await
            });
            let mut looks = std::pin::pin!(looks.buffer_unordered(AT_ONCE));
            while let Some(looked) = looks.next().await {
                all.add(looked.unwrap_or_default());
            }
            if is_past(limits.until) {
                break;
            }
        }
        Ok(all)
    }

    /// Looks after the run whose row has this key, if it is a run row.
    async fn look(self, key: &RowKey, until: Option<Instant>) -> Option<SweepResult> {
        let run = key.as_run()?;
        let mut looked = SweepResult { swept: Swept { runs: 1, ..Swept::default() }, ended: Vec::new() };
        if let Err(fault) = self.look_after(&run, key, until, &mut looked).await {
            tracing::warn!(%run, fault = chain(&fault), "not re-driven");
        }
        Some(looked)
    }

    async fn look_after(
        self,
        run: &RunId,
        key: &RowKey,
        until: Option<Instant>,
        looked: &mut SweepResult,
    ) -> Result<(), Fault> {
        let swept = &mut looked.swept;
        let row = self.rows.get(key).await?.unwrap_or_default();
        let (Some(body), Some(started_at)) = (&row.body, row.inc) else { return Ok(()) };
        let now = self.rows.now();
        let record: RunRecord = match codec::unpack_row(body, "a run row") {
            Ok(record) => record,
            Err(fault) if fault.is_of_the_code() => {
                let actor = Actor::client_or_sweep(
                    run.clone(),
                    Term { started_at, deadline: started_at, origin: None },
                );
                return self.give_up(&actor, CloudSet::NONE, &fault).await;
            }
            // A later release wrote the row, and looks after the run.
            Err(fault) => return Err(fault),
        };
        if record.deployment != self.runtime.deployment {
            return Ok(());
        }
        let actor = Actor::client_or_sweep(run.clone(), record.term);
        if row.slots.contains_key(&END) {
            looked.ended.extend(self.look_after_ended(&actor, key, &row, now).await?);
            return Ok(());
        }
        // First of all, so that a run that fails every time does not keep others from their turn.
        let next = self.runtime.next_check(&record.term, now);
        self.timers.set(key, Timer::RunCheck { started_at }, next, now).await?;
        // The client may have crashed between its two writes.
        let is_doomed = row.slots.contains_key(&FATE) && !Run::is_moved(&row);
        if row.slots.contains_key(&CANCEL)
            || is_doomed && self.rows.mark_run(&actor, CANCEL, bytes::Bytes::new()).await?
        {
            swept.cancelled += usize::from(self.repair.stop(&actor, &record, until).await?);
            return Ok(());
        }
        if self.runtime.is_past(&record.term).await {
            let failure = self.repair.overdue(&actor, &record, now).await;
            self.cleaner.end(&actor, Ended::Failed(failure), record.objects).await?;
            swept.overdue += 1;
            return Ok(());
        }
        let when = LookTimes { now, before: row.looked_at };
        match self.repair.resume(&actor, &record, Some(when), until).await {
            Ok(resumed) => {
                swept.invoked += resumed.sent;
                if resumed.waits.is_fenced {
                    Box::pin(moves::finish(self.runtime, &Run::of(run.clone(), row.clone())?)).await?;
                }
                if let Err(fault) = &resumed.done {
                    tracing::warn!(%run, fault = chain(fault), "not wholly re-driven");
                }
                // A look that has sent something is recorded. Otherwise the next look would send the same
                // calls again.
                if resumed.is_whole || resumed.sent > 0 {
                    return self.schedule_next_look(key, &record.term, now, &resumed).await;
                }
            }
            Err(fault) => return self.give_up(&actor, record.objects, &fault).await,
        }
        self.record_partial_look(key, &row, &record.term, now).await
    }

    /// Looks after a run that has ended. It is in the run index because the process that cancelled it died, because the
    /// index is behind, or to be exported: then this sweep has the turn to do so.
    async fn look_after_ended(
        self,
        actor: &Actor,
        key: &RowKey,
        row: &Row,
        now: Timestamp,
    ) -> Result<Option<Turn>, Fault> {
        let runtime = self.runtime;
        // Another sweep may just have looked at it.
        if row.check_at.is_none_or(|at| at > now) {
            return Ok(None);
        }
        let (is_exported, started_at) =
            (runtime.options.is_exported && self.exporter.is_some(), actor.term.started_at);
        let (timer, next) = if is_exported {
            (Timer::Export { started_at }, now.saturating_add(runtime.pause(0)))
        } else {
            (Timer::RunCheck { started_at }, runtime.next_check(&actor.term, now))
        };
        self.timers.set(key, timer, next, now).await?;
        if let Err(fault) = self.cleaner.clear_ended(actor, row).await {
            // What is stored for it has to go, also while no collector answers.
            self.look_at(key, &actor.term, now, next).await?;
            return Err(fault);
        }
        if is_exported {
            return Ok(Some(Turn { key: key.clone(), next }));
        }
        // Settings of before had it exported, or the program cannot.
        self.cleaner.leave_index(actor, row).await.map(|()| None)
    }

    /// Sets the next look at a run if its age alone does not give the right time: later while the run waits,
    /// and soon after it has continued from a wait.
    async fn schedule_next_look(
        self,
        key: &RowKey,
        term: &Term,
        now: Timestamp,
        resumed: &Resumed,
    ) -> Result<(), Fault> {
        let (runtime, waits) = (self.runtime, &resumed.waits);
        let soon = now.saturating_add(runtime.soon_ms(resumed.parts as u64));
        let is_idle = resumed.is_whole && resumed.sent == 0 && !waits.is_busy;
        match (waits.until, waits.woken) {
            (Some(until), _) if is_idle => {
                // The wait has its own entry in the index, which comes first.
                let next = until.saturating_add(runtime.pause(0)).min(now.saturating_add(DAY_MS)).max(soon);
                self.look_at(key, term, now, next).await?;
                if self.has_changed(key, waits).await? {
                    self.look_at(key, term, now, soon).await
                } else {
                    Ok(())
                }
            }
            (_, Some(woken)) => {
                // As after the start of the run.
                let next = now.saturating_add(runtime.pause(now.saturating_sub(woken))).max(soon);
                let is_sooner = next < runtime.next_check(term, now);
                if is_sooner { self.look_at(key, term, now, next).await } else { Ok(()) }
            }
            (_, None) => Ok(()),
        }
    }

    /// Whether a client has answered the run, or begun to cancel it, since this look. Such a client may have
    /// relied on the earlier time of the next look, and then crashed.
    async fn has_changed(self, key: &RowKey, waits: &Waits) -> Result<bool, Fault> {
        let keys: Vec<_> =
            waits.asked.iter().map(|(key, _)| key).chain(&waits.messages).chain([key]).cloned().collect();
        let mut rows = self.rows.get_many(&keys).await?;
        let is_marked = rows.pop().flatten().is_some_and(|run| run.slots.contains_key(&CANCEL));
        let has_message = rows.split_off(waits.asked.len()).into_iter().any(topics::is_message);
        let filled = |row: Option<Row>| row.map_or(0, |row| row.slots.len());
        Ok(is_marked
            || has_message
            || waits.asked.iter().zip(rows).any(|((_, before), row)| filled(row) != *before))
    }

    /// Sets the next look at a run to another time than its age gives.
    async fn look_at(self, key: &RowKey, term: &Term, now: Timestamp, at: Timestamp) -> Result<(), Fault> {
        let timer = Timer::RunCheck { started_at: term.started_at };
        self.timers.set(key, timer, self.runtime.check_at(term, now, at), now).await
    }

    /// Records a look that was incomplete and sent nothing. The calls that it would have sent stay due at the
    /// next look.
    async fn record_partial_look(
        self,
        key: &RowKey,
        row: &Row,
        term: &Term,
        now: Timestamp,
    ) -> Result<(), Fault> {
        let is_marked = |row: Row| row.inc == Some(term.started_at) && row.slots.contains_key(&CANCEL);
        if self.rows.get(key).await?.is_some_and(is_marked) {
            // A client has begun to cancel the run in the meantime, and has moved it to the front of the run
            // index.
            return Ok(());
        }
        let looked_at = row.looked_at.unwrap_or(term.started_at);
        let timer = Timer::RunCheck { started_at: term.started_at };
        self.timers.set(key, timer, self.runtime.next_check(term, now), looked_at).await
    }

    /// Fails a run that cannot continue, because its own code or data is at fault.
    async fn give_up(self, actor: &Actor, objects: CloudSet, fault: &Fault) -> Result<(), Fault> {
        let failure = Failure::new("the run", Vec::new(), fault.to_string(), 1);
        self.cleaner.end(actor, Ended::Failed(failure), objects).await
    }
}
