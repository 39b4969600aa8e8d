//! Finishes the runs that releases left in DynamoDB and S3.

use std::path::Path;

use jointlambda_cloud_tests::{
    Account, Standin,
    golden::{Events, Golden, workflow::aws::Stages},
};

const TABLE: &str = "rows";

async fn account() -> (Standin, Account) {
    let standin = Standin::ministack();
    let account = Account::at(&standin.url);
    account.create_table(TABLE).await;
    account.create_bucket();
    (standin, account)
}

async fn finish(golden: &Golden, events: Events) {
    let (_standin, account) = account().await;
    account.load(TABLE, &golden.dump).await;
    golden.finish::<Stages>(account.backend::<Stages>(TABLE), events).await;
}

#[tokio::test]
async fn the_events_of_54cf1f5_finish_its_runs() {
    finish(&Golden::read("54cf1f5", "aws"), Events::Delivered).await;
}

#[tokio::test]
async fn the_sweeper_finishes_the_runs_of_54cf1f5() {
    finish(&Golden::read("54cf1f5", "aws"), Events::Lost).await;
}

#[tokio::test]
async fn the_runs_of_this_checkout_can_be_frozen() {
    let (_standin, account) = account().await;
    let golden = Golden::freeze::<Stages>(account.backend::<Stages>(TABLE), account.dump(TABLE)).await;
    golden.write(&Path::new(env!("CARGO_TARGET_TMPDIR")).join("aws.zip"));
    finish(&golden, Events::Delivered).await;
}
