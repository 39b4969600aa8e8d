//! Events that wait in the queue of a cloud while their run is cancelled.

use std::{cell::Cell, sync::Arc, time::Duration};

use jointlambda::{Client, Config, Embedded, Options, Profile, Status, prelude::*};
use jointlambda_local::{LocalClouds, virtual_time};
use jointlambda_runtime::{Runtime, backend::Handler};
use jointlambda_testkit::layer;

thread_local!(static SENT: Cell<u32> = const { Cell::new(0) });

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    async fn mailing(count: u32) {
        fan_out(0..count, async |_| send().await).await;
    }

    #[function]
    async fn send() {
        SENT.set(SENT.get() + 1);
    }
}

/// Gets each event 30 s late.
fn throttled(runtime: Runtime) -> Arc<dyn Handler> {
    layer::before(Arc::new(runtime), async |event, runtime| {
        tokio::time::sleep(Duration::from_secs(30)).await;
        event.pass_to(runtime).await
    })
}

#[test]
fn an_event_that_has_waited_does_not_begin_after_a_cancellation() {
    virtual_time(0, async {
        let clouds =
            LocalClouds::new(Config { profile: Profile::TOKYO, ..Embedded::<Mailing>::config() }).unwrap();
        clouds.serve(0, throttled(Runtime::new::<Mailing>(clouds.backends_from(0), Options::default())));
        let client = Client::<Mailing>::new(clouds.backends_for_client(), Options::default());
        let run = client.start("key", 20).await.unwrap();
        assert_eq!(client.cancel(&run).await.unwrap(), Status::Cancelled);
        clouds.idle().await;
        assert_eq!(SENT.get(), 0);
    });
}

jointlambda::workflow! {
    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    async fn flood(count: u32, is_limited: bool) {
        if is_limited {
            fan_out(0..count, async |_| hang().await).at_most(10).await;
        } else {
            fan_out(0..count, async |_| hang().await).await;
        }
    }

    #[function]
    async fn hang() {}
}

/// A sweep finishes a cancellation too, so two walks are the usual case.
#[test]
fn two_cancellations_of_a_wide_run_do_not_read_all_branches_for_each_branch() {
    const BRANCHES: u32 = 2_000;
    for (is_limited, most) in [(false, BRANCHES), (true, 8 * BRANCHES)] {
        virtual_time(0, async {
            let config = Config { profile: Profile::TOKYO, ..Embedded::<Flood>::config() };
            let clouds = LocalClouds::new(config).unwrap();
            let runtime = Runtime::new::<Flood>(clouds.backends_from(0), Options::default());
            clouds.serve(0, throttled(runtime));
            let client = || Client::<Flood>::new(clouds.backends_for_client(), Options::default());
            let (one, other) = (client(), client());
            let run = one.start("key", (BRANCHES, is_limited)).await.unwrap();

            let (first, second) = tokio::join!(one.cancel(&run), other.cancel(&run));

            assert_eq!((first.unwrap(), second.unwrap()), (Status::Cancelled, Status::Cancelled));
            let used = clouds.meter().total().unwrap();
            let requests = used.table_gets + used.table_arrives;
            assert!(requests < u64::from(most), "{requests} requests, limited: {is_limited}");
        });
    }
}
