//! One region of AWS takes the calls of another, and needs nothing of it to start.

use jointlambda_cloud_tests::{AwsAccount, regions::Regions};
use jointlambda_providers::deployed::KEYS;
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::{Project, REGION};

const OTHER: &str = "us-east-1";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_instance_takes_a_call_while_the_other_region_is_gone() {
    let project = Project::new("");
    project.serve::<Regions>("aws");
    assert!(project.build(&[]).ok().contains("`secret_arns`"));

    let other = AwsAccount::in_region(&project.ministack.url, OTHER);
    let secret = json!({ KEYS: project.secret }).to_string();
    let primary = other.set_secret("keys", &secret).await;
    let replica = project.aws.set_secret("keys", &secret).await;

    let terraform = project
        .terraform(&Vec::new())
        .with("TF_VAR_keys", "")
        .with("TF_VAR_secret_arns", &json!({ REGION: replica, OTHER: primary }).to_string());
    block_in_place(|| {
        terraform.ok(&["init"]);
        let refused = terraform.run(&["plan", &format!("-var=secret_arns={}", json!({ REGION: replica }))]);
        assert!(String::from_utf8_lossy(&refused.stderr).contains("their own entry"), "{refused:?}");

        terraform.ok(&["apply", "-auto-approve"]);
    });
    project.aws.attach("command", &project.read("aws/command-policy.json"));
    assert!(project.command::<Regions>("run --id before").ok().contains("VIRGINIA"));

    let root: Value = serde_json::from_str(&project.read("aws/main.tf.json")).unwrap();
    let mut modules = root["module"].as_object().unwrap().keys();
    let functions = modules.find(|name| name.starts_with("functions-") && name.ends_with(OTHER)).unwrap();
    block_in_place(|| terraform.ok(&["destroy", "-auto-approve", &format!("-target=module.{functions}")]));
    other.set_secret("keys", "no function starts with this").await;

    // No call has run in this region yet.
    assert!(project.command::<Regions>("run --id after").ok().contains("TOKYO"));
}
