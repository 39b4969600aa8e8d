//! From one database to two shards, as the guide says.

use std::{
    fs,
    net::SocketAddr,
    time::{Duration, SystemTime},
};

use futures_util::future::join_all;
use jointlambda::http::{Scope, Verb};
use jointlambda_runtime::{Repair, RepairMode, keys::Keys};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::prelude::*;

const GUIDE: &str = include_str!("../../../../docs/run/move.md");

/// Workers of `till` with their HTTP front.
struct Front {
    address: SocketAddr,
    _workers: Program,
    _folder: TempDir,
}

impl Front {
    async fn open(settings: &str) -> Self {
        let address = free_address();
        let mut command = program("till-server");
        command.args(["--unsafe-database", "--listen", &address.to_string()]);
        let folder = folder_with(settings);
        let workers = Program::spawn(command.current_dir(&folder).env("JOINTLAMBDA_KEYS", secret()));

        let health = format!("http://{address}/health");
        eventually("it to serve", async || reqwest::get(&health).await?.error_for_status()).await;
        Front { address, _workers: workers, _folder: folder }
    }

    async fn request(&self, method: reqwest::Method, path: &str, body: Option<Value>) -> (u16, Value) {
        let scope = Scope::new(
            &["till"],
            &Verb::ALL.map(|(verb, _)| verb),
            SystemTime::now() + Duration::from_hours(1),
        );
        let token = scope.sign(&secret().parse().unwrap()).unwrap();

        let request =
            reqwest::Client::new().request(method, format!("http://{}/v1/till/{path}", self.address));
        let request = request.bearer_auth(token).header("content-type", "application/json");
        let response =
            request.body(body.map(|body| body.to_string()).unwrap_or_default()).send().await.unwrap();
        (response.status().as_u16(), serde_json::from_str(&response.text().await.unwrap()).unwrap())
    }

    async fn put(&self, path: &str, body: impl Into<Value>) -> Value {
        let (status, response) = self.request(reqwest::Method::PUT, path, Some(body.into())).await;
        assert_eq!(status, 200, "{path}: {response}");
        response
    }

    async fn result(&self, of: &str) -> Value {
        let ended =
            async || match self.request(reqwest::Method::GET, &format!("{of}/result?wait=1s"), None).await {
                (200, response) => Ok(response["result"].clone()),
                other => Err(format!("{other:?}")),
            };
        eventually("the run to end", ended).await
    }
}

fn folder_with(settings: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("jointlambda.toml"), settings).unwrap();
    folder
}

fn secret() -> String {
    Keys::secret_from(b"growing")
}

/// The settings of the guide, with these databases.
fn settings_of_guide(old: &Postgres, [one, two]: &[Postgres; 2]) -> String {
    let section = GUIDE.split_once("## Grow to more databases").unwrap().1;
    let block = section.split_once("```toml").unwrap().1.split_once("```").unwrap().0;
    let block = block.replace("clouds.SERVER", "clouds.HOME");

    let mut settings = block.replace(r#"table = "runs""#, &format!("table = {:?}", old.name()));
    for (host, server) in [("old", old), ("one", one), ("two", two)] {
        settings = settings.replace(&format!("postgres://{host}.example.org/runs"), &server.address());
    }
    settings
}

fn old_settings_with_entry(old: &Postgres, [one, two]: &[Postgres; 2]) -> String {
    format!(
        "clouds.HOME.database = {:?}\n[[moved_from]]\nprovider = 'server'\nregion = 'home'\ntable = {:?}\nendpoint = '{} {}'",
        old.address(),
        one.name(),
        one.address(),
        two.address()
    )
}

fn runs_in(server: &Postgres) -> u64 {
    server.ask("select count(*) from jl.rows where inc is not null").parse().unwrap()
}

async fn grows(old: Postgres, shards: [Postgres; 2]) {
    let held = Held::new();
    let payments = held.beside("payments");
    let to_series = |id: &str| format!("series/ada/messages/amounts/{id}?input=%22{payments}%22");

    let before = Front::open(&format!("clouds.HOME.database = {:?}", old.address())).await;
    for key in ["ended", "open"] {
        before.put(&format!("runs/{key}"), &*payments).await;
        before.put(&format!("runs/{key}/messages/amounts/1"), 5).await;
    }
    before.put("runs/ended/messages/amounts/2", 0).await;
    before.put(&to_series("1"), 10).await;
    assert_eq!(before.result("runs/ended").await, 5);

    let settings = settings_of_guide(&old, &shards);
    let after = Front::open(&settings).await;

    // Used keys start nothing, and lead to their runs.
    after.put("runs/ended", &*payments).await;
    after.put("runs/open", &*payments).await;
    assert_eq!(after.request(reqwest::Method::PUT, "runs/open", Some(json!("/other"))).await.0, 409);
    assert_eq!(after.result("runs/ended").await, 5);

    after.put("runs/open/messages/amounts/2", 7).await;
    after.put("runs/open/messages/amounts/3", 0).await;
    assert_eq!(after.result("runs/open").await, 12);

    // The series ends its run in the old database, and continues in a shard. A repeated message counts in neither.
    for (id, amount) in [("1", 10), ("2", 20), ("3", 0)] {
        after.put(&to_series(id), amount).await;
    }
    assert_eq!(after.result("series/ada").await, 30);

    for (id, amount) in [("2", 20), ("4", 400), ("2", 20), ("5", 0)] {
        after.put(&to_series(id), amount).await;
    }
    assert_eq!(after.result("series/ada").await, 400);

    for number in 0..10 {
        after.put(&format!("runs/new-{number}"), &*payments).await;
        after.put(&format!("runs/new-{number}/messages/amounts/1"), 0).await;
        assert_eq!(after.result(&format!("runs/new-{number}")).await, 0);
    }

    assert_eq!((runs_in(&old), runs_in(&shards[0]) + runs_in(&shards[1])), (3, 11));

    let client = crate::secrets::service::<Till>(&settings, &secret());
    let repair = Repair::because("a test");
    let fork = client.fork(&client.run_id("new-0"), "pay", "ended", &repair, RepairMode::Apply).await;
    assert!(fork.is_err_and(|error| error.to_string().contains("names another run")));

    // With an entry for the new databases, the old workers know the new keys.
    let before = Front::open(&old_settings_with_entry(&old, &shards)).await;
    before.put("runs/new-0", &*payments).await;
    assert_eq!(before.result("runs/new-0").await, 0);
    assert_eq!(calls(&payments), 14);

    let forgetful = settings.split_once("[[moved_from]]").unwrap().0;
    let refused =
        jointlambda::client::<Till>(forgetful).unwrap().start("ended", payments.clone()).await.unwrap_err();
    assert!(format!("{refused:?}").contains("[[moved_from]]"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_with_the_name_of_the_old_database_know_its_keys_and_series() {
    let server = || Postgres::start(Disk::IsQuick);
    grows(server(), [server(), server()]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_with_other_names_know_the_old_keys_and_series() {
    grows(Postgres::shared(), [Postgres::shared(), Postgres::shared()]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_or_a_series_that_both_sides_start_at_once_gets_one_run() {
    const KEYS: u64 = 30;
    let old = Postgres::shared();
    let shards = [Postgres::shared(), Postgres::shared()];
    let held = Held::new();
    let payments = held.beside("payments");

    register::<Till>(&old.address()).await;
    let sides = [settings_of_guide(&old, &shards), old_settings_with_entry(&old, &shards)];
    let _workers = join_all(sides.iter().map(|toml| serve::<Till>(of_tests(Settings::toml(toml))))).await;
    let clients = sides.map(|settings| jointlambda::client::<Till>(&settings).unwrap());

    let start = async |side: usize, key: String| {
        eventually("the start", async || clients[side].start(&key, payments.clone()).await).await;

        let series = clients[side].series(key).or_start(payments.clone());
        eventually("the message", async || series.send(&AMOUNTS, &side.to_string(), 1).await).await
    };
    let race = async |number: u64| {
        let (one, other) = tokio::join!(start(0, number.to_string()), start(1, number.to_string()));
        assert_eq!(one, other);
    };
    join_all((0..KEYS).map(race)).await;

    assert_eq!(runs_in(&old) + runs_in(&shards[0]) + runs_in(&shards[1]), 2 * KEYS);
    eventually("each run to pay", async || calls(&payments) == 2 * KEYS).await;

    // A fence without a run is what a crashed start leaves.
    let table = connected::<Till>(&old.address()).backend.table;
    table.ask_time().await.unwrap();
    assert!(table.fence_key(&clients[1].run_id("crashed"), table.now()).await.unwrap());
    start(1, "crashed".to_owned()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_to_a_run_of_the_old_database_needs_no_sweep() {
    let old = Postgres::shared();
    let shards = [Postgres::shared(), Postgres::shared()];
    let held = Held::new();

    let _old_workers = serve::<Till>(without_repair(&old.address())).await;
    let run = start(&client::<Till>(&old.address()), "open", held.beside("payments")).await;
    eventually("the payment", async || calls(&held.beside("payments")) == 1).await;
    is_drained(&old).await;

    let settings = settings_of_guide(&old, &shards);
    let _new_workers = serve::<Till>(of_tests(Settings::toml(&settings))).await;
    let client = jointlambda::client::<Till>(&settings).unwrap();
    client.send("open", &AMOUNTS, "end", 0).await.unwrap();
    assert_eq!(in_time(client.result(&run)).await.unwrap(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_keys_start_once_the_old_database_is_read_only() {
    let old = Postgres::start(Disk::IsQuick);
    let shards = [Postgres::shared(), Postgres::shared()];
    let held = Held::new();

    register::<Till>(&old.address()).await;
    let after = Front::open(&settings_of_guide(&old, &shards)).await;
    drop(Front::open(&old_settings_with_entry(&old, &shards)).await);
    old.ask("alter system set default_transaction_read_only = on");
    old.ask("select pg_reload_conf()");
    until(&old, "select current_setting('transaction_read_only')::bool").await;

    after.put("runs/new", &*held.beside("payments")).await;
    after.put("runs/new/messages/amounts/1", 0).await;
    assert_eq!(after.result("runs/new").await, 0);
}

#[test]
fn an_entry_whose_variable_holds_the_current_database_is_refused() {
    let settings = "clouds.HOME.database = \"$RUNS\"\n\
        [[moved_from]]\nprovider = \"server\"\nregion = \"home\"\ntable = \"runs\"\nendpoint = \"$RUNS\"";
    let server = Postgres::shared();
    let folder = folder_with(settings);

    let mut command = program("till");
    command.args(["list", "--target", "server"]).current_dir(&folder).env("RUNS", server.address());
    let (_, said, code) = output(&mut command);
    assert!(code != Some(0) && said.contains("the old keys would be forgotten"), "{said}");
}

#[jointlambda::workflow_mod]
mod limited {
    use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

    use jointlambda::{Limit, prelude::*};

    const HOME: Cloud = Cloud::server("home");
    const BANK: Limit = Limit::named("bank").at_once(1);

    /// Returns how many other calls were running.
    #[workflow]
    pub(super) async fn payment() -> u32 {
        pay().await
    }

    #[function(limit = BANK)]
    async fn pay() -> u32 {
        static RUNNING: AtomicU32 = AtomicU32::new(0);

        let others = RUNNING.fetch_add(1, SeqCst);
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        RUNNING.fetch_sub(1, SeqCst);
        others
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_limit_keeps_its_pause_and_counts_the_calls_of_both_sides() {
    use jointlambda::runs::LimitChange;
    use limited::Payment;

    let old = Postgres::shared();
    let shards = [Postgres::shared(), Postgres::shared()];
    let old_workers = serve::<Payment>(settings(&old.address())).await;
    let before = client::<Payment>(&old.address());
    before.change_limit("bank", None, LimitChange::Pause).await.unwrap();

    let toml = settings_of_guide(&old, &shards);
    let _new_workers = serve::<Payment>(of_tests(Settings::toml(&toml))).await;
    let after = jointlambda::client::<Payment>(&toml).unwrap();

    let mut runs = Vec::new();
    for number in 0..6 {
        runs.push((&before, start(&before, &format!("old {number}"), ()).await));
        runs.push((&after, start(&after, &format!("new {number}"), ()).await));
    }
    for client in [&before, &after] {
        let waiting = async || client.limit("bank", None).await.unwrap().keys.first().map(|key| key.waiting);
        eventually("all calls to wait", async || waiting().await == Some(6)).await;
    }

    after.change_limit("bank", None, LimitChange::Resume).await.unwrap();
    for (client, run) in runs {
        assert_eq!(in_time(client.result(&run)).await.unwrap(), 0);
    }
    until(&old, "select not exists (select from jl.limit_waiters union all select from jl.limit_permits)")
        .await;

    // The limit does not need an old database that runs nothing any more.
    old_workers.stop().await;
    old.ask(&format!("alter database {} set default_transaction_read_only = on", old.name()));
    old.ask("select pg_terminate_backend(pid) from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid()");
    assert_eq!(run(&after, "last", ()).await, 0);
}
