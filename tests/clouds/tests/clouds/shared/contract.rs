//! The contract of functions, and how a backend uses its connections.

use std::{
    io::Write as _,
    net::TcpListener,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

use futures_util::future::join_all;
use jointlambda::Workflow as _;
use jointlambda_cloud_tests::{
    Account as _, Deploy,
    exchange::{self, WholeRequest},
    receiver::Receiver,
};
use jointlambda_deploy::{deployment_of, in_flight};
use jointlambda_providers::Provider;
use jointlambda_runtime::backend::{Invoked, StoreError};
use jointlambda_test_support::{eventually, eventually_blocking};
use jointlambda_testkit::conformance::{self, Subject};
use tokio::task::spawn_blocking;

use super::{Chain, Cloud, Received};
use crate::{
    nowhere,
    requests::{of_function, of_objects, of_table, row_key},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_platform_keeps_the_contracts_of_functions_and_queues() {
    let (account, receiver, definition) =
        (Cloud::start().await, Receiver::listen().await, Received::definition());
    account.deploy::<Received>(Deploy::with([receiver.variable()])).await;
    let subject = Subject::new(account.backend::<Received>(), "emulator")
        .served_by(receiver.attach())
        .deployed_as(definition.name, deployment_of(definition, &account.settings::<Received>()))
        .without_numbers_of_deliveries();
    for checks in [conformance::functions(), conformance::delays(), conformance::queue()] {
        conformance::run(checks, &subject).await.assert_passed();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_in_flight_are_bounded() {
    let [now, most] = [(); 2].map(|()| Arc::new(AtomicUsize::new(0)));
    let seen = most.clone();
    let url = exchange::serve(move |_| {
        seen.fetch_max(now.fetch_add(1, SeqCst) + 1, SeqCst);
        eventually_blocking("the most requests", || seen.load(SeqCst) >= in_flight::MOST);
        now.fetch_sub(1, SeqCst);
        Some(exchange::http(503, &[], b""))
    });
    let (table, key) = (Cloud::backend_at::<Chain>(&url).table, row_key());
    join_all((0..1_100).map(|_| table.get(&key))).await;
    assert_eq!(most.load(SeqCst), in_flight::MOST);
}

/// A function that returns before its row was read gives up that read.
#[tokio::test]
async fn a_read_that_is_given_up_costs_no_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let table = Cloud::backend_at::<Chain>(&format!("http://{}", listener.local_addr().unwrap())).table;
    // The listener ends here, so later requests can only use this connection.
    let first = spawn_blocking(move || {
        let mut connection = listener.accept().unwrap().0;
        WholeRequest::read(&mut connection).map(|_| connection)
    });
    let key = row_key();
    let mut connection = tokio::select! {
        connection = first => connection.unwrap().expect("a request comes"),
        read = table.get(&key) => panic!("the read has ended: {read:?}"),
    };
    connection.write_all(b"HTTP/1.1 400 X\r\ncontent-length: 0\r\n\r\n").unwrap();
    let second = spawn_blocking(move || WholeRequest::read(&mut connection).is_some());
    eventually("the connection to be used or closed", async || {
        table.get(&key).await.is_err() && second.is_finished()
    })
    .await;
    assert!(second.await.unwrap(), "the connection was closed");
}

/// A redirect would give the session token to another server.
#[tokio::test]
async fn no_service_sends_a_request_elsewhere() {
    let (elsewhere, came) = exchange::expects_nobody();
    let moved = exchange::serve(move |_| Some(exchange::http(307, &[("location", &elsewhere)], b"")));
    let backend = Cloud::backend_at::<Chain>(&moved);
    of_table(&backend).await;
    of_objects(&backend).await;
    assert_ne!(of_function(&backend).await, Invoked::Accepted);
    assert!(!came.load(SeqCst), "it followed");
}

#[tokio::test]
async fn what_may_have_been_done_is_told_from_what_was_not() {
    // The service closes the connection after the request.
    let mute = Cloud::backend_at::<Chain>(&exchange::serve(|_| None));
    assert!(matches!(of_table(&mute).await, StoreError::Unknown(_)));
    assert!(matches!(of_objects(&mute).await, StoreError::Unknown(_)));
    assert!(matches!(of_function(&mute).await, Invoked::Unknown(_)));
    let nobody = Cloud::backend_at::<Chain>(&nowhere());
    assert!(matches!(of_table(&nobody).await, StoreError::Unavailable(_)));
    // The client of S3 does not say whether it has sent a request.
    let error = of_objects(&nobody).await;
    assert!(
        matches!(error, StoreError::Unavailable(_))
            || Cloud::PROVIDER == Provider::AWS && error.is_transient()
    );
    let Invoked::Unavailable(why) = of_function(&nobody).await else { panic!("nothing is there") };
    assert!(why.contains("onnection refused"), "{why}");
}
