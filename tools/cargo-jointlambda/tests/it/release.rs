//! A build strands no open run.

use std::fs;

use serde_json::json;

use crate::harness::Project;

#[test]
fn prune_refuses_while_runs_need_an_earlier_deployment() {
    let project = Project::new();
    project.build(&[]);
    project.redefine();
    project.build(&[]);
    let notes = project.build(&["--prune", "--dry-run"])["notes"].to_string();
    assert!(notes.contains("without a check for open runs") && notes.contains("no credentials"), "{notes}");
    let is_there = || project.path("target/jointlambda/two-seas/aws/01234567").exists();
    for (earlier, moved, expected) in [(3, 0, "have 3 open runs"), (0, 1, "public URL")] {
        project.write(
            "open-runs.json",
            &json!([{ "workflow": "two_seas", "earlier": earlier, "moved": moved }]).to_string(),
        );
        assert!(
            project.run(&["build", "--profile", "dev", "--prune"]).error().contains(expected) && is_there()
        );
    }
    project.build(&["--prune", "--force"]);
    assert!(!is_there());
}

#[test]
fn an_empty_lock_file_is_filled_and_a_stale_one_refused() {
    let project = Project::new();
    project.write("seas.lock", "");
    project.replace(
        "src/aws.json",
        r#""definition": {"#,
        r#""lock": { "path": "seas.lock", "first": { "Ok": "the text" } }, "definition": {"#,
    );
    assert!(project.build(&[])["notes"].to_string().contains("recorded the first definition in seas.lock"));
    assert_eq!(fs::read_to_string(project.path("seas.lock")).unwrap(), "the text");
    project.replace("src/aws.json", r#""Ok": "the text""#, r#""Err": "run `lock`""#);
    assert!(project.run(&["build", "--profile", "dev"]).error().contains("seas.lock: run `lock`"));
}
