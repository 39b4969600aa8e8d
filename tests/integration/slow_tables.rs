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

/// How long before the end of its time a deployed function stops, and responds to its platform at the latest.
const STOPS_BEFORE: Duration = Duration::from_millis(200);
const RESPONDS_BEFORE: Duration = Duration::from_millis(50);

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
            3 => longest().await,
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

    #[function(timeout = "15m", limit = ONE)]
    async fn longest() {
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
    for kind in 0..5 {
        virtual_time(0, async {
            let clouds = LocalClouds::new(config_of(Hanging::definition())).unwrap();
            let backends = layer::over_all(clouds.backends(), |_| Distant);
            let runtime = Arc::new(Runtime::new::<Hanging>(backends, Options::default()));
            let as_deployed = layer::before(runtime, async |event, runtime| {
                let time = jointlambda_deploy::timeout(Hanging::definition(), &event.function);
                let delivery = Delivery { attempt: 1, remaining: time - STOPS_BEFORE };
                let route = if event.delivery().is_some() { Route::Queue(delivery) } else { event.route };
                let late =
                    Fault::OutOfTime { function: event.function.clone(), given_ms: time.as_millis() as u64 };
                timeout(time - RESPONDS_BEFORE, Received { route, ..event }.pass_to(runtime))
                    .await
                    .unwrap_or(Err(late))
            });
            clouds.serve(0, as_deployed);
            let client = Client::<Hanging>::new(clouds.backends(), Options::default());
            let run = client.start("key", kind).await.unwrap();
            let ended = client.result_within(&run, Duration::from_secs(3_600)).await;
            assert!(
                matches!(&ended, Err(RunError::Failed(failure)) if failure.cause.contains("was still running")),
                "{kind}: {ended:?}"
            );
        });
    }
}
