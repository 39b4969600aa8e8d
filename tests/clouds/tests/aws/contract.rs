//! Tests the contracts of the Backend-Shim with 32 callers at a time.

use std::path::Path;

use jointlambda_cloud_tests::{
    Account, Standin, exchange,
    receiver::{Receiver, workflow::aws::Received},
    workflow::Doubled,
};
use jointlambda_deploy::in_flight;
use jointlambda_runtime::{backend::Invoked, id::RunId};
use jointlambda_testkit::conformance::{self, Subject};

const TABLE: &str = "rows";
/// The bytes of an item that the contract does not count: names and counters.
const SLACK: usize = 200;

/// The test of `cargo jointlambda verify` runs the contracts of table and objects on ministack, behind TLS.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dynamodb_local_keeps_the_contract_of_a_table() {
    let standin = Standin::dynamodb_local();
    let account = Account::at(&standin.url);
    account.create_table(TABLE).await;
    let subject = Subject::new(account.backend::<Doubled>(TABLE), "DynamoDB Local").with_slack(SLACK);
    conformance::run(conformance::table(), &subject).await.assert_passed();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_in_flight_are_bounded() {
    let most = exchange::most_in_flight(|url| Account::at(url).backend::<Doubled>(TABLE)).await;
    assert!((2..=in_flight::MOST).contains(&most), "{most}");
}

#[tokio::test]
async fn a_purge_scans_with_consistent_reads() {
    let url = exchange::serve(|asked| {
        let body = String::from_utf8_lossy(&asked.body);
        let is_stale =
            asked.header("x-amz-target")?.ends_with("Scan") && !body.contains(r#""ConsistentRead":true"#);
        (!is_stale).then(|| exchange::http(200, &[], b"{}"))
    });
    let table = Account::at(&url).backend::<Doubled>(TABLE).table;
    assert_eq!(table.purge(&RunId::derive("doubled", "purged"), 1).await, Ok(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ministack_keeps_the_contract_of_functions() {
    let standin = Standin::ministack_with(&[("LAMBDA_ASYNC_RETRY_BASE_SECONDS", "0.1")]);
    let account = Account::at(&standin.url);
    let receiver = Receiver::listen().await;
    let (name, value) = receiver.variable();
    let program = Path::new(env!("CARGO_BIN_EXE_receiver-aws"));
    account.deploy_with::<Received>(program, TABLE, &[(&name, &value)], true).await;
    let subject = Subject::new(account.backend::<Received>(TABLE), "ministack")
        .served_by(receiver.attach())
        .without_numbers_of_deliveries();
    conformance::run(conformance::functions(), &subject).await.assert_passed();
    account.create_queue::<Received>().await;
    conformance::run(conformance::delays(), &subject).await.assert_passed();
}

/// The stand-in accepts events of any size, but Lambda does not.
#[tokio::test]
async fn an_event_over_the_limit_is_rejected_before_it_is_sent() {
    let backend = Account::at("http://127.0.0.1:9").backend::<Doubled>(TABLE);
    let limit = backend.provider.limits().async_payload_bytes;
    let invoked = backend.functions.invoke("sum", vec![7; limit + 1].into()).await;
    let Invoked::Rejected(why) = invoked else { panic!("it was {invoked:?}") };
    assert_eq!(why, format!("an envelope of {} bytes is over Lambda's limit of {limit}", limit + 1));
    let invoked = backend.functions.invoke("sum", vec![7; limit].into()).await;
    assert!(matches!(invoked, Invoked::Unavailable(_)), "it was {invoked:?}");
}
