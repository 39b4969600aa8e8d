//! A platform freezes a copy of a run at any of its operations. The copy continues at any operation of a
//! later run with the same key. Both runs must end with their own results, and the copy must decide nothing.

mod moments;

use std::{fmt::Debug, time::Duration};

use jointlambda::{RunError, RunId, Status, Workflow, runs::RedriveError};
use jointlambda_local::{Config, Profile, virtual_time};
use jointlambda_runtime::untyped::AnyOutput;
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::{Faults, Schedule};
use jointlambda_trials::{
    search::{Case, Moment, Scenario, Violation},
    trial::{Runs, Trial},
};

pub(crate) use self::moments::{freeze, thaw};
use super::{DAY, HOUR, short};
use crate::redriving::shapes::BROKEN;

/// How long a client that starts or redrives a run waits before it tries again.
const TIMEOUT: Duration = Duration::from_secs(600);
/// The client's pause after an error of a service.
const PAUSE: Duration = Duration::from_secs(60);
/// How often the client tries.
const TRIES: usize = 100;

/// How the key is used a second time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reuse {
    pub(crate) key: &'static str,
    /// Both runs fail at first, and are redriven after these times.
    pub(crate) redriven: Option<[Duration; 2]>,
    /// The first run is cancelled as soon as it has begun.
    pub(crate) cancelled: bool,
    pub(crate) retention: Duration,
    /// How late rows may expire.
    pub(crate) lag: Duration,
    /// The time between the starts of the two runs.
    pub(crate) after: Duration,
}

/// All rows of the first run are gone.
pub(crate) const GONE: Reuse =
    Reuse { key: "key", redriven: None, cancelled: false, retention: HOUR, lag: Duration::ZERO, after: DAY };

/// Two runs with one key, one after the other. The executions that the schedule freezes continue at the moment, or else after the
/// end of the second run.
pub(crate) struct Twice {
    runs: Runs<'static>,
    reuse: Reuse,
}

impl Twice {
    pub(crate) fn new<W: Workflow<Input: Clone, Output: PartialEq + Debug>>(
        reuse: Reuse,
        inputs: [W::Input; 2],
    ) -> Self {
        Twice { runs: Runs::of::<W>(inputs.into()), reuse }
    }
}

impl Scenario for Twice {
    fn name(&self) -> String {
        let Reuse { key, cancelled, redriven, after, .. } = self.reuse;
        let cancelled = if cancelled { ",cancelled" } else { "" };
        let redriven = if redriven.is_some() { ",redriven" } else { "" };
        format!("twice({key},{after:?}{cancelled}{redriven}):{}", self.runs.name())
    }

    fn run(&self, parts: &dyn Parts, case: &Case) -> Result<Trial, Violation> {
        let trial = virtual_time(0, twice(parts, self, case));
        BROKEN.set(false);
        Ok(trial?)
    }
}

/// A deployment whose processes may be frozen.
struct World<'w> {
    harness: Harness,
    runs: &'w Runs<'static>,
    reuse: Reuse,
}

impl<'w> World<'w> {
    fn new(parts: &dyn Parts, scenario: &'w Twice, schedule: &Schedule) -> Result<Self, String> {
        let Twice { ref runs, reuse } = *scenario;
        let mut options = short();
        options.retention = reuse.retention;
        let change = |config: &mut Config| {
            config.profile = Profile::TOKYO;
            for cloud in &mut config.clouds {
                cloud.expiry_lag = reuse.lag;
            }
        };
        let harness = Harness::configured(runs.workflow, parts, Faults::frozen(schedule), options, change)?;
        Ok(World { harness, runs, reuse })
    }

    /// Starts a run. If the process is frozen, another one tries again.
    async fn start(&self, nth: usize) -> Result<RunId, String> {
        let mut last = "it was frozen".to_owned();
        for _ in 0..TRIES {
            let faults = self.harness.faults.clone();
            let client = self.harness.client.clone();
            let key = self.reuse.key;
            let input = (self.runs.input)(nth);
            let started = tokio::spawn(async move { faults.client(client.start_any(key, input)).await });
            match tokio::time::timeout(TIMEOUT, started).await {
                Ok(Ok(Some(Ok(run)))) => return Ok(run),
                Ok(other) => {
                    last = format!("{other:?}");
                    tokio::time::sleep(PAUSE).await;
                }
                Err(_) => {}
            }
        }
        Err(format!("the run could not be started: {last}"))
    }

    /// Redrives a failed run. If the process is frozen, another one tries again.
    async fn redrive(&self, run: &RunId) -> Result<(), String> {
        let mut last = "it was frozen".to_owned();
        for _ in 0..TRIES {
            let (faults, client, run) =
                (self.harness.faults.clone(), self.harness.stopper.clone(), run.clone());
            let redriven = tokio::spawn(async move { faults.client(client.redrive(&run)).await });
            match tokio::time::timeout(TIMEOUT, redriven).await {
                Ok(Ok(Some(Ok(_) | Err(RedriveError::NotFailed(Status::Returned))))) => return Ok(()),
                Ok(other) => {
                    last = format!("{other:?}");
                    tokio::time::sleep(PAUSE).await;
                }
                Err(_) => {}
            }
        }
        Err(format!("it could not be redriven: {last}"))
    }

    /// Cancels a run. If the process is frozen, another one tries again.
    async fn cancel(&self, run: &RunId) -> Result<Status, String> {
        let mut last = "it was frozen".to_owned();
        for _ in 0..TRIES {
            let (faults, client, run) =
                (self.harness.faults.clone(), self.harness.stopper.clone(), run.clone());
            let cancelled = tokio::spawn(async move { faults.client(client.cancel(&run)).await });
            match tokio::time::timeout(TIMEOUT, cancelled).await {
                Ok(Ok(Some(Ok(status @ (Status::Cancelled | Status::Returned))))) => return Ok(status),
                Ok(other) => {
                    last = format!("{other:?}");
                    tokio::time::sleep(PAUSE).await;
                }
                Err(_) => {}
            }
        }
        Err(format!("it could not be cancelled: {last}"))
    }

    /// Does a run to its end, whatever is frozen. If `reuse` says so, the run fails first and is redriven.
    async fn run(&self, nth: usize) -> Result<RunId, String> {
        let redriven = self.reuse.redriven.map(|after| after[nth]);
        BROKEN.set(redriven.is_some());
        let run = self.start(nth).await?;
        if let Some(after) = redriven {
            match self.result(&run).await?.map(drop) {
                Err(RunError::Failed(_)) => {}
                other => return Err(format!("it did not fail: {other:?}")),
            }
            tokio::time::sleep(after).await;
            BROKEN.set(false);
            self.redrive(&run).await?;
        }
        self.runs.check_end(nth, self.result(&run).await?)?;
        Ok(run)
    }

    /// Starts a run and cancels it. Returns how many operations there were in between.
    async fn run_and_cancel(&self) -> Result<u64, String> {
        let run = self.start(0).await?;
        let from = self.harness.faults.operations() as u64;
        let status = self.cancel(&run).await?;
        match (status, self.result(&run).await?.map(drop)) {
            (Status::Cancelled, Err(RunError::Cancelled)) | (Status::Returned, Ok(())) => Ok(from),
            (_, other) => Err(format!("it was cancelled, and the outcome is {other:?}")),
        }
    }

    /// Sweeps every minute, even if earlier sweeps are frozen.
    async fn sweep_for_ever(&self) {
        loop {
            tokio::time::sleep(Duration::from_secs(61)).await;
            let (faults, sweeper) = (self.harness.faults.clone(), self.harness.sweeper.clone());
            tokio::spawn(async move { faults.client(sweeper.sweep(10)).await });
        }
    }

    async fn result(&self, run: &RunId) -> Result<Result<AnyOutput, RunError>, String> {
        let patient = async {
            loop {
                match self.harness.observer.any_result(run).await {
                    Err(RunError::Fault(_)) => tokio::time::sleep(PAUSE).await,
                    result => return result,
                }
            }
        };
        tokio::select! {
            biased;
            result = patient => Ok(result),
            () = self.sweep_for_ever() => unreachable!(),
            () = tokio::time::sleep(DAY) => Err("the run did not end".to_owned()),
        }
    }
}

async fn twice(parts: &dyn Parts, scenario: &Twice, case: &Case) -> Result<Trial, String> {
    let world = World::new(parts, scenario, &case.schedule)?;
    let World { harness, runs, reuse } = &world;
    let faults = &harness.faults;

    let began = tokio::time::Instant::now();
    let first = match reuse.cancelled {
        true => world.run_and_cancel().await.map(Some),
        false => world.run(0).await.map(|_| None),
    };
    let cancelled_at = first.map_err(|why| format!("the first run: {why}"))?;
    tokio::time::sleep_until(began + reuse.after).await;
    harness.clouds.sweep_expired().await.map_err(|e| e.to_string())?;

    let from = faults.operations() as u64;
    let second_began = tokio::time::Instant::now();
    let thaw = async {
        if let Moment::Begun(at) = case.moment {
            faults.reached(at).await;
            faults.release();
        }
        std::future::pending::<()>().await;
    };
    let run = tokio::select! {
        biased;
        run = world.run(1) => run?,
        () = thaw => unreachable!(),
    };
    faults.release();
    let trial = Trial { from, cancelled_at, ..Trial::so_far(faults) };

    // All late executions continue now, and must find nothing to do.
    tokio::time::sleep(3 * HOUR / 2).await;
    harness.clouds.idle().await;
    faults.client(harness.sweeper.sweep(10)).await;
    match world.result(&run).await? {
        // The second run took so long that its rows have expired.
        Err(RunError::NoSuchRun(_)) if second_began.elapsed() > 3 * HOUR => {}
        end => runs.check_end(1, end).map_err(|why| format!("after the end, {why}"))?,
    }
    harness.check()?;
    harness.leaves_nothing(reuse.lag).await?;
    Ok(trial)
}
