//! `run --event`.

use std::slice;

use serde_json::{Value, json};

use super::*;

fn greeting(name: &str) -> String {
    json!({ "name": name, "times": 1 }).to_string()
}

#[test]
fn each_event_of_a_file_is_one_run_and_a_bad_one_holds_up_no_other() {
    let record = |id: &str, body: &str| json!({ "eventSource": "aws:sqs", "messageId": id, "body": body });
    let batch =
        json!({ "Records": [record("1", &greeting("ada")), record("2", "7"), record("3", &greeting("猫"))] });

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("event.json");
    std::fs::write(&file, format!("\u{feff}{batch:#}\r\n")).unwrap();
    let store = folder.path().join("runs");

    for said in ["started", "has ended before"] {
        let ran =
            run(GREETER, &["run", "--event", file.to_str().unwrap(), "--store", store.to_str().unwrap()]);

        assert_eq!(ran.code, Some(2), "{ran:?}");
        assert!(ran.stdout.contains("\"hello ada\"") && ran.stdout.contains("\"hello 猫\""), "{ran:?}");
        assert!(
            ran.stderr.contains("error: sqs-2 has no run: the input of the event does not fit"),
            "{ran:?}"
        );
        assert_eq!(ran.stderr.matches(&format!("runs: {said}")).count(), 2, "{ran:?}");
    }
}

#[test]
fn an_event_that_a_file_has_twice_is_one_run_without_a_store_too() {
    let record =
        |id: &str, name| json!({ "eventSource": "aws:sqs", "messageId": id, "body": greeting(name) });
    let batch = json!({ "Records": [record("1", "ada"), record("1", "ada"), record("2", "ada")] });

    let ran = run_with(GREETER, &["run", "--event", "-"], batch.to_string().as_bytes());
    assert_eq!(ran.code, Some(0), "{ran:?}");
    assert_eq!(ran.stdout.lines().filter(|line| *line == "\"hello ada\"").count(), 2, "{ran:?}");

    let keyed = |id, name| {
        let body = format!(r#"{{ "key": "k", "input": {} }}"#, greeting(name));
        json!({ "eventSource": "aws:sqs", "messageId": id, "body": body })
    };
    let batch = json!({ "Records": [keyed("1", "ada"), keyed("2", "ada"), keyed("3", "bob")] });

    let ran = run_with(GREETER, &["run", "--event", "-"], batch.to_string().as_bytes());
    assert_eq!(ran.stdout.lines().filter(|line| line.starts_with("\"hello")).count(), 1, "{ran:?}");
    assert_eq!(ran.stderr.matches("another input").count(), 1, "{ran:?}");
}

#[test]
fn the_events_of_one_key_are_compared_as_a_cloud_compares_them() {
    let run_all = |inputs: &[Value], flags: &[&str]| {
        let records = inputs.iter().enumerate().map(|(id, input)| {
            let body = json!({ "key": "k", "input": input }).to_string();
            json!({ "eventSource": "aws:sqs", "messageId": id.to_string(), "body": body })
        });
        let batch = json!({ "Records": Vec::from_iter(records) });

        run_with(GREETER, &[&["run", "--event", "-"], flags].concat(), batch.to_string().as_bytes())
    };

    // The type of the input ignores `sent_at`.
    let [first, second] = [1, 2].map(|sent_at| json!({ "name": "ada", "times": 1, "sent_at": sent_at }));
    let ran = run_all(&[first.clone(), second], &[]);
    assert_eq!(ran.code, Some(0), "{ran:?}");

    // So many greetings make the function panic.
    let failing = json!({ "name": "ada", "times": usize::MAX });
    let ran = run_all(&[failing.clone(), failing], &["--skip-time"]);
    assert_eq!(ran.stderr.lines().filter(|line| line.starts_with("error:")).count(), 1, "{ran:?}");

    // An event that the store refuses does not take the key.
    let folder = tempfile::tempdir().unwrap();
    let store = ["--store", folder.path().to_str().unwrap()];
    run_all(slice::from_ref(&first), &store);

    let ran = run_all(&[json!({ "name": "bob", "times": 1 }), first], &store);
    assert!(ran.stdout.contains("\"hello ada\"") && !ran.stdout.contains("hello bob"), "{ran:?}");
}

#[test]
fn an_event_needs_a_workflow_with_events_and_no_other_input() {
    let ran = run_with(GREETER, &["run", "--event", "-"], greeting("ada").as_bytes());
    assert!(ran.stdout.starts_with("\"hello ada\"\n"), "{ran:?}");

    let ran = run(GREETER, &["run", "--event", "{}", "--name", "ada"]);
    assert!(ran.error().contains("cannot be used with"), "{ran:?}");

    let ran = run(WORD_COUNT, &["run", "--event", "{}"]);
    assert!(ran.error().contains("#[workflow(events)]"), "{ran:?}");
}

#[test]
fn a_refusal_names_its_line_or_its_field_and_an_ignored_field_gets_a_warning() {
    let said = |event: &str| run_with(GREETER, &["run", "--event", "-"], event.as_bytes()).stderr;

    let stderr = said("{\n  \"name\": \"ada\",\n  \"times\" 1\n}");
    assert!(stderr.contains("at line 3 column"), "{stderr}");

    let object = json!({ "key": "a", "eTag": "1", "sequencer": "1" });
    let part = json!({ "bucket": { "name": "b" }, "object": object });
    let record = json!({ "eventSource": "aws:s3", "eventName": "ObjectCreated:Put", "s3": part });
    let stderr = said(&json!({ "Records": [record] }).to_string());
    assert!(stderr.contains("its `size` is missing"), "{stderr}");

    let stderr = said(r#"{ "name": "ada", "times": 1, "dry_run": true }"#);
    assert!(stderr.contains("warning: the input has `dry_run`"), "{stderr}");
}
