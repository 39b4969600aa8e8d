//! A build strands no open run.

use std::fs;

use serde_json::{Value, json};

use crate::harness::Project;

#[test]
fn prune_asks_each_deployment_in_its_own_table_and_refuses_if_it_cannot_tell() {
    let project = Project::new();
    project.build(&["--bucket", "AWS=first-bucket"]);
    let settings = "target/jointlambda/two-seas/jointlambda.toml";
    project.replace(settings, "table = \"two-seas\"", "table = \"moved\"");
    project.replace(settings, "first-bucket", "second-bucket");
    project.redeploy();
    project.build(&[]);
    let old = "target/jointlambda/two-seas/aws/01234567";
    assert!(
        fs::read_to_string(project.path(&format!("{old}/jointlambda.toml")))
            .unwrap()
            .contains("first-bucket")
    );
    let refusal = |obstacle: &str| {
        project.write("obstacle.json", obstacle);
        let ran = project.run(&["build", "--profile", "dev", "--prune"]);
        assert!(project.path(old).join("bootstrap.zip").exists());
        ran.error().to_owned()
    };
    assert!(
        refusal("").contains("cannot tell whether open runs need the earlier deployments: no credentials")
    );
    let asked: Value = serde_json::from_slice(&fs::read(project.path("pruned.json")).unwrap()).unwrap();
    assert_eq!(
        (&asked[0]["deployment"], &asked[0]["home"]["table"]),
        (&json!("0123456789abcdef"), &json!("two-seas"))
    );
    for (obstacle, expected) in [
        (
            json!({ "OpenRun": { "name": "aws/01234567", "key": "k" } }),
            "`k` needs the earlier deployment aws/01234567",
        ),
        (
            json!({ "NotDeployed": { "workflow": "w", "why": "it is missing" } }),
            "deploy without `--prune` first",
        ),
        (json!({ "Workers": { "name": "aws/01234567" } }), "stop them first"),
        (json!({ "Tickets": { "workflow": "w", "key": "k" } }), "public URL"),
    ] {
        assert!(refusal(&obstacle.to_string()).contains(expected), "{obstacle}");
    }
    project.build(&["--prune", "--force"]);
    assert!(!project.path(old).join("bootstrap.zip").exists());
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
    assert!(project.build(&[])["notes"].to_string().contains("recorded the first version in seas.lock"));
    assert_eq!(fs::read_to_string(project.path("seas.lock")).unwrap(), "the text");
    project.replace("src/aws.json", r#""Ok": "the text""#, r#""Err": "run `lock`""#);
    assert!(project.run(&["build", "--profile", "dev"]).error().contains("seas.lock: run `lock`"));
}

#[test]
fn the_policies_of_keys_outlast_releases_and_generations() {
    let project = Project::with_aliyun();
    for program in ["src/aws.json", "src/aliyun.json"] {
        project.replace(program, "\"aliyun\"]", "\"aliyun\", \"server\"]");
    }
    project.build(&[]);
    let policies = || {
        ["aws", "aliyun"]
            .map(|top| ["key", "command"].map(|of| project.json(&format!("{top}/{of}-policy.json"))))
    };
    let (first, settings) = (policies(), "target/jointlambda/two-seas/jointlambda.toml");
    let [[of_aws, _], [of_ali, _]] = first.each_ref().map(|both| both.each_ref().map(Value::to_string));
    assert!(
        of_aws.contains(":function:two-seas-????????-*") && of_ali.contains(":functions/two-seas-*-*"),
        "{first:?}"
    );
    for unwanted in ["01234567", "logs:", "log:", "Scan", "Secret", "ReceiveMessage", "two-seas-q*"] {
        assert!(!of_aws.contains(unwanted) && !of_ali.contains(unwanted), "{unwanted}");
    }
    let release = |id: &str, [from, to]: [&str; 2]| {
        for program in ["src/aws.json", "src/aliyun.json"] {
            let text = fs::read_to_string(project.path(program)).unwrap();
            project.write(program, &text.replace(&text.split("\"deployment\": \"").nth(1).unwrap()[..8], id));
        }
        project.replace(settings, from, to);
        project.build(&[])["notes"].to_string().contains("allows more than before")
    };
    let quorum = "quorum = { stores = ['AWS', 'ALI', 'SPARE'] }\nstores.SPARE.database = 'postgres://db/spare'\n[clouds.AWS]";
    assert!(!release("11111111", ["[clouds.AWS]", quorum]));
    assert!(!release("22222222", ["'SPARE'] }", "'SPARE'], generation = 12 }"]));
    assert_eq!(policies(), first);
    assert!(release("33333333", ["[clouds.AWS]", "[clouds.AWS]\naccount = '111122223333'"]));
}
