//! Both workflows on PostgreSQL workers, and across the emulators of two clouds.

use std::fmt::Debug;

use jointlambda::{Result, Status, Workflow, runs::InstanceState};
use jointlambda_cloud_tests::two_clouds::TwoClouds;
use jointlambda_test_support::{
    eventually,
    postgres::{Disk, Postgres},
};
use question_answering::models::QuestionAnswering;
use tokio::process::Command;
use video_analytics::models::VideoAnalytics;

use crate::{SHORT, asking, video};

/// The variables with which functions find the tools and the certificates of this machine.
const SHARED: [&str; 5] = ["PATH", "HOME", "JOINTLAMBDA_PYTHON", "SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"];

/// The last function of both workflows is the one with the model.
fn with_model<W: Workflow>() -> &'static str {
    W::definition().functions.last().unwrap().name
}

async fn on_workers<W: Workflow<Input: Clone, Output = Result<T>>, T: PartialEq + Debug>(
    binary: &str,
    input: W::Input,
) {
    let expected = W::plain(input.clone()).await.unwrap();
    let server = Postgres::start(Disk::IsQuick);
    let worker = |has_model: bool| {
        let mut worker = Command::new(binary);
        worker
            .args(["--unsafe-database", "--database", &server.address(), "--listen", "127.0.0.1:0"])
            .kill_on_drop(true);
        for function in
            W::definition().functions.iter().filter(|one| (one.name == with_model::<W>()) == has_model)
        {
            worker.args(["--only", function.name]);
        }
        let lacks: &[_] = if has_model { &["PATH"] } else { &["QA_MODEL", "VIDEO_MODEL"] };
        worker.envs(lacks.iter().map(|name| (name, "/missing"))).spawn().unwrap()
    };
    let _light = worker(false);
    let settings = format!("clouds.AWS.database = '{}'\nclouds.ALI.same_as = 'AWS'", server.address());
    let client = jointlambda::client::<W>(&settings).unwrap();
    let run =
        eventually("the worker to create the tables", async || client.start("one", input.clone()).await)
            .await;
    let steps = async || client.report(&run).await.unwrap().instances;
    eventually("the call of the model", async || {
        steps().await.iter().any(|step| step.node == with_model::<W>())
    })
    .await;
    assert_eq!(client.status(&run).await.unwrap(), Status::Running);
    let _heavy = worker(true);
    assert_eq!(client.result(&run).await.unwrap().unwrap(), expected);
}

pub(crate) async fn on_clouds<W: Workflow<Input: Clone, Output = Result<T>>, T: PartialEq + Debug>(
    binaries: [&str; 2],
    input: W::Input,
) {
    // This also fills the cache, which the functions share.
    let expected = W::plain(input.clone()).await.unwrap();
    let mut clouds = TwoClouds::start().await;
    clouds
        .environment
        .extend(std::env::vars().filter(|(name, _)| name.starts_with("HF_") || SHARED.contains(&&**name)));
    clouds.binaries = binaries.map(Into::into);
    clouds.ali.tap().accept_at_once();
    clouds.deploy::<W>().await;
    let client = clouds.client::<W>();
    let commits_on = async |cloud: &str, key: &str| {
        assert_eq!(client.run(key, input.clone()).await.unwrap().unwrap(), expected);
        let steps = client.report(&client.run_id(key)).await.unwrap().instances;
        let step = steps.iter().find(|step| step.node == with_model::<W>()).unwrap();
        matches!(&step.state, InstanceState::Committed { on, .. } if on == cloud)
    };
    assert!(commits_on("ALI", "first").await);
    clouds.gates.to_functions.shut();
    assert!(commits_on("AWS", "failed over").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_kind_of_worker_needs_the_model() {
    on_workers::<QuestionAnswering, _>(env!("CARGO_BIN_EXE_qa-server"), asking(&[])).await;
    on_workers::<VideoAnalytics, _>(env!("CARGO_BIN_EXE_video-server"), video(SHORT, 1)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_reader_fails_over_to_aws() {
    on_clouds::<QuestionAnswering, _>(
        [env!("CARGO_BIN_EXE_qa-aws"), env!("CARGO_BIN_EXE_qa-aliyun")],
        asking(&["Who wrote The Classic of Tea?"]),
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_classifier_fails_over_to_aws() {
    on_clouds::<VideoAnalytics, _>(
        [env!("CARGO_BIN_EXE_video-aws"), env!("CARGO_BIN_EXE_video-aliyun")],
        video(SHORT, 1),
    )
    .await;
}
