//! Children, messages and `show` on both clouds. Nothing sweeps here, so each event must reach its sweeper.

use jointlambda_cloud_tests::{family::*, two_clouds::TwoClouds};
use jointlambda_test_support::in_time;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_take_messages_and_start_children() {
    let clouds = TwoClouds::start().await;
    clouds.deploy::<Parent>().await;
    clouds.deploy::<Writer>().await;
    clouds.deploy::<Nested>().await;

    let client = clouds.client::<Parent>();
    let run = client.start("k", ()).await.unwrap();
    for length in [1, 100_000, 1, 0] {
        client.send("k", &LENGTHS, &length.to_string(), length).await.unwrap();
    }
    assert_eq!(in_time(client.result(&run)).await.unwrap(), 200_002);
    let report = client.report(&run).await.unwrap();
    assert_eq!((report.children.len(), report.shown["total"].as_u64()), (2, Some(200_002)));

    let client = clouds.client::<Nested>();
    let run = client.start("k", 1).await.unwrap();
    client.send("k", &LENGTHS, "id", 4).await.unwrap();
    assert_eq!(in_time(client.result(&run)).await.unwrap(), 7);
    assert_eq!(client.show(&run).await.unwrap().variables["depth"], 1);
}
