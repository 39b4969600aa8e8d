//! Sweeps late runs, removes expired rows, and warns of runs without workers. The workers of a deployment [take turns](Turn).

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use crate::{
    sql::{clock::Times, expiry},
    upkeep::{presence, stage::Stage, turn::Turn},
};
use jointlambda_deploy::{SWEEPER, SWEEPER_TIMEOUT_S};
use jointlambda_runtime::{Exporter, error::chain, random, runtime::Runtime, sweep_all};

/// How often to warn of open runs that have no worker.
const WARN_EVERY: Duration = Duration::from_secs(10 * 60);

/// How often to take over the runs of other definitions for each sweep. Nothing else continues those.
const TAKEOVERS_PER_SWEEP: u32 = 8;

/// The sweeps of late runs.
pub(super) struct Sweeps {
    pub(super) runtime: Runtime,
    /// Receives ended runs, if the settings name a collector.
    pub(super) exporter: Option<Arc<dyn Exporter>>,
    pub(super) every: Duration,
    pub(super) runs_schedule: bool,
}

impl Sweeps {
    pub(super) async fn run(self, stage: Arc<Stage>, turn: Arc<Turn>, times: Times) {
        let parts = self.parts();
        let schedule = async {
            if self.runs_schedule {
                self.runtime.run_schedule(self.every).await;
            }
        };

        let in_turns = async {
            pause(self.every / parts).await;
            loop {
                if self.has_turn(&turn).await {
                    // Each can take minutes, and must not wait for another.
                    tokio::select! {
                        () = self.sweep(parts, &stage) => {}
                        () = self.tidy(&stage, &times) => {}
                        () = self.keep(&turn) => self.runtime.forget_adoptions(),
                    }
                }
                pause(self.every).await;
            }
        };
        futures_util::join!(in_turns, schedule);
    }

    /// What workers do instead if they are limited to some runs.
    pub(super) async fn run_for_own_runs(self) {
        loop {
            pause(self.every).await;
            if let Err(fault) = self.runtime.sweep_own_runs().await {
                tracing::warn!(function = SWEEPER, why = chain(&fault), "failed to sweep");
            }
        }
    }

    /// Into how many parts the time between two sweeps is divided. Also checks the lock file.
    fn parts(&self) -> u32 {
        let Some(locked) = self.runtime.described() else { return 1 };
        let versions = locked.lock.file.as_ref().ok().map(|file| file.versions.len());

        // An empty file has no runs to move yet.
        if versions != Some(0)
            && let Err(why) = locked.check()
        {
            tracing::error!(workflow = self.runtime.definition().name, %why, "open runs of other versions may be unable to migrate");
        }
        if versions > Some(1) { TAKEOVERS_PER_SWEEP } else { 1 }
    }

    async fn has_turn(&self, turn: &Turn) -> bool {
        if self.runtime.is_clock_disputed() {
            tracing::error!(
                "the clock of PostgreSQL is days ahead of this machine's: no timer fires here until they agree"
            );
            return false;
        }
        // On a full disk nobody could take it, and the expiry has to make room.
        turn.take().await.unwrap_or(true)
    }

    /// Returns when the turn is lost. This runs on the threads of the sweeps, so a process that blocks those loses it.
    async fn keep(&self, turn: &Turn) {
        loop {
            tokio::time::sleep(turn.lasts / 3).await;
            if !self.has_turn(turn).await {
                return;
            }
        }
    }

    async fn sweep(&self, parts: u32, stage: &Stage) {
        let Sweeps { runtime, exporter, every, .. } = self;
        let mut warned_at = None::<Instant>;
        loop {
            for _ in 1..parts {
                // The sweep below reports a store that is down.
                _ = runtime.sweep_other_versions(*every).await;
                pause(*every / parts).await;
            }

            let time = Duration::from_secs(SWEEPER_TIMEOUT_S);
            if let Err(fault) = sweep_all(std::slice::from_ref(runtime), time, exporter.as_deref()).await {
                tracing::warn!(function = SWEEPER, why = chain(&fault), "failed to sweep");
            }
            if warned_at.is_none_or(|at| at.elapsed() > WARN_EVERY)
                && presence::warn_of_stranded_runs(stage, runtime).await.is_ok()
            {
                warned_at = Some(Instant::now());
            }
            pause(*every / parts).await;
        }
    }

    async fn tidy(&self, stage: &Stage, times: &Times) {
        loop {
            if let Err(error) = expiry::remove_expired(&stage.pool).await {
                tracing::warn!(
                    why = chain(&error),
                    "failed to remove expired rows: the next pass tries again"
                );
            }
            if let Ok(prefix) = stage.prefix().await {
                _ = times.correct(&stage.pool, prefix).await;
            }
            pause(self.every).await;
        }
    }
}

/// A random pause, so that processes that started together do not sweep together.
async fn pause(mean: Duration) {
    tokio::time::sleep(mean.mul_f64(0.5 + random::rng().f64())).await;
}
