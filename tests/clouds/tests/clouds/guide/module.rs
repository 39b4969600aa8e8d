//! A team's own Terraform calls the module, with a role of its own.

use std::fs;

use jointlambda_cloud_tests::rights::Rights;
use tokio::task::block_in_place;

use super::{Project, REGION};

const GUIDE: &str = include_str!("../../../../../docs/run/terraform.md");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_policy_for_a_role_of_the_caller_allows_all_that_a_run_does() {
    let project = Project::new("");
    project.serve::<Rights>("aws");
    project.build(&["--module"]).ok();

    // The emulator speaks plain HTTP.
    let caller = GUIDE.split_once("```hcl").unwrap().1.split_once("```").unwrap().0;
    let caller = caller.replace(REGION, "us-east-1").replace(
        "  url_authorization",
        "  https_only = false\n  environment = var.environment\n  url_authorization",
    );
    fs::write(project.path("../main.tf"), caller + "variable \"environment\" { type = map(string) }\n")
        .unwrap();

    let terraform = project.terraform_in("..", &Vec::new());
    block_in_place(|| {
        terraform.ok(&["init"]);
        terraform.ok(&["apply", "-auto-approve"]);
    });

    project.aws.attach("command", &project.read("aws/command-policy.json"));
    assert!(project.command::<Rights>("run --input [3,false,3]").ok().contains("906000"));
}
