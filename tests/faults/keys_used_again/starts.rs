//! Two starts of one key at the same time, each with its own start time, and with a fault at every operation
//! of either. There must be one run of one incarnation, and the second start must leave nothing behind.

use std::{fmt::Debug, time::Duration};

use jointlambda::{Client, RunError, RunId, Workflow};
use jointlambda_local::{Holdings, virtual_time};
use jointlambda_testkit::fault::{Action, Faults, Operation, Schedule};

use super::large::Large;
use jointlambda_trials::{
    faulty::{Harness, MakeParts, count_schedule, report, say, sound},
    schedules::{is_tried, singles, stride},
};

use crate::many_faults::{chain::Chain, fan::Fan};

/// How often a process tries to start the run.
const TRIES: usize = 4;
/// The longest time between the two starts, in milliseconds. By then, the first start has finished.
const LATEST: u64 = 200;

struct Trial {
    /// The operations until both starts had finished.
    operations: Vec<Operation>,
    rows: u64,
}

/// The inputs of the two starts.
struct Inputs<W: Workflow> {
    one: W::Input,
    other: W::Input,
    same: bool,
}

impl<W: Workflow> Inputs<W>
where
    W::Input: Clone,
{
    fn same(input: W::Input) -> Self {
        Inputs { one: input.clone(), other: input, same: true }
    }

    fn different([one, other]: [W::Input; 2]) -> Self {
        Inputs { one, other, same: false }
    }
}

/// Starts a run. Tries again after a crash or an error of a service.
async fn until_started<W: Workflow>(
    faults: &std::sync::Arc<Faults>,
    client: &Client<W>,
    input: &W::Input,
) -> Result<RunId, String>
where
    W::Input: Clone,
{
    let mut last = "every process crashed".to_owned();
    for _ in 0..TRIES {
        match faults.client(client.start("key", input.clone())).await {
            Some(Ok(run)) => return Ok(run),
            Some(Err(error)) => last = error.to_string(),
            None => {}
        }
    }
    Err(format!("the run could not be started: {last}"))
}

/// Starts a run of `W` twice, `apart` from each other. If the inputs differ, one of the starts must be
/// refused.
fn start_twice<W: Workflow>(
    parts: MakeParts<'_>,
    inputs: &Inputs<W>,
    apart: Duration,
    schedule: &Schedule,
) -> Result<Trial, String>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let expected = |input: &W::Input| virtual_time(0, W::plain(input.clone()));
    let (one_expected, other_expected) = (expected(&inputs.one), expected(&inputs.other));
    let parts = parts();
    virtual_time(0, async {
        let harness = Harness::<W>::new(&*parts, schedule)?;
        let Harness { faults, clouds, client, observer, options, .. } = &harness;
        let backends = parts.client(faults.wrap(clouds.backends_for_client()));
        let other = Client::<W>::new(backends, options.clone());
        let later = async {
            tokio::time::sleep(apart).await;
            until_started(faults, &other, &inputs.other).await
        };
        let expected = match tokio::join!(until_started(faults, client, &inputs.one), later) {
            (Ok(first), Ok(second)) if inputs.same && first == second => one_expected,
            (Ok(_), Err(why)) if !inputs.same && why.contains("another input") => one_expected,
            (Err(why), Ok(_)) if !inputs.same && why.contains("another input") => other_expected,
            (first, second) => return Err(format!("the starts gave {first:?} and {second:?}")),
        };
        let (run, operations) = (client.run_id("key"), faults.log());
        match harness.end_of(&run).await? {
            Ok(output) if output == expected => {}
            other => return Err(format!("the outcome is {other:?}")),
        }
        harness.drain_events().await;
        match observer.result(&run).await {
            Ok(output) if output == expected => {}
            Err(RunError::Fault(fault)) => return Err(format!("the result is gone: {fault}")),
            other => return Err(format!("the outcome became {other:?}")),
        }
        harness.check()?;
        let Holdings { rows, objects, .. } = harness.holdings()?;
        // The result is in the run row, so no object should be left. If a start crashed, its objects stay
        // until they expire.
        let died = |(_, action): &(u64, Action)| matches!(action, Action::CrashBefore | Action::CrashAfter);
        if !schedule.0.iter().any(died) && objects > 0 {
            return Err(format!("{objects} objects outlived the run"));
        }
        harness.leaves_nothing(Duration::ZERO).await?;
        if parts.counts() {
            count_schedule(faults);
        }
        Ok(Trial { operations, rows })
    })
}

/// The times between the two starts that are worth trying: one for each order of their operations.
fn moments<W: Workflow>(parts: MakeParts<'_>, inputs: &Inputs<W>) -> Vec<(Duration, Result<Trial, String>)>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let mut all: Vec<(Duration, Result<Trial, String>)> = Vec::new();
    for apart in (0..LATEST).map(Duration::from_millis) {
        let trial = start_twice::<W>(parts, inputs, apart, &Schedule::default());
        let is_known = match (&trial, all.last()) {
            (Ok(trial), Some((_, Ok(last)))) => trial.operations == last.operations,
            _ => false,
        };
        if !is_known {
            all.push((apart, trial));
        }
    }
    all
}

/// Starts a run of `W` twice, with any time in between, and with every `stride`-th single fault until both
/// starts have finished.
fn is_started_once<W: Workflow>(inputs: &Inputs<W>, stride: usize)
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let (mut failures, mut there, mut tried) = (Vec::new(), 0, 0);
    let moments = moments::<W>(&sound, inputs);
    for (apart, fault_free) in &moments {
        let fault_free = fault_free.as_ref().unwrap_or_else(|why| panic!("{apart:?} apart: {why}"));
        for schedule in singles(&fault_free.operations, 0) {
            there += 1;
            if !is_tried(there, stride) {
                continue;
            }
            tried += 1;
            match start_twice::<W>(&sound, inputs, *apart, &schedule) {
                // A row of another incarnation would be an extra one.
                Ok(trial) if trial.rows > fault_free.rows => {
                    failures.push(format!("{apart:?} apart, {schedule}: {} rows", trial.rows));
                }
                Ok(_) => {}
                Err(why) => failures.push(format!("{apart:?} apart, {schedule}: {why}")),
            }
        }
    }
    let name = W::definition().name;
    say(format_args!(
        "`{name}` started twice at once, {} times apart: {tried} of {there} schedules",
        moments.len()
    ));
    report::<W>(&failures);
}

/// Starts a run twice at the same time on a deployment with these `parts`, without other faults. Returns the
/// first failure that the unchanged protocol does not have.
pub(crate) fn first_failure<W: Workflow>(parts: MakeParts<'_>, input: &W::Input) -> Option<String>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let inputs = Inputs::same(input.clone());
    moments::<W>(parts, &inputs).into_iter().find_map(|(apart, trial)| {
        let why = trial.err()?;
        start_twice::<W>(&sound, &inputs, apart, &Schedule::default()).ok()?;
        Some(format!("{apart:?} apart: {why}"))
    })
}

#[test]
fn two_starts_at_once_are_one_run() {
    is_started_once::<Chain>(&Inputs::same(3), stride(5));
    is_started_once::<Fan>(&Inputs::same(vec![2, 1, 5]), stride(17));
}

#[test]
fn two_starts_at_once_that_store_what_they_begin_with_are_one_run() {
    // The input is too large for a row.
    is_started_once::<Large>(&Inputs::same(vec![1 << 33; 6_000]), stride(13));
}

#[test]
fn of_two_starts_at_once_with_other_inputs_one_is_refused() {
    is_started_once::<Chain>(&Inputs::different([3, 4]), stride(5));
    is_started_once::<Large>(&Inputs::different([vec![1 << 33; 6_000], vec![1 << 34; 6_500]]), stride(13));
}
