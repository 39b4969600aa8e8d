//! A cloud that has missed a release gets no invocation until a release has caught it up.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda::{Client, Options, Workflow};
use jointlambda_local::{LocalClouds, embedded::config_of, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Invoked},
};
use jointlambda_testkit::layer::{Event, Layer};
use tokio::time::{sleep, timeout};

use self::{movable::Movable, pinned::Pinned};

#[jointlambda::workflow_mod]
mod movable {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow(home = AWS)]
    pub(super) async fn movable(number: u32) -> u32 {
        let next = increment(number).await;
        twice(next).await
    }

    #[function(on = AWS)]
    async fn increment(number: u32) -> u32 {
        number + 1
    }

    #[function(on = ALI, failover = [AWS], isolate)]
    async fn twice(number: u32) -> u32 {
        2 * number
    }
}

#[jointlambda::workflow_mod]
mod pinned {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow(home = AWS)]
    pub(super) async fn pinned(number: u32) -> u32 {
        let next = twice(number).await;
        increment(next).await
    }

    #[function(on = ALI)]
    async fn twice(number: u32) -> u32 {
        2 * number
    }

    #[function(on = AWS)]
    async fn increment(number: u32) -> u32 {
        number + 1
    }
}

const MINUTE: Duration = Duration::from_mins(1);

/// A platform that counts the events that it is sent.
struct Counting(Arc<AtomicUsize>);

impl Layer for Counting {
    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        self.0.fetch_add(1, Relaxed);
        event.send(beneath).await
    }
}

/// A workflow on two clouds.
struct World {
    _clouds: LocalClouds,
    backends: Vec<Backend>,
    /// The position of `ALI`.
    ali: usize,
    sent_to_ali: Arc<AtomicUsize>,
}

impl World {
    fn new<W: Workflow>(of_functions: &Options) -> Self {
        let clouds = LocalClouds::new(config_of(W::definition())).unwrap();
        let sent_to_ali = Arc::<AtomicUsize>::default();

        let mut backends = clouds.backends();
        let ali = backends.iter().position(|backend| &*backend.name == "ALI").unwrap();
        backends[ali] = Counting(sent_to_ali.clone()).over(backends[ali].clone());

        for index in 0..backends.len() {
            let runtime = Runtime::new::<W>(backends.clone(), of_functions.clone());
            clouds.serve(index, Arc::new(runtime.on(index)));
        }
        World { _clouds: clouds, backends, ali, sent_to_ali }
    }

    fn sent_to_ali(&self) -> usize {
        self.sent_to_ali.load(Relaxed)
    }
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|&name| name.to_owned()).collect()
}

#[test]
fn a_function_fails_over_from_a_cloud_that_its_options_name() {
    for (behind, invocations) in [(names(&["EU", "ALI"]), 0), (names(&["EU"]), 1)] {
        virtual_time(1, async {
            let world = World::new::<Movable>(&Options::default().behind(behind));
            let client = Client::<Movable>::new(world.backends.clone(), Options::default());

            assert_eq!(client.run("key", 1).await.unwrap(), 4);
            assert_eq!(world.sent_to_ali(), invocations);
        });
    }
}

#[test]
fn a_call_without_a_failover_waits_until_its_cloud_has_caught_up() {
    virtual_time(1, async {
        let world = World::new::<Pinned>(&Options::default());
        let options = Options::default().reads_behind();
        let client = Client::<Pinned>::new(world.backends.clone(), options.clone());
        let sweeper = Runtime::new::<Pinned>(world.backends.clone(), options).on(world.ali);

        let home = &world.backends[1 - world.ali].table;
        let set_behind = async |clouds: &[&str]| {
            client.set_behind(sweeper.deployment(), home, &names(clouds)).await.unwrap();
            assert_eq!(client.clouds_behind().await.unwrap(), names(clouds));
        };
        let sweep_for_hours = async || {
            for _ in 0..180 {
                sleep(MINUTE).await;
                sweeper.sweep(10).await.unwrap();
            }
        };

        // The client has read the list before the release.
        assert_eq!(client.run("before", 1).await.unwrap(), 3);
        set_behind(&["ALI"]).await;
        sleep(MINUTE).await;

        // The run exists, also if its first call cannot be sent.
        _ = client.start("during", 2).await;
        sweep_for_hours().await;
        assert_eq!(world.sent_to_ali(), 1);

        set_behind(&[]).await;
        sweep_for_hours().await;
        assert!(world.sent_to_ali() > 1);
        assert_eq!(timeout(MINUTE, client.run("during", 2)).await.unwrap().unwrap(), 5);
    });
}

#[test]
fn a_sweeper_does_not_probe_the_stores_of_a_cloud_that_is_behind() {
    virtual_time(1, async {
        let options = Options::default().behind(names(&["ALI"]));
        let world = World::new::<Movable>(&options);

        let probes = Client::<Movable>::new(world.backends.clone(), options).answers().await;
        assert_eq!(Vec::from_iter(probes.iter().map(|probe| probe.cloud)), ["AWS"]);
    });
}
