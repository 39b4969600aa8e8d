//! Shows, pauses and backfills the schedule of a workflow.

use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::Serialize;
use thiserror::Error;

use crate::client::{Client, Core, StartError};
use crate::{
    error::Fault,
    lang::schedule::{Overlap, Tick},
    schedule::{Scheduler, State},
    time::Timestamp,
};

/// How many ticks one backfill may have.
const MAX_BACKFILL: usize = 10_000;

/// The state of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ScheduleReport {
    /// Its times, such as `0 3 * * * (Asia/Tokyo)`, `every 15m` or `off`.
    pub times: String,
    /// The `overlap` of this version.
    pub overlap: Overlap,
    /// Whether it is paused.
    pub is_paused: bool,
    /// Whether another version of the workflow, or of its schedule, starts the runs.
    pub is_of_another_version: bool,
    /// The next tick, in milliseconds since the epoch. `None` if the schedule is off or paused, or no sweeper has run it.
    pub next: Option<Timestamp>,
    /// The key of the last run that it has started.
    pub last: Option<String>,
    /// How many ticks got no run, because they overlapped or were missed.
    pub dropped: u64,
}

/// A change of a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ScheduleChange {
    /// No tick starts a run, in any version.
    Pause,
    /// Ticks start runs again. Those of the pause are not caught up.
    Resume,
    /// This version counts as the newest, as after a rollback.
    Take,
}

/// Why a request about a schedule failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The workflow has no schedule.
    #[error("the workflow has no schedule: write `#[workflow(schedule(every = \"1h\"))]`")]
    NoSchedule,
    /// A backfill has too many ticks.
    #[error("there are over {MAX_BACKFILL} ticks in this time: choose a shorter one")]
    TooManyTicks,
    /// The run of a tick was not started.
    #[error(transparent)]
    NotStarted(#[from] StartError),
    /// The stores failed.
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl<W> Client<W> {
    /// The state of the workflow's schedule.
    ///
    /// # Errors
    /// It has none, or the store fails.
    pub async fn schedule(&self) -> Result<ScheduleReport, ScheduleError> {
        self.core.located().await?.schedule().await?.ok_or(ScheduleError::NoSchedule)
    }

    /// Pauses, resumes or takes the workflow's schedule.
    ///
    /// # Errors
    /// It has none, or the store fails.
    pub async fn change_schedule(&self, change: ScheduleChange) -> Result<(), ScheduleError> {
        let core = self.core.located().await?;
        let scheduler = core.scheduler()?;
        let changed = scheduler.change(|state, now| {
            match change {
                ScheduleChange::Pause => state.is_paused = true,
                ScheduleChange::Resume => state.resume(now),
                ScheduleChange::Take => state.make_newest(scheduler.version, now),
            }
            if change == ScheduleChange::Take || state.owner == Some(scheduler.version) {
                state.own(scheduler.version, scheduler.schedule, now);
            }
        });
        Ok(changed.await?)
    }

    /// The past ticks from `since` to before `until`, both in milliseconds since the epoch.
    ///
    /// # Errors
    /// The workflow has no schedule, or there are over 10,000.
    pub fn ticks(&self, since: Timestamp, until: Timestamp) -> Result<Vec<Tick>, ScheduleError> {
        let (all, until) = (
            self.core.scheduler()?.schedule.ticks_after(since.saturating_sub(1)),
            until.min(self.core.rows().now()),
        );
        let ticks: Vec<_> =
            all.take_while(|tick| *tick < until).take(MAX_BACKFILL + 1).map(Tick::of).collect();
        if ticks.len() > MAX_BACKFILL { Err(ScheduleError::TooManyTicks) } else { Ok(ticks) }
    }

    /// Starts the run of a tick, whatever `overlap` says. For later ticks it counts as an open run of the schedule.
    /// Returns `false` if it has a run. After the
    /// [retention](Self::retention) that run is forgotten.
    ///
    /// # Errors
    /// The workflow has no schedule, or the store fails.
    pub async fn start_tick(&self, tick: Tick) -> Result<bool, ScheduleError> {
        let (core, run) =
            (self.core.signing().await?, self.run_id(&tick.key(self.core.runtime.definition.name)));
        Ok(core.find_in_old_tables(&run).await?.is_none() && core.scheduler()?.backfill(tick).await?)
    }

    /// A tick whose run is open, and has something that continues it.
    ///
    /// # Errors
    /// The workflow has no schedule, or the store fails.
    #[doc(hidden)]
    pub async fn open_tick(&self) -> Result<Option<Tick>, ScheduleError> {
        Ok(self.core.located().await?.scheduler()?.open_tick().await?)
    }

    /// A tick's time in the zone of the schedule, if it has one.
    #[doc(hidden)]
    pub fn local_time(&self, tick: Tick) -> Option<String> {
        (self.core.scheduler().ok()?.schedule.local)(tick.at_ms())
    }

    /// How long the runs that this client starts are kept at least.
    pub fn retention(&self) -> Duration {
        self.core.runtime.options.retention.max(self.deadline())
    }
}

impl Core {
    pub(in crate::client) fn schedule(&self) -> BoxFuture<'_, Result<Option<ScheduleReport>, Fault>> {
        Box::pin(async move {
            let Some(scheduler) = Scheduler::of(&self.runtime) else { return Ok(None) };
            let State { owner, text, next, is_paused, last, dropped, .. } = scheduler.read().await?.1;
            Ok(Some(ScheduleReport {
                times: if owner.is_some() { text } else { scheduler.schedule.text.to_owned() },
                overlap: scheduler.schedule.overlap,
                is_paused,
                is_of_another_version: owner.is_some_and(|owner| owner != scheduler.version),
                next: next.filter(|_| !is_paused),
                last: last.map(|tick| Tick::of(tick).key(self.runtime.definition.name)),
                dropped,
            }))
        })
    }

    fn scheduler(&self) -> Result<Scheduler<'_>, ScheduleError> {
        Scheduler::of(&self.runtime).ok_or(ScheduleError::NoSchedule)
    }
}
