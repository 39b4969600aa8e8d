//! A deployed workflow that waits. An SQS queue ends its sleep in time, and a function URL accepts an answer.

use std::path::Path;

use jointlambda::{Client, Options};
use jointlambda_cloud_tests::{
    Account, Standin,
    executions::Executions,
    served::{aws::Served, is_served},
    waits::{aws::Waits, goes_on},
};
use jointlambda_providers::deployed::{HTTP, KEYS, WORKFLOW};
use jointlambda_runtime::keys::Keys;

const TABLE: &str = "rows";
const PROGRAM: &str = env!("CARGO_BIN_EXE_waits-aws");

#[tokio::test]
async fn a_run_goes_on_at_its_time_and_with_answers_from_outside() {
    let standin = Standin::ministack_with(&[("LAMBDA_ASYNC_RETRY_BASE_SECONDS", "0.1")]);
    let (account, executions) = (Account::at(&standin.url), Executions::default());
    account.create_table(TABLE).await;
    account.create_bucket();
    let (secret, (name, value)) = (Keys::secret_from(b"one"), executions.variable());
    let extra = [(KEYS, &*secret), (&*name, &*value)];
    account.deploy_with::<Waits>(Path::new(PROGRAM), TABLE, &extra, true).await;
    let address = account.open_address::<Waits>(jointlambda_deploy::CALLBACKS).await;
    let options = Options::default().keys(secret.parse().expect("a secret"));
    let client = Client::new(vec![account.backend::<Waits>(TABLE)], options);
    goes_on::<Waits>(client, &executions, Some(&address), async || drop(account.sweep::<Waits>().await))
        .await;
}

#[tokio::test]
async fn runs_start_over_http_and_by_the_clock() {
    let standin = Standin::ministack_with(&[]);
    let (account, secret) = (Account::at(&standin.url), Keys::secret_from(b"one"));
    account.create_table(TABLE).await;
    account.create_bucket();
    account
        .deploy_with::<Served>(Path::new(PROGRAM), TABLE, &[(KEYS, &secret), (WORKFLOW, "served")], true)
        .await;
    let client = Client::<Served>::new(vec![account.backend::<Served>(TABLE)], Options::default());
    is_served(client, &secret, &account.open_address::<Served>(HTTP).await, async || {
        drop(account.sweep::<Served>().await)
    })
    .await;
}
