//! The example `shop` through a crash, a release and a restore.

mod releases;

use std::{fs, net::SocketAddr, ops::Range, path::Path, process::Command};

use jointlambda_postgres_tests::{
    deployment::free_address,
    postgres::{Disk, Postgres},
    program::Program,
};
use serde_json::Value;

use crate::{held::eventually, started::request};

const FIRST: &str = env!("CARGO_BIN_EXE_shop-first");
const NEXT: &str = env!("CARGO_BIN_EXE_shop-next");

const SECRET: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
/// How many customers a mailing has.
const CUSTOMERS: u64 = 30;

struct Service {
    program: Program,
    address: SocketAddr,
}

impl Service {
    async fn start(program: &str, database: &str, outbox: &Path) -> Self {
        Service::of(program, "", database, outbox).await
    }

    async fn of(program: &str, release: &str, database: &str, outbox: &Path) -> Self {
        let (address, database) = (free_address(), format!("{database}?durable_storage=true"));
        let (listen, outbox) = (address.to_string(), outbox.display().to_string());
        let variables = [
            ("DATABASE_URL", &*database),
            ("SHOP_LISTEN", &listen),
            ("SHOP_OUTBOX", &outbox),
            ("SHOP_RELEASE", release),
            ("JOINTLAMBDA_KEYS", SECRET),
        ];
        let program = Program::with(program, &[], &variables);
        eventually("it listens", || std::net::TcpStream::connect(address).is_ok()).await;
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

/// Runs the shop's command. Returns whether it succeeded, and its output.
fn command(database: &str, words: &[&str]) -> (bool, Value) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_shop-command"));
    command.env("JOINTLAMBDA_KEYS", SECRET);
    let done = command.args(words).args(["--json", "--target", "server", "--database", database]).output();
    let done = done.expect("it was built");
    (done.status.success(), serde_json::from_slice(&done.stdout).unwrap_or_else(|_| panic!("{done:?}")))
}

fn runs(database: &str, words: &[&str]) -> Vec<Value> {
    let (_, list) = command(database, &[&["list", "--limit", "1000"], words].concat());
    list["runs"].as_array().expect("it is a list").clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_run_is_lost_or_hidden_by_a_crash_a_release_or_a_restore() {
    let (server, outbox) = (Postgres::start(Disk::IsQuick), tempfile::tempdir().expect("there is room"));
    let (database, outbox) = (server.address(), outbox.path());

    let mut first = Service::start(FIRST, &database, outbox).await;
    assert!(command(&database, &["schedule", "pause"]).0);
    first.load(0..20);
    first.program.kill();
    let first = Service::start(FIRST, &database, outbox).await;
    let next = Service::start(NEXT, &database, outbox).await;
    // Browsers repeat their requests, and reach the new version.
    next.load(10..40);
    assert!(first.program.terminate().success());
    // The killed process counts as gone after half a minute.
    let stranded = || runs(&database, &["order"]).iter().filter(|run| run["has_no_worker"] == true).count();
    eventually("the old orders have no worker", || stranded() == 20).await;
    let (is_well, findings) = command(&database, &["doctor"]);
    assert!(!is_well && findings.to_string().contains("20 open runs have no worker"), "{findings}");
    next.load(40..50);
    assert!(next.program.terminate().success());

    let database = server.restore_as("restored");
    assert_eq!(runs(&database, &["--all"]).len(), 150);
    let _first = Service::start(FIRST, &database, outbox).await;
    let next = Service::start(NEXT, &database, outbox).await;
    for id in 0..50 {
        // A call that was killed may send its ticket again.
        let ticket =
            || fs::read_to_string(outbox.join(format!("order-{id}"))).ok().filter(|text| !text.is_empty());
        eventually("the order asks for its payment", || ticket().is_some()).await;
        next.ask("POST", &format!("/payments/{}/100", ticket().unwrap_or_default()));
    }
    eventually("all runs end", || runs(&database, &[]).is_empty()).await;

    assert_eq!(runs(&database, &["--status", "returned"]).len(), 150);
    assert_eq!(fs::read_dir(outbox).expect("it is there").count() as u64, 50 * (CUSTOMERS + 2));
    let result = |id: &str| command(&database, &["result", "order", id]).1["result"].clone();
    assert_eq!(result("19"), "order 19 shipped for 100 cents");
    assert_eq!(result("20"), "order 20 sent by express for 100 cents");
    assert!(command(&database, &["doctor"]).0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn curl_drives_the_service_across_a_release_and_the_report_counts_each_order_once() {
    let (server, outbox) = (Postgres::start(Disk::IsQuick), tempfile::tempdir().expect("there is room"));
    let (database, outbox) = (server.address(), outbox.path());
    let output = |command: &mut Command| {
        let done = command.env("JOINTLAMBDA_KEYS", SECRET).output().expect("it is installed");
        String::from_utf8([done.stdout, done.stderr].concat()).expect("it is text")
    };
    let shop = |words: &[&str]| output(Command::new(env!("CARGO_BIN_EXE_shop-command")).args(words));
    let token = shop(&["token", "--allow", "start,result,cancel"]);
    let curl = |service: &Service, method: &str, path: &str, body: &str| {
        let flags = [
            "-sS",
            "--noproxy",
            "*",
            "--oauth2-bearer",
            token.trim(),
            "-H",
            "content-type: application/json",
            "-X",
            method,
            "-d",
            body,
        ];
        let said = output(Command::new("curl").args(flags).arg(format!("http://{}{path}", service.address)));
        serde_json::from_str(&said).unwrap_or(Value::String(said))
    };
    let first = Service::start(FIRST, &database, outbox).await;
    assert_eq!(command(&database, &["schedule", "pause", "report"]).1["schedules"][0]["is_paused"], true);
    let runs = ["/orders/1", "/orders/2", "/orders/1"].map(|path| curl(&first, "PUT", path, ""));
    curl(&first, "PUT", "/api/v1/mailing/runs/sale", r#"{"id": 7, "customers": 3}"#);
    eventually("the mailing ends", || {
        curl(&first, "GET", "/api/v1/mailing/runs/sale/result?wait=25s", "")["result"] == 3
    })
    .await;

    let next = Service::start(NEXT, &database, outbox).await;
    assert_eq!(curl(&next, "PUT", "/api/v1/order/runs/1", "1")["run"], runs[0]);
    let ticket = || fs::read_to_string(outbox.join("order-1")).unwrap_or_default();
    eventually("the order asks for its payment", || !ticket().is_empty()).await;
    assert_eq!(curl(&next, "POST", &format!("/payments/{}/5", ticket()), ""), "paid");
    curl(&next, "POST", "/api/v1/order/runs/2/cancel", "");
    let result = |id| curl(&next, "GET", &format!("/api/v1/order/runs/{id}/result?wait=25s"), "");
    eventually("both end", || {
        result(1)["result"] == "order 1 shipped for 5 cents" && result(2)["status"] == "cancelled"
    })
    .await;

    let backfill = [
        "schedule",
        "backfill",
        "--target",
        "server",
        "--database",
        &database,
        "--since",
        "2026-03-01",
        "--until",
        "2026-03-03",
    ];
    assert!(shop(&backfill).contains("--again"));
    assert!(
        shop(&[&backfill[..], &["--again"]].concat()).contains("2 of 2: report@2026-03-02T18:00:00Z started")
    );
    let report =
        |day| fs::read_to_string(outbox.join(format!("report-2026-03-0{day}T18:00:00Z"))).unwrap_or_default();
    eventually("both nights are reported", || [report(1), report(2)] == ["new orders: 2", "new orders: 0"])
        .await;
    let overview = command(&database, &["overview", "report"]).1;
    assert_eq!(overview["workflows"][0]["schedule"]["times"], "0 3 * * * (Asia/Tokyo)");
}
