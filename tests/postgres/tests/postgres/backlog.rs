//! Events that wait in the queue: for room, or for their time.

use std::{fs, time::Duration};

use jointlambda::Status;
use jointlambda_server::Workers;
use jointlambda_postgres_tests::{
    deployment::{client, run, settings},
    postgres::{Disk, Postgres},
    workflows::{mailing::Mailing, odd::Odd},
};

use crate::held::{HELD, Held, eventually, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_cancel_only_the_calls_that_a_worker_holds_have_begun() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let (address, sent) = (server.address(), format!("{} sent", held.file()));
    let workers = Workers::start::<Mailing>(settings(&address).concurrency(2)).await.expect("they start");
    let client = client::<Mailing>(&address);
    // The second fan-out is so wide that relays start its parts.
    let small = client.start("small", (20, sent.clone(), held.file())).await.expect("it starts");
    eventually("two calls begin", || fs::read(&sent).is_ok_and(|sent| sent.len() == 2)).await;
    let wide = client.start("wide", (1_000, sent.clone(), held.file())).await.expect("it starts");
    for run in [small, wide] {
        assert_eq!(client.cancel(&run).await.expect("the stores answer"), Status::Cancelled);
    }
    assert_eq!(server.ask("select count(*) from jl.events"), "20", "the wide run has left events");
    held.let_go();
    until(&server, "select not exists (select from jl.events)").await;
    assert_eq!(fs::read(&sent).expect("it is there").len(), 2);
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn functions_that_declare_no_memory_reserve_none() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let workers =
        Workers::start::<Mailing>(settings(&server.address()).memory_mb(256)).await.expect("they start");
    let input = (10, format!("{} sent", held.file()), held.file());
    client::<Mailing>(&server.address()).start("ten", input).await.expect("it starts");
    until(&server, &format!("select count(*) >= 10 {HELD}")).await;
    held.let_go();
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sleep_ends_without_a_sweep() {
    let server = Postgres::start(Disk::IsQuick);
    let never = Duration::from_secs(24 * 3600);
    let workers =
        Workers::start::<Odd>(settings(&server.address()).sweeps(never, never)).await.expect("they start");
    assert_eq!(run(&client::<Odd>(&server.address()), "one", "sleep".to_owned()).await, 5);
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sweeps_do_not_send_calls_again_that_are_still_queued() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let address = server.address();
    // A call of this workflow is due to be sent again as soon as a sweep may look at it.
    let (often, soon) = (Duration::from_millis(200), Duration::from_secs(2));
    let idle = settings(&address).sweeps(often, soon).only(["measure"]);
    let workers = Workers::start::<Odd>(idle).await.expect("they start");
    client::<Odd>(&address).start("queued", held.file()).await.expect("it starts");
    server.ask("update jl.rows set check_at = 0 where check_at is not null");
    until(&server, "select exists (select from jl.rows where looked_at - inc > 8000)").await;
    assert_eq!(server.ask("select count(*) from jl.events"), "1");

    server.ask("delete from jl.events");
    until(&server, "select exists (select from jl.events)").await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_small_run_passes_the_backlog_of_a_wide_one() {
    let (server, released, held) = (Postgres::start(Disk::IsQuick), Held::new(), Held::new());
    let (address, of_wide, of_small) = (server.address(), held.file() + " wide", held.file() + " small");
    let start =
        async || Workers::start::<Mailing>(settings(&address).concurrency(1)).await.expect("they start");
    let (workers, client) = (start().await, client::<Mailing>(&address));
    released.let_go();
    let wide = client.start("wide", (3_000, of_wide.clone(), released.file())).await.expect("it starts");
    let sent = || fs::read(&of_wide).map_or(0, |sent| sent.len());
    eventually("the first branches have run", || sent() > 300).await;
    workers.stop().await;

    let before = sent();
    let small = client.start("small", (1, of_small.clone(), held.file())).await.expect("it starts");
    let workers = start().await;
    eventually("the small run begins", || fs::exists(&of_small).is_ok_and(|is| is)).await;
    assert!(sent() == before && before < 3_000, "it waited from {before} to {} calls", sent());
    held.let_go();
    assert_eq!(client.result(&small).await.expect("it returns"), 1);
    assert_eq!(client.result(&wide).await.expect("it returns"), 3_000);
    workers.stop().await;
}
