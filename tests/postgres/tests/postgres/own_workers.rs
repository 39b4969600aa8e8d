//! The workers that `--database` gives a command run the calls of that command's run and of its descendants, and no others.

use jointlambda::Status;
use jointlambda_postgres_tests::trips::{
    PLACE,
    trip::{Bill, Trip},
};
use jointlambda_runtime::runtime::OwnRuns;

use crate::prelude::*;

/// Runs the command of `trip` in a place. Returns all that it has printed.
fn command_in(place: &str, address: &str, words: &[&str]) -> String {
    let there = ["--target", "server", "--database", address];
    let (stdout, stderr, _) = output(program("trip").env(PLACE, place).args(words).args(there));
    stdout + &stderr
}

/// Starts the run `mine` on workers of some functions, and stops those when the run's child has called another one.
async fn leave_child_at(server: &Postgres, function: &str, served: &[&str]) {
    let address = server.address();
    let workers = serve::<Trip>(settings(&address).only(served.iter().copied())).await;
    client::<Trip>(&address).start("mine", "eve".to_owned()).await.expect("it starts");

    until(server, &format!("select exists (select from jl.events where function like '%{function}')")).await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_leaves_the_calls_batches_and_timers_of_other_runs_to_the_deployed_workers() {
    let server = Postgres::start(Disk::Waits);
    let address = server.address();
    let trips = client::<Trip>(&address);
    let bills = client::<Bill>(&address);
    register::<Trip>(&address).await;
    let called = trips.start("called", "ada".to_owned()).await.expect("it starts");
    let batched = bills.start("batched", "tea".to_owned()).await.expect("it starts");
    server.ask("update jl.rows set check_at = 1 where check_at is not null");

    let ran = command_in("sandbox", &address, &["run", "--id", "mine", "--input", r#""eve""#]);
    assert!(ran.contains("eve booked in sandbox, billed in sandbox"), "{ran}");
    let failed = command_in("bob", &address, &["run", "--id", "again", "--input", r#""bob""#]);
    assert!(failed.contains("closed"), "{failed}");
    let redriven = command_in("sandbox", &address, &["redrive", "again"]);
    assert!(redriven.contains("bob booked in sandbox, billed in sandbox"), "{redriven}");

    // A command that names the run of a customer with another input begins nothing.
    let refused = command_in("sandbox", &address, &["run", "--id", "called", "--input", r#""eve""#]);
    assert!(refused.contains("another input"), "{refused}");
    assert_eq!(trips.status(&called).await.expect("the stores answer"), Status::Running);
    assert_eq!(server.ask("select count(*) from jl.rows where check_at = 1"), "2", "no sweep has come");

    let workers = serve::<Trip>(settings(&address)).await;
    let trip = in_time(trips.result(&called)).await.expect("it returns");
    assert_eq!(trip.expect("it is booked"), "ada booked in production, billed in production");
    assert_eq!(in_time(bills.result(&batched)).await.expect("it returns"), "tea, billed in production");
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resume_continues_a_child_that_an_earlier_process_has_started() {
    let server = Postgres::start(Disk::Waits);
    let address = server.address();
    leave_child_at(&server, "mail", &["book", "stamp"]).await;

    let resumed = command_in("sandbox", &address, &["resume", "mine"]);
    assert!(resumed.contains("eve booked in production, billed in production"), "{resumed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn such_workers_make_a_call_alone_that_has_joined_a_batch_before() {
    let server = Postgres::shared();
    let address = server.address();
    leave_child_at(&server, "stamp", &["book"]).await;

    // The event of that batch names the child, whichever runs have joined it.
    let batch = server.ask("select id from jl.events where function like '%stamp'");
    let runs = OwnRuns::default();
    let own = client::<Trip>(&address).limited_to(runs.clone());
    let run = own.run_id("mine");
    own.find_own_runs(&run).await.expect("the stores answer");

    let workers = serve::<Trip>(settings(&address).limited_to(runs)).await;
    let trip = in_time(own.result(&run)).await.expect("it returns");
    assert_eq!(trip.expect("it is booked"), "eve booked in production, billed in production");
    assert_eq!(server.ask(&format!("select count(*) from jl.events where id = {batch} and not leased")), "1");
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sweeps_of_such_workers_replace_the_lost_events_of_their_own_runs_only() {
    let server = Postgres::shared();
    let address = server.address();
    let runs = OwnRuns::default();
    let own = client::<Trip>(&address).limited_to(runs.clone());
    let others = client::<Trip>(&address);

    // Both runs lose the events that would end their sleeps.
    let workers = serve::<Trip>(without_repair(&address)).await;
    server.ask(
        "create function lose() returns trigger language plpgsql as 'begin return null; end';
        create trigger lose before insert on jl.events for each row when (new.function like '%-sweeper') execute function lose()",
    );
    let asleep = own.start("asleep", "eve".to_owned()).await.expect("it starts");
    others.start("other", "ada".to_owned()).await.expect("it starts");
    until(&server, "select count(*) = 2 from jl.rows where shard like '%w' and check_at is not null").await;
    workers.stop().await;
    server.ask("drop trigger lose on jl.events");

    let workers = serve::<Trip>(settings(&address).limited_to(runs)).await;
    let trip = in_time(own.result(&asleep)).await.expect("it returns");
    assert_eq!(trip.expect("it is booked"), "eve booked in production, billed in production");
    workers.stop().await;

    let report = others.report(&others.run_id("other")).await.expect("the stores answer");
    assert_eq!((report.status, report.children.len()), (Status::Running, 0));
}
