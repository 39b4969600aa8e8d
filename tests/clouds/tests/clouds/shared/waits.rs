//! A deployed workflow that waits: the platform ends a sleep, and a public URL takes signals.

use std::time::{Duration, Instant};

use jointlambda::runs::SignalError;
use jointlambda_cloud_tests::{Account as _, Deploy, sweeping, waits::Answered};
use jointlambda_deploy::CALLBACKS;
use jointlambda_providers::deployed::KEYS;
use jointlambda_runtime::keys::Keys;
use jointlambda_test_support::in_time;

use super::{Cloud, Waits, request, retyped};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_goes_on_at_its_time_and_with_answers_from_outside() {
    let (account, secret) = (Cloud::start().await, Keys::secret_from(b"one"));
    account.deploy::<Waits>(Deploy::with([(KEYS, &secret)])).await;
    let address = account.open_address::<Waits>(CALLBACKS).await;
    let ask = async |method, ticket: &str, body| {
        let response = request(&address, method, ticket, body).send().await.expect("it responds");
        let (status, line) = (response.status().as_u16(), response.text().await.expect("it is whole"));
        assert!(!line.contains(ticket), "a ticket is a key: {line}");
        status
    };
    let (client, executions, began) =
        (account.client::<Waits>(&secret), account.executions(), Instant::now());
    let run = client.start("waits", 3).await.expect("it starts");
    // No sweep ends the sleep of 4 s. The clocks of tables count whole seconds.
    let first = executions.ticket("first").await;
    assert!(began.elapsed() > Duration::from_secs(2), "it did not sleep");
    client.signal(&first, 7_u64).await.expect("it is taken");

    let second = executions.ticket("second").await;
    let (second, cut) = (second.as_str(), &second.as_str()[..second.as_str().len() - 4]);
    // Some platforms refuse this themselves.
    assert!([403, 405].contains(&ask("GET", second, "").await));
    for (ticket, body, status) in [
        (cut, "35", 404),
        (second, "\"much\"", 400),
        (second, "35", 200),
        (second, "35", 200),
        (second, "36", 409),
    ] {
        assert_eq!(ask("POST", ticket, body).await, status, "{body}");
    }

    let third = executions.ticket("third").await;
    let sweep = async || account.sweep::<Waits>().await;
    let answered = sweeping(Duration::from_secs(1), sweep, in_time(client.result(&run))).await;
    assert_eq!(answered.expect("it returns"), Answered { first: 7, second: 35, third: None });
    let late = client.signal(&third, 1_u64).await;
    assert!(matches!(late, Err(SignalError::TooLate)), "{late:?}");
    assert_eq!(ask("POST", third.as_str(), "1").await, 410);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_newest_url_takes_the_signal_of_an_earlier_version_whose_type_it_lacks() {
    let (account, secret) = (Cloud::start().await, Keys::secret_from(b"one"));
    account.deploy::<retyped::old::Retyped>(Deploy::with([(KEYS, &secret)])).await;
    let client = account.client::<retyped::old::Retyped>(&secret);
    let run = client.start("old", ()).await.expect("it starts");
    let ticket = account.executions().ticket("asked").await;

    account.deploy::<retyped::new::Retyped>(Deploy::with([(KEYS, &secret)])).await;
    let address = account.open_address::<retyped::new::Retyped>(CALLBACKS).await;
    for (body, status) in [("true", 400), ("35", 200), ("36", 409)] {
        let response = request(&address, "POST", ticket.as_str(), body).send().await.expect("it responds");
        assert_eq!(response.status(), status, "{body}: {:?}", response.text().await);
    }
    assert_eq!(in_time(client.result(&run)).await.expect("it returns"), "35");
}
