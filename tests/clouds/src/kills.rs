//! Runs on two clouds while random processes of functions are killed.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use jointlambda::{Client, RunError, Status, runs::InstanceState};
use jointlambda_test_support::PATIENCE;
use tokio::{sync::Semaphore, task::JoinSet};

use crate::{
    pair::{Errand, Found, Pair},
    processes, sweeping,
    two_clouds::TwoClouds,
};

/// The length of each run's chain, and the number of branches of its map.
const HOPS: u32 = 3;
const BRANCHES: u32 = 4;
/// How long each function takes. That leaves time to kill it.
const PAUSE_MS: u64 = 20;
/// How often to check whether another process should be killed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How often sweepers are called, in place of their schedules.
const SWEEP_EVERY: Duration = Duration::from_secs(30);
/// Kills stop when a tenth of the runs is left. A run whose processes are killed at each repair waits twice
/// as long each time.
const LEFT_ALONE: u32 = 10;
/// How long a run may take in all. A call whose processes are killed again and again is sent again after
/// pauses that double.
const TIMEOUT: Duration = PATIENCE.saturating_mul(3);

/// The size of the test.
#[derive(Clone, Debug)]
pub struct Load {
    /// The number of runs.
    pub runs: u32,
    /// How many runs are in flight at a time.
    pub at_once: usize,
    /// How many functions begin for each killed process. With kills at fixed times, a slow machine would have
    /// no process left.
    pub begun_per_kill: u64,
}

/// The result of the test.
#[derive(Debug, Default)]
pub struct Figures {
    /// How many runs there were.
    pub runs: u32,
    /// Runs that did not start, did not end, or returned another result than the direct call, with the reason.
    pub wrong: Vec<String>,
    /// How many processes were killed, on each cloud.
    pub killed: [u64; 2],
    /// How many calls the runs have in all.
    pub calls: u64,
    /// How often functions began.
    pub executions: u64,
    /// Calls that never began.
    pub never: u64,
    /// How many instances were decided in all runs: the calls, and one fan-in for each run.
    pub decided: u64,
    /// How long the test took.
    pub took: Duration,
}

/// Does all runs, and kills processes meanwhile.
pub async fn run(clouds: &TwoClouds, load: &Load) -> Figures {
    let client = Arc::new(clouds.client::<Pair>());
    let (began, slots) = (Instant::now(), Arc::new(Semaphore::new(load.at_once)));
    let mut running = JoinSet::new();
    let open = Arc::new(AtomicU32::new(load.runs));
    let errand = |run: u32| Errand {
        run: format!("run-{run}"),
        hops: HOPS,
        branches: BRANCHES,
        bytes: 100,
        pause_ms: PAUSE_MS,
        ..Errand::default()
    };
    for number in 0..load.runs {
        let (client, slots, open, errand) = (client.clone(), slots.clone(), open.clone(), errand(number));
        running.spawn(async move {
            let _slot = slots.acquire_owned().await;
            let ended = finish(&client, errand).await;
            open.fetch_sub(1, SeqCst);
            ended
        });
    }
    let mut killed = [0; 2];
    let killing = async {
        let mut next_at = load.begun_per_kill;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if open.load(SeqCst) <= load.runs / LEFT_ALONE {
                continue;
            }
            let begun: u64 = clouds.executions.counts().values().sum();
            if begun < next_at {
                continue;
            }
            let all: Vec<_> = (0..)
                .zip(clouds.processes())
                .flat_map(|(cloud, pids)| pids.into_iter().map(move |pid| (cloud, pid)))
                .collect();
            if let Some((cloud, pid)) = fastrand::choice(&all) {
                killed[*cloud as usize] += u64::from(processes::kill(*pid));
                // Missed kills are not made up for: they would hit each sweeper, while all runs wait for one.
                next_at = begun + load.begun_per_kill;
            }
        }
    };
    let ended = tokio::select! {
        // Sweepers are killed too. The next sweep starts new ones.
        ended = sweeping(SWEEP_EVERY, async || clouds.sweep::<Pair>().await, running.join_all()) => ended,
        never = killing => never,
    };
    let (mut decided, mut wrong) = (0, Vec::new());
    for ended in ended {
        match ended {
            Ok(more) => decided += more,
            Err(why) => wrong.push(why),
        }
    }
    let counts = clouds.executions.counts();
    let calls: u64 = (0..load.runs).map(|run| errand(run).calls()).sum();
    Figures {
        runs: load.runs,
        wrong,
        killed,
        calls,
        executions: counts.values().sum(),
        never: calls.saturating_sub(counts.len() as u64),
        decided,
        took: began.elapsed(),
    }
}

/// Does one run. Returns how many of its calls were decided, or what went wrong.
async fn finish(client: &Client<Pair>, errand: Errand) -> Result<u64, String> {
    let key = errand.run.clone();
    let read = errand.bytes as u64 * u64::from(BRANCHES);
    let told = async {
        let run = client.start(&key, errand).await.map_err(|error| format!("it does not start: {error}"))?;
        let mut result = client.result(&run).await;
        // If the process was killed at each delivery, the platform gives up the event and the run fails.
        while matches!(result, Err(RunError::Failed(_))) {
            client.redrive(&run).await.map_err(|error| format!("it is not redriven: {error}"))?;
            result = client.result(&run).await;
        }
        let result = result.map_err(|error| error.to_string())?;
        if result != (Found { steps: HOPS, read }) {
            return Err(format!("it gave {result:?}"));
        }
        client.report(&run).await.map_err(|error| format!("it cannot be asked: {error}"))
    };
    let told = tokio::time::timeout(TIMEOUT, told).await;
    let told = told.unwrap_or_else(|_| Err(format!("it did not end within {} s", TIMEOUT.as_secs())));
    let report = told.map_err(|why| format!("{key}: {why}"))?;
    if report.status != Status::Returned {
        return Err(format!("{key}: it is {:?}", report.status));
    }
    let decided = report.instances.iter().filter(|one| matches!(one.state, InstanceState::Committed { .. }));
    Ok(decided.count() as u64)
}

impl Figures {
    /// Checks that every run ended, that every call began, that each was decided once, and that none began
    /// more often than its deliveries allow. A second delivery can begin a call once more, and each call that
    /// directly follows it.
    ///
    /// # Errors
    /// What went wrong, in one line.
    pub fn check(&self) -> Result<(), String> {
        if let Some(first) = self.wrong.first() {
            return Err(format!("{} runs went wrong, such as {first}", self.wrong.len()));
        }
        if self.never > 0 {
            return Err(format!("{} calls never ran", self.never));
        }
        let expected = self.calls + u64::from(self.runs);
        if self.decided != expected {
            return Err(format!("{} instances are decided, and not {expected}", self.decided));
        }
        let (killed, more) = (self.killed.iter().sum::<u64>(), self.executions.saturating_sub(self.calls));
        let most = killed * (1 + u64::from(BRANCHES));
        if more > most {
            return Err(format!(
                "functions began {more} times more, and {most} at most may for {killed} kills"
            ));
        }
        Ok(())
    }
}

impl fmt::Display for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [aws, ali] = self.killed;
        write!(
            f,
            "{} runs of {} calls in {:.0} s, {} of them wrong; killed: {aws} processes on AWS, {ali} on Alibaba \
             Cloud; functions began {} times, {} more than once each; never: {}",
            self.runs,
            self.calls,
            self.took.as_secs_f64(),
            self.wrong.len(),
            self.executions,
            self.executions.saturating_sub(self.calls),
            self.never,
        )
    }
}
