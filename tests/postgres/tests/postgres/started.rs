//! How workers are started: with some functions alone, with limits, and with an address where they say whether they are well.

use std::{
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpStream},
};

use jointlambda::Status;
use jointlambda_server::Ended;

use crate::prelude::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_take_events_of_the_functions_that_they_were_told_alone() {
    let server = Postgres::shared();
    let client = client::<Sums>(&server.address());
    let only = |functions: &[&str]| {
        Workers::start::<Sums>(settings(&server.address()).only(functions.iter().copied()))
    };
    let first = only(&["next"]).await.expect("they start");
    let stays_queued = async |function: &str| {
        let queued =
            format!("select exists (select from jl.events where function like '%{function}' and not leased)");
        until(&server, &queued).await;
        workers_send(&server, 3, POLL).await;
        assert_eq!(server.ask(&queued), "t", "{function}");
    };
    let run = client.start("one", (1, 3)).await.expect("it starts");
    stays_queued("square").await;
    let others = only(&["square", "total"]).await.expect("they start");
    assert_eq!(client.result(&run).await.expect("it returns"), 9);
    first.stop().await;
    let run = client.start("two", (2, 3)).await.expect("it starts");
    stays_queued("next").await;
    let first = only(&["next"]).await.expect("they start");
    assert_eq!(client.result(&run).await.expect("it returns"), 11);
    first.stop().await;
    others.stop().await;
    let Err(error) = only(&["cube"]).await else { panic!("there is no such function") };
    assert!(error.to_string().contains("name some of `next`, `square`, `total`"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_take_no_more_events_than_their_limits_allow() {
    let server = Postgres::shared();
    let (address, client) = (server.address(), client::<Sizes>(&server.address()));
    for (limit, settings) in
        [("number", settings(&address).concurrency(2)), ("memory", settings(&address).memory_mb(40))]
    {
        let held = Held::new();
        let workers = serve::<Sizes>(settings).await;
        let mut runs = Vec::new();
        for x in 0..5 {
            runs.push((x, client.start(&format!("{limit} {x}"), (x, held.file())).await.expect("it starts")));
        }
        until(&server, &format!("select count(*) >= 2 {HELD}")).await;
        workers_send(&server, 2, POLL).await;
        // An event that finds no room is leased for a moment.
        until(&server, &format!("select count(*) = 2 {HELD}")).await;
        held.let_go();
        for (x, run) in runs {
            assert_eq!(in_time(client.result(&run)).await.expect("it returns"), x, "{limit}");
        }
        workers.stop().await;
        // A late event must not count for the next workers.
        server.ask("delete from jl.events");
    }
}

/// Each small call starts before the one before it ends. So the large one gets its memory only if the workers
/// leave a small one waiting.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_functions_do_not_starve_a_large_one() {
    let server = Postgres::shared();
    let client = client::<Sizes>(&server.address());
    let workers = serve::<Sizes>(settings(&server.address()).memory_mb(32)).await;
    let mut small = vec![Held::new()];
    client.start("small 0", (0, small[0].file())).await.expect("it starts");
    until(&server, &format!("select exists (select {HELD})")).await;
    let large = client.start("large", (7, String::new())).await.expect("it starts");
    eventually("the large function to get its memory", async || {
        let turn = small.len();
        small.push(Held::new());
        client.start(&format!("small {turn}"), (0, small[turn].file())).await.expect("it starts");
        workers_send(&server, 2, POLL).await;
        let has_returned = client.status(&large).await.expect("the stores answer") == Status::Returned;
        small[turn - 1].let_go();
        has_returned
    })
    .await;
    small.iter().for_each(Held::let_go);
    workers.stop().await;
}

/// The whole response to a `GET`.
pub(crate) fn get(address: SocketAddr, path: &str) -> String {
    request(address, "GET", path)
}

/// The whole response to a request without a body.
pub(crate) fn request(address: SocketAddr, method: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("they listen");
    write!(stream, "{method} {path} HTTP/1.1\r\nhost: here\r\nconnection: close\r\n\r\n").expect("they read");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("they answer");
    answer
}

/// Waits until `GET /health` has this status.
pub(crate) async fn health_becomes(address: SocketAddr, status: &str) {
    eventually(status, async || get(address, "/health").split(' ').nth(1) == Some(status)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_are_well_while_the_database_answers() {
    let (server, address) = (Postgres::shared(), free_address());
    let proxy = server.proxy();
    let workers = serve::<Sums>(settings(&server.address_through(proxy.address)).listen(address)).await;
    health_becomes(address, "200").await;
    proxy.shut();
    health_becomes(address, "503").await;
    assert!(get(address, "/metrics").ends_with("# EOF\n"));
    proxy.open();
    health_becomes(address, "200").await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_is_not_kept_for_an_event_that_other_workers_have_taken() {
    let (server, held) = (Postgres::shared(), Held::new());
    let client = client::<Sizes>(&server.address());
    let workers = serve::<Sizes>(settings(&server.address()).memory_mb(32)).await;
    client.start("small", (0, held.file())).await.expect("it starts");
    until(&server, &format!("select exists (select {HELD})")).await;
    client.start("large", (7, String::new())).await.expect("it starts");
    // So many polls take over a second. After that time, the workers look for an event that waits for memory.
    workers_send(&server, 20, POLL).await;
    server.ask("update jl.events set leased = true, visible_at = now() + interval '1 day' where function like '%large'");
    client.start("another small", (0, held.file())).await.expect("it starts");
    until(&server, &format!("select count(*) >= 2 {HELD}")).await;
    held.let_go();
    workers.stop().await;
}

#[test]
fn workers_end_with_the_runtime_of_their_functions() {
    let server = Postgres::shared();
    let runtime = || tokio::runtime::Runtime::new().expect("threads can be started");
    let workers = runtime().block_on(serve::<Sums>(settings(&server.address())));
    assert_eq!(runtime().block_on(in_time(workers.ended())), Ended::Stopped);
}
