//! A workflow that waits on one cloud, with its functions on the other. All processes of both are killed
//! while it waits.

use std::time::Duration;

use jointlambda::runs::SignalError;
use jointlambda_cloud_tests::{
    processes, sweeping,
    two_clouds::TwoClouds,
    waits::{Answered, both::Waits},
};
use jointlambda_test_support::in_time;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_on_two_clouds_waits_while_all_their_processes_are_killed() {
    let clouds = TwoClouds::start().await;
    clouds.deploy_behind_tls::<Waits>().await;
    let (client, executions) = (clouds.client::<Waits>(), &clouds.executions);
    let run = client.start("waits", 3).await.expect("it starts");
    for (whom, answer) in [("first", 7_u64), ("second", 35)] {
        client.signal(&executions.ticket(whom).await, answer).await.expect("it is taken");
    }
    let third = executions.ticket("third").await;
    clouds.settle().await;
    assert!(clouds.processes().concat().into_iter().filter(|pid| processes::kill(*pid)).count() > 0);
    let sweep = async || clouds.sweep::<Waits>().await;
    let answered = sweeping(Duration::from_secs(1), sweep, in_time(client.result(&run))).await;
    assert_eq!(answered.expect("it returns"), Answered { first: 7, second: 35, third: None });
    assert!(matches!(client.signal(&third, 1_u64).await, Err(SignalError::TooLate)));
}
