//! The real Terraform refuses plans that would lose data or strand runs.
//!
//! The guards need only Terraform itself. So these tests replace the modules by stubs, and thereby also try the root for
//! Alibaba Cloud, whose provider no package has. `terraform.rs` applies whole documents for AWS, with their guards.

use std::fs;

use jointlambda_test_support::terraform::Terraform;
use serde_json::{Map, Value, json};

use crate::harness::{Project, SETTINGS};

const PROVIDERS: [&str; 2] = ["aws", "aliyun"];
const WITHOUT_KEYS: &str = "-var=require_cloud_keys=false";

/// A state of Terraform, to which the roots of several checkouts are applied.
struct Account {
    provider: &'static str,
    folder: tempfile::TempDir,
}

impl Account {
    fn new(provider: &'static str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("stub")).unwrap();
        fs::write(folder.path().join("stub/main.tf"), r#"resource "terraform_data" "contents" {}"#).unwrap();
        Account { provider, folder }
    }

    /// Builds a checkout, and gives Terraform its root.
    fn take(&self, project: &Project, flags: &[&str]) -> Terraform {
        project.build(flags);
        let root = project.json(&format!("{}/main.tf.json", self.provider));

        let names = root["module"].as_object().unwrap().keys();
        let stubs: Map<_, _> = names.map(|name| (name.clone(), json!({ "source": "./stub" }))).collect();
        let mut stubbed =
            json!({ "variable": root["variable"], "resource": root["resource"], "module": stubs });
        if let Some(built_in) = root["provider"].get("terraform") {
            stubbed["provider"]["terraform"] = built_in.clone();
        }
        fs::write(self.folder.path().join("main.tf.json"), format!("{stubbed:#}")).unwrap();

        let terraform = Terraform::new(self.folder.path(), None);
        terraform.ok(&["init"]);
        terraform
    }

    fn apply(&self, project: &Project, flags: &[&str]) -> Terraform {
        let terraform = self.take(project, flags);
        terraform.ok(&["apply", "-auto-approve", WITHOUT_KEYS]);
        terraform
    }
}

/// The error of a command that must fail, on one line.
#[track_caller]
fn refusal(terraform: &Terraform, args: &[&str]) -> String {
    let output = terraform.run(args);
    assert!(!output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    String::from_utf8_lossy(&output.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Makes a new version for both providers.
fn release(project: &Project) {
    for described in ["src/aws.json", "src/aliyun.json"] {
        project.replace(described, "0123456789abcdef", "123456789abcdef0");
        project.replace(described, "two-seas-01234567", "two-seas-12345678");
    }
}

#[test]
fn terraform_refuses_to_replace_a_store_unless_its_data_is_given_up() {
    for (provider, flags) in [("aws", &[][..]), ("aliyun", &[]), ("aws", &["--module"])] {
        let account = Account::new(provider);
        let deployed = Project::with_aliyun();
        for bucket in ["first-bucket", "two-seas-objects"] {
            deployed.replace(SETTINGS, bucket, "deployed");
        }
        account.apply(&deployed, flags);

        // Nobody has committed the names or the output folder, and this checkout has other names.
        let terraform = account.take(&Project::with_aliyun(), flags);

        let error = refusal(&terraform, &["plan", WITHOUT_KEYS]);
        assert!(error.contains("and the bucket deployed with the table"), "{error}");
        terraform.ok(&["plan", WITHOUT_KEYS, "-var=keep_data=false"]);
    }
}

#[test]
fn terraform_removes_a_version_only_after_it_was_pruned() {
    for provider in PROVIDERS {
        let account = Account::new(provider);
        let project = Project::with_aliyun();
        account.apply(&project, &[]);

        // This checkout has the names, but not the output folder.
        let fresh = Project::with_aliyun();
        release(&fresh);

        let error = refusal(&account.take(&fresh, &[]), &["plan", WITHOUT_KEYS]);
        assert!(error.contains("the-output-folder-must-have-functions-01234567"), "{error}");

        release(&project);
        account.apply(&project, &[]);

        // This checkout is from before the release.
        let outdated = Project::with_aliyun();
        let error = refusal(&account.take(&outdated, &[]), &["plan", WITHOUT_KEYS]);
        assert!(error.contains("the-output-folder-must-have-functions-12345678"), "{error}");

        // This checkout has the root of the release, but not the new version's folder.
        let partial = Project::with_aliyun();
        let root = format!("deploy/{provider}/main.tf.json");
        partial.write(&root, &project.read(&root));
        let error = refusal(&account.take(&partial, &["--overwrite"]), &["plan", WITHOUT_KEYS]);
        assert!(error.contains("the-output-folder-must-have-functions-12345678"), "{error}");

        // On AWS, the module of a pruned version still has its logs.
        project.build(&["--prune"]);
        let state = account.apply(&project, &[]).ok(&["state", "list"]);
        assert_eq!(state.contains("01234567"), provider == "aws", "{state}");

        // The version stays removed through another build.
        project.build(&["--prune-stores"]);
        let state = account.apply(&project, &[]).ok(&["state", "list"]);
        assert!(state.contains("12345678") && !state.contains("01234567"), "{state}");
    }
}

#[test]
fn terraform_destroys_tablestore_only_after_its_data_is_given_up() {
    let account = Account::new("aliyun");
    let terraform = account.apply(&Project::with_aliyun(), &[]);

    let error = refusal(&terraform, &["destroy", "-auto-approve"]);
    assert!(error.contains("The store is protected"), "{error}");

    let state = terraform.ok(&["state", "list"]);
    for kept in ["module.store-cn-hongkong.terraform_data.contents", "names-of-store", "must-have-store"] {
        assert!(state.contains(kept), "{state}");
    }

    // Removing a deployment needs no key for another cloud.
    terraform.ok(&["apply", "-auto-approve", WITHOUT_KEYS, "-var=keep_data=false"]);
    terraform.ok(&["destroy", "-auto-approve", "-var=keep_data=false"]);
    assert_eq!(terraform.ok(&["state", "list"]).trim(), "");
}

#[test]
fn terraform_names_the_missing_keys_for_the_other_cloud() {
    for (provider, [id, secret]) in [
        ("aws", ["ALIBABA_CLOUD_ACCESS_KEY_ID", "ALIBABA_CLOUD_ACCESS_KEY_SECRET"]),
        ("aliyun", ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]),
    ] {
        let account = Account::new(provider);
        let terraform = account.take(&Project::with_aliyun(), &[]);
        let environment = |all: Value| format!("-var=environment={all}");

        for incomplete in [json!({}), json!({ id: "hidden" })] {
            let error = refusal(&terraform, &["plan", &environment(incomplete)]);
            assert!(error.contains(&format!("Put {id} and {secret} into")), "{error}");
            assert!(!error.contains("hidden"), "{error}");
        }

        terraform.ok(&["plan", &environment(json!({ id: "id", secret: "secret" }))]);
        terraform.ok(&["plan", "-var=secret_arn=arn"]);
    }
}

#[test]
fn terraform_asks_for_no_keys_in_a_folder_of_an_earlier_release() {
    let project = Project::new();
    project.build(&[]);

    let mut root = project.json("aws/main.tf.json");
    root["variable"].as_object_mut().unwrap().remove("require_cloud_keys");
    project.write("deploy/aws/main.tf.json", &root.to_string());
    project.record_as_earlier_release();
    project.build(&["--overwrite"]);

    let account = Account::new("aws");
    let terraform = account.take(&project, &[]);
    terraform.ok(&["plan"]);
    refusal(&terraform, &["plan", "-var=require_cloud_keys=true"]);
}
