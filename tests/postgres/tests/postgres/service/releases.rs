//! The example `shop` through releases that move its waiting orders.

use std::{
    env, fs,
    io::Write as _,
    ops::Range,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use futures_util::{StreamExt as _, stream};
use jointlambda::{Client, Options, prelude::Ticket};
use serde_json::{Value, json};
use shop::Order;
use tempfile::TempDir;

use super::{Service, shop as command};
use crate::prelude::*;

struct Shop {
    server: Postgres,
    outbox: TempDir,
    orders: Client<Order>,
}

impl Shop {
    fn new() -> Self {
        let server = Postgres::shared();
        // Workers drop events that are not signed with their keys, and only a sweep would continue the runs.
        let options = Options::default().keys(signing_keys());
        let orders = Client::new(vec![connected::<Order>(&server.address()).backend], options);
        Shop { orders, server, outbox: tempfile::tempdir().expect("there is room") }
    }

    async fn release(&self, name: &str) -> Service {
        assert!(command(name).args(["lock", "--check"]).output().expect("it was built").status.success());
        Service::start(name, &self.server, self.outbox.path()).await
    }

    fn upgrade(&self, release: &str, flag: &str) -> Command {
        let mut command = command(release);
        command
            .args(["upgrade", "order", flag, "--json", "--target", "server"])
            .args(["--database", &self.server.address()]);
        command
    }

    /// How many runs have moved, or could.
    fn moved(&self, release: &str, flag: &str) -> usize {
        let output = self.upgrade(release, flag).output().expect("it was built");
        assert!(output.status.success(), "{output:?}");
        let document: Value = serde_json::from_slice(&output.stdout).expect("it is JSON");
        document["runs"]
            .as_array()
            .expect("it has runs")
            .iter()
            .filter(|run| run["outcome"] == "moved")
            .count()
    }

    /// Whether the binary tells `build --prune` that a run needs an earlier deployment.
    /// Writes a settings file that names the database, and returns its path.
    fn settings(&self) -> PathBuf {
        let settings = self.outbox.path().join("settings");
        fs::write(&settings, format!("clouds.HOME.database = {:?}", self.server.address()))
            .expect("there is room");
        settings
    }

    fn blocks_a_prune(&self, release: &str) -> bool {
        let home = json!({ "provider": "server", "region": "home", "table": self.server.name(), "endpoint": self.server.address() });
        let versions = json!([{ "place": { "name": "server/old", "home": home }, "search": "OpenRuns" }]);
        let output = command(release)
            .args(["--open-runs", &versions.to_string()])
            .stdin(fs::File::open(self.settings()).expect("it is there"))
            .output()
            .expect("it was built");
        let uses: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        uses["each"][0]["open_run"].is_string()
    }

    /// What `lock --forget` says with these settings. It must refuse.
    fn refusal_to_forget(&self, release: &str, hash: &str, settings: &Path) -> String {
        let output = command(release)
            .args(["lock", "--forget", hash])
            .env("JOINTLAMBDA_SETTINGS", settings)
            .output()
            .expect("it was built");

        assert!(!output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    async fn order(&self, service: &Service, ids: Range<u64>) {
        ids.clone().for_each(|id| service.ask("PUT", &format!("/orders/{id}")));
        self.until_waiting(ids).await;
    }

    async fn until_waiting(&self, ids: Range<u64>) {
        self.until_asked(ids).await;
        is_drained(&self.server).await;
    }

    async fn until_asked(&self, ids: Range<u64>) {
        for id in ids {
            eventually("the order to ask for its payment", async || self.ticket(id).is_some()).await;
        }
    }

    fn ticket(&self, id: u64) -> Option<Ticket> {
        fs::read_to_string(self.outbox.path().join(format!("order-{id}"))).ok()?.parse().ok()
    }

    async fn pay(&self, service: &Service, id: u64) -> String {
        service.ask("POST", &format!("/payments/{}/100", self.ticket(id).expect("it was sent")));
        self.result(id).await
    }

    async fn result(&self, id: u64) -> String {
        self.orders
            .result(&self.orders.run_id(&id.to_string()))
            .await
            .expect("it returns")
            .expect("it succeeds")
    }

    fn letters(&self, prefix: &str) -> usize {
        fs::read_dir(&self.outbox)
            .expect("it is there")
            .flatten()
            .filter(|file| file.file_name().to_string_lossy().starts_with(prefix))
            .count()
    }
}

fn count() -> u64 {
    env::var("UPGRADE_RUNS").map_or(200, |count| count.parse().expect("it is a number"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn orders_stay_open_through_three_releases_and_a_rollback() {
    let shop = Shop::new();
    let mut service = Service::start("shop-first", &shop.server, shop.outbox.path()).await;
    for (round, (release, moved, carrier)) in
        (0..).zip([("shop-second", 0, ""), ("shop-third", 9, " by van"), ("shop-fourth", 13, " by van")])
    {
        shop.order(&service, round * 5..round * 5 + 5).await;
        assert_eq!((shop.moved(release, "--dry-run"), shop.blocks_a_prune(release)), (moved, moved > 0));
        let early = shop.upgrade(release, "--wait").output().expect("it was built");
        assert_eq!(String::from_utf8_lossy(&early.stderr).contains("no worker runs this version"), moved > 0);

        // The lock file has the earlier version, so `overview` prints the hash of its definition.
        let at = ["--target", "server", "--database", &shop.server.address()];
        let overview = output(command(release).args(["overview", "order"]).args(at)).0;
        let other =
            overview.split_once("another version, ").and_then(|(_, rest)| rest.split_once(", definition "));
        assert_eq!(other.is_some(), moved > 0, "{overview}");

        // That definition cannot be forgotten while its runs are open, or while nobody can tell.
        if let Some(hash) = other.map(|(_, rest)| &rest[..8]) {
            let refusal = shop.refusal_to_forget(release, hash, &shop.settings());
            assert!(refusal.contains(&format!("is open, and needs the definition {hash}")), "{refusal}");

            let refusal = shop.refusal_to_forget(release, hash, &shop.outbox.path().join("missing"));
            assert!(refusal.contains("failed to look for runs") && refusal.contains("--force"), "{refusal}");
        }

        let old = std::mem::replace(&mut service, shop.release(release).await);
        assert_eq!(shop.moved(release, "--wait"), moved);
        assert!(old.program.terminate().success());
        assert_eq!(shop.pay(&service, round).await, format!("order {round} shipped for 100 cents{carrier}"));
    }
    // Nobody runs `upgrade` after the rollback, so the workers move each order when it is paid.
    shop.order(&service, 15..20).await;
    assert!(service.program.terminate().success());
    let is_stranded = || {
        let at = ["--target", "server", "--database", &shop.server.address()];
        output(command("shop-rollback").args(["doctor", "order"]).args(at)).0.contains("have no worker")
    };
    assert!(is_stranded());
    let service = shop.release("shop-rollback").await;
    eventually("`doctor` to see that the new workers take over", async || !is_stranded()).await;
    for (id, result) in
        (3..).zip(futures_util::future::join_all((3..20).map(|id| shop.pay(&service, id))).await)
    {
        assert_eq!(
            result,
            format!("order {id} shipped for 100 cents by {}", if id < 10 { "van" } else { "bike" })
        );
    }
    assert_eq!((shop.letters("shipped-"), shop.letters("thanks-")), (20, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn orders_in_a_call_move_when_their_workers_are_killed() {
    let (shop, count) = (&Shop::new(), count());
    let start = async |id: u64| _ = shop.orders.start(&id.to_string(), id).await.expect("it starts");
    let mut second = shop.release("shop-second").await;
    stream::iter(0..count / 2).for_each_concurrent(64, start).await;
    second.program.kill();
    // The first calls of these wait in the queue of a version that is gone.
    stream::iter(count / 2..count).for_each_concurrent(64, start).await;
    expire_leases_of_dead(&shop.server).await;

    let (mut third, began) = (shop.release("shop-third").await, Instant::now());
    // The queue may keep events whose calls the killed workers have committed.
    shop.until_asked(0..count).await;
    let first_calls = began.elapsed();
    let pay = |service: &Service, id| {
        service.ask("POST", &format!("/payments/{}/100", shop.ticket(id).expect("it was sent")));
    };
    (0..count).step_by(2).for_each(|id| pay(&third, id));
    third.program.kill();
    expire_leases_of_dead(&shop.server).await;

    let (fourth, began) = (shop.release("shop-fourth").await, Instant::now());
    (1..count).step_by(2).for_each(|id| pay(&fourth, id));
    for id in 0..count {
        assert_eq!(shop.result(id).await, format!("order {id} shipped for 100 cents by van"));
    }
    _ = writeln!(
        std::io::stdout(),
        "{count} runs went on after {first_calls:.1?}, and ended after {:.1?}",
        began.elapsed()
    );
    assert_eq!(shop.letters("shipped-") as u64, count);
}

/// `UPGRADE_RUNS=10000` makes this the benchmark of moves.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_payment_is_lost_and_no_order_ships_twice_while_processes_are_killed() {
    let (shop, count) = (&Shop::new(), count());
    let (mut services, began) =
        ([shop.release("shop-second").await, shop.release("shop-third").await], Instant::now());
    stream::iter(0..count)
        .for_each_concurrent(64, async |id| {
            _ = shop.orders.start(&id.to_string(), id).await.expect("it starts")
        })
        .await;
    shop.until_waiting(0..count).await;
    let (starting, began) = (began.elapsed(), Instant::now());
    let pay = async |id| {
        shop.orders.signal(&shop.ticket(id).expect("it was sent"), id).await.expect("it is accepted")
    };
    let moving = async {
        let mut killed =
            shop.upgrade("shop-third", "--wait").stdout(Stdio::null()).spawn().expect("it was built");
        until(&shop.server, &format!("select count(*) > {count} + 9 from jl.rows where inc is not null"))
            .await;
        killed.kill().and_then(|()| killed.wait()).expect("it was started here");
        let mut mover =
            shop.upgrade("shop-third", "--wait").stdout(Stdio::null()).spawn().expect("it was built");
        for (service, release) in services.iter_mut().zip(["shop-second", "shop-third"]) {
            service.program.kill();
            *service = shop.release(release).await;
        }
        expire_leases(&shop.server);
        assert!(
            tokio::task::spawn_blocking(move || mover.wait())
                .await
                .expect("it waits")
                .expect("it ends")
                .success()
        );
        began.elapsed()
    };
    let paying = stream::iter((0..count).step_by(10))
        .for_each(async |id| _ = tokio::join!(pay(id), tokio::time::sleep(Duration::from_millis(20))));
    let (moving, ()) = tokio::join!(moving, paying);
    _ = writeln!(std::io::stdout(), "{count} runs: started in {starting:.1?}, moved in {moving:.1?}");
    services[0].program.kill();
    stream::iter((0..count).filter(|id| id % 10 > 0)).for_each_concurrent(64, pay).await;
    for id in 0..count {
        let result = shop.result(id).await;
        assert!(
            result.starts_with(&format!("order {id} shipped for {id} cents"))
                && (id % 10 == 0 || result.ends_with("van")),
            "{result}"
        );
    }
    assert_eq!(shop.letters("shipped-") as u64, count);
}
