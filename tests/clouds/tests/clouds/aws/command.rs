//! The command of a deployed workflow.

use std::{env, fs, os::unix::fs::PermissionsExt as _, path::PathBuf};

use jointlambda_cloud_tests::{Account as _, AwsAccount, Deploy, exchange, processes::output};

use super::Steps;
use crate::command_of;

/// A deployment, and the file with its settings.
async fn deployed() -> (AwsAccount, PathBuf) {
    let account = AwsAccount::start().await;
    account.deploy::<Steps>(Deploy::default()).await;
    let settings = account.executions().folder().join("jointlambda.toml");
    fs::write(&settings, "[clouds.AWS]\ntable = 'rows'\nbucket = 'objects'\n").unwrap();
    (account, settings)
}

#[tokio::test]
async fn a_deployed_workflow_is_operated_by_its_command() {
    let (account, settings) = deployed().await;
    let command = |args: &[&str]| {
        output(
            command_of::<Steps>()
                .args(args)
                .args(["--target", "aws", "--settings"])
                .arg(&settings)
                .envs(account.variables()),
        )
    };
    let input = r#"{"hops": 2, "branches": 3, "bytes": 10, "pause_ms": 0, "fails": false}"#;
    let (code, stdout, stderr) = command(&["run", "--id", "monday", "--input", input]);
    assert_eq!(code, Some(0), "{stdout}{stderr}");
    assert!(stdout.contains("\"squares\": 5") && stdout.contains("run monday has returned"), "{stdout}");
    assert!(stderr.starts_with("run monday: waiting for its end"), "{stderr}");
    let (_, listed, _) = command(&["list", "--all"]);
    assert!(listed.contains("monday  has returned"), "{listed}");
    let (_, traced, _) = command(&["trace", "monday"]);
    assert!(traced.contains("square[2]") && traced.contains('█'), "{traced}");
    let (_, shown, _) = command(&["status", "monday", "--json"]);
    let shown: serde_json::Value = serde_json::from_str(&shown).expect("it is JSON");
    assert_eq!(shown["status"], "returned");

    let fails = input.replace("false", "true");
    let (code, _, stderr) = command(&["run", "--id", "tuesday", "--input", &fails]);
    assert_eq!(code, Some(2), "{stderr}");
    assert!(stderr.contains("total failed after 3 attempts: total panicked: as it was told to"), "{stderr}");
    let (code, _, stderr) = command(&["cancel", "tuesday"]);
    assert_eq!((code, stderr.lines().count()), (Some(2), 1), "{stderr}");
    let (code, _, stderr) = command(&["status", "friday"]);
    assert_eq!(code, Some(2), "{stderr}");
    assert!(stderr.starts_with("error: there is no run `friday`\nhint: "), "{stderr}");
}

/// What stands for the AWS CLI: it gives the keys `one`, which have expired, and from then on `two`.
const AWS: &str = r#"#!/bin/sh
[ "$*" = "configure export-credentials --format process" ] || exit 1
if [ -e "$HOME/asked" ]; then id=two year=2999; else id=one year=2001; fi
echo >> "$HOME/asked"
printf '{"Version": 1, "AccessKeyId": "%s", "SecretAccessKey": "x", "Expiration": "%s-01-01T00:00:00Z"}' $id $year
"#;

#[tokio::test]
async fn a_command_outlives_its_keys() {
    let (account, settings) = deployed().await;
    let service = account.url.trim_start_matches("http://").to_owned();
    let aws = exchange::serve(move |asked| {
        if asked.header("authorization").is_some_and(|signed| signed.contains("Credential=two/")) {
            return asked.passed_on(&service);
        }
        let code = "ExpiredTokenException";
        let headers = [("content-type", "application/x-amz-json-1.0"), ("x-amzn-errortype", code)];
        Some(exchange::http(400, &headers, format!(r#"{{"__type": "{code}", "message": "x"}}"#).as_bytes()))
    });

    // The home of somebody who has no profile, on an instance with a role.
    let home = account.executions().folder();
    let cli = home.join("aws");
    fs::write(&cli, AWS).expect("it can be written");
    fs::set_permissions(&cli, fs::Permissions::from_mode(0o755)).expect("it can run");
    let path = format!("{}:{}", home.display(), env::var("PATH").expect("there is one"));
    let input = r#"{"hops": 2, "branches": 3, "bytes": 1000000, "pause_ms": 0, "fails": false}"#;
    let mut command = command_of::<Steps>();
    command.args(["run", "--id", "monday", "--input", input, "--target", "aws", "--settings"]).arg(&settings);
    command.env_clear().envs([jointlambda_cloud_tests::select::<Steps>()]);
    command.env("PATH", path).env("HOME", home).env("AWS_ENDPOINT_URL", aws);
    let (code, stdout, stderr) = output(&mut command);
    assert!(code == Some(0) && stdout.contains("\"bytes\": 1000000"), "{stdout}{stderr}");
    let asked = fs::read_to_string(home.join("asked")).expect("keys were asked for");
    assert_eq!(
        asked.lines().count(),
        3,
        "all requests share the new keys, except the comparison of the secret"
    );
}
