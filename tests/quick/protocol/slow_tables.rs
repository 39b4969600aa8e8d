//! A function that uses up its time fails its run, however long the tables take to respond.

use std::{sync::Arc, time::Duration};

use jointlambda::{Client, Options, RunError, Workflow as _};
use jointlambda_local::{LocalClouds, embedded::config_of, virtual_time};
use jointlambda_runtime::{Fault, Runtime, backend::Delivery};
use jointlambda_testkit::{
    fault::Operation,
    layer::{self, Layer, Received, Route},
};
use tokio::time::{sleep, timeout};

use self::workflow::Hanging;

/// What a deployed function with a timeout of 5 s gives the runtime, and when it responds to its platform at the latest.
const DELIVERY: Delivery = Delivery { attempt: 1, remaining: Duration::from_millis(4_800) };
const RESPONDS_WITHIN: Duration = Duration::from_millis(4_950);

#[jointlambda::workflow_mod]
mod workflow {
    use std::future::pending;

    use jointlambda::{Limit, prelude::*};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ONE: Limit = Limit::named("one").at_once(1);

    #[workflow]
    pub(super) async fn hanging(kind: u8) {
        match kind {
            0 => plain().await,
            1 => retried().await,
            2 => limited().await,
            _ => once().await,
        }
    }

    #[function(timeout = "5s")]
    async fn plain() {
        pending().await
    }

    #[function(timeout = "5s", retry(attempts = 2))]
    async fn retried() {
        pending().await
    }

    #[function(timeout = "5s", limit = ONE)]
    async fn limited() {
        pending().await
    }

    #[function(timeout = "5s", at_most_once)]
    async fn once() {
        pending().await
    }
}

/// The table is in a distant region.
struct Distant;

impl Layer for Distant {
    async fn around<T: Send>(
        &self,
        _: Operation,
        request: impl Future<Output = layer::Result<T>> + Send,
    ) -> layer::Result<T> {
        sleep(Duration::from_millis(300)).await;
        request.await
    }
}

#[test]
fn a_timeout_fails_its_run_and_is_not_taken_for_an_outage() {
    const TIMED_OUT: &str = "was still running";
    // The limited function has no time to return its permit, so each further delivery waits, and comes back as an invitation.
    for (kind, cause) in (0..).zip([TIMED_OUT, TIMED_OUT, "never had an outcome", TIMED_OUT]) {
        virtual_time(0, async {
            let clouds = LocalClouds::new(config_of(Hanging::definition())).unwrap();
            let backends = layer::over_all(clouds.backends(), |_| Distant);
            let runtime = Arc::new(Runtime::new::<Hanging>(backends, Options::default()));
            let as_deployed = layer::before(runtime, async |event, runtime| {
                let route = if event.delivery().is_some() { Route::Queue(DELIVERY) } else { event.route };
                let late = Fault::OutOfTime { function: event.function.clone(), given_ms: 5_000 };
                timeout(RESPONDS_WITHIN, Received { route, ..event }.pass_to(runtime))
                    .await
                    .unwrap_or(Err(late))
            });
            clouds.serve(0, as_deployed);
            let client = Client::<Hanging>::new(clouds.backends(), Options::default());
            let run = client.start("key", kind).await.unwrap();
            let ended = client.result_within(&run, Duration::from_secs(3_600)).await;
            assert!(
                matches!(&ended, Err(RunError::Failed(failure)) if failure.cause.contains(cause)),
                "{kind}: {ended:?}"
            );
        });
    }
}
