//! Functions are frozen between events, and lose their connections meanwhile. Either a service closes idle
//! connections, or a network forgets them without telling anyone. The function must still handle the next
//! event at its first delivery.

use jointlambda_cloud_tests::{
    Account as _, AwsAccount, Deploy, cold_start::ColdStarts, processes::signal, steps::Job, tls::Certificate,
};
use jointlambda_test_support::{in_time, proxy::Proxy};
use rustix::process::Signal;

use super::Steps;

fn job() -> Job {
    Job { hops: 1, ..Job::default() }
}

/// Does a run, freezes the functions, loses their connections with `lose`, and does another run.
async fn handles_the_next_event_once(is_http2: bool, lose: impl Fn(&Proxy) -> usize) {
    let account = AwsAccount::start().await;
    let certificate = Certificate::new(account.executions().folder());
    let (url, proxy) = if is_http2 {
        let front = certificate.before(&account.url);
        (front.url, front.proxy)
    } else {
        let proxy = Proxy::before(account.url.trim_start_matches("http://").parse().unwrap());
        (proxy.url.clone(), proxy)
    };
    let extra =
        [("AWS_ENDPOINT_URL_DYNAMODB", &*url), ("AWS_ENDPOINT_URL_LAMBDA", &url), certificate.variable()];
    account.deploy::<Steps>(Deploy::with(extra)).await;
    let client = account.client::<Steps>("");
    in_time(client.run("warm", job())).await.expect("it returns");
    account.settle().await;

    let (processes, before) = (account.processes(""), account.executions().counts());
    assert_eq!(
        processes.iter().filter(|pid| signal(**pid, Signal::STOP)).count(),
        2,
        "each function has an instance"
    );
    // Each function has a connection to the table, and the first has one to the other function.
    let lost = lose(&proxy);
    assert!(lost >= 3, "{lost} connections were lost");
    let run = client.start("thawed", job()).await.expect("it starts");
    assert!(processes.iter().all(|pid| signal(*pid, Signal::CONT)));
    assert_eq!(in_time(client.result(&run)).await.expect("it returns").hops, 1);
    account.settle().await;

    let (after, logged) = (account.executions().counts(), account.executions().logged());
    assert_eq!(["step 0", "total"].map(|call| after[call] - before[call]), [1, 1], "{logged}");
    assert!(!logged.contains(" failed"), "{logged}");
}

#[tokio::test]
async fn connections_that_were_closed_meanwhile_are_made_anew() {
    handles_the_next_event_once(false, Proxy::cut).await;
}

#[tokio::test]
async fn connections_that_nothing_comes_through_are_given_up() {
    handles_the_next_event_once(false, Proxy::silence).await;
}

#[tokio::test]
async fn a_silent_connection_is_given_up_with_http2_too() {
    handles_the_next_event_once(true, Proxy::silence).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_process_connects_before_it_is_throttled() {
    let start =
        ColdStarts::new::<Steps>().await.once::<Steps>(&AwsAccount::binary(), ("cold", job()), 128).await;
    assert_eq!(start.connections_at_poll, 1);
}
