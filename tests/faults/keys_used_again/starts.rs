//! Two starts of one key at the same time, each with its own start time, and with a fault at every operation
//! of either. There must be one run of one incarnation, and the second start must leave nothing behind.

use std::{fmt::Debug, time::Duration};

use jointlambda::{Client, Options, RunId, Workflow};
use jointlambda_local::{Config, Holdings, Profile, virtual_time};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::{Faults, Schedule};
use jointlambda_trials::{
    sampling::stride,
    search::{Case, Moment, Scenario, Search, Share, Violation},
    trial::{Runs, Trial, crashes, sound},
};

use super::large::Large;
use crate::many_faults::{chain::Chain, fan::Fan};

/// How often a process tries to start the run.
const TRIES: usize = 4;
/// The longest time between the two starts, in milliseconds. By then, the first start has finished.
const LATEST: u64 = 200;

/// Two starts of one key, some time apart. If their inputs differ, one of them must be refused.
pub(crate) struct Starts {
    runs: Runs<'static>,
    have_one_input: bool,
}

impl Starts {
    pub(crate) fn same<W: Workflow<Input: Clone, Output: PartialEq + Debug>>(input: W::Input) -> Self {
        Starts { runs: Runs::of::<W>(vec![input; 2]), have_one_input: true }
    }

    fn different<W: Workflow<Input: Clone, Output: PartialEq + Debug>>(inputs: [W::Input; 2]) -> Self {
        Starts { runs: Runs::of::<W>(inputs.into()), have_one_input: false }
    }
}

impl Scenario for Starts {
    fn name(&self) -> String {
        format!("starts:{}", self.runs.name())
    }

    /// There is one moment for each order of the operations.
    fn moments(&self) -> Vec<Moment> {
        let operations = |moment| self.run(&*sound(), &Case::at(moment)).map(|trial| trial.operations);
        let all = (0..LATEST).map(|ms| Moment::After(Duration::from_millis(ms)));
        let mut all: Vec<_> = all.map(|moment| (moment, operations(moment))).collect();
        all.dedup_by(|(_, later), (_, earlier)| later == earlier);
        all.into_iter().map(|(moment, _)| moment).collect()
    }

    fn run(&self, parts: &dyn Parts, case: &Case) -> Result<Trial, Violation> {
        let Moment::After(apart) = case.moment else { panic!("the starts are some time apart") };
        Ok(virtual_time(0, start_twice(parts, self, apart, &case.schedule))?)
    }

    fn compare(&self, _: &Schedule, trial: &Trial, fault_free: &Trial) -> Result<(), Violation> {
        // A row of another incarnation would be an extra one.
        if trial.rows > fault_free.rows { Err(Violation(format!("{} rows", trial.rows))) } else { Ok(()) }
    }
}

/// Starts a run with the `nth` input. Tries again after a crash or an error of a service.
async fn until_started(
    faults: &std::sync::Arc<Faults>,
    client: &Client,
    runs: &Runs<'_>,
    nth: usize,
) -> Result<RunId, String> {
    let mut last = "every process crashed".to_owned();
    for _ in 0..TRIES {
        match faults.client(client.start_any("key", (runs.input)(nth))).await {
            Some(Ok(run)) => return Ok(run),
            Some(Err(error)) => last = error.to_string(),
            None => {}
        }
    }
    Err(format!("the run could not be started: {last}"))
}

/// The trial has the operations until both starts have finished.
async fn start_twice(
    parts: &dyn Parts,
    scenario: &Starts,
    apart: Duration,
    schedule: &Schedule,
) -> Result<Trial, String> {
    let Starts { ref runs, have_one_input } = *scenario;
    let tokyo = |config: &mut Config| config.profile = Profile::TOKYO;
    let harness =
        Harness::configured(runs.workflow, parts, Faults::new(schedule), Options::default(), tokyo)?;
    let Harness { faults, clouds, client, observer, options, .. } = &harness;
    let backends = parts.client(faults.wrap(clouds.backends_for_client()));
    let other = Client::of(runs.workflow, backends, options.clone());

    let later = async {
        tokio::time::sleep(apart).await;
        until_started(faults, &other, runs, 1).await
    };
    let winner = match tokio::join!(until_started(faults, client, runs, 0), later) {
        (Ok(first), Ok(second)) if have_one_input && first == second => 0,
        (Ok(_), Err(why)) if !have_one_input && why.contains("another input") => 0,
        (Err(why), Ok(_)) if !have_one_input && why.contains("another input") => 1,
        (first, second) => return Err(format!("the starts gave {first:?} and {second:?}")),
    };
    let trial = Trial::so_far(faults);

    let run = client.run_id("key");
    runs.check_end(winner, harness.any_end_of(&run).await?)?;
    harness.drain_events().await;
    runs.check_end(winner, observer.any_result(&run).await).map_err(|why| format!("after the end, {why}"))?;
    harness.check()?;

    // The result is in the run row, so no object should be left. If a start crashed, its objects stay until they expire.
    let Holdings { rows, objects, .. } = harness.holdings()?;
    if crashes(schedule) == 0 && objects > 0 {
        return Err(format!("{objects} objects outlived the run"));
    }
    harness.leaves_nothing(Duration::ZERO).await?;
    Ok(Trial { rows, ..trial })
}

fn is_started_once(scenario: Starts, stride: usize) {
    Search::new(scenario).some_singles(Share::OneIn(stride)).run();
}

#[test]
fn two_starts_at_once_are_one_run() {
    is_started_once(Starts::same::<Chain>(3), stride(5));
    is_started_once(Starts::same::<Fan>(vec![2, 1, 5]), stride(17));
}

#[test]
fn two_starts_at_once_that_store_what_they_begin_with_are_one_run() {
    // The input is too large for a row.
    is_started_once(Starts::same::<Large>(vec![1 << 33; 6_000]), stride(13));
}

#[test]
fn of_two_starts_at_once_with_other_inputs_one_is_refused() {
    is_started_once(Starts::different::<Chain>([3, 4]), stride(5));
    is_started_once(Starts::different::<Large>([vec![1 << 33; 6_000], vec![1 << 34; 6_500]]), stride(13));
}
