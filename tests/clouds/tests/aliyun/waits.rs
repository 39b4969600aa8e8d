//! A deployed workflow that waits. Function Compute delays its own events, and an HTTP trigger accepts an
//! answer.

use std::path::Path;

use jointlambda::{Client, Options};
use jointlambda_cloud_tests::{
    AliyunAccount,
    executions::Executions,
    served::{aliyun::Served, is_served},
    waits::{aliyun::Waits, goes_on},
};
use jointlambda_providers::deployed::{HTTP, KEYS, WORKFLOW};
use jointlambda_runtime::keys::Keys;

const PROGRAM: &str = env!("CARGO_BIN_EXE_waits-aliyun");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_goes_on_at_its_time_and_with_answers_from_outside() {
    let (account, executions) = (AliyunAccount::start("cn-hongkong").await, Executions::default());
    let secret = Keys::secret_from(b"one");
    let extra = [(KEYS.to_owned(), secret.clone()), executions.variable()];
    account.deploy::<Waits>(Path::new(PROGRAM), &extra, true).await;
    let address = account.open_address::<Waits>(jointlambda_deploy::CALLBACKS).await;
    let options = Options::default().keys(secret.parse().expect("a secret"));
    let client = Client::new(vec![account.backend::<Waits>()], options);
    goes_on::<Waits>(client, &executions, Some(&address), async || drop(account.sweep::<Waits>().await))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_start_over_http_and_by_the_clock() {
    let (account, secret) = (AliyunAccount::start("cn-hongkong").await, Keys::secret_from(b"one"));
    let extra = [(KEYS.to_owned(), secret.clone()), (WORKFLOW.to_owned(), "served".to_owned())];
    account.deploy::<Served>(Path::new(PROGRAM), &extra, true).await;
    let client = Client::<Served>::new(vec![account.backend::<Served>()], Options::default());
    is_served(client, &secret, &account.open_address::<Served>(HTTP).await, async || {
        drop(account.sweep::<Served>().await)
    })
    .await;
}
