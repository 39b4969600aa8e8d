//! A given result must equal a mock of its call, and a fork without edits must end like its source.

use std::{
    cell::Cell,
    sync::{Arc, OnceLock},
    time::Duration,
};

use jointlambda::{
    Client, Options,
    runs::{InstanceState, Kept, Repair, RepairError, RepairMode, ValuesOf},
};
use jointlambda_local::virtual_time;
use jointlambda_runtime::{
    backend::Handler,
    definition::WaitKind,
    untyped::{AnyInput, AnyOutput, AnyWorkflow},
};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::{
    fault::{Operation, Schedule},
    layer,
};

const KEY: &str = "source";
const DAY: Duration = Duration::from_secs(24 * 3600);
/// How many calls of a run are forked from: the last ones.
const FORKS: usize = 3;
/// Why a result may be refused: the call is in a line, its branch has lost, or the code after it panics, as it then does in the run.
const EXPECTED: [&str; 4] = ["`pure` calls", "there is no call", "panicked", "passed its bound"];

thread_local! {
    static IS_MOCKED: Cell<bool> = const { Cell::new(false) };
    static REFUSED: Cell<Option<String>> = const { Cell::new(None) };
}

pub(crate) fn is_mocked() -> bool {
    IS_MOCKED.get()
}

/// What `double` returns as a mock.
pub(crate) fn mock(x: u64) -> u64 {
    (2 * x + 1) % 1000
}

/// A deployment whose client, once it is set, gives each open call of `double` its result before an event is handled.
#[derive(Default)]
struct Giving(Arc<OnceLock<Client>>);

impl Parts for Giving {
    fn handler(&self, sound: Arc<dyn Handler>) -> Arc<dyn Handler> {
        let client = self.0.clone();
        layer::handler(move |event| {
            let (client, sound) = (client.clone(), sound.clone());
            async move {
                // The messages come first.
                tokio::time::sleep(Duration::from_millis(1)).await;
                if let Some(client) = client.get() {
                    give(client).await;
                }
                event.pass_to(sound).await
            }
        })
    }

    fn skips_idle_checks(&self) -> bool {
        true
    }

    fn longest(&self) -> Duration {
        9_001 * DAY
    }
}

/// Fails with a line for the report. No signal comes here, so workflows that wait for one are left out.
pub(crate) fn check(
    workflow: AnyWorkflow,
    input: u64,
    shown: &dyn Fn(AnyOutput) -> String,
) -> Result<(), String> {
    let definition = workflow.definition;
    if (0..definition.nodes.len()).any(|node| definition.wait_of(node.into()) == Some(WaitKind::Answers)) {
        return Ok(());
    }
    IS_MOCKED.set(true);
    let compared = [false, true].into_iter().filter(|gives| !gives || workflow.definition.lock.is_some());
    let ends = compared
        .map(|gives| virtual_time(0, run(workflow, input, gives, shown)))
        .collect::<Result<Vec<_>, _>>();
    IS_MOCKED.set(false);
    match (&ends?[..], REFUSED.take()) {
        (_, Some(why)) => Err(format!("given results\tno refusal\t{why}")),
        ([mocked, given], _) if mocked != given => Err(format!("given results\t{mocked:?}\t{given:?}")),
        _ => Ok(()),
    }
}

/// Returns the result of a run, unless it fails. Without given results, it also compares forks.
async fn run(
    workflow: AnyWorkflow,
    input: u64,
    gives: bool,
    shown: &dyn Fn(AnyOutput) -> String,
) -> Result<Option<String>, String> {
    let parts = Giving::default();
    let harness =
        Harness::of_any(workflow, &parts, &Schedule::default(), Options::default().deadline(9_000 * DAY))?;
    let client = &harness.observer;
    if gives {
        _ = parts.0.set(client.clone());
    }
    let source = harness.start_any(KEY, &|| AnyInput::of(input)).await?;
    for (topic, message) in
        workflow.topics().flat_map(|topic| (1..=5).map(move |number| (topic, number.to_string())))
    {
        _ = client.send_json(KEY, topic, &message, &message).await;
    }
    let end_of = async |run: &jointlambda::RunId| {
        Ok::<_, String>(harness.any_ends_of(std::slice::from_ref(run)).await?.remove(0).ok().map(shown))
    };
    let ended = end_of(&source).await?;
    let had_large_values = harness.faults.log().contains(&Operation::Put);

    let steps = client.report(&source).await.map_err(|error| error.to_string())?.instances;
    for (number, step) in
        steps.iter().rev().filter(|step| !gives && step.waits_for.is_none()).take(FORKS).enumerate()
    {
        let key = format!("fork {number}");
        match client.fork(&source, &step.title(), &key, &Repair::because("test"), RepairMode::Apply).await {
            Ok(done) if !done.warnings.is_empty() => continue,
            Ok(_) => {}
            Err(RepairError::Refused(why))
                if why.contains("outside of branches") || why.contains("its ticket") =>
            {
                continue;
            }
            // A run deletes them when it returns, so the guide lists this refusal.
            Err(RepairError::Refused(why)) if had_large_values && why.contains("large values") => continue,
            Err(error) => return Err(format!("a fork from {}\t{ended:?}\t{error}", step.title())),
        }
        let forked = end_of(&client.run_id(&key)).await?;
        if forked != ended {
            return Err(format!("a fork from {}\t{ended:?}\t{forked:?}", step.title()));
        }
    }
    Ok(ended)
}

/// Gives the open calls of `double` the results of the mock. Where that is refused, the mock itself runs.
async fn give(client: &Client) {
    let run = client.run_id(KEY);
    let Ok(report) = client.inspect(&run, ValuesOf::Steps).await else { return };
    let is_double =
        |node: &str| node.rsplit('/').next().and_then(|name| name.split('#').next()) == Some("double");
    for step in
        report.instances.iter().filter(|step| step.state == InstanceState::Running && is_double(&step.node))
    {
        let Some(Kept::Value(json)) = step.values.as_ref().and_then(|values| values.arguments.as_ref())
        else {
            continue;
        };
        let [x]: [u64; 1] = serde_json::from_str(json).expect("`double` takes a number");
        match client
            .repair(&run, &Repair::because("test").give(step.title(), mock(x)), RepairMode::Apply)
            .await
        {
            Err(RepairError::Refused(why)) if !EXPECTED.iter().any(|text| why.contains(text)) => {
                REFUSED.set(Some(why))
            }
            _ => {}
        }
    }
}
