//! Keys that the AWS CLI hands out for a while: a command, or a service that has a client, uses them for longer.

use std::{env, fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

use jointlambda_cloud_tests::{Account, Standin, exchange, steps::Steps};

const TABLE: &str = "rows";
const PROGRAM: &str = env!("CARGO_BIN_EXE_steps-aws");
const COMMAND: &str = env!("CARGO_BIN_EXE_steps");
/// What stands for the AWS CLI: it gives the keys `one`, which have expired, and from then on `two`.
const AWS: &str = r#"#!/bin/sh
[ "$*" = "configure export-credentials --format process" ] || exit 1
if [ -e "$HOME/asked" ]; then id=two year=2999; else id=one year=2001; fi
echo >> "$HOME/asked"
printf '{"Version": 1, "AccessKeyId": "%s", "SecretAccessKey": "x", "Expiration": "%s-01-01T00:00:00Z"}' $id $year
"#;

#[tokio::test]
async fn a_command_outlives_its_keys() {
    let standin = Standin::ministack_with(&[("LAMBDA_ASYNC_RETRY_BASE_SECONDS", "0.1")]);
    let account = Account::at(&standin.url);
    account.create_table(TABLE).await;
    account.create_bucket();
    account.deploy::<Steps>(Path::new(PROGRAM), TABLE).await;
    let service = standin.url.trim_start_matches("http://").to_owned();
    let aws = exchange::serve(move |asked| {
        if asked.header("authorization").is_some_and(|signed| signed.contains("Credential=two/")) {
            return asked.passed_on(&service);
        }
        let code = "ExpiredTokenException";
        let headers = [("content-type", "application/x-amz-json-1.0"), ("x-amzn-errortype", code)];
        Some(exchange::http(400, &headers, format!(r#"{{"__type": "{code}", "message": "x"}}"#).as_bytes()))
    });

    // The home of somebody who has no profile, on an instance with a role.
    let home = standin.folder().join("home");
    fs::create_dir(&home).expect("a folder can be made");
    let (settings, cli) = (home.join("jointlambda.toml"), home.join("aws"));
    fs::write(&settings, format!("[clouds.AWS]\ntable = \"{TABLE}\"\nbucket = \"objects\"\n"))
        .expect("it can be written");
    fs::write(&cli, AWS).expect("it can be written");
    fs::set_permissions(&cli, fs::Permissions::from_mode(0o755)).expect("it can run");
    let path = format!("{}:{}", home.display(), env::var("PATH").expect("there is one"));
    let input = r#"{"hops": 2, "branches": 3, "bytes": 1000000, "pause_ms": 0, "fails": false}"#;
    let mut command = Command::new(COMMAND);
    command.args(["run", "--id", "monday", "--input", input, "--target", "aws", "--settings"]).arg(&settings);
    command.env_clear().env("PATH", path).env("HOME", &home).env("AWS_ENDPOINT_URL", aws);
    let output = command.output().expect("it starts");
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{said}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("\"bytes\": 1000000"), "{said}");
    let asked = fs::read_to_string(home.join("asked")).expect("keys were asked for");
    assert_eq!(asked.lines().count(), 2, "all requests share the new keys");
}
