//! Databases as people have them: other encodings, a schema of one's own, an address in a variable, a late start.

use std::{process::Command, time::Duration};

use jointlambda::{RunError, Status};
use jointlambda_server::{Settings, Workers};
use jointlambda_postgres_tests::{
    deployment::{client, run, settings},
    postgres::{Disk, Postgres},
    program::Program,
    workflows::{odd::Odd, sums::Sums},
};
use tokio::time::sleep;

use crate::{crashes::SUMS, held::until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_encoding_deletes_objects_and_keeps_any_text() {
    let server = Postgres::start(Disk::IsQuick);
    server.ask("create database latin encoding 'LATIN1' template template0");
    let address = format!("postgres://postgres@127.0.0.1:{}/latin", server.port());
    let (workers, client) =
        (Workers::start::<Odd>(settings(&address)).await.expect("they start"), client::<Odd>(&address));
    let failed =
        client.result(&client.start("\u{1f340}", "panic".to_owned()).await.expect("it starts")).await;
    assert!(matches!(&failed, Err(RunError::Failed(why)) if why.cause.contains('\u{1f340}')), "{failed:?}");
    workers.stop().await;
    // Nobody runs this one, so its input stays an object until it is cancelled.
    let input = (0..2_000_000).map(|_| fastrand::alphanumeric()).collect();
    let large = client.start("large", input).await.expect("it starts");
    assert_eq!(client.cancel(&large).await.expect("it deletes the object"), Status::Cancelled);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schemas_keep_their_runs_apart_and_need_no_permission_on_the_database() {
    let server = Postgres::start(Disk::IsQuick);
    server.ask("create role app login; create schema \"user\" authorization app");
    let printed = Command::new(SUMS).args(["--schema", "prod"]).output().expect("it was built");
    server.ask(&String::from_utf8(printed.stdout).expect("it is text"));
    for (role, schema, x) in [("app", "user", 1), ("jl_run", "prod", 2)] {
        let address = format!("{}?schema={schema}", server.address_for(role));
        let workers = Workers::start::<Sums>(settings(&address)).await.expect("they start");
        assert_eq!(run(&client::<Sums>(&address), "the same key", (x, 3)).await, 2 * x + 7);
        workers.stop().await;
    }
    assert_eq!(server.ask("select to_regnamespace('jl') is null"), "t");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn storage_that_is_durable_without_fsync_can_say_so() {
    let server = Postgres::start(Disk::IsQuick);
    let settings = Settings::database(format!("{}?durable_storage=true", server.address()));
    Workers::start::<Sums>(settings).await.expect("they start").stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_with_a_password_works_in_code_and_in_a_variable() {
    let server = Postgres::start(Disk::IsQuick);
    let (address, client) = (server.address_for("postgres:hunter2"), client::<Sums>(&server.address()));
    assert!(!format!("{:?}", settings(&address)).contains("hunter2"));
    let workers = Workers::start::<Sums>(settings(&address)).await.expect("they start");
    assert_eq!(run(&client, "in code", (1, 3)).await, 9);
    workers.stop().await;
    let _worker = Program::with(SUMS, &["--unsafe-database"], &[("DATABASE_URL", &address)]);
    assert_eq!(run(&client, "in a variable", (1, 3)).await, 9);
    let refused = Command::new(SUMS).args(["--database", &address]).output().expect("it was built");
    let why = String::from_utf8_lossy(&refused.stderr);
    assert!(
        refused.status.code() == Some(2) && why.contains("has a password") && !why.contains("hunter2"),
        "{why}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_waits_for_its_database_but_not_for_ever() {
    let mut server = Postgres::start(Disk::IsQuick);
    server.crash();
    let mut patient = Program::start(SUMS, &server.address(), &[]);
    assert_eq!(Program::start(SUMS, &server.address(), &["--wait-for-database", "1s"]).end().code(), Some(1));
    sleep(Duration::from_secs(1)).await;
    assert!(patient.runs());
    server.begin();
    until(&server, "select to_regclass('jl.version') is not null").await;
    assert_eq!(run(&client::<Sums>(&server.address()), "one", (1, 3)).await, 9);
    // Waiting does not help against a wrong name.
    assert_eq!(Program::start(SUMS, &server.address_for("nobody"), &[]).end().code(), Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_end_beside_an_old_snapshot_and_doctor_names_it() {
    let server = Postgres::start(Disk::IsQuick);
    let address = server.address();
    let workers = Workers::start::<Sums>(settings(&address)).await.expect("they start");
    let doctor = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_hazard-command"));
        let said = command.args(["doctor", "--target", "server", "--database", &address]).output();
        String::from_utf8(said.expect("it was built").stdout).expect("it is text")
    };
    let mut report = server.spawn("begin isolation level repeatable read; select pg_sleep(600)");
    until(&server, "select exists (select from pg_stat_activity where wait_event = 'PgSleep')").await;
    assert!(!doctor().contains("snapshot"));
    server.ask("do $$ begin for i in 1..10001 loop perform txid_current(); commit; end loop; end $$");
    assert_eq!(run(&client::<Sums>(&address), "one", (1, 3)).await, 9);
    assert!(doctor().contains("transactions old, and slows the queue"));
    server.ask("select pg_terminate_backend(pid) from pg_stat_activity where wait_event = 'PgSleep'");
    report.wait().expect("it was started here");
    workers.stop().await;
}
