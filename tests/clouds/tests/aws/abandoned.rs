//! A run whose event is lost. The test waits more than a minute and does nothing meanwhile, so this module is
//! first, and other tests run beside it.

use std::time::Duration;

use jointlambda_cloud_tests::steps::{Job, Steps};

use crate::runs::Deployed;

#[tokio::test]
async fn a_function_that_is_killed_and_lost_is_found_by_the_sweeper() {
    let deployed = Deployed::new(false).await;
    let killer = async {
        deployed.kill_one().await;
        // Sweeps like the schedule does. A call without an outcome counts as lost after a minute.
        loop {
            tokio::time::sleep(Duration::from_secs(10)).await;
            deployed.account.sweep::<Steps>().await;
        }
    };
    tokio::select! {
        () = deployed.run("lost", Job { hops: 2, pause_ms: 4_000, ..Job::default() }) => {}
        () = killer => unreachable!("it sweeps for ever"),
    }
}
