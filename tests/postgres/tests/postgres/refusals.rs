//! The messages of a worker or client that cannot use its database. They say what to do.

use jointlambda::{RunId, Status};
use jointlambda_runtime::backend::{Arrival, Invoked, NewRow, StoreError};
use jointlambda_runtime::id::{Digest, Incarnation, ObjectKey, ObjectsOf, RowKey};

use crate::prelude::*;

async fn refused(settings: Settings) -> String {
    match Workers::start::<Sums>(settings).await {
        Ok(_) => panic!("they started"),
        Err(error) => error.to_string(),
    }
}

fn row() -> (RowKey, NewRow) {
    (RowKey::run(&RunId::derive("refusals", "one")), NewRow { body: "x".into(), ..NewRow::default() })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_that_may_forget_is_refused() {
    let server = Postgres::shared();
    let why = refused(Settings::database(server.address())).await;
    assert!(why.starts_with("the setting `fsync` of PostgreSQL is off"), "{why}");
    let server = Postgres::start_with(Disk::Waits, &["full_page_writes=off"]);
    let why = refused(Settings::database(server.address())).await;
    assert!(why.starts_with("the setting `full_page_writes` of PostgreSQL is off"), "{why}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_is_unavailable_and_so_is_a_server_that_is_gone() {
    let mut server = Postgres::start_with(Disk::IsQuick, &["max_wal_senders=4", "wal_level=replica"]);
    server.ask(SCHEMA);
    let standby = server.standby();
    let (key, new) = row();
    let written = connected::<Sums>(&standby.address()).backend.table.create(&key, new.clone()).await;
    let Err(StoreError::Unavailable(why)) = &written else { panic!("{written:?}") };
    assert!(why.contains("is a standby"), "{why}");
    let why = refused(settings(&standby.address())).await;
    assert!(why.contains("is a standby"), "{why}");
    server.crash();
    let backend = connected::<Sums>(&server.address()).backend;
    let written = backend.table.create(&key, new).await;
    assert!(matches!(&written, Err(StoreError::Unavailable(_))), "{written:?}");
    let invoked = backend.functions.invoke("next", "x".into()).await;
    assert!(matches!(&invoked, Invoked::Unavailable(_)), "{invoked:?}");
}

/// A primary may stop taking writes while connections are open, as in a switchover.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_turns_read_only_is_unavailable_until_it_turns_back() {
    let server = Postgres::start(Disk::IsQuick);
    server.ask(SCHEMA);
    let read_only = async |value: &str| {
        server.ask(&format!("alter system set default_transaction_read_only = {value}"));
        server.ask("select pg_reload_conf()");
        until(&server, &format!("select current_setting('default_transaction_read_only') = '{value}'")).await;
    };
    let table = connected::<Sums>(&server.address()).backend.table;
    let (key, new) = row();
    assert_eq!(table.get(&key).await, Ok(None));
    read_only("on").await;
    let written = table.create(&key, new.clone()).await;
    let Err(StoreError::Unavailable(why)) = &written else { panic!("{written:?}") };
    assert!(why.contains("read-only transaction"), "{why}");
    read_only("off").await;
    assert_eq!(table.get(&key).await, Ok(None));
    table.create(&key, new).await.expect("it takes writes again");
}

/// The comment in the schema lists a role's permissions. Each that a table needs is revoked in turn.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_role_needs_the_rights_that_the_schema_names_and_no_others() {
    let server = Postgres::shared();
    let address = server.address_for("runner");
    server.ask("create role runner login");
    let why = refused(settings(&address)).await;
    assert!(why.contains("schema.sql"), "{why}");
    server.ask(SCHEMA);
    server.ask(
        "grant usage on schema jl to runner; grant select, insert, update, delete on all tables in schema jl to runner",
    );
    Workers::start::<Sums>(settings(&address)).await.expect("it has all rights").stop().await;
    let backend = connected::<Sums>(&address).backend;
    let run = RunId::derive("refusals", "one");
    let incarnation = Incarnation::of(&run, 1);
    let object = ObjectKey::new(&incarnation, &Digest::of(b"x"));
    let denied = |result: Result<(), StoreError>| match result {
        Err(StoreError::Denied(why)) => why,
        other => panic!("it is not denied: {other:?}"),
    };
    for (table, rights) in [
        ("rows", &["select", "insert", "update", "delete"][..]),
        ("objects", &["select", "insert", "delete"][..]),
        ("events", &["insert"][..]),
        ("functions", &["select", "insert", "update"][..]),
        ("version", &["select"][..]),
    ] {
        for &right in rights {
            server.ask(&format!("revoke {right} on jl.{table} from runner"));
            let (key, new) = row();
            let why = match (table, right) {
                ("rows", "delete") => denied(backend.table.purge(&run, 1).await),
                ("rows", "update") => {
                    denied(backend.table.arrive(&key, Arrival::at(0, 1, 0)).await.map(drop))
                }
                ("rows", _) => denied(backend.table.create(&key, new).await.map(drop)),
                ("objects", "select") => denied(backend.objects.get(&object, 1).await.map(drop)),
                ("objects", "insert") => denied(backend.objects.put(&object, "x".into()).await),
                ("objects", _) => denied(backend.objects.delete_run(&incarnation, ObjectsOf::Run).await),
                ("events", _) => match backend.functions.invoke("next", "x".into()).await {
                    Invoked::Denied(why) => why,
                    other => panic!("without {right} on {table}: {other:?}"),
                },
                _ => refused(settings(&address)).await,
            };
            let is_told = why.contains("permission denied") && why.contains("grant");
            assert!(is_told, "without {right} on {table}: {why}");
            server.ask(&format!("grant {right} on jl.{table} to runner"));
        }
    }
}

/// Workers have no caller to tell. They log what they may not do, and try again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_that_lack_a_right_on_events_go_on_when_they_get_it() {
    // The test reads the server's log.
    let server = Postgres::start(Disk::IsQuick);
    server.ask(SCHEMA);
    server.ask("create role runner login; grant usage on schema jl to runner");
    server.ask("grant select, insert, update, delete on all tables in schema jl to runner");
    let client = client::<Sums>(&server.address());
    for right in ["select", "update", "delete"] {
        server.ask(&format!("revoke {right} on jl.events from runner"));
        let workers = serve::<Sums>(settings(&server.address_for("runner"))).await;
        let refusals = || server.said().matches("permission denied for table events").count();
        let (before, run) = (refusals(), client.start(right, (1, 3)).await.expect("it starts"));
        eventually("the workers to be refused", async || refusals() > before).await;
        // Without `delete` they can take events, but cannot remove them.
        let status = client.status(&run).await.expect("the stores answer");
        assert!(status == Status::Running || right == "delete", "without {right}");
        server.ask(&format!("grant {right} on jl.events to runner"));
        assert_eq!(in_time(client.result(&run)).await.expect("it returns"), 9, "without {right}");
        workers.stop().await;
    }
}

/// Managed databases give out no superuser.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_owner_who_is_no_superuser_can_make_the_roles_and_one_of_them_runs_workflows() {
    // Roles belong to the whole server.
    let server = Postgres::start(Disk::IsQuick);
    server.ask("create role admin login createrole; alter database postgres owner to admin");
    let (schema, ..) = output(program("sums-server").arg("--schema"));
    // After an update it is run again.
    for _ in 0..2 {
        server.ask_as("admin", &schema);
    }
    let address = server.address_for("jl_run");
    let workers = Workers::start::<Sums>(settings(&address)).await.expect("it has all rights");
    let client = client::<Sums>(&address);
    let run = client.start("one", (1, 3)).await.expect("it starts");
    assert_eq!(client.result(&run).await.expect("it returns"), 9);
    workers.stop().await;
}

/// As on a full disk, nothing is written, and what is there can be read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_with_no_room_is_busy() {
    let server =
        Postgres::start_with(Disk::IsQuick, &["max_connections=6", "superuser_reserved_connections=0"]);
    server.ask(SCHEMA);
    let table = connected::<Sums>(&server.address()).backend.table;
    let (key, _) = row();

    // The client opens up to sixteen connections, and the server allows six. Each request must succeed or
    // count as throttled.
    let asked = (0..64).map(|_| table.get(&key));
    let answers = futures_util::future::join_all(asked).await;
    assert!(
        answers.iter().all(|answer| matches!(answer, Ok(None) | Err(StoreError::Throttled))),
        "{answers:?}"
    );
    assert!(answers.iter().any(Result::is_ok), "{answers:?}");
}

#[tokio::test]
async fn functions_that_nobody_serves_are_denied_and_missing_tables_too() {
    let server = Postgres::shared();
    let backend = connected::<Sums>(&server.address()).backend;
    let (key, new) = row();
    let Err(StoreError::Denied(why)) = backend.table.create(&key, new).await else {
        panic!("there is no table")
    };
    assert!(why.contains("start a worker"), "{why}");
    server.ask(SCHEMA);
    let invoked = backend.functions.invoke("next", "x".into()).await;
    let Invoked::Denied(why) = &invoked else { panic!("{invoked:?}") };
    assert!(why.contains("start a worker of this version"), "{why}");
}
