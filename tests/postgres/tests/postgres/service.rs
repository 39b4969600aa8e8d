//! The example `shop` through a crash, a release and a restore.

mod releases;

use std::{fs, net::SocketAddr, ops::Range, path::Path, process::Command};

use serde_json::Value;

use crate::{prelude::*, started::request};

/// How many customers a mailing has.
const CUSTOMERS: u64 = 30;

struct Service {
    program: Program,
    address: SocketAddr,
}

impl Service {
    async fn start(release: &str, server: &Postgres, outbox: &Path) -> Self {
        let (address, mut command) = (free_address(), shop(release));
        command.env("DATABASE_URL", of_workers(server) + "&durable_storage=true");
        let program =
            Program::spawn(command.env("SHOP_LISTEN", address.to_string()).env("SHOP_OUTBOX", outbox));
        eventually("it to listen", async || std::net::TcpStream::connect(address)).await;
        Service { program, address }
    }

    fn ask(&self, method: &str, path: &str) {
        let reply = request(self.address, method, path);
        assert!(reply.starts_with("HTTP/1.1 200 "), "{method} {path}: {reply}");
    }

    /// Starts a run of each workflow for each id.
    fn load(&self, ids: Range<u64>) {
        for id in ids {
            for path in
                [format!("/orders/{id}"), format!("/mailings/{id}/{CUSTOMERS}"), format!("/reminders/{id}/3")]
            {
                self.ask("PUT", &path);
            }
        }
    }
}

/// A program of the shop.
fn shop(name: &str) -> Command {
    let mut command = program(name);
    command.env("JOINTLAMBDA_KEYS", SECRET);
    command
}

/// Runs the shop's command. Returns whether it succeeded, and its output.
fn command(database: &str, words: &[&str]) -> (bool, Value) {
    let (stdout, stderr, code) =
        output(shop("shop").args(words).args(["--json", "--target", "server", "--database", database]));
    (code == Some(0), serde_json::from_str(&stdout).unwrap_or_else(|_| panic!("{stdout}{stderr}")))
}

fn runs(database: &str, words: &[&str]) -> Vec<Value> {
    let (_, list) = command(database, &[&["list", "--limit", "1000"], words].concat());
    list["runs"].as_array().expect("it is a list").clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_run_is_lost_or_hidden_by_a_crash_a_release_or_a_restore() {
    let (server, outbox) = (Postgres::shared(), tempfile::tempdir().expect("there is room"));
    let (database, outbox) = (server.address(), outbox.path());

    let mut first = Service::start("shop-first", &server, outbox).await;
    assert!(command(&database, &["schedule", "pause"]).0);
    first.load(0..20);
    first.program.kill();
    expire_leases_of_dead(&server).await;
    let first = Service::start("shop-first", &server, outbox).await;
    let next = Service::start("shop-next", &server, outbox).await;
    // Browsers repeat their requests, and reach the new version.
    next.load(10..40);
    assert!(first.program.terminate().success());
    let stranded = || runs(&database, &["order"]).iter().filter(|run| run["has_no_worker"] == true).count();
    eventually("the old orders to have no worker", async || stranded() == 20).await;
    let (is_well, findings) = command(&database, &["doctor"]);
    assert!(!is_well && findings.to_string().contains("20 open runs have no worker"), "{findings}");
    next.load(40..50);
    assert!(next.program.terminate().success());

    let server = server.restored();
    let database = server.address();
    assert_eq!(runs(&database, &["--all"]).len(), 150);
    let _first = Service::start("shop-first", &server, outbox).await;
    let next = Service::start("shop-next", &server, outbox).await;
    for id in 0..50 {
        // A call that was killed may send its ticket again.
        let ticket =
            || fs::read_to_string(outbox.join(format!("order-{id}"))).ok().filter(|text| !text.is_empty());
        eventually("the order to ask for its payment", async || ticket().is_some()).await;
        next.ask("POST", &format!("/payments/{}/100", ticket().unwrap_or_default()));
    }
    eventually("all runs to end", async || runs(&database, &[]).is_empty()).await;

    assert_eq!(runs(&database, &["--status", "returned"]).len(), 150);
    assert_eq!(fs::read_dir(outbox).expect("it is there").count() as u64, 50 * (CUSTOMERS + 2));
    let result = |id: &str| command(&database, &["result", "order", id]).1["result"].clone();
    assert_eq!(result("19"), "order 19 shipped for 100 cents");
    assert_eq!(result("20"), "order 20 sent by express for 100 cents");
    assert!(command(&database, &["doctor"]).0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn curl_drives_the_service_across_a_release_and_the_report_counts_each_order_once() {
    let (server, outbox) = (Postgres::shared(), tempfile::tempdir().expect("there is room"));
    let (database, outbox) = (server.address(), outbox.path());
    let said = |command: &mut Command| {
        let (stdout, stderr, _) = output(command);
        stdout + &stderr
    };
    let shop = |words: &[&str]| said(shop("shop").args(words));
    assert!(shop(&["token", "--allow", "start"]).contains("or pass `--all`"));
    let token = shop(&["token", "--all", "--allow", "start,result,cancel"]);
    let curl = |service: &Service, method: &str, path: &str, body: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--noproxy", "*", "--oauth2-bearer", token.trim(), "-X", method, "-d", body]);
        curl.args(["-H", "content-type: application/json"]);
        let said = said(curl.arg(format!("http://{}{path}", service.address)));
        serde_json::from_str(&said).unwrap_or(Value::String(said))
    };
    let first = Service::start("shop-first", &server, outbox).await;
    assert_eq!(command(&database, &["schedule", "pause", "report"]).1["schedules"][0]["is_paused"], true);
    let runs = ["/orders/1", "/orders/2", "/orders/1"].map(|path| curl(&first, "PUT", path, ""));
    curl(&first, "PUT", "/api/v1/mailing/runs/sale", r#"{"id": 7, "customers": 3}"#);
    eventually("the mailing to end", async || {
        curl(&first, "GET", "/api/v1/mailing/runs/sale/result?wait=25s", "")["result"] == 3
    })
    .await;

    let next = Service::start("shop-next", &server, outbox).await;
    assert_eq!(curl(&next, "PUT", "/api/v1/order/runs/1", "1")["run"], runs[0]);
    let ticket = || fs::read_to_string(outbox.join("order-1")).unwrap_or_default();
    eventually("the order to ask for its payment", async || !ticket().is_empty()).await;
    assert_eq!(curl(&next, "POST", &format!("/payments/{}/5", ticket()), ""), "paid");
    curl(&next, "POST", "/api/v1/order/runs/2/cancel", "");
    let result = |id| curl(&next, "GET", &format!("/api/v1/order/runs/{id}/result?wait=25s"), "");
    eventually("both to end", async || {
        result(1)["result"] == "order 1 shipped for 5 cents" && result(2)["status"] == "cancelled"
    })
    .await;

    let backfill = format!(
        "schedule backfill --target server --database {database} --since 2026-03-01 --until 2026-03-03"
    );
    let backfill = Vec::from_iter(backfill.split(' '));
    assert!(shop(&backfill).contains("--again"));
    assert!(
        shop(&[&backfill[..], &["--again"]].concat()).contains("2 of 2: report@2026-03-02T18:00:00Z started")
    );
    let report =
        |day| fs::read_to_string(outbox.join(format!("report-2026-03-0{day}T18:00:00Z"))).unwrap_or_default();
    eventually("the reports of both nights", async || {
        [report(1), report(2)] == ["new orders: 2", "new orders: 0"]
    })
    .await;
    let overview = command(&database, &["overview", "report"]).1;
    assert_eq!(overview["workflows"][0]["schedule"]["times"], "0 3 * * * (Asia/Tokyo)");
}
