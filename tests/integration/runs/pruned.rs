//! A client of a version whose functions were pruned starts no run, until a rollback deploys those functions again.
//! Clients also record their use of a version, which keeps a release from pruning it.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, UNIX_EPOCH},
};

use jointlambda::{Client, Options, RunError, StartError, Workflow as _};
use jointlambda_local::{LocalClouds, embedded::config_of, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Created, Invocation, Invoked, NewRow, Sent, StoreError},
    id::{DeploymentId, RowKey},
};
use jointlambda_testkit::layer::{self, Event, Layer};
use tokio::time::{Instant, sleep};

use self::doubling::Double;

#[jointlambda::workflow_mod]
mod doubling {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    pub(super) async fn double(number: u32) -> u32 {
        twice(number).await
    }

    #[function]
    async fn twice(number: u32) -> u32 {
        2 * number
    }
}

/// A platform whose functions can be removed.
struct Removable(Arc<AtomicBool>);

impl Layer for Removable {
    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        match self.0.load(Relaxed) {
            true => Invoked::Denied("there is no such function".to_owned()),
            false => event.send(beneath).await,
        }
    }
}

/// What a table does with the mark of a use, which is the only row of this workflow that has the form of a cell.
#[derive(Clone, Copy)]
enum OnMark {
    Stores,
    Fails,
    Hangs,
}

/// A table that counts the writes of such marks.
struct Marks(OnMark, Arc<AtomicUsize>);

impl Layer for Marks {
    async fn create(
        &self,
        beneath: &Backend,
        key: &RowKey,
        row: NewRow,
        events: &[Invocation],
    ) -> layer::Result<(Created, Sent)> {
        if key.is_of_cell() {
            self.1.fetch_add(1, Relaxed);
            match self.0 {
                OnMark::Stores => {}
                OnMark::Fails => return Err(StoreError::Throttled),
                OnMark::Hangs => pending().await,
            }
        }
        layer::create(beneath, key, row, events).await
    }
}

const DAY: Duration = Duration::from_hours(24);

fn deployed() -> (LocalClouds, DeploymentId) {
    let clouds = LocalClouds::new(config_of(Double::definition())).unwrap();
    let runtime = Runtime::new::<Double>(clouds.backends(), Options::default());
    let deployment = runtime.deployment();

    clouds.serve(0, Arc::new(runtime));
    (clouds, deployment)
}

/// The client of a service, and how many marks it has tried to write.
fn service(clouds: &LocalClouds, on_mark: OnMark) -> (Client<Double>, Arc<AtomicUsize>) {
    let writes = Arc::<AtomicUsize>::default();
    let backend = Marks(on_mark, writes.clone()).over(clouds.backends().remove(0));

    (Client::new(vec![backend], Options::default().keeps_runs().records_use()), writes)
}

#[test]
fn a_client_records_its_use_once_a_day_and_the_mark_outlives_its_runs() {
    virtual_time(1, async {
        let (clouds, deployment) = deployed();
        let table = clouds.backends().remove(0).table;
        let (client, writes) = service(&clouds, OnMark::Stores);
        let last_use = async || client.last_use(deployment, &table).await.unwrap();

        // Workers and ticks have these options.
        let worker = Client::<Double>::new(clouds.backends(), Options::default().keeps_runs());
        worker.run("of a worker", 1).await.unwrap();
        assert_eq!(last_use().await, None);

        for hour in 0..23 {
            client.run(&format!("hour {hour}"), 1).await.unwrap();
            sleep(DAY / 24).await;
        }
        assert_eq!(writes.load(Relaxed), 1);

        sleep(DAY).await;
        let before = UNIX_EPOCH + Duration::from_millis(table.now());
        client.run("later", 1).await.unwrap();
        assert_eq!(writes.load(Relaxed), 2);

        sleep(80 * DAY).await;
        let since = last_use().await.unwrap().duration_since(before).unwrap();
        assert!(since < Duration::from_secs(5), "{since:?}");
    });
}

#[test]
fn a_start_does_not_depend_on_recording_its_use() {
    for on_mark in [OnMark::Fails, OnMark::Hangs] {
        virtual_time(1, async {
            let (clouds, _) = deployed();
            let (client, writes) = service(&clouds, on_mark);

            let began = Instant::now();
            client.start("first", 1).await.unwrap();
            assert!(began.elapsed() < Duration::from_secs(2));

            sleep(Duration::from_mins(1)).await;
            client.start("soon", 1).await.unwrap();
            assert_eq!(writes.load(Relaxed), 1);

            sleep(Duration::from_mins(10)).await;
            client.start("later", 1).await.unwrap();
            assert_eq!(writes.load(Relaxed), 2);
        });
    }
}

#[test]
fn a_pruned_version_takes_no_key_until_it_is_deployed_again() {
    virtual_time(1, async {
        let (clouds, deployment) = deployed();

        let is_removed = Arc::new(AtomicBool::new(false));
        let backend = Removable(is_removed.clone()).over(clouds.backends().remove(0));
        let client =
            || Client::<Double>::new(vec![backend.clone()], Options::default().keeps_runs().records_use());

        // The mark comes before the removal.
        client().mark_as_pruned(deployment, &backend.table).await.unwrap();
        assert_eq!(client().run("before", 1).await.unwrap(), 2);

        is_removed.store(true, Relaxed);
        let late = client();
        assert!(matches!(late.start("late", 2).await, Err(StartError::Retired { .. })));
        assert!(matches!(late.status(&late.run_id("late")).await, Err(RunError::NoSuchRun(_))));
        assert_eq!(late.run("before", 1).await.unwrap(), 2);

        is_removed.store(false, Relaxed);
        assert_eq!(late.run("late", 3).await.unwrap(), 6);
    });
}
