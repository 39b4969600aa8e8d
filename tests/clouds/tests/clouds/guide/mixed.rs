//! Lambda and PostgreSQL workers share a workflow, and each side takes the calls of the other.

use std::{fs, process::Command};

use jointlambda_cloud_tests::{
    mixed::{Mixed, Workers},
    variables,
};
use jointlambda_test_support::{
    eventually,
    postgres::{Disk, Postgres},
    program::Program,
    proxy::Proxy,
};

use super::{Project, SETTINGS_FILE};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_fail_over_between_lambda_and_workers() {
    let (mut project, database) =
        (Project::new("[clouds.HOME]\ndatabase = '$DATABASE_URL'\n"), Postgres::start(Disk::Waits));
    let (url, lambda) =
        (variables([("DATABASE_URL", database.address())]), Proxy::before(project.ministack.address));
    project
        .environment
        .extend(url.iter().cloned().chain(variables([("AWS_ENDPOINT_URL_LAMBDA", &lambda.url)])));
    project.serve::<Mixed>("aws");
    project.serve::<Workers>("server");
    let built = project.build(&[]).ok();
    project.apply(&url);
    let key = project.aws.create_user("workers");
    project.aws.attach("workers", &project.read("aws/key-policy.json"));
    project.aws.attach("command", &project.read("aws/command-policy.json"));
    let sides = || project.command::<Mixed>("run").ok();
    let start_workers = async |built: &str| {
        let next = built
            .lines()
            .filter_map(|line| line.strip_prefix("next: "))
            .find(|line| line.contains("--settings"));
        let next: Vec<_> = next.expect(built).split(' ').collect();
        let mut workers = Command::new(project.executions.folder().join(next[0]));
        workers.args(&next[1..]).current_dir(project.executions.folder());
        let workers = Program::spawn(workers.envs(project.environment.clone()).envs(key.clone()));
        // No run starts until the first workers have created the tables.
        eventually("each side to take its own calls", async || {
            let ran = project.command::<Mixed>("run");
            if ran.said.contains("worker lambda lambda worker") { Ok(()) } else { Err(ran) }
        })
        .await;
        workers
    };

    let workers = start_workers(&built).await;
    let reached = "the functions on AWS reach all stores and clouds";
    project.doctor::<Mixed>("doctor", |is_ok, said| is_ok && said.contains(reached)).await;

    lambda.shut();
    assert!(sides().contains("worker worker worker worker"));
    lambda.open();

    assert!(workers.terminate().success());
    assert!(sides().contains("lambda lambda lambda lambda"));

    let old = start_workers(&built).await;

    // Another table makes another version.
    let settings = project
        .read(SETTINGS_FILE)
        .replace("table = \"mixed", "table = \"other")
        .replace("bucket = \"", "bucket = \"other-");
    fs::write(project.path(SETTINGS_FILE), settings).unwrap();
    let built = project.build(&[]).ok();
    project.aws.attach("workers", &project.read("aws/key-policy.json"));
    project.aws.attach("command", &project.read("aws/command-policy.json"));
    project.apply(&url);
    let _new = start_workers(&built).await;
    project.build(&["--prune"]).fails_with("its workers still run");
    assert!(old.terminate().success());
    project.build(&["--prune"]).ok();
}
