//! Checks the documents for Alibaba Cloud against two packages that we did not write. `alicloud_sdks.py` describes them.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Command,
};

use jointlambda_test_support::target_folder;
use serde_json::{Value, json};

use crate::harness::{Project, files};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/alicloud_sdks.py");

const ENTRANCES: &str = r#""events": { "name": "two-seas-from-events", "memory_mb": 256, "timeout_s": 30 },
    "http": { "name": "two-seas-public-http", "memory_mb": 256, "timeout_s": 30 },
    "lasting_callbacks": { "name": "two-seas-public-callbacks", "memory_mb": 256, "timeout_s": 30 }, "retention_s""#;

const SETTINGS: &str = "[clouds.ALI]\ntable = 'ins/rows'\nbucket = 'cup'\n\
    [clouds.ALI.functions.cut]\nmounts = { '/mnt/models' = 'nas.example.com:/models' }\n\
    [events.clips]\nbucket = 'clips'\nprefix = 'in/'\n";

/// The errors that the script finds in these modules.
fn complaints(modules: &[PathBuf]) -> Vec<String> {
    let python = target_folder().join("tmp/alicloud-sdks/bin/python");
    assert!(python.exists(), "{} is missing: run `cargo xtask install packaging`", python.display());

    let output = Command::new(python).args(["-B", SCRIPT]).args(modules).output().expect("Python starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect()
}

/// Builds a workflow with all triggers, a mount and a GPU. Returns the path and the content of each module.
fn modules(project: &Project) -> Vec<(PathBuf, Value)> {
    for program in ["src/aws.json", "src/aliyun.json"] {
        project.replace(program, "\"retention_s\"", ENTRANCES);
        project.replace(program, "\"home\": 0", "\"home\": 1");
    }
    project.replace("src/aliyun.json", r#""gpu_gb": 0"#, r#""gpu_gb": 8"#);
    project.set(SETTINGS);
    project.build(&[]);

    let is_module = |path: &Path| path.ends_with("main.tf.json");
    let all = files(&project.path("deploy/aliyun")).into_iter();
    all.filter(|(path, _)| is_module(path))
        .map(|(path, text)| (path, serde_json::from_slice(&text).expect("a module is JSON")))
        .collect()
}

#[test]
fn the_sdks_know_every_argument_and_every_key_of_a_trigger() {
    let project = Project::with_aliyun();
    let (paths, documents): (Vec<_>, Vec<_>) = modules(&project).into_iter().unzip();
    assert_eq!(complaints(&paths), Vec::<String>::new());

    let triggers =
        documents.iter().filter_map(|module| module["resource"]["alicloud_fcv3_trigger"].as_object());
    let types =
        BTreeSet::from_iter(triggers.flatten().filter_map(|(_, trigger)| trigger["trigger_type"].as_str()));
    assert_eq!(types, BTreeSet::from(["eventbridge", "http", "oss", "timer"]));
}

#[test]
fn the_sdks_find_each_kind_of_mistake() {
    let config =
        json!({ "triggerEnable": "yes", "runOptions": { "batchWindow": { "countBasedWindow": 5 } } });
    let module = json!({ "resource": {
        "alicloud_fcv3_function": { "f": {
            "handler": "main",
            "runtime": "custom.debian11",
            "timeout": "long",
            "code": [{ "bucket": "cup" }],
            "dynamic": { "vpc_config": { "for_each": [], "content": { "vpc": "${var.vpc}" } } },
        } },
        "alicloud_fcv3_timer": { "t": {} },
        "alicloud_fcv3_trigger": { "t": {
            "function_name": "f",
            "trigger_type": "eventbridge",
            "trigger_config": config.to_string(),
        } },
    } });

    let project = Project::new();
    project.write("main.tf.json", &module.to_string());
    let mut found = complaints(&[project.path("main.tf.json")]);
    found.sort();

    let expected = [
        "alicloud_fcv3_function.f.code: unknown argument `bucket`",
        "alicloud_fcv3_function.f.timeout: \"long\" has the wrong type",
        "alicloud_fcv3_function.f.vpc_config: unknown argument `vpc`",
        "alicloud_fcv3_timer.t: there is no such resource",
        "alicloud_fcv3_trigger.t.trigger_config.runOptions.batchWindow: unknown key `countBasedWindow`",
        "alicloud_fcv3_trigger.t.trigger_config.triggerEnable: \"yes\" has the wrong type",
        "alicloud_fcv3_trigger.t: `qualifier` is missing",
    ];
    assert_eq!(found, expected);
}
