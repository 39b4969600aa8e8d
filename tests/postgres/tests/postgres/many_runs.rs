//! More open runs than one list holds, and more workers than one sweep needs.

use futures_util::{StreamExt as _, stream};
use jointlambda_runtime::client::MAX_LISTED;

use crate::{
    diagnosis::findings,
    hand_off::{counting, sum},
    prelude::*,
    started::get,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_and_metrics_count_more_runs_than_a_list_holds() {
    const RUNS: usize = MAX_LISTED + 50;
    let server = Postgres::shared();
    register::<Hazard>(&server.address()).await;
    let client = client::<Hazard>(&server.address());

    let starts =
        (0..RUNS).map(async |number| start(&client, &format!("run {number}"), (1, FREE.to_owned())).await);
    stream::iter(starts).buffer_unordered(200).count().await;

    // `asks` is another version of the workflow, which cannot take them over.
    let found = findings("asks", &server);
    assert!(found.iter().any(|(text, _)| text.contains("10,050 open runs have no worker")), "{found:?}");

    // Each worker has the number at its first scrape, whether it counts the runs or finds them counted.
    for _ in 0..2 {
        let metrics = free_address();
        let workers =
            serve::<Hazard>(without_repair(&server.address()).only(["abort"]).metrics(metrics)).await;
        let scraped = get(metrics, "/metrics");
        let is_count =
            |line: &str| line.starts_with("jointlambda_open_runs") && line.ends_with(&format!(" {RUNS}"));
        assert!(scraped.lines().any(is_count), "{scraped}");
        workers.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_worker_sweeps_at_a_time_and_another_follows_it() {
    let server = counting();
    let sweeper = || server.ask("select looked_at from jl.rows where key like 'w/%.sweeps'");
    let first = serve::<Hazard>(settings(&server.address())).await;
    let had_turn = eventually("a turn", async || Some(sweeper()).filter(|process| !process.is_empty())).await;

    let _second = serve::<Hazard>(settings(&server.address())).await;
    let tries = sum(&server, "calls", "as r .key, looked_at");
    eventually("both to try", async || sum(&server, "calls", "as r .key, looked_at") > tries + 6).await;
    assert!(sum(&server, "rows", "as r .key, looked_at") < sum(&server, "calls", "as r .key, looked_at"));

    first.stop().await;
    eventually("the other to follow", async || ![had_turn.as_str(), ""].contains(&sweeper().as_str())).await;
}
