//! The HTTP API of workers, against its OpenAPI document.

use std::{
    net::TcpStream,
    process::Command,
    time::{Duration, SystemTime},
};

use jointlambda::http::{Scope, Verb};
use jointlambda_runtime::keys::Keys;

use crate::{prelude::*, started::request};

/// `cargo xtask test postgres` installs it.
const SCHEMATHESIS: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/schemathesis/bin/schemathesis");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schemathesis_finds_nothing() {
    let (server, address, secret) = (Postgres::shared(), free_address(), Keys::secret_from(b"one"));
    let start = |secret: &str| {
        let mut command =
            worker_command("bank-server", &server.address(), &["--listen", &address.to_string()]);
        Program::spawn(command.env("JOINTLAMBDA_KEYS", secret))
    };
    assert_eq!(start("").end().code(), Some(2));
    let _workers = start(&secret);
    eventually("it to serve", async || {
        TcpStream::connect(address).is_ok() && request(address, "GET", "/v1/openapi.json").contains(" 401 ")
    })
    .await;
    assert!(request(address, "GET", "/metrics").contains(" 404 "));

    let scope = Scope::new(
        &["basket"],
        &Verb::ALL.map(|(verb, _)| verb),
        SystemTime::now() + Duration::from_hours(1),
    );
    let (token, folder) = (scope.sign(&secret.parse().unwrap()).unwrap(), tempfile::tempdir().unwrap());
    // Otherwise each request for the result of an open run would take 25 s.
    std::fs::write(folder.path().join("schemathesis.toml"), "[parameters]\n\"query.wait\" = \"0s\"").unwrap();
    let mut command = Command::new(SCHEMATHESIS);
    command.current_dir(&folder).args([
        "run",
        &format!("http://{address}/v1/openapi.json"),
        "--url",
        &format!("http://{address}/v1"),
    ]);
    command.args([
        "--header",
        &format!("Authorization: Bearer {token}"),
        "--checks=all",
        "--seed=1",
        "--max-examples=50",
        "--request-timeout=300",
        "--suppress-health-check=too_slow",
    ]);
    let found = command.output().expect("schemathesis is installed");
    let said = String::from_utf8_lossy(&found.stdout);
    println!("{said}");
    assert!(
        found.status.success() && said.contains("Tested: 9"),
        "{}",
        String::from_utf8_lossy(&found.stderr)
    );
}
