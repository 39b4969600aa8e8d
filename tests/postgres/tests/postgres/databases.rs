//! Databases as people have them: other encodings, a schema of one's own, an address in a variable, a late start.

use std::fs;

use jointlambda::{RunError, Status};

use crate::prelude::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_encoding_deletes_objects_and_keeps_any_text() {
    let server = Postgres::shared();
    server.ask("create database latin encoding 'LATIN1' template template0");
    let address = server.address().replace(server.name(), "latin");
    let (workers, client) = (serve::<Odd>(settings(&address)).await, client::<Odd>(&address));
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
    let server = Postgres::shared();
    server.ask("create role app login; create schema \"user\" authorization app");
    server.ask(&output(program("sums-server").args(["--schema", "prod"])).0);
    for (role, schema, x) in [("app", "user", 1), ("jl_run", "prod", 2)] {
        let address = format!("{}?schema={schema}", server.address_for(role));
        let workers = serve::<Sums>(settings(&address)).await;
        assert_eq!(run(&client::<Sums>(&address), "the same key", (x, 3)).await, 2 * x + 7);
        workers.stop().await;
    }
    assert_eq!(server.ask("select to_regnamespace('jl') is null"), "t");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn storage_that_is_durable_without_fsync_can_say_so() {
    let server = Postgres::shared();
    let settings = Settings::database(format!("{}?durable_storage=true", server.address()));
    serve::<Sums>(settings).await.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_with_a_password_works_in_code_and_in_a_variable() {
    let server = Postgres::shared();
    let (address, client) = (server.address_for("postgres:hunter2"), client::<Sums>(&server.address()));
    assert!(!format!("{:?}", settings(&address)).contains("hunter2"));
    let workers = serve::<Sums>(settings(&address)).await;
    assert_eq!(run(&client, "in code", (1, 3)).await, 9);
    workers.stop().await;
    let _worker =
        Program::spawn(program("sums-server").arg("--unsafe-database").env("DATABASE_URL", &address));
    assert_eq!(run(&client, "in a variable", (1, 3)).await, 9);
    let (_, why, code) = output(program("sums-server").args(["--database", &address]));
    assert!(code == Some(2) && why.contains("has a password") && !why.contains("hunter2"), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_waits_for_its_database_but_not_for_ever() {
    let (server, log) = (Postgres::shared(), tempfile::NamedTempFile::new().expect("there is room"));
    let proxy = server.proxy();
    let address = server.address_through(proxy.address);
    proxy.shut();
    let mut command = worker_command("sums-server", &address, &[]);
    let _patient = Program::spawn(command.env("RUST_LOG", "warn").stderr(log.reopen().expect("it is there")));
    assert_eq!(worker("sums-server", &address, &["--wait-for-database", "1s"]).end().code(), Some(1));
    let waits = || fs::read_to_string(&log).expect("it is text").matches("waiting for the database").count();
    eventually("the other program to wait longer", async || waits() > 2).await;
    proxy.open();
    assert_eq!(run(&client::<Sums>(&server.address()), "one", (1, 3)).await, 9);
    // Waiting does not help against a wrong name.
    assert_eq!(worker("sums-server", &server.address_for("nobody"), &[]).end().code(), Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_end_beside_an_old_snapshot_and_doctor_names_it() {
    // The test counts transactions.
    let server = Postgres::start(Disk::IsQuick);
    let address = server.address();
    let workers = serve::<Sums>(settings(&address)).await;
    let doctor = || operate("hazard", &address, &["doctor"]).1;
    let _report = server.spawn("begin isolation level repeatable read; select pg_sleep(600)");
    until(&server, "select exists (select from pg_stat_activity where wait_event = 'PgSleep')").await;
    assert!(!doctor().contains("snapshot"));
    server.ask("do $$ begin for i in 1..10001 loop perform txid_current(); commit; end loop; end $$");
    assert_eq!(run(&client::<Sums>(&address), "one", (1, 3)).await, 9);
    assert!(doctor().contains("transactions old, and slows the queue"));
    workers.stop().await;
}
