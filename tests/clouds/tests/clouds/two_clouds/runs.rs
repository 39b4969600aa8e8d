//! Results are those of the direct call, and large values go to the cloud where most of their readers are.

use jointlambda_cloud_tests::{
    pair::{Errand, Pair},
    two_clouds::TwoClouds,
};

use super::{pair, run};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chain_on_the_clouds_in_turn_runs_once() {
    let clouds = pair().await;
    let errand = Errand { run: "chain".to_owned(), hops: 7, branches: 5, bytes: 50, ..Errand::default() };
    let calls = errand.calls();
    run(&clouds, errand.clone()).await;
    let counts = clouds.executions.counts();
    assert!(counts.values().all(|count| *count == 1), "{counts:?}");
    assert_eq!(counts.len() as u64, calls, "{counts:?}");
    // The same key is the same run, so no call runs again.
    run(&clouds, errand).await;
    assert_eq!(clouds.executions.counts(), counts);
}

/// Without its key for AWS, a function would not start.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_key_for_aws_may_be_in_a_secret_store() {
    let clouds = TwoClouds::start().await;
    clouds.deploy_with_secret::<Pair>().await;
    run(&clouds, Errand { run: "secret".to_owned(), hops: 3, branches: 2, ..Errand::default() }).await;
}

/// The ends of all branches read the same text. It must cross once, to the cloud of the branches.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_map_reads_goes_once_to_the_cloud_of_most_branches() {
    const BYTES: usize = 300_000;
    const BRANCHES: u32 = 6;
    let clouds = pair().await;
    // This run starts instances and opens connections.
    run(&clouds, Errand { run: "warm".to_owned(), hops: 2, branches: BRANCHES, ..Errand::default() }).await;
    let crossed = || {
        let gates = &clouds.gates;
        [gates.crossed(), gates.to_oss.counts().bytes, gates.to_aws.counts().bytes]
    };
    let before = crossed();
    let errand = Errand { run: "text".to_owned(), branches: BRANCHES, bytes: BYTES, ..Errand::default() };
    run(&clouds, errand).await;
    let after = crossed();
    let [all, to_oss, to_aws] = [0, 1, 2].map(|at| after[at] - before[at]);
    let bytes = BYTES as u64;
    assert!((bytes..bytes * 3 / 2).contains(&all), "{all} bytes crossed");
    assert!(to_oss >= bytes && to_aws < bytes / 2, "{to_oss} to and from OSS, {to_aws} AWS's services");
}
