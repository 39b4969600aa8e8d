//! Runs Terraform on the documents. It validates them, applies them to an emulator for AWS
//! on loopback, finds nothing more to do, and destroys what it created.

use std::{collections::BTreeMap, fs};

use jointlambda_test_support::{
    emulator::Emulator,
    terraform::{AWS_6, OLDEST_AWS, Provider, Terraform},
};
use serde_json::Value;

use crate::harness::{Project, SETTINGS};

const AWS_ROOT: &str = "deploy/aws";
/// The fixture has a cloud on Alibaba Cloud.
const KEYS: &str = r#"{ "ALIBABA_CLOUD_ACCESS_KEY_ID": "id", "ALIBABA_CLOUD_ACCESS_KEY_SECRET": "secret" }"#;

#[test]
fn terraform_takes_what_is_built_for_alibaba_cloud() {
    let project = Project::with_aliyun();
    project.build(&[]);
    let terraform = Terraform::new(&project.path("deploy/aliyun"), Some(("aliyun/alicloud", "")));
    terraform.ok(&["init"]);
    terraform.ok(&["validate"]);
}

/// The override file that the help of `build` describes. No command here contacts the providers themselves.
#[test]
fn terraform_takes_providers_of_ones_own_from_an_override_file_alone() {
    const OWN: &str = r#"terraform {
  required_providers {
    datadog = { source = "datadog/datadog" }
    aws     = { source = "hashicorp/aws", version = "~> 6.2" }
  }
}
"#;
    let project = Project::new();
    project.build(&[]);
    let terraform = Terraform::new(&project.path(AWS_ROOT), None);
    let (elsewhere, in_place) =
        (format!("{AWS_ROOT}/versions.tf"), format!("{AWS_ROOT}/versions_override.tf"));
    project.write(&elsewhere, OWN);
    let refused = String::from_utf8_lossy(&terraform.run(&["get"]).stderr).into_owned();
    assert!(refused.contains("Duplicate required providers configuration"), "{refused}");
    fs::remove_file(project.path(&elsewhere)).unwrap();

    project.write(&in_place, OWN);
    project.build(&[]);
    assert_eq!(fs::read_to_string(project.path(&in_place)).unwrap(), OWN, "`build` leaves it");
    terraform.ok(&["get"]);
    let providers = terraform.ok(&["providers"]);
    for provider in ["datadog/datadog]", "hashicorp/aws] ~> 6.2"] {
        assert!(providers.contains(provider), "{provider} is not in {providers}");
    }
}

/// A table beside an earlier one, a queue for delayed events, an alias, and a larger disk.
fn with_all_options() -> Project {
    let project = Project::new();
    project.build(&[]);
    project.move_table();
    project.replace(SETTINGS, "[clouds.AWS]\n", "[clouds.AWS]\nqualifier = \"live\"\n");
    project.replace(SETTINGS, "[clouds.AWS]\n", "[clouds.AWS]\nfunctions.join.disk = 2048\n");
    project.replace("src/aws.json", "\"retention_s\"", "\"has_precise_waits\": true, \"retention_s\"");
    project.redeploy();
    project
}

/// Builds the documents, and validates them with a version of the provider.
fn validates(project: &Project, provider @ (_, version): Provider<'_>) -> Terraform {
    project.build(&[]);
    let terraform = Terraform::new(&project.path(AWS_ROOT), Some(provider)).with("TF_VAR_environment", KEYS);
    assert!(terraform.ok(&["init"]).contains(&format!("hashicorp/aws v{version}")));
    terraform.ok(&["validate"]);
    terraform
}

/// Applies them too. Then nothing is left to do.
fn applies(project: &Project, provider: Provider<'_>) -> (Terraform, Emulator) {
    let ministack = Emulator::ministack(&[]);
    let terraform = validates(project, provider).on(&ministack);
    terraform.ok(&["apply", "-auto-approve", "-var=keep_data=false"]);
    nothing_to_do(&terraform);
    (terraform, ministack)
}

fn nothing_to_do(terraform: &Terraform) {
    let plan = terraform.run(&["plan", "-detailed-exitcode", "-var=keep_data=false"]);
    assert_eq!(
        plan.status.code(),
        Some(0),
        "a second plan is empty: {}",
        String::from_utf8_lossy(&plan.stdout)
    );
}

#[test]
fn terraform_takes_all_options_with_the_oldest_provider() {
    let project = with_all_options();
    let files = "functions.cut.layers = ['arn:aws:lambda:ap-northeast-1:000000000000:layer:ffmpeg:1']\nfunctions.cut.mounts = \
                 { '/mnt/m' = 'arn:aws:elasticfilesystem:ap-northeast-1:000000000000:access-point/fsap-0123456789abcdef0' }\n";
    project.replace(SETTINGS, "[clouds.AWS]\n", &format!("[clouds.AWS]\n{files}"));
    validates(&project, OLDEST_AWS);
}

#[test]
fn terraform_applies_all_options_and_a_public_url_with_version_6() {
    let project = with_all_options();
    let address = r#""lasting_callbacks": { "name": "two-seas-public-callbacks", "memory_mb": 256, "timeout_s": 30 },
  "retention_s""#;
    project.replace("src/aws.json", "\"retention_s\"", address);
    let (terraform, _ministack) = applies(&project, AWS_6);
    assert!(terraform.ok(&["output", "-json", "callbacks"]).contains("http"));
    let policies = terraform.ok(&["output", "-json", "command_policies"]);
    assert!(policies.contains("dynamodb:UpdateItem") && policies.contains("dynamodb:Scan"), "{policies}");
}

/// What the emulator has of one kind of resource, by the resource's name.
fn deployed(terraform: &Terraform, kind: &str) -> BTreeMap<String, Value> {
    let state: Value = serde_json::from_str(&terraform.ok(&["show", "-json"])).unwrap();
    let modules = state["values"]["root_module"]["child_modules"].as_array().unwrap();
    let resources = modules.iter().flat_map(|module| module["resources"].as_array().unwrap());
    let own = resources.filter(|resource| resource["type"] == kind);
    own.map(|resource| (resource["name"].as_str().unwrap().to_owned(), resource["values"].clone())).collect()
}

/// Applies the current build, and checks that the function `cut` is whole afterwards.
fn applies_as(project: &Project, terraform: &Terraform, package_type: &str) {
    project.build(&[]);
    terraform.ok(&["apply", "-auto-approve"]);
    terraform.ok(&["apply", "-auto-approve", "-refresh-only"]);

    let of_cut = |kind| deployed(terraform, kind).remove("cut").unwrap_or_default();
    assert_eq!(of_cut("aws_lambda_function")["package_type"], package_type);
    assert_eq!(of_cut("aws_lambda_function_recursion_config")["recursive_loop"], "Allow");

    let events = of_cut("aws_lambda_function_event_invoke_config");
    let destination = &events["destination_config"][0]["on_failure"][0]["destination"];
    assert!(destination.as_str().is_some_and(|arn| arn.ends_with("-sweeper")), "{events}");
}

#[test]
fn terraform_keeps_a_function_whole_that_gains_and_loses_its_image() {
    const REPOSITORIES: &str =
        r#"{ ap-northeast-1 = "111122223333.dkr.ecr.ap-northeast-1.amazonaws.com/team/models" }"#;
    let project = Project::new();
    let ministack = Emulator::ministack(&[]);
    let terraform = validates(&project, AWS_6).on(&ministack);
    applies_as(&project, &terraform, "Zip");

    let project = project.with_python();
    project.build(&[]);
    let refused = String::from_utf8(terraform.run(&["plan"]).stderr).unwrap();
    assert!(refused.contains("image_repositories"), "{refused}");

    let terraform = terraform.with("TF_VAR_image_repositories", REPOSITORIES);
    applies_as(&project, &terraform, "Image");
    let policy = deployed(&terraform, "aws_iam_role_policy")["function"]["policy"].to_string();
    assert!(policy.contains("arn:aws:ecr:ap-northeast-1:111122223333:repository/team/models"), "{policy}");

    project.build(&[]);
    assert_eq!(
        terraform.run(&["plan", "-detailed-exitcode"]).status.code(),
        Some(0),
        "the build is unchanged"
    );

    project.replace("src/aws.json", r#" "image": true,"#, "");
    applies_as(&project, &terraform, "Zip");
}

#[test]
fn terraform_keeps_the_url_of_the_http_api_through_a_release() {
    let project = Project::new();
    let http =
        r#""http": { "name": "two-seas-public-http", "memory_mb": 256, "timeout_s": 30 }, "retention_s""#;
    project.replace("src/aws.json", "\"retention_s\"", http);
    let (terraform, _ministack) = applies(&project, AWS_6);
    let url = terraform.ok(&["output", "-json", "http"]);
    project.redefine();
    project.build(&[]);
    project.build(&["--prune"]);
    terraform.ok(&["get"]);
    let applied = terraform.ok(&["apply", "-auto-approve", "-var=keep_data=false"]);
    assert!(applied.contains("aws_lambda_function.public-http will be updated in-place"), "{applied}");
    assert_eq!(terraform.ok(&["output", "-json", "http"]), url);

    let moved = with_all_options();
    moved.replace("src/aws.json", "\"retention_s\"", http);
    assert!(moved.run(&["build", "--profile", "dev"]).stderr.contains("earlier home table"));
}

/// The workflow leaves the region of its second cloud: its functions go with it, and its store when that is asked for.
fn leaves_a_region(project: &Project, terraform: &Terraform) {
    const PLACED: &str = r#",
      { "name": "ALI", "provider": "aws", "region": "us-east-1" }"#;
    project.replace("src/aws.json", PLACED, "");
    project.replace("src/aws.json", r#"["AWS", "ALI"]"#, r#"["AWS"]"#);
    project.replace("src/aws.json", "17134975606245761280", "15905192667998457856");
    project.replace("src/aws.json", "123456789abcdef0", "23456789abcdef01");
    project.replace("src/aws.json", "two-seas-12345678", "two-seas-23456789");
    let settings = fs::read_to_string(project.path(SETTINGS)).unwrap();
    let (before, section) = settings.split_once("[clouds.ALI]\n").expect("it has the cloud");
    let after = section.find("\n[").map_or("", |at| &section[at..]);
    project.write(SETTINGS, &format!("{before}{after}"));

    let is_there = |module: &str| terraform.ok(&["state", "list"]).contains(module);
    for (option, has_store) in [("--prune", true), ("--prune-stores", false)] {
        if !has_store {
            // The first turn has protected the store. This is the order that the note of `build` gives.
            terraform.ok(&["apply", "-auto-approve", "-var=keep_data=false"]);
        }
        project.build(&[option]);
        terraform.ok(&["get"]);
        terraform.ok(&["apply", "-auto-approve", "-var=keep_data=true"]);
        assert!(!is_there("module.functions-12345678-us-east-1.aws_lambda_function"), "{option}");
        assert_eq!(is_there("module.functions-12345678"), has_store, "the logs go with the stores: {option}");
        assert!(is_there("module.functions-23456789-ap-northeast-1"), "{option}");
        assert_eq!(is_there("module.store-us-east-1"), has_store, "{option}");
    }
}

/// A table that is to be kept is not destroyed by mistake. The last `apply` has protected it.
fn keeps_its_table(terraform: &Terraform) {
    let keep = "-var=keep_data=true";
    let destroyed = terraform.run(&["destroy", "-auto-approve", keep]);
    let said = String::from_utf8_lossy(&destroyed.stderr);
    assert!(!destroyed.status.success() && said.contains("deletion protection"), "{said}");
    assert!(terraform.ok(&["state", "list"]).contains("aws_dynamodb_table.rows"));
}

#[test]
fn terraform_applies_plans_nothing_more_and_destroys() {
    let project = Project::new();
    project.move_to_virginia();
    let (terraform, ministack) = applies(&project, OLDEST_AWS);
    let keep = "-var=keep_data=false";
    let functions = terraform.ok(&["output", "-json", "functions"]);
    let functions: serde_json::Value = serde_json::from_str(&functions).unwrap();
    assert_eq!(functions["01234567"]["ap-northeast-1"]["join"], "two-seas-01234567-join");
    assert_eq!(functions["01234567"]["us-east-1"]["cut"], "two-seas-01234567-cut");

    let keys = terraform.ok(&["state", "list"]);
    assert_eq!(keys.matches("aws_kms_key.environment").count(), 2, "{keys}");
    for function in deployed(&terraform, "aws_lambda_function").into_values() {
        assert!(function["kms_key_arn"].as_str().unwrap().contains(":key/"), "{}", function["function_name"]);
    }

    // Optional features bring their permissions with them.
    let key = r#"-var=kms_key_arns={"us-east-1"="arn:aws:kms:us-east-1:000000000000:key/01234567-89ab-cdef-0123-456789abcdef"}"#;
    let more = ["-var=tracing=Active", "-var=point_in_time_recovery=true", key];
    let plan = terraform.ok(&[&["plan", keep], &more[..]].concat());
    for part in ["xray:PutTraceSegments", "kms:GenerateDataKey", "aws:kms", "point_in_time_recovery"] {
        assert!(plan.contains(part), "{part} is not in {plan}");
    }

    assert!(plan.contains("module.key-us-east-1.aws_kms_key.environment[0] will be destroyed"), "{plan}");

    let plan = terraform.ok(&["plan", keep, r#"-var=without_recursion_config=["us-east-1"]"#]);
    assert!(plan.contains("0 to add, 0 to change, 2 to destroy"), "{plan}");

    // A checkout that lacks the output folder would remove the deployed version.
    let elsewhere = Project::new();
    elsewhere.move_to_virginia();
    elsewhere.redefine();
    elsewhere.build(&[]);
    let state = format!("{AWS_ROOT}/terraform.tfstate");
    elsewhere.write(&state, &project.read(&state));
    let other = Terraform::new(&elsewhere.path(AWS_ROOT), Some(OLDEST_AWS)).on(&ministack);
    other.ok(&["init"]);
    let refused = String::from_utf8(other.run(&["plan"]).stderr).unwrap();
    assert!(refused.contains("the-output-folder-must-have-functions-01234567"), "{refused}");

    // A second definition is added beside the first one. After pruning, only the logs of the first one are left.
    project.redefine();
    project.build(&[]);
    terraform.ok(&["get"]);
    let applied = terraform.ok(&["apply", "-auto-approve", keep]);
    assert!(applied.contains(" added, 0 changed, 0 destroyed."), "{applied}");
    project.build(&["--prune"]);
    terraform.ok(&["get"]);
    let applied = terraform.ok(&["apply", "-auto-approve", keep]);
    assert!(applied.contains("Resources: 0 added, 0 changed, "), "{applied}");
    let state = terraform.ok(&["state", "list"]);
    let left = Vec::from_iter(state.lines().filter(|line| line.starts_with("module.functions-01234567")));
    assert!(left.len() == 5 && left.iter().all(|line| line.contains("aws_cloudwatch_log_group")), "{state}");
    nothing_to_do(&terraform);
    // The emulator does not return all attributes of alarms.
    let topics =
        ["us-east-1", "ap-northeast-1"].map(|region| format!("arn:aws:sns:{region}:000000000000:alarms"));
    let refused = terraform.run(&["plan", keep, &format!("-var=alarm_arns={:?}", &topics[..1])]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("their own entry"), "{refused:?}");

    let applied = terraform.ok(&["apply", "-auto-approve", keep, &format!("-var=alarm_arns={topics:?}")]);
    for alarm in deployed(&terraform, "aws_cloudwatch_metric_alarm").into_values() {
        let region = alarm["arn"].as_str().unwrap().split(':').nth(3).unwrap();
        assert_eq!(
            alarm["alarm_actions"],
            serde_json::json!([format!("arn:aws:sns:{region}:000000000000:alarms")])
        );
    }
    assert!(applied.contains(" added, 0 changed, 0 destroyed."), "{applied}");
    assert!(terraform.ok(&["state", "list"]).contains("aws_cloudwatch_metric_alarm.unsigned"));

    leaves_a_region(&project, &terraform);
    keeps_its_table(&terraform);
    terraform.ok(&["apply", "-auto-approve", keep]);
    terraform.ok(&["destroy", "-auto-approve", keep]);
    assert_eq!(terraform.ok(&["state", "list"]).trim(), "");
}

#[test]
fn terraform_of_a_team_calls_the_module_with_its_own_provider_and_role() {
    const GUIDE: &str = include_str!("../../../../docs/run/terraform.md");
    let caller = GUIDE.split_once("```hcl").unwrap().1.split_once("```").unwrap().0;
    let caller =
        &caller.replace("  url_authorization", &format!("  environment = {KEYS}\n  url_authorization"));

    let project = with_queue_and_urls();
    project.build(&["--module"]);
    project.write("main.tf", &caller.replace(r#"region = "ap-northeast-1""#, r#"region = "eu-west-1""#));

    let ministack = Emulator::ministack(&[]);
    let terraform = Terraform::new(&project.path(""), Some(AWS_6)).on(&ministack);
    terraform.ok(&["init"]);
    let refused = String::from_utf8(terraform.run(&["plan"]).stderr).unwrap();
    assert!(refused.contains("has another region"), "{refused}");

    project.write("main.tf", caller);
    terraform.ok(&["apply", "-auto-approve"]);
    assert_eq!(terraform.run(&["plan", "-detailed-exitcode"]).status.code(), Some(0));

    let state = terraform.ok(&["show"]);
    let values = |name: &str| {
        let pairs = state.lines().filter_map(|line| line.split_once('='));
        Vec::from_iter(
            pairs.filter(|(key, _)| key.trim() == name).map(|(_, value)| value.trim().trim_matches('"')),
        )
    };
    assert_eq!(state.matches("resource \"aws_iam_role\"").count(), 1);
    assert!(values("role").iter().all(|role| role.ends_with("orders")), "{state}");
    assert_eq!(values("authorization_type"), ["AWS_IAM"; 2]);

    // The next build needs no flag, and the release stands beside the first one.
    project.redefine();
    project.build(&[]);
    terraform.ok(&["get"]);
    assert!(terraform.ok(&["apply", "-auto-approve"]).contains(" 0 destroyed."));

    project.replace("main.tf", "role = { arn", "# role = { arn");
    assert!(terraform.ok(&["plan"]).contains("aws_iam_role.function[0] will be created"));
}

/// A queue for delayed events, and both public URLs.
fn with_queue_and_urls() -> Project {
    let project = Project::new();
    let more = r#""http": { "name": "two-seas-public-http", "memory_mb": 256, "timeout_s": 30 },
        "lasting_callbacks": { "name": "two-seas-public-callbacks", "memory_mb": 256, "timeout_s": 30 },
        "has_precise_waits": true, "retention_s""#;
    project.replace("src/aws.json", "\"retention_s\"", more);
    project
}
