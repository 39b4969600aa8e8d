//! A run with a long deadline is removed soon after its retention. No late event and no frozen worker may then repeat a call.

use std::{sync::Arc, time::Duration};

use jointlambda::{Options, RunError};
use jointlambda_local::{CloudConfig, Config, LocalClouds, virtual_time};
use jointlambda_providers::Provider;
use jointlambda_quorum::Quorum;
use jointlambda_runtime::{
    Fusion,
    backend::Backend,
    sweep_all,
    untyped::{AnyInput, AnyWorkflow},
};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::{Action, Faults, Operation};
use jointlambda_trials::{
    sampling::stride,
    search::{Case, Fault, Scenario, Search, Share, Violation},
    trial::Trial,
};
use tokio::time::{Instant, sleep, timeout};

const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);
const RETENTION: Duration = DAY;
/// By this time after the end, a run is gone.
const GONE_AFTER: Duration = RETENTION.saturating_add(Duration::from_hours(10 * 24));

#[jointlambda::workflow_mod]
mod shop {
    use jointlambda::{child, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    /// Has an object, a tag, a child, a detached run and a batch.
    #[workflow]
    pub(super) async fn order(cents: u64) -> u64 {
        jointlambda::tag("customer", "42");
        let receipt = print(pay(cents).await).await;
        let shipped = child::<Parcel>(cents).await;
        child::<Parcel>(shipped).detach("gift").await;

        let points = fan_out(0..2, async |more| award(shipped + more).await).await;
        pay(receipt.len() as u64 + points.iter().sum::<u64>()).await
    }

    #[workflow(child)]
    pub(super) async fn parcel(cents: u64) -> u64 {
        pay(cents).await + 1
    }

    #[function(at_most_once)]
    async fn pay(cents: u64) -> u64 {
        cents
    }

    #[function]
    async fn print(cents: u64) -> String {
        cents.to_string().repeat(300_000)
    }

    #[function(batch(size = 2, wait = "1s"))]
    async fn award(cents: Vec<u64>) -> Vec<u64> {
        cents
    }
}

/// A run, and then weeks of sweeps. Frozen workers continue after those.
struct Removal(Fusion);

impl Parts for Removal {
    fn fusion(&self) -> Fusion {
        self.0
    }
}

impl Scenario for Removal {
    fn name(&self) -> String {
        format!("removal({:?})", self.0)
    }

    fn run(&self, _: &dyn Parts, case: &Case) -> Result<Trial, Violation> {
        Ok(virtual_time(0, self.trial(case))?)
    }
}

impl Removal {
    async fn trial(&self, case: &Case) -> Result<Trial, String> {
        let mut options = Options::default();
        (options.deadline, options.retention) = (365 * DAY, RETENTION);
        let workflow = AnyWorkflow::of::<shop::Order>();
        let harness = Harness::configured(workflow, self, Faults::frozen(&case.schedule), options, |_| {})?;
        let faults = &harness.faults;

        let run = harness.start_any("order", &|| AnyInput::of(7_u64)).await?;
        let from = faults.operations() as u64;
        let ended = async {
            loop {
                // A frozen payment fails its run.
                match timeout(HOUR / 30, harness.observer.any_result(&run)).await {
                    Ok(Ok(_) | Err(RunError::Failed(_))) => return,
                    _ => sweep(&harness),
                }
            }
        };
        timeout(3 * DAY, ended).await.map_err(|_| "the run did not end")?;

        // The detached run may end later.
        sweep_for(&harness, DAY, HOUR).await;
        let calls = Trial::so_far(faults).count(Operation::Begin);
        sweep_for(&harness, GONE_AFTER, 4 * HOUR).await;
        let trial = Trial { from, ..Trial::so_far(faults) };
        is_gone(&harness).await.map_err(|why| format!("after its retention, {why}"))?;

        faults.release();
        sweep_for(&harness, 4 * DAY, DAY).await;
        match Trial::so_far(faults).count(Operation::Begin) - calls {
            0 if harness.holdings()?.objects > 0 => {
                Err("a frozen worker has left an object of the removed run".to_owned())
            }
            0 => Ok(trial),
            more => Err(format!("{more} calls have begun after the end")),
        }
    }
}

/// Begins a sweep, which may freeze.
fn sweep(harness: &Harness) {
    let faults = harness.faults.clone();
    let family = harness.sweeper.family();
    tokio::spawn(async move { faults.client(sweep_all(&family, HOUR, None)).await });
}

async fn sweep_for(harness: &Harness, time: Duration, pause: Duration) {
    let end = Instant::now() + time;
    while Instant::now() < end {
        sweep(harness);
        sleep(pause).await;
    }
}

async fn is_gone(harness: &Harness) -> Result<(), String> {
    /// The child and the detached run each leave a tombstone.
    const TOMBSTONES: u64 = 2;

    harness.clouds.sweep_expired().await.map_err(|error| error.to_string())?;
    let left = harness.holdings()?;
    if left.rows > TOMBSTONES || left.objects > 0 {
        return Err(format!("{} rows and {} objects are left", left.rows, left.objects));
    }
    Ok(())
}

fn with_each(case: &Case, trial: &Trial, choose: impl Fn(Fault) -> Option<Action>) -> Vec<Case> {
    let free = trial.faults().filter(|fault| fault.number >= case.first_free());
    free.filter_map(|fault| Some(case.with(Fault { action: choose(fault)?, ..fault }))).collect()
}

/// Freezes a worker or a sweep. A frozen client would only start the key anew.
fn freeze(case: &Case, trial: &Trial) -> Vec<Case> {
    let is_hold = |fault: &Fault| matches!(fault.action, Action::HoldBefore | Action::HoldAfter);
    with_each(case, trial, |fault| {
        (is_hold(&fault) && fault.number >= trial.from && is_work(fault)).then_some(fault.action)
    })
}

/// Delivers an event again after the removal.
fn repeat_late(case: &Case, trial: &Trial) -> Vec<Case> {
    with_each(case, trial, |fault| {
        (fault.action == Action::Drop).then_some(Action::Duplicate(GONE_AFTER + 2 * DAY))
    })
}

fn crash(case: &Case, trial: &Trial) -> Vec<Case> {
    with_each(case, trial, |fault| {
        (fault.action == Action::CrashAfter && is_work(fault)).then_some(fault.action)
    })
}

/// Most operations of these weeks are those of idle sweeps.
fn is_work(fault: Fault) -> bool {
    fault.operation != Operation::Due
}

#[test]
fn no_frozen_worker_repeats_a_call_of_a_removed_run() {
    for fusion in [Fusion::Off, Fusion::default()] {
        Search::new(Removal(fusion)).steps(&[freeze], Share::OneIn(stride(1))).run();
    }
}

#[test]
fn no_late_event_repeats_a_call_of_a_removed_run() {
    for fusion in [Fusion::Off, Fusion::default()] {
        Search::new(Removal(fusion)).steps(&[repeat_late], Share::OneIn(1)).unsampled().run();
    }
}

#[test]
fn a_run_is_removed_whatever_crashes() {
    Search::new(Removal(Fusion::Off)).steps(&[crash], Share::OneIn(stride(1))).run();
}

/// The rows and objects of a workflow in three databases.
struct OnQuorum {
    stores: LocalClouds,
    quorum: Arc<Quorum>,
}

impl Parts for OnQuorum {
    fn services(&self, embedded: Vec<Backend>) -> Vec<Backend> {
        let Backend { table, objects, .. } = self.quorum.behind(&self.stores.backends()).remove(0);
        vec![Backend { table, objects, ..embedded[0].clone() }]
    }
}

#[test]
fn a_run_is_removed_from_a_quorum_of_databases() {
    virtual_time(0, async {
        let databases = ["A", "B", "C"].map(|name| CloudConfig::new(name, Provider::SERVER));
        let stores = LocalClouds::new(Config::of(databases)).unwrap();
        let quorum = Quorum::new("quorum", stores.backends().try_into().unwrap(), None);
        quorum.init().await.unwrap();

        let parts = OnQuorum { stores, quorum };
        let mut options = Options::default();
        (options.deadline, options.retention) = (365 * DAY, RETENTION);
        let workflow = AnyWorkflow::of::<shop::Order>();
        let harness =
            Harness::configured(workflow, &parts, Faults::new(&Default::default()), options, |_| {}).unwrap();

        let run = harness.start_any("order", &|| AnyInput::of(7_u64)).await.unwrap();
        sweep_for(&harness, DAY, HOUR).await;
        harness.observer.any_result(&run).await.unwrap();
        let before = parts.stores.holdings().unwrap().rows;

        sweep_for(&harness, GONE_AFTER, 4 * HOUR).await;
        assert!(matches!(harness.observer.status(&run).await, Err(RunError::NoSuchRun(_))));
        let left = parts.stores.holdings().unwrap();
        assert!(left.objects == 0 && left.rows < before / 2, "{left:?}");
    });
}
