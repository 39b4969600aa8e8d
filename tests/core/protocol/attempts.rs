//! The number of an attempt, if the call's event comes again.

use std::{cell::RefCell, future::pending, sync::Arc, time::Duration};

use jointlambda::{Client, Options, Workflow as _};
use jointlambda_local::{LocalClouds, embedded::config_of, virtual_time};
use jointlambda_runtime::{Runtime, backend::Delivery};
use jointlambda_testkit::layer::{self, Received, Route};
use tokio::time::timeout;

use self::workflow::Stubborn;

thread_local! {
    static NUMBERS: RefCell<Vec<u32>> = const { RefCell::new(Vec::new()) };
}

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(super) async fn stubborn() -> Result<()> {
        flaky().await
    }

    #[function(retry(attempts = 4, backoff = "10ms"))]
    async fn flaky() -> Result<()> {
        super::attempt().await
    }
}

/// The first two attempts fail, and the third one hangs once.
async fn attempt() -> jointlambda::Result<()> {
    let executions = NUMBERS.with_borrow_mut(|numbers| {
        numbers.push(jointlambda::call().attempt());
        numbers.len()
    });

    match executions {
        1 | 2 => Err(jointlambda::Error::new("not yet")),
        3 => pending().await,
        _ => Ok(()),
    }
}

#[test]
fn the_attempts_continue_on_a_platform_that_does_not_count_deliveries() {
    virtual_time(0, async {
        let clouds = LocalClouds::new(config_of(Stubborn::definition())).unwrap();
        let runtime = Arc::new(Runtime::new::<Stubborn>(clouds.backends(), Options::default()));

        // The process crashes in the third attempt, and the platform delivers the event again at once.
        let as_deployed = layer::before(runtime, async |event, runtime| {
            if event.delivery().is_none() {
                return event.pass_to(runtime).await;
            }

            let route = || Route::Queue(Delivery { attempt: 1, remaining: Duration::from_secs(60) });
            let first = Received { route: route(), ..event.clone() }.pass_to(runtime.clone());
            match timeout(Duration::from_millis(500), first).await {
                Ok(handled) => handled,
                Err(_) => Received { route: route(), ..event }.pass_to(runtime).await,
            }
        });
        clouds.serve(0, as_deployed);

        let client = Client::<Stubborn>::new(clouds.backends(), Options::default());
        let run = client.start("key", ()).await.unwrap();
        client.result(&run).await.unwrap().unwrap();
        assert_eq!(NUMBERS.take(), [1, 2, 3, 3]);
    });
}
