//! Processes wake each other. Two URLs with different parameters stand for two processes, because they share nothing.

use std::time::Duration;

use futures_util::future::join_all;
use jointlambda::{Workflow as _, runs::LimitChange};
use jointlambda_runtime::id::RowKey;
use jointlambda_trials::live::{COMMANDS, Command, Tally};
use sqlx::postgres::PgListener;
use tokio::time::timeout;

use crate::{
    hand_off::{counting, sum},
    prelude::*,
    shards::{schemas, shard_of},
};

/// The sessions that ring or listen.
const BELLS: &str = "query ~ 'pg_notify' and application_name <> 'test'";

/// Hears all rings of the schema `jl`.
struct Observer(PgListener);

impl Observer {
    async fn new(server: &Postgres) -> Self {
        let mut listener = PgListener::connect(&server.address()).await.unwrap();
        listener.listen("jointlambda_jl").await.unwrap();
        Observer(listener)
    }

    /// Waits until there has been a word with each of these beginnings and parts.
    async fn hears(&mut self, wanted: &[(char, &str)]) {
        let mut wanted = wanted.to_vec();
        while !wanted.is_empty() {
            let ring = in_time(self.0.recv()).await.unwrap();
            for word in ring.payload().split(' ') {
                wanted.retain(|(kind, part)| !(word.starts_with(*kind) && word.contains(part)));
            }
        }
    }
}

fn as_process(address: &str, name: &str) -> String {
    let named =
        |url: &str| format!("{url}{}application_name={name}", if url.contains('?') { '&' } else { '?' });
    address.split(' ').map(named).collect::<Vec<_>>().join(" ")
}

/// Makes runs until each shard has rung the end of one. Nothing else ends a subscription in a process without workers.
async fn until_ends_are_rung(address: &str, prefix: &str) {
    let client = client::<Count>(address);
    let table = connected::<Count>(address).backend.table;
    let shards = address.split(' ').count() as u8;

    for shard in 0..shards {
        let keys = (0..).map(|number| format!("{prefix}, rung {number}"));
        let mut keys = keys.filter(|key| shard_of(&client.run_id(key), shards) == shard);

        let is_rung = async || {
            let key = keys.next().unwrap();
            let ended = table.subscribe(&RowKey::run(&client.run_id(&key))).unwrap();

            start(&client, &key, 2).await;
            timeout(Duration::from_secs(1), ended).await.is_ok()
        };
        eventually("a ring", is_rung).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_ends_replies_and_chunks_are_rung() {
    let server = Postgres::shared();
    let mut observer = Observer::new(&server).await;
    let workers = serve::<Tally>(without_repair(&as_process(&server.address(), "worker"))).await;
    let client = client::<Tally>(&server.address());

    let run = start(&client, "one", 0).await;
    in_time(client.ask("one", &COMMANDS, "a", Command::Say(3)).into_future()).await.unwrap();
    client.send("one", &COMMANDS, "b", Command::End).await.unwrap();

    observer.hears(&[('q', "tally"), ('r', "/p0"), ('r', "/s0"), ('e', &run.to_string())]).await;
    workers.stop().await;
}

#[jointlambda::workflow_mod]
mod queueing {
    use jointlambda::{Limit, prelude::*};

    const HOME: Cloud = Cloud::server("home");
    const ONE: Limit = Limit::named("one").at_once(1);

    #[workflow]
    pub(super) async fn queueing(file: String) {
        hold(file).await;
    }

    #[function(limit = ONE, timeout = "15m")]
    async fn hold(file: String) {
        while !std::fs::exists(&file).unwrap() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_permit_that_a_full_worker_returns_is_rung() {
    let server = Postgres::shared();
    let held = Held::new();
    let address = server.address();
    let workers = serve::<queueing::Queueing>(without_repair(&address).concurrency(1)).await;
    let client = client::<queueing::Queueing>(&address);

    client.change_limit("one", None, LimitChange::Pause).await.unwrap();
    let runs = join_all(["a", "b"].map(|key| start(&client, key, held.file()))).await;
    until(&server, "select count(*) = 2 from jl.limit_waiters").await;
    client.change_limit("one", None, LimitChange::Resume).await.unwrap();
    until(&server, &format!("select exists (select {HELD})")).await;

    let mut observer = Observer::new(&server).await;
    held.let_go();
    observer.hears(&[('q', "sweeper")]).await;

    for run in &runs {
        in_time(client.result(run)).await.unwrap();
    }
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_hears_each_shard_again_after_its_connections_are_cut() {
    let server = Postgres::shared();
    let shards = schemas(&server, "ab");
    let workers = serve::<Count>(without_repair(&as_process(&shards, "worker"))).await;
    let client = client::<Count>(&shards);

    for round in ["before", "after"] {
        let runs = (0..20).map(async |number| run(&client, &format!("{round} {number}"), 3).await);
        assert_eq!(join_all(runs).await, [3; 20]);

        until(&server, &format!("select count(*) = 4 {SESSIONS} and {BELLS}")).await;
        until_ends_are_rung(&shards, round).await;
        server.ask(&format!("select pg_terminate_backend(pid) {SESSIONS} and {BELLS}"));
    }
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rings_pass_a_pooler_and_nobody_listens_behind_it() {
    let server = counting();
    let pooler = PgBouncer::before(&server, "pool_mode = transaction");
    let workers = serve::<Count>(without_repair(&pooler.address())).await;

    assert_eq!(run(&client::<Count>(&as_process(&pooler.address(), "client")), "pooled", 3).await, 3);
    assert_eq!(sum(&server, "calls", "^listen"), 0);

    until_ends_are_rung(&server.address(), "direct").await;
    workers.stop().await;
}

/// Settings whose cloud is behind a pooler, and listens at another URL.
fn listening_at(pooled: &str, direct: &str) -> String {
    let cloud = Count::definition().clouds[0].name;
    format!("[clouds.{cloud}]\ndatabase = '{pooled}'\nlisten_database = '{direct}'\n")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn behind_a_pooler_a_direct_url_carries_only_the_rings() {
    let server = Postgres::shared();
    let pooler = PgBouncer::before(&server, "pool_mode = transaction");
    let workers = serve::<Count>(without_repair(&pooler.address())).await;

    let settings = listening_at(&pooler.address(), &as_process(&server.address(), "direct"));
    let client = jointlambda::client::<Count>(&settings).unwrap();
    assert_eq!(run(&client, "pooled", 3).await, 3);

    let direct = format!("{SESSIONS} and application_name = 'direct'");
    until(&server, &format!("select count(*) = 1 and bool_and({BELLS}) {direct}")).await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_cannot_reach_the_direct_url_still_rings() {
    let server = Postgres::shared();
    let pooler = PgBouncer::before(&server, "pool_mode = transaction");
    let mut observer = Observer::new(&server).await;
    let workers = serve::<Count>(without_repair(&(pooler.address() + "?notify=false"))).await;

    let settings = listening_at(&pooler.address(), &format!("{}_missing", server.address()));
    let client = jointlambda::client::<Count>(&settings).unwrap();
    assert_eq!(run(&client, "unheard", 3).await, 3);

    observer.hears(&[('q', "count")]).await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_says_why_nobody_listens() {
    let server = Postgres::shared();
    let other = Postgres::shared();
    let pooler = PgBouncer::before(&server, "pool_mode = transaction");
    server.ask(SCHEMA);

    let variable = format!("JOINTLAMBDA_LISTEN_DATABASE_{}", Hazard::definition().clouds[0].name);
    let doctor = |database: &str, direct: &str| {
        let mut command = program("hazard");
        output(
            command
                .args(["doctor", "--json", "--target", "server", "--database", database])
                .env(&variable, direct),
        )
        .0
    };

    for (direct, fact) in [
        (String::new(), "behind a pooler"),
        (pooler.address(), "leads to a pooler"),
        (other.address(), "another database"),
        (format!("{}_missing", server.address()), "cannot be used"),
    ] {
        let said = doctor(&pooler.address(), &direct);
        assert!(said.contains(fact), "{said}");
    }
    for said in [doctor(&pooler.address(), &server.address()), doctor(&server.address(), "")] {
        assert!(said.contains("findings") && !said.contains("wait for polls"), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_rings_waiting_clients_share_a_poll() {
    const RUNS: u64 = 100;

    let server = counting();
    let held = Held::new();
    let address = server.address() + "?notify=false";
    let workers = serve::<Hazard>(without_repair(&as_process(&address, "worker"))).await;
    let client = client::<Hazard>(&address);

    let results = join_all((0..RUNS).map(async |x| run(&client, &x.to_string(), (x, held.file())).await));
    let polls = async {
        until(&server, &format!("select count(*) = {RUNS} from jl.rows where inc is not null")).await;
        assert_eq!(sum(&server, "calls", "pg_notify|^listen"), 0);

        eventually("one poll for all", async || {
            server.ask("select pg_stat_statements_reset()");
            workers_send(&server, 3, "is_body").await;
            sum(&server, "calls", "is_body") + sum(&server, "rows", "^select key, inc") < RUNS / 2
        })
        .await;
        held.let_go();
    };

    assert!(tokio::join!(results, polls).0.into_iter().eq(0..RUNS));
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn false_rings_and_a_frozen_listener_harm_no_run() {
    let server = Postgres::shared();
    let listens = format!("select exists (select {SESSIONS} and application_name = 'worker' and {BELLS})");
    let frozen = worker("sums-server", &of_workers(&server), &[]);
    until(&server, &listens).await;
    frozen.stop();

    let workers = serve::<Count>(without_repair(&as_process(&server.address(), "other"))).await;
    let client = client::<Count>(&server.address());
    let runs = join_all((0..20).map(async |number| run(&client, &number.to_string(), 3).await));
    let noise = async {
        server.ask(
            "select pg_notify('jointlambda_jl', word) from jl.functions,
            unnest(array['q' || name, 'e', '', ' é  r', 'e:' || repeat('x', 7000)]) word",
        )
    };
    assert_eq!(tokio::join!(runs, noise).0, [3; 20]);

    // Otherwise the server would keep each notification for it.
    until(&server, &listens.replace("select exists", "select not exists")).await;
    frozen.go_on();
    until(&server, &listens).await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_may_have_one_connection_uses_it_for_statements() {
    let server = Postgres::start(Disk::IsQuick);
    let workers = serve::<Count>(without_repair(&server.address())).await;
    server.ask("create role single login connection limit 1 in role pg_read_all_data, pg_write_all_data");

    let client = client::<Count>(&(server.address_for("single") + "?connection_limit=1"));
    for key in ["a", "b", "c"] {
        assert_eq!(run(&client, key, 3).await, 3);
    }
    workers.stop().await;
}
