//! Tests of runs on two clouds. AWS is ministack, Alibaba Cloud is the emulator, and all functions are
//! processes.

mod command;
mod examples;
mod family;
mod faults;
mod moves;
mod quorum;
#[path = "../../../trace/received.rs"]
mod received;
mod runs;
mod traces;
mod waits;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use jointlambda_cloud_tests::{
    pair::{Errand, Found, Pair},
    two_clouds::TwoClouds,
};

const ON_AWS: &str = env!("CARGO_BIN_EXE_both-aws");
const ON_ALI: &str = env!("CARGO_BIN_EXE_both-aliyun");
/// How long a run may take, including starts of processes and redeliveries.
const TIMEOUT: Duration = Duration::from_secs(120);

fn programs() -> [PathBuf; 2] {
    [ON_AWS.into(), ON_ALI.into()]
}

/// Two clouds with `pair` on both.
async fn pair() -> TwoClouds {
    let clouds = TwoClouds::start().await;
    clouds.deploy::<Pair>(Path::new(ON_AWS), Path::new(ON_ALI)).await;
    clouds
}

/// Runs `pair`, and checks that the result is that of the direct call.
async fn run(clouds: &TwoClouds, errand: Errand) -> Found {
    use jointlambda::Workflow as _;
    let expected = Pair::plain(errand.clone()).await;
    let (client, key) = (clouds.client::<Pair>(), errand.run.clone());
    let run = client.start(&key, errand).await.expect("it starts");
    let result = tokio::time::timeout(TIMEOUT, client.result(&run)).await.expect("it ends");
    let found = result.expect("it returns");
    assert_eq!(found, expected, "{key}");
    found
}
