//! `deploy` takes over a deployment that the tool of 419de30 has built, and that Terraform has applied by hand.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use jointlambda_cloud_tests::{
    desk::{first, second},
    processes::output,
};
use jointlambda_runtime::keys::Keys;
use jointlambda_test_support::WORKSPACE;
use serde_json::{Value, json};

use super::{Accounts, Checkout, files_with, version_in};

const RELEASE: &str = "419de30";
/// A resource that the team has put beside the generated root.
const OWN_TERRAFORM: &str = r#"variable "password" {}
resource "aws_sqs_queue" "own" {
  provider = aws.ap-northeast-1
  name     = "own"
  count    = var.password == "" ? 1 : 0
}
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deployment_of_419de30_keeps_its_open_run_its_secret_and_its_urls_that_require_iam() {
    let accounts = Accounts::new().await;
    let checkout = Checkout::new::<first::Desk>(&accounts);
    let secret = Keys::secret_from(b"by hand");
    let old_urls = deploy_by_hand(&checkout, &secret);

    checkout.run(accounts.command("cargo").arg("build").current_dir(&checkout.folder)).ok();
    let mut start = accounts.command(checkout.folder.join("target/debug/desk"));
    start.args(
        "run order --detach --id waits --input \"waits\" --target clouds --settings deploy/jointlambda.toml"
            .split(' '),
    );
    checkout.run(start.env("JOINTLAMBDA_KEYS", &secret).current_dir(&checkout.folder)).ok();
    accounts.executions.noted("waits: ").await;

    // The deployed version has a URL for signals of its own, which its run has handed out. So it cannot be released again.
    checkout.set_source::<second::Desk>();

    // The state does not say that the team has turned a variable off, and its default would change the bucket.
    let adopt = |variables: &[(&str, &str)]| {
        checkout.run(checkout.changing("deploy --yes --adopt deploy").envs(variables.to_vec()))
    };
    adopt(&[("TF_VAR_password", "the team's password")]).fails_with("aws_s3_bucket_policy.objects");
    adopt(&[("TF_VAR_password", "the team's password"), ("TF_VAR_https_only", "false")]).ok();
    fs::remove_dir_all(checkout.folder.join("deploy")).unwrap();
    for text in [secret.as_str(), "the team's password"] {
        assert_eq!(files_with(&checkout.folder, text), "");
    }

    // A runner has none of those variables.
    let runner = checkout.fresh_clone();
    let again = runner.deploy("");
    assert!(
        again["changes"].as_object().unwrap().values().all(|changes| *changes == json!([])),
        "{}",
        again["changes"]
    );

    let version = version_in(&again);
    let (old_version, old_url) = old_urls["callbacks"].as_object().unwrap().iter().next().unwrap();
    assert_ne!(version, *old_version);
    let kept = [
        ("order-public-http".to_owned(), &old_urls["http"]["order"]),
        (format!("order-{old_version}-public-callbacks"), old_url),
    ];
    for (function, url) in kept {
        assert_eq!(
            accounts.aws.url_of(&function).await,
            (url.as_str().unwrap().to_owned(), "AWS_IAM".to_owned())
        );
    }
    assert_eq!(accounts.aws.url_of("order-public-callbacks").await.1, "AWS_IAM");
    for version in [old_version, &version] {
        let environment = accounts.aws.environment_of(&format!("order-{version}-sweeper")).await;
        assert_eq!(environment["JOINTLAMBDA_KEYS"], secret);
    }

    let status: Value = serde_json::from_str(&runner.cli("status order waits --json").ok()).unwrap();
    let ticket = status
        .to_string()
        .split("\"tickets\":[\"")
        .nth(1)
        .unwrap_or_else(|| panic!("{status}"))
        .split('"')
        .next()
        .unwrap()
        .to_owned();
    runner.cli(&format!("signal order {ticket} --value 200")).ok();
    assert_eq!(runner.result("waits", "").await, 202, "it has made the call that the edit adds");
    assert_eq!(accounts.executions.counts()["waits reserve"], 1);
}

/// Follows the guide of that release, with keys of users that were made by hand. Returns the outputs of the root for AWS.
fn deploy_by_hand(checkout: &Checkout<'_>, secret: &str) -> Value {
    let accounts = checkout.accounts;
    let mut build = accounts.command(tokio::task::block_in_place(old_tool));
    build.args("build --profile dev --runtime custom.debian12 --out deploy".split(' '));
    checkout.run(build.current_dir(&checkout.folder)).ok();
    checkout.write("deploy/aws/own.tf", OWN_TERRAFORM);

    let for_aws = accounts.aws.create_user("by-hand");
    accounts.aws.attach("by-hand", &checkout.read("deploy/aws/key-policy.json"));
    let for_ali =
        accounts.ali.variables().into_iter().filter(|(name, _)| name.contains("ACCESS_KEY")).collect();

    let terraform = |provider: &str, line: &str| {
        let mut command = accounts.command(accounts.terraform());
        command
            .arg(format!("-chdir={}", checkout.folder.join("deploy").join(provider).display()))
            .args(line.split_whitespace());
        command
    };
    let of_aws = "-var url_authorization=AWS_IAM -var https_only=false";
    for (provider, key, flags) in [("aws", for_ali, of_aws), ("aliyun", for_aws, "")] {
        let environment: BTreeMap<_, _> = accounts.environment_on(provider).into_iter().chain(key).collect();
        let mut apply = terraform(provider, &format!("apply -auto-approve {flags}"));
        apply.env("TF_VAR_keys", secret).env("TF_VAR_environment", json!(environment).to_string());
        apply.envs((provider == "aws").then_some(("TF_VAR_password", "the team's password")));

        checkout.run(&mut terraform(provider, "init")).ok();
        checkout.run(&mut apply).ok();
    }

    let state: Value = serde_json::from_str(&checkout.read("deploy/aws/terraform.tfstate")).unwrap();
    json!({ "http": state["outputs"]["http"]["value"], "callbacks": state["outputs"]["callbacks"]["value"] })
}

/// Builds `cargo jointlambda` from the history of git. The files get the time of the commit, so cargo compiles them only once.
fn old_tool() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(RELEASE);
    fs::create_dir_all(&folder).unwrap();

    let script = r#"git -C "$1" archive "$2" | tar -x && cargo build --locked --target-dir target -p cargo-jointlambda"#;
    let (code, _, errors) =
        output(Command::new("sh").args(["-c", script, "sh", WORKSPACE, RELEASE]).current_dir(&folder));
    assert_eq!(code, Some(0), "{errors}");
    folder.join("target/debug/cargo-jointlambda")
}
