//! The life of a deployment on two clouds: releases from several checkouts, a rollback, a rotation, and its end.

use std::collections::BTreeMap;

use jointlambda_cloud_tests::desk::{first, reverted, second};
use serde_json::json;

use super::{Accounts, Checkout, files_with, version_in};

/// The environment of the sweeper of `order` on AWS and on Alibaba Cloud.
async fn environments(accounts: &Accounts, version: &str) -> [BTreeMap<String, String>; 2] {
    let sweeper = format!("order-{version}-sweeper");
    [accounts.aws.environment_of(&sweeper).await, accounts.ali.environment_of(&sweeper).await]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fresh_clone_releases_an_edit_prunes_the_old_version_and_destroys_all_but_the_stores() {
    let accounts = Accounts::new().await;
    let laptop = Checkout::initialised::<first::Desk>(&accounts);
    let old = version_in(&laptop.deploy(""));
    let url = laptop.start_waiting("waits", "").await;
    let [on_aws, on_ali] = environments(&accounts, &old).await;
    only_operators_read_the_state(&laptop, &old, &on_ali).await;

    let runner = laptop.fresh_clone();
    runner.set_source::<second::Desk>();
    let released = runner.deploy("");
    let new = version_in(&released);
    assert_ne!(new, old);
    assert!(url.starts_with(released["urls"]["signals"]["order"].as_str().unwrap()), "{url}: {released}");
    let losses = released["losses"].as_array().unwrap();
    let of_order = losses.iter().filter(|loss| loss["workflow"] == "order");
    let continues = Vec::from_iter(of_order.map(|loss| loss["runs_continue"].as_bool()));
    assert_eq!(continues, [Some(false); 2], "{released}");
    runner.try_to("destroy --yes").fails_with("the run `waits` is open");

    // The run has migrated, so its version can go. The URL that the run has handed out stays.
    let pruned = runner.deploy("--prune");
    assert_eq!(pruned["earlier"], json!([]));
    let contents = accounts.contents().await;
    assert!(contents.iter().all(|name| !name.contains(&old)), "{contents:?}");
    assert!(accounts.aws.log_groups().await.iter().any(|name| name.contains(&old)), "its logs stay");
    runner.post_price(&url).await;
    assert_eq!(runner.result("waits", "").await, 202, "it has made the call that the edit adds");

    runner.try_to("destroy --yes").ok();
    let left = accounts.contents().await;
    assert!(
        left.len() == 3 && left.contains(&"desk".to_owned()) && left.contains(&runner.state_bucket()),
        "{left:?}"
    );
    assert_eq!((accounts.aws.principals(), accounts.aws.log_groups().await), (Vec::new(), Vec::new()));
    assert_eq!(accounts.ali.emulator.user_keys(), Vec::<String>::new());

    // No secret is in a checkout, so `git add .` can take none.
    let secrets = [
        &on_aws["JOINTLAMBDA_KEYS"],
        &on_aws["ALIBABA_CLOUD_ACCESS_KEY_SECRET"],
        &on_ali["AWS_SECRET_ACCESS_KEY"],
    ];
    for checkout in [&laptop, &runner] {
        secrets.iter().for_each(|secret| assert_eq!(files_with(&checkout.folder, secret), ""));
        checkout.git(&["add", "."]);
        let added = checkout.git(&["diff", "--cached", "--name-only"]);
        assert!(added.lines().all(|file| file.starts_with("src/")), "{added}");
    }

    laptop.try_to("destroy --yes --stores").ok();
    assert_eq!(accounts.contents().await, Vec::<String>::new());
}

/// Neither the key of the other cloud nor a role may read the state bucket. The CLI's policy allows only the signing secret.
async fn only_operators_read_the_state(
    checkout: &Checkout<'_>,
    version: &str,
    on_ali: &BTreeMap<String, String>,
) {
    let (aws, bucket) = (&checkout.accounts.aws, checkout.state_bucket());
    let of_other_cloud = Vec::from_iter(on_ali.clone());

    let of_command = aws.create_user("command");
    aws.attach("command", &checkout.read("target/jointlambda-deploy/desk/files/aws/command-policy.json"));
    let mut refused = vec![of_other_cloud];
    for role in [
        format!("order-{version}"),
        "order-public-http-role".to_owned(),
        "order-public-callbacks-role".to_owned(),
    ] {
        let key = aws.create_user("role");
        aws.attach("role", &aws.policy_of_role(&format!("{role}-ap-northeast-1")));
        assert!(aws.may_read(&key, &checkout.data_bucket(), "missing").await, "{role} has its permissions");
        for object in ["signing-secret", "release.json", "aws.tfstate"] {
            assert!(!aws.may_read(&key, &bucket, object).await, "{role} reads {object}");
        }
        aws.delete_user("role");
    }

    assert!(aws.may_read(&of_command, &bucket, "signing-secret").await);
    assert!(!aws.may_read(&refused[0], &bucket, "signing-secret").await);
    refused.push(of_command);
    for key in &refused {
        assert!(
            !aws.may_read(key, &bucket, "aws.tfstate").await
                && !aws.may_read(key, &bucket, "release.json").await
        );
    }
    aws.delete_user("command");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_runs_finish_after_a_rollback_and_after_a_rotation_of_the_keys() {
    let accounts = Accounts::new().await;
    let checkout = Checkout::initialised::<first::Desk>(&accounts);
    let old = version_in(&checkout.deploy(""));
    checkout.set_source::<second::Desk>();
    checkout.deploy("");
    let urls = [checkout.start_waiting("waits-1", "").await, checkout.start_waiting("waits-2", "").await];

    checkout.set_source::<first::Desk>();
    checkout.try_to("deploy --yes").fails_with("the lock file lacks the version");

    checkout.set_source::<reverted::Desk>();
    let rolled_back = checkout.deploy("");
    assert_eq!(version_in(&rolled_back), old);
    let earlier = rolled_back["earlier"].as_array().unwrap();
    assert!(
        earlier.len() == 2 && earlier.iter().all(|one| one["needed_because"].is_null()),
        "runs and ticks are back: {earlier:?}"
    );
    checkout.post_price(&urls[0]).await;
    assert_eq!(checkout.result("waits-1", "").await, 201, "it has not made the call of the other version");

    let before = environments(&accounts, &old).await;
    checkout.deploy("--rotate-keys");
    let [on_aws, on_ali] = environments(&accounts, &old).await;
    assert_ne!(on_ali["AWS_ACCESS_KEY_ID"], before[1]["AWS_ACCESS_KEY_ID"]);
    assert_ne!(on_aws["ALIBABA_CLOUD_ACCESS_KEY_ID"], before[0]["ALIBABA_CLOUD_ACCESS_KEY_ID"]);
    assert_eq!(on_aws["JOINTLAMBDA_KEYS"], before[0]["JOINTLAMBDA_KEYS"]);

    assert_eq!(accounts.ali.emulator.user_keys(), [on_aws["ALIBABA_CLOUD_ACCESS_KEY_ID"].clone()]);
    for (environment, works) in [(&before[1], false), (&on_ali, true)] {
        let key = Vec::from_iter(environment.clone());
        assert_eq!(accounts.aws.may_read(&key, &checkout.data_bucket(), "missing").await, works);
    }

    checkout.post_price(&urls[1]).await;
    assert_eq!(checkout.result("waits-2", "").await, 201);
    assert!(checkout.cli("run order --input \"both-clouds\"").ok().contains("101"));
}
