//! A workflow that waits on one cloud, with its functions on the other. All processes of both are killed
//! while it waits.

use std::{cell::Cell, path::Path, time::Duration};

use jointlambda_cloud_tests::{
    processes,
    two_clouds::TwoClouds,
    waits::{both::Waits, goes_on},
};

use crate::{ON_ALI, ON_AWS, programs};

/// By then, the function that sent the ticket has committed, and the run waits.
const SENT_WITHIN: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_on_two_clouds_waits_while_all_their_processes_are_killed() {
    let clouds = TwoClouds::start().await;
    clouds.deploy_behind_tls::<Waits>(Path::new(ON_AWS), Path::new(ON_ALI)).await;
    let killed = Cell::new(0);
    // All processes are killed before the first sweep, while the run waits for an answer that never comes.
    let sweep = async || {
        if killed.get() == 0 {
            tokio::time::sleep(SENT_WITHIN).await;
            let all =
                programs().into_iter().flat_map(|program| processes::running(&program, &[&clouds.mark()]));
            killed.set(all.filter(|pid| processes::kill(*pid)).count());
        }
        clouds.sweep::<Waits>().await;
    };
    goes_on::<Waits>(clouds.client(), &clouds.executions, None, sweep).await;
    assert!(killed.get() > 0, "functions are processes");
}
