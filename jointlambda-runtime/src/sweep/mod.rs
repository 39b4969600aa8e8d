//! Sweeps find the timers that are due: of the workflows that a process serves, and of versions without workers. For each run,
//! [`needs`] says what is due, and the [`keeper`] does it.
//!
//! A sweep needs no lock, because everything it does is idempotent. Any number of sweeps may run at once,
//! beside running functions.
//!
//! A sweep handles waits first, then runs younger than 8 minutes, then older runs, and at last the ended runs that wait to be
//! exported. On a cloud, a function on a timer calls `Runtime::sweep_for`, and the same function receives the dead letters.
//! `docs/internals/recovery.md` says what a sweep does for the runs of each version.

mod export;
mod keeper;
mod needs;
mod other_versions;
mod outages;
mod own_runs;
mod removals;
mod takeover;
mod timing;
mod waits;

use std::time::Duration;

use futures_util::{StreamExt, future::BoxFuture, stream};
use tokio::time::Instant;

use self::{
    export::Turn,
    keeper::{Access, Keeper},
};
use crate::{
    backend::{Band, Row},
    backoff::is_past,
    error::{Fault, chain},
    id::RowKey,
    protocol::extensions::{limits::renew_rules, offload},
    recovery::traced::Exporter,
    runtime::{Runtime, actor::Actor},
    store::{
        rows::Rows,
        runs::Run,
        timers::{PAGE, Timers},
    },
    wire::{
        envelope::{CloudSet, Term},
        offload::Work,
    },
};

/// Runs that a sweep looks at side by side.
const AT_ONCE: usize = 32;
/// The part of its time that a sweep uses, in percent. The rest is for work that is still under way.
const USED_PERCENT: u32 = 80;
/// The part of its time after which it leaves the runs of other versions alone, in percent.
const OTHERS_PERCENT: u32 = 90;
/// The part of the used time after which young runs have their turn, in percent, however many waits are over.
const WAITS_PERCENT: u32 = 35;
/// The part of that time after which old runs have their turn, in percent.
const YOUNG_PERCENT: u32 = 70;
/// Where runs are exported, the part of that after which, in percent, it is their turn.
const OPEN_PERCENT: u32 = 90;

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

/// One sweep for the workflows that a process serves on one table, as every host runs it. It checks their due runs, and
/// exports the ended ones if there is an `exporter`. Then it checks the runs of versions without workers, and removes
/// those whose retention is over.
///
/// # Errors
/// The first error of a part that cannot read the run index. The other parts still run.
pub async fn sweep_all(
    served: &[Runtime],
    time: Duration,
    exporter: Option<&dyn Exporter>,
) -> Result<Swept, Fault> {
    let (began, mut swept, mut done) = (Instant::now(), Swept::default(), Ok(()));
    for runtime in served {
        match (Sweeper { exporter, ..Sweeper::of(runtime) }).sweep(usize::MAX, Some(time)).await {
            Ok(own) => swept.add(own),
            Err(fault) => done = done.and(Err(fault)),
        }
    }
    // Other versions must not delay the next sweep of these for long.
    let pause = Duration::from_millis(served.first().map_or(0, |runtime| runtime.pause(0)));
    let until = (Instant::now() + pause).min(began + time / 100 * OTHERS_PERCENT);
    done = done.and(other_versions::sweep(served, until).await);

    done = done.and(removals::sweep(served, Instant::now() + pause).await);
    done.map(|()| swept)
}

/// Does the check of one run that a sweep has offloaded, in an execution that ends at `ends`.
pub(crate) async fn check_alone(runtime: &Runtime, run: &Run, ends: Option<Instant>) -> Result<(), Fault> {
    let now = Instant::now();
    let until = ends.map(|ends| now + ends.saturating_duration_since(now) / 100 * USED_PERCENT);

    Keeper::new(runtime, run, until).check(&mut SweepResult::default()).await
}

/// Does the migration of one run that a sweep has offloaded.
pub(crate) async fn migrate_alone(runtime: &Runtime, run: &Run) -> Result<(), Fault> {
    takeover::move_if_busy(runtime, run).await?.logged(run);
    Ok(())
}

/// Checks a run, or leaves that to a function if the run's values are too large for a sweeper.
async fn check_or_offload(keeper: Keeper<'_>, checked: &mut SweepResult) -> Result<(), Fault> {
    let Keeper { runtime, run, access, .. } = keeper;

    // Such a keeper reads no steps, and may be unable to invoke its functions.
    if access == Access::Row {
        return runtime.run_job(keeper.check(checked)).await.0;
    }

    let instead = || Work::Check { check_at: run.check_at, checked_at: run.checked_at };
    offload::run_or_offload(runtime, &run.actor, keeper.check(checked), instead).await.map(drop)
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
        Sweeper { exporter: Some(exporter), ..Sweeper::of(self) }.sweep(usize::MAX, Some(time)).await
    }
}

/// Looks after due runs.
#[derive(Clone, Copy)]
pub(crate) struct Sweeper<'r> {
    runtime: &'r Runtime,
    rows: Rows<'r>,
    timers: Timers<'r>,
    exporter: Option<&'r dyn Exporter>,
}

impl<'r> Sweeper<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        let rows = runtime.home_rows();
        Sweeper { runtime, rows, timers: Timers::of(runtime), exporter: None }
    }

    fn sweep(self, max_runs: usize, time: Option<Duration>) -> BoxFuture<'r, Result<Swept, Fault>> {
        Box::pin(async move {
            let began = Instant::now();
            // The table's time decides what is due. A new process with a slow clock would otherwise find nothing.
            self.rows.learn_time().await?;
            if self.runtime.is_clock_disputed() {
                return Ok(Swept::default());
            }

            let used = time.map(|time| time / 100 * USED_PERCENT);
            let after = |percent| used.map(|used| began + used / 100 * percent);
            let is_exported = self.runtime.options.is_exported;
            let open_until = after(if is_exported { OPEN_PERCENT } else { 100 });
            let mut woken = self.wake(max_runs, after(WAITS_PERCENT)).await?;
            let mut looked = SweepResult::default();
            if outages::watch(self.runtime, after(YOUNG_PERCENT)).await? {
                looked = self.sweep_band(Band::Young, max_runs, after(YOUNG_PERCENT)).await?;
                looked.add(self.sweep_band(Band::Old, max_runs - looked.swept.runs, open_until).await?);
            }
            // Very many waits may have ended at one time. If none had, the index is not read again.
            if used.is_some() && woken > 0 {
                woken += self.wake(max_runs, open_until).await?;
            }
            let SweepResult { mut swept, ended } = looked;
            swept.woken += woken;
            if is_exported {
                swept.add(self.export_ended(ended, max_runs, after(100)).await?);
            }
            if swept.unexported > 0 && self.exporter.is_some() {
                tracing::warn!(runs = swept.unexported, "failed to export ended runs");
            }
            if let Err(fault) = renew_rules(self.runtime).await {
                tracing::warn!(fault = chain(&fault), "failed to renew the rules of limits");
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
        self.wake_due(most, until).await
    }

    async fn sweep_band(self, band: Band, most: usize, until: Option<Instant>) -> Result<SweepResult, Fault> {
        let (mut scan, mut all) = (self.timers.scan(band, most, until), SweepResult::default());
        while let Some(due) = scan.next_page().await? {
            let checks = stream::iter(due).map(|key| async move {
                let mut checked = SweepResult::default();
                if !is_past(until)
                    && let Err(fault) = self.check(&key, until, &mut checked).await
                {
                    tracing::warn!(run = %key, fault = chain(&fault), "failed to check a run");
                }
                checked
            });
            let mut checks = std::pin::pin!(checks.buffer_unordered(AT_ONCE));
            while let Some(checked) = checks.next().await {
                all.add(checked);
            }
        }
        Ok(all)
    }

    /// Checks the run whose row has this key, if it is a run row.
    async fn check(
        self,
        key: &RowKey,
        until: Option<Instant>,
        checked: &mut SweepResult,
    ) -> Result<(), Fault> {
        let Some(id) = key.as_run() else { return Ok(()) };
        checked.swept.runs += 1;
        let Some(row @ Row { inc: Some(started_at), .. }) = self.rows.run_row(&id).await? else {
            return Ok(());
        };

        match Run::of(id.clone(), &row) {
            Ok(run) if self.runtime.owns(&run) => {
                let run = self.rows.resolve(run).await?;
                let exports = self.runtime.options.is_exported && self.exporter.is_some();
                check_or_offload(Keeper { exports, ..Keeper::new(self.runtime, &run, until) }, checked).await
            }
            Err(fault) if fault.is_of_the_code() => {
                let actor = Actor::client_or_sweep(id, Term::new(started_at, started_at));
                keeper::give_up(self.runtime, &actor, CloudSet::NONE, &fault).await
            }
            // Another deployment, perhaps of a later release, checks the run.
            other => other.map(drop),
        }
    }
}
