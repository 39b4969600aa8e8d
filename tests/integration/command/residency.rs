//! `graph --data`. `tests/faults/residency.rs` tests that the report is true.

use std::fs;

use serde_json::{Value, json};

use super::*;

/// What the report says about `words` of a branch, with these settings.
fn words(settings: &str) -> Value {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, settings).unwrap();
    let ran = run(WORD_COUNT, &["graph", "--data", "--json", "--settings", file.path().to_str().unwrap()]);
    ran.json()["values"].as_array().unwrap().iter().find(|value| value["name"] == "words").unwrap().clone()
}

#[test]
fn the_report_has_a_line_for_each_value_and_says_apart_what_sweepers_read() {
    let ran = run(WORD_COUNT, &["graph", "--data"]);
    let line = ran.stdout.lines().find(|line| line.starts_with("the input")).expect("it has the input");
    assert!(ran.code == Some(0) && line.contains("ALI, AWS"), "{ran:?}");
    assert!(ran.stdout.contains("\nSweepers on ALI, AWS and all clients can read every value.\n"), "{ran:?}");
    assert!(ran.stdout.ends_with("No settings were read.\n"), "{ran:?}");
}

#[test]
fn the_settings_change_the_report() {
    let plain = words("");
    assert_eq!((&plain["held_on"], &plain["can_reach"]["AWS"][0]), (&json!(["ALI"]), &json!("failover")));
    assert_eq!(words("[placement.functions]\nsplit = \"AWS\"")["held_on"], json!(["ALI", "AWS"]));
    assert_eq!(words("[clouds.ALI]\nsame_as = \"AWS\"")["held_on"], json!(["AWS"]));
    let quorum = words("[quorum]\nstores = [\"AWS\", \"ALI\", \"SPARE\"]");
    assert_eq!(
        (&quorum["held_on"], &quorum["can_reach"]),
        (&json!(["ALI", "AWS"]), &json!({"SPARE": ["quorum"]}))
    );
}

#[test]
fn missing_settings_and_flags_that_do_not_fit_are_refused() {
    let missing = run(WORD_COUNT, &["graph", "--data", "--settings", "missing.toml"]);
    assert!(missing.error().starts_with("error: failed to read missing.toml"), "{missing:?}");
    assert!(run(WORD_COUNT, &["graph", "--json"]).error().contains("--data"));
    assert!(run(WORD_COUNT, &["graph", "--data", "--format", "svg"]).error().contains("--format"));
}
