//! Finishes the runs that releases left in TableStore and OSS.

use std::path::Path;

use jointlambda_cloud_tests::{
    AliyunAccount,
    golden::{Events, Golden, workflow::aliyun::Stages},
};

const REGION: &str = "cn-hongkong";

async fn finish(golden: &Golden, events: Events) {
    let account = AliyunAccount::start(REGION).await;
    account.load(&golden.dump).await;
    golden.finish::<Stages>(account.backend::<Stages>(), events).await;
}

#[tokio::test]
async fn the_events_of_54cf1f5_finish_its_runs() {
    finish(&Golden::read("54cf1f5", "aliyun"), Events::Delivered).await;
}

#[tokio::test]
async fn the_sweeper_finishes_the_runs_of_54cf1f5() {
    finish(&Golden::read("54cf1f5", "aliyun"), Events::Lost).await;
}

#[tokio::test]
async fn the_runs_of_this_checkout_can_be_frozen() {
    let account = AliyunAccount::start(REGION).await;
    let golden = Golden::freeze::<Stages>(account.backend::<Stages>(), account.dump()).await;
    golden.write(&Path::new(env!("CARGO_TARGET_TMPDIR")).join("aliyun.zip"));
    finish(&golden, Events::Delivered).await;
}
