//! A report says why a call waits: it names the cloud that has failed, and the cause.

use std::{
    borrow::Cow,
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use jointlambda::{Client, Embedded, Options, RunId, Workflow as _, runs::ValuesOf};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, StoreError},
    definition::StateAt,
};
use jointlambda_settings::Placement;
use jointlambda_testkit::{
    fault::{Faults, Operation, Schedule},
    layer::{Layer, Result},
};
use tokio::time::sleep;

use self::archiving::Archiving;

const AWS: usize = 0;
const ALI: usize = 1;
const SECOND: Duration = Duration::from_secs(1);

#[jointlambda::workflow_mod]
mod archiving {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow(home = AWS)]
    pub(crate) async fn archiving(files: u64) -> u64 {
        let files = list(files).await;
        let sizes = fan_out(0..files, async |file| archive(file).await).await;
        report(sizes).await
    }

    #[function(on = AWS)]
    async fn list(files: u64) -> u64 {
        files
    }

    #[function(on = ALI)]
    async fn archive(file: u64) -> u64 {
        file
    }

    #[function(on = AWS, timeout = "10m")]
    async fn report(sizes: Vec<u64>) -> u64 {
        tokio::time::sleep(std::time::Duration::from_secs(300)).await;
        sizes.iter().sum()
    }
}

#[test]
fn a_function_that_cannot_be_invoked_names_its_cloud_until_the_run_continues() {
    virtual_time(0, async {
        let world = World::new(StateAt::Placed);
        world.clouds.set_available(ALI, false);
        let run = world.start(200).await;

        let stalls = world.stalls(&run).await;
        assert_eq!(stalls.len(), 1, "{stalls:?}");
        assert!(
            stalls
                .iter()
                .all(|(node, cloud, why)| node == "archive" && cloud == "ALI" && why.contains("unavailable"))
        );
        assert!(world.faults.rows_of_faults() <= 2, "the calls of a fan-out share an entry");

        world.clouds.set_available(ALI, true);
        world.sweep_for(3).await;
        let report = world.client.inspect(&run, ValuesOf::Nothing).await.unwrap();
        assert_eq!(report.instances.last().unwrap().node, "report");
        assert_eq!(
            world.stalls(&run).await,
            BTreeSet::new(),
            "the old cause says nothing about a call that runs"
        );
    });
}

#[test]
fn a_store_that_a_function_cannot_reach_is_named_although_the_client_reaches_it() {
    virtual_time(0, async {
        let world = World::new(StateAt::Placed);
        world.refuse(ALI, ALI, StoreError::Unavailable("no route".to_owned()));
        let run = world.start(2).await;

        let why = "a request from ALI to a store of ALI has failed: the store is unavailable: no route";
        assert_eq!(
            world.stalls(&run).await,
            [("archive".to_owned(), "ALI".to_owned(), why.to_owned())].into()
        );
    });
}

#[test]
fn a_cloud_without_the_key_of_the_home_says_so_through_its_own_table() {
    for (state, node) in [(StateAt::Home, "archive"), (StateAt::Placed, "report")] {
        virtual_time(0, async {
            let world = World::new(state);
            world.refuse(ALI, AWS, StoreError::Denied("no key".to_owned()));
            let run = world.start(2).await;

            assert!(world.client.last_stall(&run).await.unwrap().is_some());
            let stalls = world.stalls(&run).await;
            assert_eq!(stalls.len(), 1, "{state:?}: {stalls:?}");
            assert!(
                stalls.iter().all(|stall| stall.0 == node && stall.1 == "AWS" && stall.2.contains("no key")),
                "{stalls:?}"
            );
        });
    }
}

#[test]
fn a_run_without_faults_stores_no_stall() {
    virtual_time(0, async {
        let world = World::new(StateAt::Home);
        let run = world.start(2).await;

        assert_eq!(world.stalls(&run).await, BTreeSet::new());
        assert_eq!(world.client.result(&run).await.unwrap(), 1);
        assert_eq!(world.faults.rows_of_faults(), 0);
    });
}

/// The requests from the functions of one cloud to another cloud that fail, and their error.
type Refusal = Arc<Mutex<Option<(usize, usize, StoreError)>>>;

struct World {
    clouds: LocalClouds,
    faults: Arc<Faults>,
    refusal: Refusal,
    client: Client<Archiving>,
    sweeper: Runtime,
}

impl World {
    fn new(state: StateAt) -> Self {
        let placed = Archiving::definition().placed(&Placement { state, ..Placement::default() }).unwrap();
        let options = Options::default().placed(placed);
        let clouds = LocalClouds::new(Embedded::<Archiving>::config()).unwrap();
        let faults = Faults::new(&Schedule::default());
        let refusal = Refusal::default();

        let runtimes = [AWS, ALI].map(|from| {
            let backends = clouds.backends_from(from).into_iter().enumerate();
            let backends =
                backends.map(|(to, backend)| Refusing { from, to, refusal: refusal.clone() }.over(backend));
            Runtime::new::<Archiving>(faults.wrap(backends.collect()), options.clone()).on(from)
        });
        for (cloud, runtime) in runtimes.iter().enumerate() {
            clouds.serve(cloud, faults.handler(Arc::new(runtime.clone())));
        }

        let client = Client::new(clouds.backends_for_client(), options);
        World { clouds, faults, refusal, client, sweeper: runtimes[AWS].clone() }
    }

    fn refuse(&self, from: usize, to: usize, error: StoreError) {
        *self.refusal.lock().unwrap() = Some((from, to, error));
    }

    /// Starts a run, and lets it get as far as it can before the first sweep.
    async fn start(&self, files: u64) -> RunId {
        let run = self.client.start("key", files).await.unwrap();
        sleep(20 * SECOND).await;
        run
    }

    async fn sweep_for(&self, minutes: u32) {
        for _ in 0..minutes {
            sleep(61 * SECOND).await;
            self.sweeper.sweep(10).await.unwrap();
        }
        sleep(5 * SECOND).await;
    }

    /// The node, the cloud and the cause of each stall.
    async fn stalls(&self, run: &RunId) -> BTreeSet<(String, String, String)> {
        let report = self.client.inspect(run, ValuesOf::Nothing).await.unwrap();
        let stalls =
            report.instances.iter().flat_map(|step| step.stalls.iter().map(move |stall| (step, stall)));
        stalls.map(|(step, stall)| (step.node.clone(), stall.cloud.clone(), stall.why.clone())).collect()
    }
}

struct Refusing {
    from: usize,
    to: usize,
    refusal: Refusal,
}

impl Layer for Refusing {
    async fn reach<'b>(&self, _: Operation, beneath: &'b Backend) -> Result<Cow<'b, Backend>> {
        match &*self.refusal.lock().unwrap() {
            Some((from, to, error)) if (*from, *to) == (self.from, self.to) => Err(error.clone()),
            _ => Ok(Cow::Borrowed(beneath)),
        }
    }
}
