//! A platform freezes a copy of a run at any of its operations. The copy continues at any operation of a
//! later run with the same key. Both runs must end with their own results, and the copy must decide nothing.

mod moments;

use std::{fmt::Debug, time::Duration};

use jointlambda::{RunError, RunId, Status, Workflow, runs::RedriveError};
use jointlambda_local::{Config, Profile, virtual_time};
use jointlambda_testkit::fault::{Faults, Operation, Schedule};

pub(crate) use self::moments::first_failure;
use super::{DAY, HOUR, short};
use jointlambda_trials::faulty::{Harness, MakeParts, count_schedule};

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
/// The record of two runs with one key.
pub(crate) struct Trial {
    operations: Vec<Operation>,
    /// How many operations there were before the second run began.
    from: u64,
    /// How many operations there were before the first run was cancelled.
    cancelled: Option<u64>,
}

/// A deployment whose processes may be frozen.
struct World<W>(Harness<W>);

impl<W: Workflow> World<W>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    fn new(parts: MakeParts<'_>, reuse: Reuse, schedule: &Schedule) -> Result<Self, String> {
        let mut options = short();
        options.retention = reuse.retention;
        let change = |config: &mut Config| {
            config.profile = Profile::TOKYO;
            for cloud in &mut config.clouds {
                cloud.expiry_lag = reuse.lag;
            }
        };
        Harness::of(&*parts(), Faults::frozen(schedule), options, change).map(World)
    }

    /// Starts a run. If the process is frozen, another one tries again.
    async fn start(&self, key: &'static str, input: &W::Input) -> Result<RunId, String> {
        let mut last = "it was frozen".to_owned();
        for _ in 0..TRIES {
            let (faults, client, input) = (self.0.faults.clone(), self.0.client.clone(), input.clone());
            let started = tokio::spawn(async move { faults.client(client.start(key, input)).await });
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
            let (faults, client, run) = (self.0.faults.clone(), self.0.stopper.clone(), run.clone());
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
            let (faults, client, run) = (self.0.faults.clone(), self.0.stopper.clone(), run.clone());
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
    async fn run(
        &self,
        key: &'static str,
        redriven: Option<Duration>,
        input: &W::Input,
        expected: &W::Output,
    ) -> Result<RunId, String> {
        BROKEN.set(redriven.is_some());
        let run = self.start(key, input).await?;
        if let Some(after) = redriven {
            match self.result(&run).await? {
                Err(RunError::Failed(_)) => {}
                other => return Err(format!("it did not fail: {other:?}")),
            }
            tokio::time::sleep(after).await;
            BROKEN.set(false);
            self.redrive(&run).await?;
        }
        match self.result(&run).await? {
            Ok(output) if output == *expected => Ok(run),
            other => Err(format!("the outcome is {other:?}")),
        }
    }

    /// Starts a run and cancels it. Returns how many operations there were in between.
    async fn run_and_cancel(&self, key: &'static str, input: &W::Input) -> Result<u64, String> {
        let run = self.start(key, input).await?;
        let from = self.0.faults.operations() as u64;
        let status = self.cancel(&run).await?;
        match (status, self.result(&run).await?) {
            (Status::Cancelled, Err(RunError::Cancelled)) | (Status::Returned, Ok(_)) => Ok(from),
            (_, other) => Err(format!("it was cancelled, and the outcome is {other:?}")),
        }
    }

    /// Sweeps every minute, even if earlier sweeps are frozen.
    async fn sweep_for_ever(&self) {
        loop {
            tokio::time::sleep(Duration::from_secs(61)).await;
            let (faults, sweeper) = (self.0.faults.clone(), self.0.sweeper.clone());
            tokio::spawn(async move { faults.client(sweeper.sweep(10)).await });
        }
    }

    async fn result(&self, run: &RunId) -> Result<Result<W::Output, RunError>, String> {
        let patient = async {
            loop {
                match self.0.observer.result(run).await {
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

/// Runs `W` on two inputs, one after the other with the same key. The copies that `schedule` freezes continue
/// at operation `at`, counted over both runs, or else after the end of the second run.
pub(crate) fn twice<W: Workflow>(
    parts: MakeParts<'_>,
    reuse: Reuse,
    [first, second]: &[W::Input; 2],
    schedule: &Schedule,
    at: Option<u64>,
) -> Result<Trial, String>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    BROKEN.set(false);
    let expected = |input: &W::Input| virtual_time(0, W::plain(input.clone()));
    let (first_expected, second_expected) = (expected(first), expected(second));
    let counts = parts().counts();
    let trial = virtual_time(0, async {
        let world = World::<W>::new(parts, reuse, schedule)?;
        let began = tokio::time::Instant::now();
        let redriven = |nth: usize| reuse.redriven.map(|after| after[nth]);
        let first = match reuse.cancelled {
            true => world.run_and_cancel(reuse.key, first).await.map(Some),
            false => world.run(reuse.key, redriven(0), first, &first_expected).await.map(|_| None),
        };
        let cancelled = first.map_err(|why| format!("the first run: {why}"))?;
        tokio::time::sleep_until(began + reuse.after).await;
        world.0.clouds.sweep_expired().await.map_err(|e| e.to_string())?;

        let faults = &world.0.faults;
        let (from, second_began) = (faults.operations() as u64, tokio::time::Instant::now());
        let thaw = async {
            match at {
                Some(at) => faults.reached(at).await,
                None => std::future::pending().await,
            }
            faults.release();
            std::future::pending::<()>().await;
        };
        let run = tokio::select! {
            biased;
            run = world.run(reuse.key, redriven(1), second, &second_expected) => run?,
            () = thaw => unreachable!(),
        };
        faults.release();
        let operations = faults.log();
        // All late copies continue now, and must find nothing to do.
        tokio::time::sleep(3 * HOUR / 2).await;
        world.0.clouds.idle().await;
        faults.client(world.0.sweeper.sweep(10)).await;
        match world.result(&run).await? {
            Ok(output) if output == second_expected => {}
            // The second run took so long that its rows have expired.
            Err(RunError::NoSuchRun(_)) if second_began.elapsed() > 3 * HOUR => {}
            other => return Err(format!("the outcome became {other:?}")),
        }
        world.0.check()?;
        world.0.leaves_nothing(reuse.lag).await?;
        if counts {
            count_schedule(faults);
        }
        Ok(Trial { operations, from, cancelled })
    });
    BROKEN.set(false);
    trial
}
