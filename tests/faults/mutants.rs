//! Tests the tests: breaks one rule of the protocol at a time, which the test suite must notice.
//!
//! A mutant is a layer between the runtime and the backends, or the platform, that breaks one rule. The
//! runtime itself is unchanged.

mod foreign;
mod giving_up;
mod incarnations;
mod stopping;
mod sweeping;
mod time;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda::{RunId, Workflow};
use jointlambda_runtime::{
    Fault,
    backend::{
        Arrival, Arrived, Backend, Created, Handler, Invocation, Invoked, NewRow, Row, Sent, StoreError,
        Table,
    },
    definition::NodeIndex,
    envelope::{Envelope, Task},
    id::{Incarnation, RowKey},
};
use jointlambda_testing::harness::Parts;
use jointlambda_testkit::{
    fault::Action,
    layer::{self, Event, Layer, Received},
};
use jointlambda_trials::{
    plain::Plain,
    search::{Case, Search, Share},
    trial::{MakeParts, Sound, Trial},
};
use tokio::sync::Notify;

use crate::many_faults::{chain::Chain, fan::Fan};

/// The broken rule of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// A copy invokes the next functions, and creates its row only afterwards.
    DispatchBeforeCommit,
    /// A copy that finds the row stops, and trusts the other copy to go on.
    TrustTheDuplicate,
    /// Every copy runs the glue again after the commit, and continues with its own result.
    GlueAfterCommit,
    /// A copy reads a join row, changes it, and writes it back.
    SetThenRead,
    /// A join row counts arrivals, also repeated ones.
    CounterForSlots,
    /// A copy commits in the table of the cloud where it runs.
    CommitWhereItRuns,
    /// The rows of a run are deleted when it ends.
    RowsGoAtTheEnd,
    /// The first function of a run chooses its id.
    RunIdMintedInside,
    /// There is no sweeper.
    NoSweeper,
    /// A fan-out without branches starts nothing, so the run stops there.
    EmptyMapNotFired,
    /// Each copy decides for itself which branches are first.
    PickNotDecided,
    /// A join row counts `Ok` arrivals, also repeated ones.
    OkCountedAgain,
}

tokio::task_local! {
    static EXECUTION: Execution;
}

/// The delayed writes of an execution, and how it ends early.
#[derive(Clone, Default)]
struct Execution {
    late: Arc<Mutex<Vec<Late>>>,
    stop: Arc<Notify>,
}

/// A row that must still be created, and its table.
type Late = (Arc<dyn Table>, RowKey, NewRow);

/// A deployment with a broken rule.
struct Mutant {
    rule: Rule,
    seen: Arc<Seen>,
}

/// The state that a mutant keeps beside the stores.
#[derive(Default)]
struct Seen {
    /// Join rows that are changed without atomicity.
    rows: Mutex<BTreeMap<RowKey, Row>>,
    /// Repeated arrivals at each row.
    repeated: Mutex<BTreeMap<RowKey, u32>>,
    /// Incarnations of runs with deleted rows.
    gone: Mutex<BTreeSet<String>>,
    /// The ids that first functions have chosen, with their runs.
    minted: Mutex<BTreeMap<String, RunId>>,
    mints: AtomicU64,
}

impl Parts for Mutant {
    fn backends(&self, cloud: usize, sound: Vec<Backend>) -> Vec<Backend> {
        let here = sound[cloud].table.clone();
        layer::over_all(sound, |_| Broken { rule: self.rule, seen: self.seen.clone(), here: here.clone() })
    }

    fn handler(&self, sound: Arc<dyn Handler>) -> Arc<dyn Handler> {
        let (rule, seen) = (self.rule, self.seen.clone());
        layer::before(sound, move |event, sound| execute(rule, seen.clone(), event, sound))
    }

    fn sweeps(&self) -> bool {
        // A sweep would repair the effects of these rules, so there is none.
        !matches!(
            self.rule,
            Rule::NoSweeper | Rule::TrustTheDuplicate | Rule::SetThenRead | Rule::EmptyMapNotFired
        )
    }
}

async fn execute(
    rule: Rule,
    seen: Arc<Seen>,
    mut event: Received,
    sound: Arc<dyn Handler>,
) -> Result<(), Fault> {
    if event.delivery().is_none() {
        return event.pass_to(sound).await;
    }
    if rule == Rule::RunIdMintedInside {
        let mut envelope = Envelope::peek(&event.envelope).expect("a function sent it");
        if matches!(&envelope.task, Task::Call(call) if call.node == NodeIndex(0)) {
            let mint = seen.mints.fetch_add(1, Relaxed);
            let minted = RunId::derive("minted", &mint.to_string());
            let run = std::mem::replace(&mut envelope.run, minted.clone());
            seen.minted.lock().unwrap().insert(minted.to_string(), run);
            event.envelope = envelope.encode();
        }
    }
    let execution = Execution::default();
    let stop = execution.stop.clone();
    tokio::select! {
        biased;
        done = EXECUTION.scope(execution, event.pass_to(sound)) => done,
        () = stop.notified() => Ok(()),
    }
}

/// One cloud's table and functions, as a mutant's executions see them.
#[derive(Clone)]
struct Broken {
    rule: Rule,
    seen: Arc<Seen>,
    /// The table of the cloud on which the execution runs.
    here: Arc<dyn Table>,
}

/// Ends the execution as if everything had been done.
async fn stop<T>() -> T {
    match EXECUTION.try_with(|execution| execution.stop.clone()) {
        Ok(stop) => stop.notify_one(),
        Err(_) => unreachable!("only executions of functions stop"),
    }
    std::future::pending().await
}

fn executes() -> bool {
    EXECUTION.try_with(|_| ()).is_ok()
}

/// Creates the delayed rows.
async fn catch_up() {
    let late = EXECUTION.try_with(|execution| std::mem::take(&mut *execution.late.lock().unwrap()));
    for (table, key, row) in late.unwrap_or_default() {
        let _ = table.create(&key, row).await;
    }
}

impl Broken {
    fn is_join(key: &RowKey) -> bool {
        key.as_str().contains("/j")
    }

    /// Whether the row belongs to the fan-in of [`pick`].
    fn is_pick(key: &RowKey) -> bool {
        let node = pick::Pick::definition().nodes.iter().position(|node| node.name == "first");
        node.is_some_and(|node| key.as_str().ends_with(&format!("/{node}")))
    }

    /// The table for an instance's row.
    fn home<'t>(&'t self, beneath: &'t Backend, key: &RowKey) -> &'t Arc<dyn Table> {
        let is_instance = key.as_run().is_none() && !Self::is_join(key);
        if self.rule == Rule::CommitWhereItRuns && is_instance { &self.here } else { &beneath.table }
    }

    /// The key under which the client knows the row of a renamed run.
    fn known(&self, key: &RowKey) -> RowKey {
        let minted = self.seen.minted.lock().unwrap();
        minted.get(key.as_str()).map_or_else(|| key.clone(), RowKey::run)
    }

    fn is_gone(&self, key: &RowKey) -> bool {
        let run = key.as_str().split('/').next().unwrap_or_default();
        key.as_run().is_none() && self.seen.gone.lock().unwrap().contains(run)
    }

    async fn create_row(&self, beneath: &Backend, key: &RowKey, row: NewRow) -> Result<Created, StoreError> {
        if self.is_gone(key) {
            return Ok(Created::New);
        }
        let home = self.home(beneath, key);
        if self.rule == Rule::DispatchBeforeCommit && executes() {
            let late = (home.clone(), key.clone(), row);
            EXECUTION.with(|execution| execution.late.lock().unwrap().push(late));
            return Ok(Created::New);
        }
        let created = home.create(key, row).await?;
        match self.rule {
            Rule::TrustTheDuplicate if executes() && created != Created::New => stop().await,
            Rule::GlueAfterCommit if executes() => Ok(Created::New),
            Rule::PickNotDecided if Self::is_pick(key) => Ok(Created::New),
            Rule::EmptyMapNotFired if executes() => stop().await,
            _ => Ok(created),
        }
    }

    async fn get_row(&self, beneath: &Backend, key: &RowKey) -> Result<Option<Row>, StoreError> {
        if self.is_gone(key) {
            return Ok(None);
        }
        if self.rule == Rule::SetThenRead && Self::is_join(key) {
            return Ok(self.seen.rows.lock().unwrap().get(key).cloned());
        }
        let found = self.home(beneath, key).get(&self.known(key)).await?;
        let is_instance = key.as_run().is_none() && !Self::is_join(key);
        if self.rule == Rule::TrustTheDuplicate && executes() && is_instance && found.is_some() {
            stop::<()>().await;
        }
        Ok(found)
    }
}

impl Layer for Broken {
    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        let invoked = event.send(beneath).await;
        catch_up().await;
        invoked
    }

    async fn create(
        &self,
        beneath: &Backend,
        key: &RowKey,
        row: NewRow,
        _: &[Invocation],
    ) -> Result<(Created, Sent), StoreError> {
        Ok((self.create_row(beneath, key, row).await?, Sent::No))
    }

    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        let mut rows = Vec::new();
        for key in keys {
            rows.push(self.get_row(beneath, key).await?);
        }
        Ok(rows)
    }

    async fn arrive(&self, beneath: &Backend, key: &RowKey, arrival: Arrival) -> Result<Arrived, StoreError> {
        if self.rule == Rule::SetThenRead && Self::is_join(key) {
            let mut row = self.seen.rows.lock().unwrap().get(key).cloned().unwrap_or_default();
            tokio::time::sleep(Duration::from_millis(1)).await;
            let fresh = row.slots.insert(arrival.slot, arrival.value).is_none();
            self.seen.rows.lock().unwrap().insert(key.clone(), row.clone());
            let filled = row.slots.len() as u32;
            return Ok(Arrived { fresh, closed: false, row: Some(row), ..Arrived::closed(filled) });
        }
        let (of, is_ok, inc) = (arrival.of, arrival.ok, arrival.incarnation());
        let mut arrived = beneath.table.arrive(&self.known(key), arrival).await?;
        catch_up().await;
        if self.rule == Rule::CounterForSlots && Self::is_join(key) {
            let mut repeated = self.seen.repeated.lock().unwrap();
            let times = repeated.entry(key.clone()).or_default();
            *times += u32::from(!arrived.fresh);
            arrived.filled = (arrived.filled + *times).min(of);
        }
        if self.rule == Rule::OkCountedAgain && Self::is_join(key) {
            let mut repeated = self.seen.repeated.lock().unwrap();
            let times = repeated.entry(key.clone()).or_default();
            *times += u32::from(!arrived.fresh && is_ok);
            arrived.ok = (arrived.ok + *times).min(of);
        }
        if let (Rule::RowsGoAtTheEnd, Some(run), Some(inc)) = (self.rule, key.as_run(), inc) {
            self.seen.gone.lock().unwrap().insert(Incarnation::of(&run, inc).to_string());
        }
        Ok(arrived)
    }
}

mod pick {
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use jointlambda::prelude::*;

    static DRAWN: AtomicU64 = AtomicU64::new(0);

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// Returns how many branches were picked, if both functions saw the same ones.
        #[workflow]
        pub(crate) async fn pick(list: Vec<u64>) -> Option<usize> {
            let picked = first_ok(2, list, async |x| draw(x).await).await.ok()?;
            let (a, b) = join!(see(picked.clone()), see(picked.clone()));
            if a == b { Some(a.len()) } else { None }
        }

        #[function(on = ALI, failover = [AWS])]
        async fn draw(x: u64) -> Result<(u64, u64)> {
            Ok((x, DRAWN.fetch_add(1, Relaxed)))
        }

        #[function(on = AWS)]
        async fn see(picked: Vec<(u64, u64)>) -> Vec<(u64, u64)> { picked }
    }
}

mod empty {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn empty(n: u64) -> u64 {
            let list = list(n).await;
            let all = fan_out(list, async |x| keep(x).await).await;
            keep(all.len() as u64).await
        }

        #[function(on = AWS)]
        async fn list(n: u64) -> Vec<u64> { (0..n).collect() }

        #[function(on = AWS)]
        async fn keep(x: u64) -> u64 { x }
    }
}

/// The first failure that a mutant causes: without faults, with one, or with one beside a late event.
pub(crate) fn first_failure(
    scenario: Plain<'_>,
    baseline: MakeParts<'_>,
    mutant: MakeParts<'_>,
) -> Option<String> {
    fn late_event(case: &Case, trial: &Trial) -> Vec<Case> {
        let late = Action::Delay(Duration::from_millis(40));
        trial.faults().filter(|fault| fault.action == late).map(|fault| case.with(fault)).collect()
    }

    fn other_fault(case: &Case, trial: &Trial) -> Vec<Case> {
        trial
            .faults()
            .filter(|fault| fault.number != case.schedule.0[0].0)
            .map(|fault| case.with(fault))
            .collect()
    }

    let search =
        Search::new(scenario).on(baseline).singles().steps(&[late_event, other_fault], Share::OneIn(1));
    search.first_failure(mutant)
}

/// The failure that breaking a rule causes. Each trial has a new state.
fn killed_by(rule: Rule, scenario: Plain<'_>) -> Option<String> {
    let mutant = || Mutant { rule, seen: Arc::default() };
    // For mutants without a sweeper, the baseline has none either. So its absence alone is no failure.
    let sweeps = rule == Rule::NoSweeper || mutant().sweeps();
    first_failure(scenario, &|| Box::new(Sound { sweeps }), &|| Box::new(mutant()))
}

#[test]
fn every_mutant_is_killed() {
    let chain = |rule| (rule, killed_by(rule, Plain::of::<Chain>(3)));
    let fan = |rule| (rule, killed_by(rule, Plain::of::<Fan>(vec![2, 3, 5])));
    let pick = |rule, list| (rule, killed_by(rule, Plain::of::<pick::Pick>(list)));
    let results = [
        chain(Rule::DispatchBeforeCommit),
        chain(Rule::TrustTheDuplicate),
        chain(Rule::GlueAfterCommit),
        fan(Rule::SetThenRead),
        fan(Rule::CounterForSlots),
        chain(Rule::CommitWhereItRuns),
        chain(Rule::RowsGoAtTheEnd),
        chain(Rule::RunIdMintedInside),
        chain(Rule::NoSweeper),
        pick(Rule::PickNotDecided, vec![1, 2, 3]),
        pick(Rule::OkCountedAgain, vec![1, 2]),
        (Rule::EmptyMapNotFired, killed_by(Rule::EmptyMapNotFired, Plain::of::<empty::Empty>(0))),
    ];
    for (rule, why) in &results {
        println!("{rule:?}: {}", why.as_deref().unwrap_or("NOT KILLED"));
    }
    let alive: Vec<_> = results.iter().filter(|(_, why)| why.is_none()).map(|(rule, _)| rule).collect();
    assert!(alive.is_empty(), "not noticed: {alive:?}");
}
