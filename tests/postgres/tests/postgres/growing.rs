//! From one database to two shards, as the guide says.

use std::{
    fs,
    net::SocketAddr,
    time::{Duration, SystemTime},
};

use jointlambda::http::{Scope, Verb};
use jointlambda_runtime::keys::Keys;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::prelude::*;

const GUIDE: &str = include_str!("../../../../docs/run/postgres.md");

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

    let mut settings = block.replace(r#"table = "runs""#, &format!("table = {:?}", old.name()));
    for (host, server) in [("old", old), ("one", one), ("two", two)] {
        settings = settings.replace(&format!("postgres://{host}.example.org/runs"), &server.address());
    }
    settings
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

    let runs = |server: &Postgres| {
        server.ask("select count(*) from jl.rows where inc is not null").parse::<u64>().unwrap()
    };
    assert_eq!((runs(&old), runs(&shards[0]) + runs(&shards[1])), (3, 11));

    // With an entry for the new databases, the old workers know the new keys.
    let back = format!(
        "clouds.HOME.database = {:?}\n[[moved_from]]\nprovider = 'server'\nregion = 'home'\ntable = {:?}\nendpoint = '{} {}'",
        old.address(),
        shards[0].name(),
        shards[0].address(),
        shards[1].address()
    );
    let before = Front::open(&back).await;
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
