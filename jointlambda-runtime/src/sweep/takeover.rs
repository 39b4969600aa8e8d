//! Takes over the runs of definitions that are in the lock file, and have no workers.
//!
//! A run moves only when it has something to do. Otherwise each release would cost every run a link.
//!
//! A sweep also finishes the cancellations of such runs, and cancels the children that have lost a race. Any mover cancels a
//! descendant of a cancelled run instead of moving it.
//!
//! A run in a call may have no due timer for an hour. So each process visits all open runs of a version once, when it finds the
//! workers gone. After that it visits those whose timers are due within a minute, because a sender sets such a timer. PostgreSQL
//! workers do this about every 4 s, if the lock file has another definition. One statement gives the first timer of each such
//! version, but a quorum has to ask about each version.
//!
//! Workers report which versions they take over, and whether they know a run there that cannot migrate. The label `served` of the
//! metric `open_runs` follows those reports.

use futures_util::{
    StreamExt as _,
    future::{BoxFuture, join_all},
    stream,
};
use tokio::time::Instant;

use super::{
    AT_ONCE, SweepResult,
    keeper::Keeper,
    needs::{self, Duty, Occasion},
    timing,
};
use crate::{
    backend::{Band, Row},
    backoff::is_past,
    carryover::{self, Obstacle, OpenRun},
    error::{Fault, chain},
    id::{DeploymentId, RowKey},
    protocol::{
        extensions::{offload, retry},
        outcome,
    },
    recovery::walk::Waits,
    runtime::{Runtime, actor::Actor, versions::Adoption},
    store::{
        runs::Run,
        timers::{PAGE, Timer, Timers},
    },
    time::Timestamp,
    waits::Gate,
    wire::{offload::Work, wait::Waiting},
};

/// How many runs of a band are read from the run index at once.
const MOST_LISTED: usize = 50_000;

/// A deployment without workers, and a runtime whose lock file may have its definition.
#[derive(Clone, Copy)]
pub(super) struct Takeover<'r> {
    pub(super) runtime: &'r Runtime,
    pub(super) deployment: DeploymentId,
    pub(super) until: Instant,
}

/// What has become of an open run.
pub(super) enum Visited {
    Idle(Waits),
    Moved,
    /// It is changing, or this deployment moves runs only when it is asked to.
    Left,
    /// It cannot move, for this reason.
    Stranded(String),
}

/// Whether the lock file may have the definition of a row.
#[derive(PartialEq)]
enum InLockFile {
    Known,
    Unknown,
}

/// Moves an open run if a worker of its own version would have something to do.
pub(super) fn move_if_busy<'a>(runtime: &'a Runtime, run: &'a Run) -> BoxFuture<'a, Result<Visited, Fault>> {
    Box::pin(visit_open(runtime, run, Occasion::Timer))
}

/// The same at the daily check of a run, which also finds out whether an idle one could move.
pub(super) fn check<'a>(runtime: &'a Runtime, run: &'a Run) -> BoxFuture<'a, Result<Visited, Fault>> {
    let occasion = if timing::is_left_idle(run) { Occasion::Release } else { Occasion::Timer };
    Box::pin(visit_open(runtime, run, occasion))
}

impl Visited {
    pub(super) fn logged(self, run: &Run) -> Self {
        if let Visited::Stranded(why) = &self {
            tracing::warn!(run = %run.actor.run, %why, "a run without workers cannot migrate to this version");
        }
        self
    }
}

impl<'r> Takeover<'r> {
    /// Handles the due timers of waits and retries.
    pub(super) fn check_waits(self) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let mut scan = self.timers().scan(Band::Waits, usize::MAX, Some(self.until));
            while let Some(keys) = scan.next_page().await? {
                let mut each =
                    stream::iter(keys)
                        .map(|key| async move {
                            self.check_wait(&key).await.inspect_err(|fault| warn(&key, fault))
                        })
                        .buffer_unordered(AT_ONCE);
                while let Some(checked) = each.next().await {
                    if checked.is_ok_and(|found| found == InLockFile::Unknown) {
                        return Ok(());
                    }
                }
            }
            Ok(())
        })
    }

    /// Visits the runs that have an [`Occasion`]. No timer of the deployment is due before `next_timer`.
    pub(super) fn visit_early(self, next_timer: Timestamp) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            if !self.runtime.takes_over_runs() {
                return Ok(());
            }
            self.check_stranded_run().await?;

            let soon = self.runtime.home_rows().soon();
            if next_timer <= soon && self.adoption(|adoption| adoption.is_in_lock_file != Some(false)) {
                self.visit_all(self.runs_due_by(soon).await?, Occasion::Timer).await;
            }

            let unvisited = match self.adoption(|adoption| adoption.unvisited.take()) {
                Some(keys) => keys,
                None => self.first_to_visit().await?,
            };
            let mut unvisited = self.visit_all(unvisited, Occasion::Release).await;

            while unvisited.len() < PAGE && !is_past(Some(self.until)) {
                let page =
                    self.next_to_visit().await.inspect_err(|_| self.keep_unvisited(unvisited.clone()))?;
                if page.is_empty() {
                    break;
                }
                unvisited.extend(self.visit_all(page, Occasion::Release).await);
            }
            self.keep_unvisited(unvisited);
            Ok(())
        })
    }

    fn keep_unvisited(self, keys: Vec<RowKey>) {
        self.adoption(|adoption| adoption.unvisited = Some(keys));
    }

    /// The runs with the earliest timers. If that may not be all, the catalog has the others.
    async fn first_to_visit(self) -> Result<Vec<RowKey>, Fault> {
        let keys = self.runs_due_by(Timestamp::MAX).await?;
        let rest = (keys.len() >= MOST_LISTED).then_some(Timestamp::MAX);
        self.adoption(|adoption| adoption.unlisted_before = rest);
        Ok(keys)
    }

    /// The next open runs from the catalog. Without one, the daily check of each run finds out whether it can move.
    async fn next_to_visit(self) -> Result<Vec<RowKey>, Fault> {
        let before = self
            .adoption(|adoption| adoption.unlisted_before.filter(|_| adoption.is_in_lock_file == Some(true)));
        let Some(before) = before else { return Ok(Vec::new()) };

        let page =
            self.runtime.home_rows().open_runs(&[self.deployment], before, PAGE).await?.unwrap_or_default();
        self.adoption(|adoption| adoption.unlisted_before = page.last().map(|(started_at, _)| *started_at));
        Ok(page.iter().map(|(_, run)| RowKey::run(run)).collect())
    }

    /// Once the run that could not move has ended or moved, all runs are visited again, in search of another.
    async fn check_stranded_run(self) -> Result<(), Fault> {
        let Some(id) = self.adoption(|adoption| adoption.stranded.clone()) else { return Ok(()) };
        let is_open = match self.runtime.home_rows().run(&id).await {
            Err(fault) if fault.is_damage() => false,
            run => run?.is_some_and(|run| run.is_open()),
        };
        if !is_open {
            self.adoption(|adoption| *adoption = Adoption::default());
        }
        Ok(())
    }

    async fn runs_due_by(self, time: Timestamp) -> Result<Vec<RowKey>, Fault> {
        let mut keys = self.timers().due(Band::Young, time, MOST_LISTED).await?;
        keys.extend(self.timers().due(Band::Old, time, MOST_LISTED).await?);
        // They are visited from the end, and a busy run has an earlier timer than an idle one.
        keys.reverse();
        Ok(keys)
    }

    /// Returns the runs that are left for the next sweep.
    async fn visit_all(self, mut keys: Vec<RowKey>, occasion: Occasion) -> Vec<RowKey> {
        let mut failed = Vec::new();
        while !keys.is_empty() && !is_past(Some(self.until)) {
            let some = keys.split_off(keys.len().saturating_sub(AT_ONCE));
            let rows = self.runtime.home_rows().get_each(&some).await;
            let rows = rows.unwrap_or_else(|fault| vec![Err(fault); some.len()]);
            let visits =
                Vec::from_iter(some.iter().zip(rows).map(|(key, row)| self.visit(key, row, occasion)));

            for (key, visited) in some.iter().zip(join_all(visits).await) {
                match visited.inspect_err(|fault| warn(key, fault)) {
                    Ok(InLockFile::Unknown) => keys.clear(),
                    Err(fault) if !fault.is_of_the_code() => failed.push(key.clone()),
                    Ok(InLockFile::Known) | Err(_) => {}
                }
            }
        }
        [failed, keys].concat()
    }

    /// Does the duties that should not wait for the run's timer. That of an open run stays as it is: a sender relies on it.
    async fn visit(
        self,
        key: &RowKey,
        row: Result<Option<Row>, Fault>,
        occasion: Occasion,
    ) -> Result<InLockFile, Fault> {
        let Some((id, row)) = key.as_run().zip(row?.filter(|row| row.body.is_some())) else {
            return Ok(InLockFile::Known);
        };
        let run = self.runtime.home_rows().resolve(Run::of(id, &row)?).await?;
        if run.record.deployment != self.deployment
            || occasion == Occasion::Timer && timing::is_left_idle(&run)
        {
            return Ok(InLockFile::Known);
        }

        let is_known = self.runtime.has_definition_of(&run.record);
        self.adoption(|adoption| adoption.is_in_lock_file = Some(is_known));
        if !is_known {
            return Ok(InLockFile::Unknown);
        }

        let keeper = Keeper::new(self.runtime, &run, Some(self.until));
        let duties = needs::duties(&run, keeper.now, keeper.now >= run.record.term.deadline);
        for &duty in duties.iter().filter(|duty| duty.is_due_on(occasion)) {
            match duty {
                // A refusal is logged when the run's timer is due.
                Duty::Advance => _ = Box::pin(visit_open(self.runtime, &run, occasion)).await?,
                duty => {
                    let instead = || Work::Check { check_at: run.check_at, checked_at: run.checked_at };
                    let checked = &mut SweepResult::default();
                    offload::run_or_offload(self.runtime, &run.actor, keeper.perform(duty, checked), instead)
                        .await?;
                }
            }
        }
        Ok(InLockFile::Known)
    }

    /// Handles the row of a wait or a retry whose timer is due.
    async fn check_wait(self, key: &RowKey) -> Result<InLockFile, Fault> {
        let rows = self.runtime.home_rows();
        let row = rows.get(key).await?.unwrap_or_default();
        let Some(body) = row.body.as_ref().filter(|_| row.check_at.is_some()) else {
            return Ok(InLockFile::Known);
        };

        let waiting = (!key.is_later()).then(|| Waiting::decode(body)).transpose()?;
        let (actor, spare_slot) = match &waiting {
            Some(waiting) => {
                (Actor::client_or_sweep(waiting.run.clone(), waiting.term.clone()), waiting.frame.of)
            }
            None => retry::run_of(body)?,
        };
        let cancel =
            async || self.timers().cancel(key, &actor.term, spare_slot).await.map(|()| InLockFile::Known);

        let Some(run) = rows.run_of(&actor).await? else { return cancel().await };
        if !self.runtime.has_definition_of(&run.record) {
            return Ok(InLockFile::Unknown);
        }

        let now = rows.now();
        let is_left_behind = match &waiting {
            Some(waiting) => self.release_if_left_behind(&run, waiting, &row).await?,
            None => false,
        };
        if !run.is_open() || now >= run.record.term.deadline {
            return cancel().await;
        }
        if !self.runtime.takes_over_runs() && !is_left_behind {
            return Ok(InLockFile::Known);
        }

        match (move_if_busy(self.runtime, &run).await?.logged(&run), waiting) {
            (Visited::Moved, _) => {}
            // An idle run has no open call.
            (Visited::Idle(_), None) => return cancel().await,
            (Visited::Idle(_), Some(_)) if is_left_behind => return cancel().await,
            // A retry row keeps its two times, which are its state.
            (Visited::Left | Visited::Stranded(_), None) => {}
            // A wait that stays must not keep others from their turn.
            (Visited::Idle(_) | Visited::Left | Visited::Stranded(_), Some(_)) => {
                let since = row.looked_at.unwrap_or(now);
                self.timers()
                    .set(key, Timer::Wait, now + self.runtime.pause(now.saturating_sub(since)), since)
                    .await?;
            }
        }
        Ok(InLockFile::Known)
    }

    /// Returns whether a run has no more use for a wait. Then it cancels the wait's child, as the run's own sweeper would.
    async fn release_if_left_behind(self, run: &Run, waiting: &Waiting, row: &Row) -> Result<bool, Fault> {
        let Some(reader) = self.runtime.reader_of(run) else { return Ok(false) };
        let gate = Gate { runtime: &reader, actor: &run.actor, waiting };
        if run.is_open() && !gate.has_lost().await? {
            return Ok(outcome::read(&reader, &waiting.join(&run.actor)).await?.is_some());
        }
        gate.release(&waiting.arrived(row)?).await.map(|()| true)
    }

    fn adoption<T>(self, access: impl FnOnce(&mut Adoption) -> T) -> T {
        access(self.runtime.adoptions().entry(self.deployment).or_default())
    }

    fn timers(self) -> Timers<'r> {
        Timers::of_deployment(self.runtime.home_rows(), self.deployment)
    }
}

async fn visit_open(runtime: &Runtime, run: &Run, occasion: Occasion) -> Result<Visited, Fault> {
    let visited =
        offload::run_or_offload(runtime, &run.actor, visit_here(runtime, run, occasion), || Work::Migrate);
    Ok(visited.await?.unwrap_or(Visited::Left))
}

async fn visit_here(runtime: &Runtime, run: &Run, occasion: Occasion) -> Result<Visited, Fault> {
    let visited = async {
        let open = OpenRun::read(runtime, run).await?;
        let waits = open.waits().await?;
        if !waits.is_busy {
            // An operator should learn of a run that cannot move before it has to.
            if occasion == Occasion::Release {
                carryover::plan_move(&open).await?;
            }
            return Ok(Visited::Idle(waits));
        }

        if !runtime.takes_over_runs() && !runtime.owns(run) {
            return Ok(Visited::Left);
        }
        carryover::move_run(runtime, open).await.map(|()| Visited::Moved)
    };

    let why = match visited.await {
        Ok(visited) => return Ok(visited),
        Err(Obstacle::Busy) => return Ok(Visited::Left),
        Err(Obstacle::Refused(refusal)) => refusal.to_string(),
        Err(Obstacle::Lock(error)) => error.to_string(),
        Err(Obstacle::Fault(fault)) if fault.is_of_the_code() && !runtime.owns(run) => chain(&fault),
        Err(Obstacle::Fault(fault)) => return Err(fault),
    };
    runtime.home_rows().index_as_stranded(run).await?;
    runtime
        .adoptions()
        .entry(run.record.deployment)
        .or_default()
        .stranded
        .get_or_insert(run.actor.run.clone());
    Ok(Visited::Stranded(why))
}

fn warn(key: &RowKey, fault: &Fault) {
    tracing::warn!(%key, fault = chain(fault), "failed to take over a run: the next sweep tries again");
}
