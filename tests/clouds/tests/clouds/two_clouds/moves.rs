//! A run moves to another definition in the table of each cloud. The workflow only waits, so clients do all its work.

use jointlambda::{
    Client, Options, Workflow,
    runs::{UpgradeMode, Upgraded},
};
use jointlambda_cloud_tests::two_clouds::TwoClouds;
use jointlambda_lock::File;
use jointlambda_runtime::untyped::AnyWorkflow;

macro_rules! version {
    ($name:ident, $home:ident, $number:ty) => {
        #[jointlambda::workflow_mod]
        mod $name {
            use jointlambda::{Topic, prelude::*};

            const AWS: Cloud = Cloud::aws("ap-northeast-1");
            const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

            #[topic]
            const NUMBERS: Topic<u8> = Topic::named("numbers");

            /// Puts both clouds into the definition.
            #[function(on = AWS, failover = [ALI])]
            async fn never() {}

            #[workflow(lock = "empty.lock", home = $home)]
            pub(crate) async fn sum(large: String) -> usize {
                if large.is_empty() {
                    never().await;
                }
                let mut numbers = NUMBERS.open();
                let first: $number = numbers.next().await.into();
                usize::from(numbers.next().await) + first as usize + large.len()
            }
        }
    };
}

version!(aws_old, AWS, u16);
version!(aws_new, AWS, u32);
version!(ali_old, ALI, u16);
version!(ali_new, ALI, u32);

async fn moves<Old: Workflow<Input = String, Output = usize>, New: Workflow>(clouds: &TwoClouds) {
    let (mut file, new) = (File::default(), AnyWorkflow::of::<New>());
    for source in [AnyWorkflow::of::<Old>(), new] {
        source.described().unwrap().record(&mut file, false).unwrap();
    }
    let (old, new) = (
        clouds.client::<Old>(),
        Client::of(new.with_lock(&file.to_string()), clouds.backends::<New>(), Options::default()),
    );
    let run = old.start("k", "x".repeat(500_000)).await.unwrap();
    old.send_json("k", "numbers", "a", "1").await.unwrap();
    let all = new.upgrade_all(UpgradeMode::Move, |_, _| {}).await.unwrap();
    assert_eq!(all.into_iter().map(|run| run.outcome).collect::<Vec<_>>(), [Upgraded::Moved]);
    new.send_json("k", "numbers", "b", "2").await.unwrap();
    assert_eq!(old.result_within(&run, jointlambda_test_support::PATIENCE).await.unwrap(), Some(500_003));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_run_moves_on_each_cloud() {
    let clouds = TwoClouds::start().await;
    moves::<aws_old::Sum, aws_new::Sum>(&clouds).await;
    moves::<ali_old::Sum, ali_new::Sum>(&clouds).await;
}
