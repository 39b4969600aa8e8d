//! A client of a version whose functions were pruned starts no run, until a rollback deploys those functions again.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use jointlambda::{Client, Options, RunError, StartError, Workflow as _};
use jointlambda_local::{LocalClouds, embedded::config_of, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Invoked},
};
use jointlambda_testkit::layer::{Event, Layer};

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

#[test]
fn a_pruned_version_takes_no_key_until_it_is_deployed_again() {
    virtual_time(1, async {
        let clouds = LocalClouds::new(config_of(Double::definition())).unwrap();
        let runtime = Runtime::new::<Double>(clouds.backends(), Options::default());
        let deployment = runtime.deployment();
        clouds.serve(0, Arc::new(runtime));

        let is_removed = Arc::new(AtomicBool::new(false));
        let backend = Removable(is_removed.clone()).over(clouds.backends().remove(0));
        let client = || Client::<Double>::new(vec![backend.clone()], Options::default().keeps_runs());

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
