//! `doctor` names the trouble of a database, and its remedy works.

use std::{fs, os::unix::fs::symlink};

use serde_json::Value;

use crate::{prelude::*, started::health_becomes};

/// What `doctor` finds that is not good: each text with its remedy.
pub(crate) fn findings(program: &str, server: &Postgres) -> Vec<(String, String)> {
    let (_, said) = operate(program, &server.address(), &["doctor", "--json"]);
    let report =
        serde_json::Deserializer::from_str(&said).into_iter::<Value>().next().expect(&said).expect(&said);

    let all = report["findings"].as_array().expect(&said).iter();
    all.filter_map(|one| Some((one["text"].as_str()?.to_owned(), one["todo"].as_str()?.to_owned()))).collect()
}

fn remedy(server: &Postgres, fact: &str) -> Option<String> {
    findings("hazard", server).into_iter().find(|(text, _)| text.contains(fact)).map(|(_, remedy)| remedy)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_only_primary_is_named_and_its_runs_continue_afterwards() {
    let server = Postgres::start(Disk::IsQuick);
    let held = Held::new();
    let listen = free_address();
    let _workers = serve::<Hazard>(settings(&server.address()).listen(listen)).await;
    let client = client::<Hazard>(&server.address());
    let read_only = |value: &str| {
        server.ask(&format!("alter system set default_transaction_read_only = {value}"));
        server.ask("select pg_reload_conf()");
    };

    let run = start(&client, "open", held.input()).await;
    until(&server, &format!("select exists (select {HELD})")).await;
    read_only("on");
    held.let_go();

    health_becomes(listen, "503").await;
    let found = findings("hazard", &server);
    assert!(matches!(&found[..], [(text, _)] if text.contains("read-only")), "{found:?}");

    read_only("off");
    assert_eq!(in_time(client.result(&run)).await.expect("it returns"), 7);
    health_becomes(listen, "200").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_is_named_to_clients_and_operators() {
    let server = Postgres::start(Disk::IsQuick);
    server.ask(SCHEMA);
    let file =
        server.ask("select current_setting('data_directory') || '/' || pg_relation_filepath('jl.events')");
    fs::remove_file(&file).and_then(|()| symlink("/dev/full", &file)).unwrap();

    let listen = free_address();
    let _workers = serve::<Hazard>(settings(&server.address()).listen(listen)).await;
    let client = client::<Hazard>(&server.address());

    let refused = client.start("first", (1, FREE.to_owned())).await.unwrap_err();
    assert!(format!("{refused:?}").contains("disk"), "{refused:?}");
    health_becomes(listen, "503").await;
    let found = findings("hazard", &server);
    assert!(matches!(&found[..], [(text, _)] if text.contains("disk")), "{found:?}");

    // The table gets a new file.
    server.ask("truncate jl.events");
    assert_eq!(run(&client, "first", (1, FREE.to_owned())).await, 1);
    health_becomes(listen, "200").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_a_standby_holds_is_named() {
    let server = Postgres::start(Disk::IsQuick);
    register::<Hazard>(&server.address()).await;
    let standby = server.standby();
    standby.ask("alter system set hot_standby_feedback = on");
    standby.ask("select pg_reload_conf()");

    let _report = standby.spawn("select pg_sleep(86400)");
    until(&standby, "select exists (select from pg_stat_activity where wait_event = 'PgSleep')").await;
    until(&server, "select exists (select from pg_stat_replication where backend_xmin is not null)").await;
    server.ask("do $$ begin for i in 1..11000 loop perform pg_current_xact_id(); commit; end loop; end $$");

    assert!(
        remedy(&server, "the snapshot of the standby")
            .is_some_and(|remedy| remedy.contains("hot_standby_feedback"))
    );
    standby.ask("alter system set hot_standby_feedback = off");
    standby.ask("select pg_reload_conf()");
    eventually("the finding to go", async || remedy(&server, "the snapshot").is_none()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_statements_that_doctor_prints_create_the_missing_indexes() {
    let server = Postgres::shared();
    register::<Hazard>(&server.address()).await;
    server.ask("drop function jl.run_key, jl.run_end cascade");

    let printed = remedy(&server, "lacks the indexes").expect("it is found");
    for statement in printed.split_once('\n').unwrap().1.split(";\n") {
        server.ask(statement);
    }
    assert_eq!(remedy(&server, "lacks the indexes"), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_unchanged_schema_waits_for_no_dump_and_no_writer() {
    let server = Postgres::shared();
    server.ask(SCHEMA);

    let tables =
        server.ask("select string_agg('jl.' || tablename, ', ') from pg_tables where schemaname = 'jl'");
    let _session =
        server.spawn(&format!("lock table {tables} in row exclusive mode; select pg_sleep(86400)"));
    until(&server, &format!("select exists (select {SESSIONS} and wait_event = 'PgSleep')")).await;

    server.ask(&format!("set lock_timeout = '1s'; {SCHEMA}"));
}
