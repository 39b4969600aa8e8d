//! Redrives a run that failed or returned an `Err`, with a fault at every operation after that, while parts
//! of the run are still running. Committed outcomes must count, nothing may be decided twice, and the key
//! must lead to the result.

mod promises;
pub(crate) mod shapes;

use std::{fmt::Debug, time::Duration};

use jointlambda::{
    Client, Options, RunError, RunId, Status, Workflow,
    runs::{InstanceState, RedriveError},
};
use jointlambda_local::{Config, Profile, virtual_time};
use jointlambda_runtime::Cause;
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::{Faults, Schedule};
use jointlambda_trials::{
    sampling::stride,
    search::{Case, Moment, Scenario, Search, Violation},
    trial::{Runs, Trial, sound},
};

use self::shapes::{
    BROKEN, CALLS, SEEN, both::Both, branches::Branches, chain::Chain, errs::Errs, gather::Gather,
    glue::Glue, inner::Inner, last::Last, line::Line, together::Together,
};
use crate::{given_up::any_event, many_faults::at_random};

/// The key of the run that fails.
const KEY: &str = "key";

/// How often a crashed redrive is repeated: once more than a schedule has faults.
const TRIES: usize = 6;

/// The latest redrive after the failure, in milliseconds.
const MOMENTS: u64 = 1_000;

/// A run that fails, and is redriven some time after the cause was fixed.
pub(crate) struct Redrive {
    runs: Runs<'static>,
    /// The times between the failure and the redrive.
    delays: Vec<Duration>,
    /// How many clients redrive it at once.
    clients: usize,
}

impl Redrive {
    /// One client redrives the run as soon as it has failed.
    pub(crate) fn new<W: Workflow<Input: Clone, Output: PartialEq + Debug>>(input: W::Input) -> Self {
        Redrive { runs: Runs::of::<W>(vec![input]), delays: vec![Duration::ZERO], clients: 1 }
    }

    pub(crate) fn after_ms(self, delays: impl IntoIterator<Item = u64>) -> Self {
        Redrive { delays: delays.into_iter().map(Duration::from_millis).collect(), ..self }
    }

    fn by_two_clients(self) -> Self {
        Redrive { clients: 2, ..self }
    }

    /// Keeps one of the moments between the same two operations.
    fn distinct(self) -> Self {
        let mut all: Vec<_> =
            self.delays.iter().map(|&after| (after, self.fault_free(after).0.from)).collect();
        all.dedup_by_key(|(_, from)| *from);
        Redrive { delays: all.into_iter().map(|(after, _)| after).collect(), ..self }
    }

    fn fault_free(&self, after: Duration) -> (Trial, Calls) {
        let redriven = redrive(&*sound(), self, after, &Schedule::default());
        redriven.unwrap_or_else(|why| panic!("{}@{}ms: {why}", self.name(), after.as_millis()))
    }
}

impl Scenario for Redrive {
    fn name(&self) -> String {
        format!("redrive:{}", self.runs.name())
    }

    fn moments(&self) -> Vec<Moment> {
        self.delays.iter().copied().map(Moment::After).collect()
    }

    fn run(&self, parts: &dyn Parts, case: &Case) -> Result<Trial, Violation> {
        let Moment::After(after) = case.moment else {
            panic!("a run is redriven some time after its failure")
        };
        Ok(redrive(parts, self, after, &case.schedule)?.0)
    }
}

/// The calls of a redriven run.
struct Calls {
    all: Vec<(&'static str, u64, u64)>,
    /// How many there were before the redrive.
    before: usize,
}

impl Calls {
    /// How often a function was called, and how many of these calls came after the redrive.
    fn of(&self, function: &str) -> (usize, usize) {
        let count = |calls: &[(&str, u64, u64)]| calls.iter().filter(|call| call.0 == function).count();
        (count(&self.all), count(&self.all[self.before..]))
    }
}

/// Lets a run fail, fixes the cause, and redrives the run `after` the failure.
fn redrive(
    parts: &dyn Parts,
    scenario: &Redrive,
    after: Duration,
    schedule: &Schedule,
) -> Result<(Trial, Calls), String> {
    let runs = &scenario.runs;
    CALLS.take();
    SEEN.take();
    BROKEN.set(true);

    let trial = virtual_time(0, async {
        let tokyo = |config: &mut Config| config.profile = Profile::TOKYO;
        let harness =
            Harness::configured(runs.workflow, parts, Faults::new(schedule), Options::default(), tokyo)?;
        let Harness { faults, client, stopper, observer, .. } = &harness;
        let run = client.start_any(KEY, (runs.input)(0)).await.map_err(|e| format!("{e:?}"))?;
        match observer.any_result(&run).await.map(drop) {
            Err(RunError::Failed(_)) => {}
            Ok(()) if matches!(observer.status(&run).await, Ok(Status::Err)) => {}
            other => return Err(format!("it did not fail: {other:?}")),
        }

        tokio::time::sleep(after).await;
        BROKEN.set(false);
        let from = faults.operations() as u64;
        let before = CALLS.with_borrow(Vec::len);
        let redriven = (0..scenario.clients).map(|_| until_redriven(faults, stopper, &run));
        for redriven in futures_util::future::join_all(redriven).await {
            match redriven {
                Some(Ok(())) => {}
                Some(Err(error)) => return Err(format!("it could not be redriven: {error:?}")),
                None => return Err("it could not be redriven".to_owned()),
            }
        }
        runs.check_end(0, harness.any_end_of(&run).await?)?;

        // Another start with the same key finds the result.
        let again = observer.start_any(KEY, (runs.input)(0)).await.map_err(|e| format!("{e:?}"))?;
        if again != run || runs.check_end(0, observer.any_result(&again).await).is_err() {
            return Err("its key does not lead to the result".to_owned());
        }

        harness.drain_events().await;
        harness.check()?;
        if let Some((x, nonces)) = SEEN.take().into_iter().find(|(_, nonces)| nonces.len() > 1) {
            return Err(format!("consumers saw {x} made of {nonces:?}"));
        }
        let objects = harness.holdings()?.objects;
        if objects > 1 {
            return Err(format!("{objects} objects outlived the run, not its result alone"));
        }

        let report = observer.report(&run).await.map_err(|e| format!("{e:?}"))?;
        let all_committed =
            report.instances.iter().all(|one| matches!(one.state, InstanceState::Committed { .. }));
        if !all_committed || report.redrives != 1 {
            return Err(format!("it is reported as {report:?}"));
        }
        harness.leaves_nothing(Duration::ZERO).await?;
        Ok((Trial { from, ..Trial::so_far(faults) }, Calls { all: CALLS.take(), before }))
    });
    BROKEN.set(false);
    trial
}

/// Redrives a run. Tries again after a crash or an error of a store.
async fn until_redriven(
    faults: &std::sync::Arc<Faults>,
    client: &Client,
    run: &RunId,
) -> Option<Result<(), RedriveError>> {
    let mut last = None;
    for _ in 0..TRIES {
        let crashes = faults.happened();
        let report = faults.client(client.report(run)).await;
        assert!(!matches!(report, Some(Err(RunError::NoSuchRun(_)))), "it is there at any moment");
        last = faults.client(client.redrive(run)).await.map(|redriven| redriven.map(|_| ()));
        match &last {
            // Another redrive was faster, and the run has ended since.
            Some(Ok(()) | Err(RedriveError::NotFailed(Status::Returned))) => return Some(Ok(())),
            Some(Err(_)) if faults.happened() == crashes => return last,
            _ => {}
        }
    }
    last
}

/// Tries every single fault, and returns the calls without one.
fn calls_after_search(scenario: Redrive) -> Calls {
    let (_, calls) = scenario.fault_free(Duration::ZERO);
    Search::new(scenario).singles().run();
    calls
}

/// At each moment of the redrive, the platform gives up on each other event of the run, at each later operation.
pub(crate) fn continues_while_its_platform_gives_up(scenario: Redrive) {
    if let Some(tally) = Search::new(scenario.distinct()).incidents(any_event(Cause::Call)).run() {
        assert!(tally.tried > 20, "{} runs were redriven while their platform gave up", tally.tried);
    }
}

#[test]
fn a_chain_goes_on_from_the_call_that_failed() {
    let calls = calls_after_search(Redrive::new::<Chain>(3));
    assert_eq!(calls.of("before"), (1, 0), "what was committed is not called again");
    assert_eq!(calls.of("flaky"), (4, 1), "three deliveries, and one when redriven");
    assert_eq!(calls.of("after"), (1, 1));
}

#[test]
fn a_line_of_pure_calls_goes_on_as_a_whole() {
    let calls = calls_after_search(Redrive::new::<Line>(3));
    assert_eq!((calls.of("before"), calls.of("flaky")), ((4, 1), (4, 1)));
    assert_eq!(calls.of("after"), (1, 1));
}

#[test]
fn functions_that_returned_an_err_are_called_again_and_no_others() {
    let calls = calls_after_search(Redrive::new::<Errs>(2));
    assert_eq!(calls.of("much"), (1, 0));
    assert_eq!(calls.of("step"), (4, 0));
    assert_eq!(calls.of("check"), (7, 3), "two of the four branches, and the last one");
    let calls = calls_after_search(Redrive::new::<Last>(3));
    assert_eq!((calls.of("before"), calls.of("check")), ((1, 0), (2, 1)));
}

#[test]
fn branches_that_still_run_are_stopped_or_count() {
    Search::new(Redrive::new::<Branches>((3, 2)).after_ms([0, 50, 110, 390, 480, 3000])).singles().run();
}

#[test]
fn what_still_runs_in_a_branch_that_failed_is_stopped_or_counts() {
    Search::new(Redrive::new::<Inner>(2).after_ms(0..MOMENTS).distinct()).singles().run();
}

#[test]
fn what_still_runs_in_the_last_fan_out_of_a_run_is_stopped_or_counts() {
    Search::new(Redrive::new::<Gather>(2).after_ms([0, 1_000, 3_000, 5_000])).singles().run();
}

#[test]
fn a_platform_that_gives_up_during_a_redrive_changes_nothing() {
    Search::new(Redrive::new::<Both>(3).after_ms(0..MOMENTS).distinct()).singles().run();
}

#[test]
fn batches_and_branches_that_are_raced_go_on_from_what_was_decided() {
    Search::new(Redrive::new::<Together>(3).after_ms([0, 100])).singles().run();
}

#[test]
fn runs_go_on_among_many_faults_at_random() {
    let count = at_random() / 56;
    Search::new(Redrive::new::<Chain>(3)).random(count).run();
    Search::new(Redrive::new::<Branches>((3, 2)).after_ms(0..=MOMENTS)).random(count).run();
    Search::new(Redrive::new::<Together>(3).after_ms(0..=MOMENTS)).random(count).run();
    Search::new(Redrive::new::<Inner>(2).after_ms(0..=MOMENTS)).random(count).run();
}

#[test]
fn code_that_failed_is_run_again_on_what_was_committed() {
    let calls = calls_after_search(Redrive::new::<Glue>(3));
    assert_eq!(calls.of("step").1, 4, "the branches before it are not called again");
}

#[test]
fn to_redrive_at_once_is_to_redrive_once() {
    Search::new(Redrive::new::<Chain>(3).by_two_clients()).singles().run();
    Search::new(Redrive::new::<Branches>((2, 2)).after_ms([100]).by_two_clients()).singles().run();
}

#[test]
fn a_chain_goes_on_among_pairs_of_faults() {
    Search::new(Redrive::new::<Chain>(3)).pairs(stride(3)).run();
}

#[test]
fn a_map_goes_on_among_pairs_of_faults() {
    Search::new(Redrive::new::<Branches>((2, 1)).after_ms([100])).pairs(stride(7)).run();
}

#[test]
fn a_platform_that_gives_up_on_what_was_left_changes_nothing() {
    let every = |step| (0..600).step_by(step);
    continues_while_its_platform_gives_up(Redrive::new::<Branches>((2, 1)).after_ms(every(20)));
    continues_while_its_platform_gives_up(Redrive::new::<Inner>(2).after_ms(every(100)));
}
