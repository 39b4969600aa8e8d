//! Limits across runs, in the tables that PostgreSQL has for them.

use futures_util::{StreamExt as _, stream};
use jointlambda::runs::LimitChange;
use jointlambda_trials::limits::{Jobs, keeps_limits, serves_lanes_in_turn};
use serde_json::Value;
use tenants::{Summaries, api::Api};

use crate::{
    hand_off::{counting, sum},
    prelude::*,
    shards::schemas,
    started::get,
};

async fn keeps_the_contract(address: &str) {
    let (workers, client) = (serve::<Jobs>(without_repair(address)).await, client::<Jobs>(address));
    keeps_limits(&client).await;
    serves_lanes_in_turn(&client).await;
    workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_database_keeps_the_contract_and_no_row() {
    let server = Postgres::shared();
    keeps_the_contract(&server.address()).await;
    until(&server, "select not exists (select from jl.limit_permits union all select from jl.limit_waiters)")
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_keep_the_contract() {
    let server = Postgres::shared();
    keeps_the_contract(&schemas(&server, "abc")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_contract_holds_behind_pgbouncer() {
    let server = Postgres::shared();
    let pooler = PgBouncer::before(&server, "pool_mode = transaction\ndefault_pool_size = 3");
    keeps_the_contract(&pooler.address()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_workflow_with_limits_creates_their_tables() {
    let server = Postgres::shared();
    let tables = || server.ask("select count(*) from pg_tables where tablename like 'limit%'");
    register::<Sums>(&server.address()).await;
    let client = client::<Jobs>(&server.address());
    assert!(client.limit("slots", None).await.unwrap().keys.is_empty() && tables() == "0");
    client.change_limit("slots", None, LimitChange::Pause).await.unwrap();
    assert!(client.limit("slots", None).await.unwrap().rules[0].is_paused && tables() == "4");
}

#[jointlambda::workflow_mod]
mod sharing {
    use jointlambda::{Limit, prelude::*};

    const HOME: Cloud = Cloud::server("home");
    const ONE: Limit = Limit::named("one").at_once(1);

    #[workflow]
    pub(super) async fn old() {
        limited().await;
        other().await;
    }

    #[workflow]
    pub(super) async fn new() {
        limited().await;
    }

    #[function(limit = ONE)]
    async fn limited() {}

    #[function]
    async fn other() {}
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reservation_ends_with_the_workers_of_its_version() {
    let server = Postgres::shared();
    let (address, waiters) =
        (server.address(), |count| format!("select count(*) = {count} from jl.limit_waiters"));
    let (old, new) = (client::<sharing::Old>(&address), client::<sharing::New>(&address));
    let old_workers = serve::<sharing::Old>(without_repair(&address)).await;
    old.change_limit("one", None, LimitChange::Pause).await.unwrap();
    for key in ["a", "b", "c"] {
        start(&old, key, ()).await;
    }
    until(&server, &waiters(3)).await;
    old_workers.stop().await;
    // These report, and take no invitation. So they stand for workers in their last moment.
    let old_workers = serve::<sharing::Old>(without_repair(&address).only(["other"])).await;
    let new_workers = serve::<sharing::New>(without_repair(&address)).await;
    let run = start(&new, "last", ()).await;
    until(&server, &waiters(4)).await;
    old.change_limit("one", None, LimitChange::Resume).await.unwrap();
    until(&server, &waiters(3)).await;
    old_workers.stop().await;
    in_time(new.result(&run)).await.unwrap();
    new_workers.stop().await;
}

/// The example: one tenant floods the API, a worker is killed, and the quota is lowered.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenants_share_a_quota_through_a_flood_a_kill_and_a_lower_quota() {
    const FLOOD: u32 = 250;
    const SMALL: u32 = 20;
    /// A worker dies with at most this many permits.
    const AT_ONCE: usize = 4;
    let (server, api) = (Postgres::shared(), Api::default());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, at, metrics) =
        (server.address(), listener.local_addr().unwrap().to_string(), free_address());
    tokio::spawn(axum::serve(listener, api.clone().routes()).into_future());
    let start_worker = |more: &[&str]| {
        Program::spawn(worker_command("tenants-server", &address, more).env("MODEL_API", &at))
    };
    let (mut doomed, _other) = (
        start_worker(&["--lease", "5s"]),
        start_worker(&["--lease", "5s", "--metrics", &metrics.to_string()]),
    );
    let tenants = |line: &str| {
        let (has_succeeded, said) = operate("tenants", &address, &line.split(' ').collect::<Vec<_>>());
        assert!(has_succeeded, "{said}");
        said
    };
    has_tables(&server).await;
    assert!(tenants("limit pause model").contains("paused"));

    let (client, mut runs, mut waiting) = (client::<Summaries>(&address), Vec::new(), 0);
    for (tenant, documents) in [("flood", FLOOD), ("ada", SMALL), ("bob", SMALL)] {
        runs.push((start(&client, tenant, (tenant.to_owned(), documents)).await, documents));
        waiting += documents;
        until(&server, &format!("select count(*) = {waiting} from jl.limit_waiters")).await;
    }
    let mut schema: Value = serde_json::from_str(include_str!("../../../../tools/cli/schema.json")).unwrap();
    schema["$ref"] = "#/$defs/limits".into();
    let listed: Value = serde_json::from_str(&tenants("limit list --json")).unwrap();
    jsonschema::validate(&schema, &listed).unwrap();
    assert_eq!(listed["limits"][0]["keys"][0]["waiting"], waiting);
    assert!(tenants("status ada").contains("waits for the limit model"));
    assert!(tenants("overview").contains(&format!("{waiting} waiting since")));
    let gauge = format!("jointlambda_limit_waiting{{limit=\"model\"}} {waiting}");
    eventually("the gauge", async || get(metrics, "/metrics").contains(&gauge)).await;

    tenants("limit resume model");
    let has_served =
        async |requests| eventually("requests", async || api.quota().served.len() >= requests).await;
    has_served(20).await;
    doomed.kill();
    has_served(80).await;
    for tenant in ["ada", "bob"] {
        let share = api.quota().served[..80].iter().filter(|served| *served == tenant).count();
        assert!(share + AT_ONCE >= SMALL as usize, "{tenant} got {share} of the first 80 requests");
    }

    // The operator lowers the limit before the API does, and so it never refuses.
    assert!(tenants("limit set model --rate 150000/1m").contains("set to 150000 in 1"));
    api.quota().per_minute = 150_000;
    for (run, documents) in runs {
        assert_eq!(in_time(client.result(&run)).await.unwrap().unwrap().len(), documents as usize);
    }
    assert_eq!(api.quota().refused, 0);

    // The API lowers its quota first. Its pauses hold the calls back until the operator follows.
    api.quota().per_minute = 0;
    let late = start(&client, "late", ("ada".to_owned(), SMALL)).await;
    eventually("a pause", async || client.limit("model", None).await.unwrap().keys.pop()?.paused_until).await;
    tenants("limit set model --rate 60000/1m");
    api.quota().per_minute = 60_000;
    assert_eq!(in_time(client.result(&late)).await.unwrap().unwrap().len(), SMALL as usize);
    until(&server, "select not exists (select from jl.limit_permits union all select from jl.limit_waiters)")
        .await;
}

#[jointlambda::workflow_mod]
mod busy {
    use jointlambda::{Limit, prelude::*};

    const HOME: Cloud = Cloud::server("home");
    const FEW: Limit = Limit::named("few").at_once(4);

    #[workflow]
    pub(super) async fn busy() {
        limited().await;
    }

    #[function(limit = FEW)]
    async fn limited() {}
}

/// `$SNAPSHOT_RUNS` makes it a benchmark.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_snapshot_does_not_slow_a_limit_more_and_more() {
    const SAMPLE: u64 = 200;
    let runs = std::env::var("SNAPSHOT_RUNS").map_or(4_000, |runs| runs.parse().unwrap());
    let server = counting();
    let _workers = serve::<busy::Busy>(without_repair(&server.address())).await;
    let client = client::<busy::Busy>(&server.address());

    let pages_for_each = async |numbers: std::ops::Range<u64>| {
        server.ask("select pg_stat_statements_reset()");
        let runs = numbers.clone().map(async |number| run(&client, &number.to_string(), ()).await);
        stream::iter(runs).buffer_unordered(16).count().await;
        sum(&server, "shared_blks_hit + shared_blks_read", "limit_") / (numbers.end - numbers.start)
    };

    let _report = server.spawn("select pg_sleep(86400)");
    until(&server, "select exists (select from pg_stat_activity where wait_event = 'PgSleep')").await;
    let first = pages_for_each(0..SAMPLE).await;
    pages_for_each(SAMPLE..runs - SAMPLE).await;
    let last = pages_for_each(runs - SAMPLE..runs).await;

    println!("pages for each run: {first} at first, and {last} after {runs} runs");
    assert!(last <= 3 * first, "{first}, then {last}");
}
