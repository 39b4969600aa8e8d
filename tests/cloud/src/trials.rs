//! Small runs under faults that keep their rows, and optionally their objects, in a real service. Everything
//! else is simulated: functions are embedded, and virtual time stops during a request. The trials come from
//! `jointlambda_testing`.

use std::{
    collections::BTreeSet,
    fmt::Debug,
    io::Write as _,
    mem,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use jointlambda::{Options, Workflow};
use jointlambda_local::virtual_time;
use jointlambda_runtime::{
    backend::{
        Arrival, Arrived, Backend, Created, IndexPart, Look, NewRow, Objects, Page, Row, StoreError, Table,
        Timestamp,
    },
    id::{Incarnation, ObjectKey, ObjectsOf, RowKey, RunId},
};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::{Action, Faults, Operation, Schedule};

/// How often a client checks whether a run has ended. Each check is a real request.
const POLL_INTERVAL: Duration = Duration::from_secs(20);
/// The share of the scheduled faults that must happen, in percent. The order of simultaneous requests varies
/// here, so some faults meet an operation that cannot have them.
const HAPPENING_PERCENT: usize = 60;

/// Defines a test for each small workflow of a module of `shapes`. `survives` tries every single fault in one.
#[macro_export]
macro_rules! single_fault_tests {
    ($survives:ident, $shapes:ident) => {
        #[test]
        fn a_chain_survives_every_single_fault() {
            $survives::<$shapes::chain::Chain>(3);
        }

        #[test]
        fn a_fan_out_survives_every_single_fault() {
            $survives::<$shapes::fan::Fan>(vec![2, 5]);
        }

        #[test]
        fn a_pick_of_the_first_survives_every_single_fault() {
            $survives::<$shapes::pick::Pick>(vec![0, 7]);
        }

        #[test]
        fn a_wait_survives_every_single_fault() {
            $survives::<$shapes::pause::Pause>(3);
        }

        #[test]
        fn branches_in_turn_survive_every_single_fault() {
            $survives::<$shapes::turns::Turns>(vec![2, 5]);
        }
    };
}

/// The real services.
#[derive(Clone)]
pub struct Services {
    /// Their name in messages.
    pub name: &'static str,
    /// The service for rows.
    pub table: Arc<dyn Table>,
    /// The service for objects. `None` keeps objects embedded.
    pub objects: Option<Arc<dyn Objects>>,
    /// The runtime for their requests.
    pub real: tokio::runtime::Handle,
    /// When a trial begins, by the virtual clock, in milliseconds since the epoch.
    pub epoch_ms: Timestamp,
}

/// A request to a service.
type Asking<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The rows and objects that a trial has created.
#[derive(Default)]
struct CreatedData {
    rows: BTreeSet<String>,
    objects: Vec<ObjectKey>,
}

/// A deployment with its rows, and perhaps its objects, on real services.
struct Moved {
    services: Services,
    made: Arc<Mutex<CreatedData>>,
}

impl Parts for Moved {
    fn services(&self, embedded: Vec<Backend>) -> Vec<Backend> {
        let moved = |embedded: Backend| {
            let (services, made) = (self.services.clone(), self.made.clone());
            let real_services = Arc::new(RealServices { services, made, embedded: embedded.table.clone() });
            Backend {
                table: real_services.clone(),
                objects: match self.services.objects {
                    Some(_) => real_services,
                    None => embedded.objects.clone(),
                },
                ..embedded
            }
        };
        embedded.into_iter().map(moved).collect()
    }
}

/// The services, for code that runs in virtual time.
struct RealServices {
    services: Services,
    made: Arc<Mutex<CreatedData>>,
    /// Gives the virtual time.
    embedded: Arc<dyn Table>,
}

impl RealServices {
    /// Blocks the thread until the answer comes, so that virtual time stands still.
    async fn ask<T: Send + 'static>(&self, asking: impl FnOnce(Services) -> Asking<T> + Send + 'static) -> T {
        let services = self.services.clone();
        let real = services.real.clone();
        tokio::task::spawn_blocking(move || real.block_on(asking(services))).await.expect("it does not panic")
    }

    fn made(&self, key: &RowKey) {
        // Such a row only records why a delivery failed.
        if !key.as_str().ends_with("/f") {
            lock(&self.made).rows.insert(key.as_str().to_owned());
        }
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

fn objects(services: &Services) -> Arc<dyn Objects> {
    services.objects.clone().expect("it is used only where there are some")
}

#[async_trait]
impl Table for RealServices {
    async fn create(&self, key: &RowKey, row: NewRow) -> Result<Created, StoreError> {
        self.made(key);
        let key = key.clone();
        self.ask(|services| Box::pin(async move { services.table.create(&key, row).await })).await
    }

    async fn get(&self, key: &RowKey) -> Result<Option<Row>, StoreError> {
        let key = key.clone();
        self.ask(|services| Box::pin(async move { services.table.get(&key).await })).await
    }

    async fn get_many(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        let keys = keys.to_vec();
        self.ask(|services| Box::pin(async move { services.table.get_many(&keys).await })).await
    }

    async fn arrive(&self, key: &RowKey, arrival: Arrival) -> Result<Arrived, StoreError> {
        self.made(key);
        let key = key.clone();
        self.ask(|services| Box::pin(async move { services.table.arrive(&key, arrival).await })).await
    }

    async fn due(&self, part: IndexPart, now: Timestamp, limit: usize) -> Result<Vec<RowKey>, StoreError> {
        self.ask(move |services| Box::pin(async move { services.table.due(part, now, limit).await })).await
    }

    async fn postpone(&self, key: &RowKey, look: Look) -> Result<(), StoreError> {
        let key = key.clone();
        self.ask(move |services| Box::pin(async move { services.table.postpone(&key, look).await })).await
    }

    async fn runs(&self, after: Option<&RowKey>, limit: usize) -> Result<Page, StoreError> {
        let after = after.cloned();
        self.ask(move |services| Box::pin(async move { services.table.runs(after.as_ref(), limit).await }))
            .await
    }

    async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<(), StoreError> {
        let run = run.clone();
        self.ask(move |services| Box::pin(async move { services.table.purge(&run, inc).await })).await
    }

    async fn changed(&self, _: &RowKey) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    fn now(&self) -> Timestamp {
        self.embedded.now()
    }
}

#[async_trait]
impl Objects for RealServices {
    async fn put(&self, key: &ObjectKey, bytes: Bytes) -> Result<(), StoreError> {
        lock(&self.made).objects.push(key.clone());
        let key = key.clone();
        self.ask(|services| Box::pin(async move { objects(&services).put(&key, bytes).await })).await
    }

    async fn get(&self, key: &ObjectKey, length: usize) -> Result<Option<Bytes>, StoreError> {
        let key = key.clone();
        self.ask(move |services| Box::pin(async move { objects(&services).get(&key, length).await })).await
    }

    async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<(), StoreError> {
        let of = *of;
        self.ask(move |services| Box::pin(async move { objects(&services).delete_run(&of, which).await }))
            .await
    }
}

/// The record of a run under faults.
pub struct Trial {
    /// The operations, in the order in which they began.
    pub operations: Vec<Operation>,
    /// How many scheduled faults have happened.
    pub happened: usize,
    /// How many rows it created.
    pub rows: usize,
    /// How many objects it stored.
    pub put: usize,
    /// How many of these objects are still there.
    pub left: usize,
}

/// A workflow with an input, and the services for its runs.
pub struct Subject<W: Workflow> {
    services: Services,
    input: W::Input,
    expected: W::Output,
    /// The rows of earlier trials. A fault may have left a wait in the run index, and a later sweep may find
    /// it.
    earlier: Mutex<BTreeSet<String>>,
}

impl<W: Workflow> Subject<W>
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    /// Prepares the tests of a workflow. Its result must be that of its direct call.
    pub fn new(services: Services, input: W::Input) -> Self {
        let expected = virtual_time(0, W::plain(input.clone()));
        Subject { services, input, expected, earlier: Mutex::default() }
    }

    /// Does one run under faults.
    ///
    /// # Errors
    /// What went wrong.
    pub fn attempt(&self, key: &str, schedule: &Schedule) -> Result<Trial, String> {
        virtual_time(0, async {
            let parts = Moved { services: self.services.clone(), made: Arc::default() };
            let faults = Faults::new(schedule);
            let epoch_ms = Some(self.services.epoch_ms);
            let harness =
                Harness::<W>::of(&parts, faults, Options::default(), |config| config.epoch_ms = epoch_ms)?;
            let run = harness.start(key, &self.input).await?;
            let output = harness.end_of(&run).await?.map_err(|error| format!("no result: {error}"))?;
            if output != self.expected {
                return Err(format!("the outcome is {output:?}"));
            }
            harness.drain_events().await;
            let after = harness.observer.result(&run).await.map_err(|error| error.to_string())?;
            if after != output {
                return Err(format!("the outcome became {after:?}"));
            }
            harness.check()?;
            if harness.clouds.meter().total().is_none_or(|usage| usage.lost > 0) {
                return Err("an event was lost".to_owned());
            }
            let CreatedData { rows, objects: put } = mem::take(&mut *lock(&parts.made));
            let rows = {
                let mut earlier = lock(&self.earlier);
                rows.into_iter().filter(|key| earlier.insert(key.clone())).count()
            };
            let objects = parts.services(harness.clouds.backends()).remove(0).objects;
            let mut left = 0;
            for key in &put {
                // A scheduled fault may hit this request, so it is sent twice.
                let there = match objects.get(key, usize::MAX).await {
                    Err(_) => objects.get(key, usize::MAX).await,
                    there => there,
                };
                left += usize::from(there.map_err(|error| error.to_string())?.is_some());
            }
            let (operations, happened) = (harness.faults.log(), harness.faults.happened());
            Ok(Trial { operations, happened, rows, put: put.len(), left })
        })
    }

    /// Does a run without faults.
    ///
    /// # Panics
    /// If the result is not that of the direct call, or if an object is left over.
    pub fn fault_free(&self) -> Trial {
        let name = W::definition().name;
        let fault_free = self.attempt(&format!("{name} {:?} calm", self.expected), &Schedule::default());
        let fault_free = fault_free.unwrap_or_else(|why| panic!("{name} without faults: {why}"));
        assert_eq!(fault_free.left, 0, "{name} leaves objects");
        fault_free
    }

    /// Tries every single fault.
    ///
    /// # Panics
    /// If a run goes wrong, or if too few of the faults happen.
    pub fn survives_single_faults(&self) {
        let name = W::definition().name;
        let fault_free = self.fault_free();
        let (mut failures, mut tried, mut happened) = (Vec::new(), 0, 0);
        for (number, &operation) in (0..).zip(&fault_free.operations) {
            for action in Action::at(operation) {
                let schedule = Schedule(vec![(number, action)]);
                tried += 1;
                match self.attempt(&format!("{name} {:?} {schedule}", self.expected), &schedule) {
                    Ok(trial) if trial.rows > fault_free.rows => {
                        failures.push(format!("{schedule}: {} rows, not {}", trial.rows, fault_free.rows));
                    }
                    Ok(trial) => happened += trial.happened,
                    Err(why) => failures.push(format!("{schedule}: {why}")),
                }
            }
        }
        let on = self.services.name;
        let _ = writeln!(std::io::stderr(), "{happened} single faults of `{name}` on {on}");
        assert!(failures.is_empty(), "{name}: {} of {tried}:\n{}", failures.len(), failures.join("\n"));
        assert!(happened * 100 >= tried * HAPPENING_PERCENT, "only {happened} of {tried} faults happened");
    }
}
