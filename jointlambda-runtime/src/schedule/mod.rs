//! Starts the runs of a schedule. Any number of processes, of any version, may do this at once.
//!
//! A tick is decided in a [`Cell`] before its run is created. Otherwise one process could skip a tick that another one
//! starts. The key of the run is made of the tick, so it can be created again after a crash.
//!
//! All versions of a workflow share one cell. For a due tick, the version that owns the schedule does this:
//!
//! 1. It reads the last run, and decides to start, skip or wait.
//! 2. It swaps that decision in.
//! 3. It creates the run. An existing run counts, whatever its version is.
//! 4. It swaps again, to record that.
//!
//! A process that finds 2 without 4 repeats 3 and 4. An older version judges by the owner's next tick, and not by its own.
//! Otherwise an hourly version would take the schedule from a daily one.
//!
//! A sweep costs one request for three rows. A tick costs two writes beside its run, and each version writes once a day.

mod state;

use std::time::Duration;

use futures_util::future::BoxFuture;
use jointlambda_providers::bounds::FOR_EVER;
use tokio::time::Instant;

pub(crate) use self::state::State;
use self::state::{Version, WEEK_MS};
use crate::{
    backend::Measured,
    backoff, carryover, codec,
    error::{Fault, StoreError, chain},
    id::{DeploymentId, Digest, RowKey, RunId},
    lang::schedule::{Overlap, Schedule, Tick},
    protocol::start::{self, StartError},
    runtime::Runtime,
    store::{cell::Cell, runs::Owner},
    time::Timestamp,
};

/// How many swaps one call tries.
const MAX_SWAPS: usize = 256;
/// How many of the last runs of a backfill a tick waits for.
const MAX_BACKFILLED: usize = 32;
/// How soon to check again while a tick waits for a run.
const WHILE_WAITING: Duration = Duration::from_secs(1);
const AFTER_A_FAULT: Duration = Duration::from_secs(5);

impl Runtime {
    /// The id under which a process reports that it runs the schedule, as it reports its deployment. `None` if the
    /// workflow has no schedule.
    #[doc(hidden)]
    pub fn schedule_id(&self) -> Option<DeploymentId> {
        Some(Scheduler::of(self)?.version.id())
    }

    /// Starts the run of each tick at its time, for ever. It checks for changes of the schedule after at most `pause`.
    /// Returns at once if the workflow has no schedule.
    pub async fn run_schedule(&self, pause: Duration) {
        if self.code.links.schedule.is_none() {
            return;
        }

        loop {
            self.wait_for_old_schedules(pause).await;

            let next = self.start_due_ticks().await.unwrap_or_else(|error| {
                tracing::warn!(
                    workflow = self.definition.name,
                    why = chain(&error),
                    "failed to start a scheduled run"
                );
                Some(AFTER_A_FAULT)
            });
            backoff::pause(next.unwrap_or(pause).min(pause)).await;
        }
    }

    /// Waits while workers run the schedule in a table of `moved_from`. Otherwise each tick would get a run in both tables.
    ///
    /// The new workers take the schedule over once the old schedule is paused, or no old worker runs.
    async fn wait_for_old_schedules(&self, warn_every: Duration) {
        let runs_there = async |old: Runtime| {
            let state: State = cell(&old, self.definition.name).await?.value()?;
            let Some(owner) = state.owner.filter(|_| !state.is_paused) else { return Ok(false) };
            Ok::<_, Fault>(old.home_rows().has_workers(owner.0).await? == Some(true))
        };

        let mut warn_at = Instant::now();
        for table in self.old_tables.iter() {
            while runs_there(self.on_old_table(table)).await.unwrap_or(true) {
                if backoff::is_past(Some(warn_at)) {
                    warn_at = Instant::now() + warn_every;
                    tracing::warn!(
                        workflow = self.definition.name,
                        "the schedule may still run in a table of `moved_from`: run `schedule pause` with the old settings"
                    );
                }
                backoff::pause(WHILE_WAITING).await;
            }
        }
    }

    /// Starts the runs of the ticks that are due. Returns how soon the next one is, if there is any.
    ///
    /// # Errors
    /// The stores or functions fail. The next call continues.
    pub fn start_due_ticks(&self) -> BoxFuture<'_, Result<Option<Duration>, StartError>> {
        Box::pin(async move {
            let Some(scheduler) = Scheduler::of(self) else { return Ok(None) };
            for _ in 0..MAX_SWAPS {
                let (cell, read) = scheduler.read().await?;
                if self.is_clock_disputed() {
                    break;
                }

                let now = self.home_rows().now();
                let mut state = read.clone();
                let is_due = scheduler.step(&mut state, now, cell.shard()).await?;
                if state != read || cell.kept_until() < FOR_EVER {
                    if scheduler.swap(cell, &read, &state).await? {
                        scheduler.report_dropped(&state);
                    }
                } else if is_due {
                    break;
                } else {
                    let until =
                        |next: Timestamp| Duration::from_millis(next.saturating_sub(self.home_rows().now()));
                    return Ok((scheduler.schedule.after)(now).map(until));
                }
            }
            Ok(Some(WHILE_WAITING))
        })
    }
}

/// The cell with the state of a workflow's schedule.
pub(crate) async fn cell<'r>(runtime: &'r Runtime, workflow: &str) -> Result<Cell<'r>, Fault> {
    Cell::read(runtime, &format!("schedule {workflow}")).await
}

/// Turns off the schedule of a workflow, which the runtime need not know.
pub(crate) async fn stop(runtime: &Runtime, workflow: &str) -> Result<(), Fault> {
    for _ in 0..MAX_SWAPS {
        let cell = cell(runtime, workflow).await?;
        let mut state: State = cell.value()?;
        state.stop(runtime.home_rows().now());

        if cell.swap_until(&state, FOR_EVER).await? {
            return Ok(());
        }
    }
    Err(StoreError::Throttled.into())
}

/// The schedule of one version of a workflow.
#[derive(Clone, Copy)]
pub(crate) struct Scheduler<'r> {
    runtime: &'r Runtime,
    pub(crate) schedule: &'static Schedule,
    pub(crate) version: Version,
}

impl<'r> Scheduler<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Option<Self> {
        let schedule = runtime.code.links.schedule.as_ref()?;
        let keys = codec::pack(&(schedule.text, schedule.overlap, schedule.catch_up));
        Some(Scheduler { runtime, schedule, version: Version(runtime.deployment, Digest::of(&keys).short()) })
    }

    pub(crate) async fn read(self) -> Result<(Cell<'r>, State), Fault> {
        let mut cell = cell(self.runtime, self.runtime.definition.name).await?;
        let mut state: State = cell.value()?;
        if cell.is_restored() {
            state.restore(self.version, self.schedule, self.runtime.home_rows().now());
            cell.restore_as(&state)?;
        }
        Ok((cell, state))
    }

    /// Changes the state. Most ticks are forgotten after a week, because a row for each would add up.
    async fn swap(self, cell: Cell<'_>, before: &State, state: &State) -> Result<bool, Fault> {
        let may_overlap_after_a_week = self.schedule.overlap != Overlap::Allow
            && self.runtime.options.deadline > Duration::from_millis(WEEK_MS);

        if cell.kept_until() < FOR_EVER || state.must_last(before, self.schedule) {
            cell.swap_until(state, FOR_EVER).await
        } else if may_overlap_after_a_week {
            cell.swap_until(state, self.runtime.expiry_of_new_runs()).await
        } else {
            cell.swap(state).await
        }
    }

    pub(crate) async fn change(self, change: impl Fn(&mut State, Timestamp)) -> Result<(), Fault> {
        for _ in 0..MAX_SWAPS {
            let (cell, read) = self.read().await?;
            let mut state = read.clone();
            change(&mut state, self.runtime.home_rows().now());
            if self.swap(cell, &read, &state).await? {
                return Ok(());
            }
        }
        Err(StoreError::Throttled.into())
    }

    /// Like [`start`](Self::start), for a past tick. Its run then counts for `overlap`.
    pub(crate) async fn backfill(self, tick: Tick) -> Result<bool, StartError> {
        let (is_new, at) = (self.start(tick).await?, tick.at_ms());
        // A client that has crashed after the start finds the run when it tries again.
        if self.schedule.overlap != Overlap::Allow && (is_new || self.open_since(at).await?.is_some()) {
            self.change(|State { backfilled, .. }, _| {
                backfilled.retain(|known| *known != at);
                backfilled.push(at);
                backfilled.drain(..backfilled.len().saturating_sub(MAX_BACKFILLED));
            })
            .await?;
        }
        Ok(is_new)
    }

    /// Creates the run of a tick, unless its key has one, of any version. Returns whether it is new.
    async fn start(self, tick: Tick) -> Result<bool, StartError> {
        if self.runtime.find_in_old_tables(&self.run_of(tick.at_ms())).await?.is_some() {
            return Ok(false);
        }

        let ((request, input), key) =
            (start::Request::of((self.schedule.input)(tick))?, tick.key(self.runtime.definition.name));
        Ok(start::start(self.runtime, &key, input, &request, start::Extras::default()).await?.is_none())
    }

    /// Makes the next change of the state, whose cell is on `shard`. Returns whether a tick was due.
    async fn step(self, state: &mut State, now: Timestamp, shard: Option<usize>) -> Result<bool, StartError> {
        state.see(self.version, now);
        if !self.may_own(state, now).await? {
            state.pass(self.version, self.schedule, now);
            return Ok(false);
        }
        state.own(self.version, self.schedule, now);
        // Another shard that is down costs only the ticks whose runs are there.
        let is_elsewhere =
            |tick| self.runtime.home_rows().shard_of(&RowKey::run(&self.run_of(tick))) != shard;
        if let Some(tick) = state.last.filter(|_| state.is_starting) {
            match self.start(Tick::of(tick)).await {
                Err(StartError::Fault(_))
                    if is_elsewhere(tick) && state.next.is_some_and(|next| next <= now) =>
                {
                    state.count_dropped("shard_down")
                }
                // The tick has a run already.
                Err(StartError::Fault(fault)) if fault.is_damage() => {}
                started => _ = started?,
            }
            state.is_starting = false;
        }
        let Some(tick) = state.due(self.schedule, now) else { return Ok(false) };
        state.excuse(now);
        let (mut open_since, mut open) = (None, Vec::new());
        let earlier = state.last.iter().chain(&state.backfilled);
        for &earlier in earlier.filter(|_| self.schedule.overlap != Overlap::Allow) {
            let since = self
                .open_since(earlier)
                .await
                .or_else(|fault| is_elsewhere(earlier).then_some(None).ok_or(fault))?;
            open.extend(since.and(Some(earlier)));
            open_since = open_since.into_iter().chain(since).min();
        }
        state.backfilled.retain(|tick| open.contains(tick));
        match open_since {
            None => state.start(self.schedule),
            // Ticks that are caught up do not skip each other.
            Some(since) if self.schedule.overlap == Overlap::Skip && since <= tick => {
                state.skip(self.schedule, "overlap")
            }
            Some(_) => {}
        }
        Ok(true)
    }

    async fn may_own(self, state: &State, now: Timestamp) -> Result<bool, Fault> {
        let superiors = state.superiors(self.version);
        if superiors.is_empty() || state.is_overdue(superiors.len(), now) {
            return Ok(true);
        }
        for superior in &superiors {
            if !self.runtime.is_unserved(superior.id()).await? {
                return Ok(false);
            }
        }
        // `schedule(off)` stays off while an earlier deployment finishes its runs.
        Ok(state.next.is_some() || superiors[0].0 == self.version.0)
    }

    /// A tick whose run a new one would overlap.
    pub(crate) async fn open_tick(self) -> Result<Option<Tick>, Fault> {
        let (_, state) = self.read().await?;
        for &tick in state.last.iter().chain(state.backfilled.iter().rev()) {
            if self.open_since(tick).await?.is_some() {
                return Ok(Some(Tick::of(tick)));
            }
        }
        Ok(None)
    }

    /// When the run of a tick was started, if it is open and something will continue it.
    async fn open_since(self, tick: Timestamp) -> Result<Option<Timestamp>, Fault> {
        let (runtime, rows) = (self.runtime, self.runtime.home_rows());
        let id = self.run_of(tick);
        let run = match rows.latest(&id).await {
            Err(fault) if fault.is_damage() => {
                tracing::warn!(run = %id, "the last scheduled run is damaged: the next one starts beside it");
                None
            }
            run => run?,
        };
        // Nothing may be left to end a run of a version that is gone.
        let Some(run) = run.filter(|run| run.is_open() && run.record.term.deadline > rows.now()) else {
            return Ok(None);
        };
        if runtime.owner_of(run.record.deployment).await? == Owner::Nobody
            && !carryover::will_move(runtime, &run).await?
        {
            tracing::warn!(run = %run.actor.run, "the last scheduled run has no worker: the next one starts beside it");
            return Ok(None);
        }
        Ok(Some(rows.first_start(&run).await?))
    }

    fn run_of(self, tick: Timestamp) -> RunId {
        let name = self.runtime.definition.name;
        RunId::derive(name, &Tick::of(tick).key(name))
    }

    fn report_dropped(self, state: &State) {
        for (&reason, &count) in &state.newly_dropped {
            tracing::warn!(
                workflow = self.runtime.definition.name,
                reason,
                count,
                "ticks of the schedule got no run"
            );
            self.runtime.record(Measured::TicksDropped { reason, count });
        }
    }
}
