//! How often a call without an outcome is sent again. A long call is left to its platform. A call that cannot
//! be committed is sent again after pauses that double.

use std::sync::Arc;

use jointlambda::{Client, Embedded, RunError};
use jointlambda_local::{LocalClouds, Profile, virtual_time};
use jointlambda_runtime::Runtime;
use jointlambda_testkit::fault::{Outages, TableState};

use super::{BEGUN, MINUTE, Seen, World, backlog};
use jointlambda_trials::unfused;

mod patient {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn patient(kind: u64) -> u64 {
            match kind {
                0 => dies_once(kind).await,
                _ => never_ends(kind).await,
            }
        }

        #[function(on = AWS, timeout = "600s")]
        async fn dies_once(x: u64) -> u64 {
            super::super::begun();
            if super::super::BEGUN.get() == 1 {
                tokio::time::sleep(std::time::Duration::from_secs(590)).await;
                panic!("as a test demands");
            }
            tokio::time::sleep(std::time::Duration::from_secs(500)).await;
            x
        }

        #[function(on = ALI, timeout = "600s")]
        async fn never_ends(x: u64) -> u64 {
            super::super::begun();
            std::future::pending::<()>().await;
            x
        }
    }
}

#[test]
fn a_long_call_is_left_to_the_deliveries_of_its_platform() {
    for (kind, begun) in [(0, 2), (1, 4)] {
        BEGUN.set(0);
        virtual_time(0, async {
            let mut config = Embedded::<patient::Patient>::config();
            config.profile = Profile::REALISTIC;
            let world = World::<patient::Patient>::new(config, &unfused::options());
            let run = world.client.start("key", kind).await.unwrap();
            let (result, _) = world.follow(&run).await;
            assert_eq!(result.is_ok(), kind == 0);
        });
        assert_eq!(BEGUN.get(), begun, "kind {kind}");
    }
}

/// How often a call begins whose table can be read but not written for six days.
pub(crate) fn begun_without_a_commit(seen: Seen<'_>) -> u64 {
    BEGUN.set(0);
    virtual_time(0, async {
        let clouds = LocalClouds::new(Embedded::<backlog::Backlog>::config()).unwrap();
        let outages = Arc::new(Outages::default());
        let backends = outages.around(clouds.backends_from(0));
        let runtime = Runtime::new::<backlog::Backlog>(backends, unfused::options());
        clouds.serve(0, Arc::new(runtime));
        let client = Client::<backlog::Backlog>::new(clouds.backends_for_client(), unfused::options());
        let sweeper = Runtime::new::<backlog::Backlog>(seen(clouds.backends_from(0)), unfused::options());
        let run = client.start("key", 1).await.unwrap();
        outages.set_table(0, TableState::Standby);
        for _ in 0..6 * 24 * 60 {
            tokio::time::sleep(MINUTE).await;
            sweeper.sweep(10).await.unwrap();
        }
        let begun = BEGUN.get();
        outages.set_table(0, TableState::Fine);
        let result = tokio::select! {
            biased;
            result = client.result(&run) => result,
            () = async {
                loop {
                    tokio::time::sleep(MINUTE).await;
                    sweeper.sweep(10).await.unwrap();
                }
            } => unreachable!(),
        };
        // The run continues when the table does, or fails at its deadline, but not before.
        assert!(matches!(result, Ok(1) | Err(RunError::Failed(_))), "{result:?}");
        begun
    })
}

/// A minute, doubled 14 times, is more than a week. Each event is delivered three times.
pub(crate) const A_FEW_TIMES: u64 = 15 * 3;

#[test]
fn a_call_that_cannot_be_committed_is_sent_again_a_few_times_only() {
    let begun = begun_without_a_commit(&|sound| sound);
    assert!(begun <= A_FEW_TIMES, "it was begun {begun} times");
}
