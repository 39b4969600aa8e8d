//! `send --wait`, `send --series` and `follow`, beside the process that has the store open.

use super::*;

#[test]
fn a_series_replies_and_its_stream_is_printed() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("runs");
    let with = |args: &[&str]| run("tally", &[args, &["--store", store.to_str().unwrap()]].concat());
    let send = |args: &[&str]| with(&[&["send", "ada", "commands", "--series", "--value"], args].concat());
    let running = Running::until("tally", &stored(&store, "host", "0"), "run host in ");

    assert!(send(&[r#"{"Add": 2}"#]).error().contains("add `--input JSON`"));
    assert_eq!(send(&[r#"{"Add": 2}"#, "--input", "5", "--wait", "5m"]).stdout, "\"7\"\n");
    let said = send(&[r#"{"Say": 3}"#, "--wait", "5m", "--json"]).json();
    let follower =
        spawn(command("tally").args(["follow", "ada", "words", "--store", store.to_str().unwrap()]));
    assert_eq!(send(&[r#""End""#, "--wait", "5m"]).stdout, "\"7\"\n");
    assert_eq!(finish(follower, b"").stdout, format!("{}\n", said["reply"].as_str().unwrap()));
    assert_eq!(with(&["status", "ada", "--json"]).json()["key"], said["key"]);
    assert!(with(&["follow", "ada", "letters"]).error().contains("name one of `words`"));

    let with_context = send(&[r#"{"Add": 1}"#, "--input", "0", "--context", "tenant=7"]);
    assert!(with_context.stderr.contains("#[workflow(context)]"), "{with_context:?}");

    drop(running);
    assert!(with(&["resume", "ada"]).stdout.starts_with("7\n"));
    let parts = with(&["follow", "ada", "words", "--from", "1", "--json"]).stdout;
    let parts: Vec<serde_json::Value> =
        parts.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    parts.iter().for_each(check_shape);
    assert!(parts[0]["index"] == 1 && parts.last().unwrap()["done"] == true, "{parts:?}");

    let key = parts[0]["key"].as_str().unwrap();
    let after = |bookmark: &str| with(&["follow", key, "words", "--after", bookmark, "--json"]);
    assert_eq!(after(parts[0]["bookmark"].as_str().unwrap()).stdout.lines().count(), parts.len() - 1);
    assert!(after("tea").error().contains("expected the bookmark of a part"));

    let refused = with(&["follow", "ada", "words", "--after", "1"]);
    assert!(refused.error().contains("names a series") && refused.stderr.contains(key), "{refused:?}");

    let anew = after("1-0-0-0");
    assert!(anew.stderr.contains("the stream begins again"), "{anew:?}");
    assert_eq!(anew.stdout.lines().count(), parts.len() + 1);

    assert!(send(&[r#"{"Add": 1}"#, "--input", "0", "--wait", "0s"]).error().contains("has no reply yet"));

    let follow = |more: &[&str]| with(&[&["follow", "ada", "words"], more].concat());
    with(&["cancel", "ada"]);
    assert!(follow(&[]).stderr.contains("the run was cancelled"));
    assert_eq!([follow(&[]).code, follow(&["--exit-status"]).code], [Some(0), Some(2)]);

    let detached = with(&["run", "--detach", "--input", "0", "--context", "tenant=7"]);
    assert!(detached.stderr.contains("#[workflow(context)]"), "{detached:?}");
}

#[test]
fn a_held_series_is_reported_reset_and_purged() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("runs");
    let with = |args: &[&str]| run("tally", &[args, &["--store", store.to_str().unwrap()]].concat());
    let add = || {
        with(&[
            "send",
            "ada",
            "commands",
            "--series",
            "--value",
            r#"{"Add": 1}"#,
            "--input",
            "0",
            "--wait",
            "5m",
        ])
    };
    let running = Running::until("tally", &stored(&store, "host", "0"), "run host in ");

    assert_eq!(add().stdout, "\"1\"\n");
    assert!(with(&["reset", "ada"]).error().contains("is not held"));
    with(&["cancel", "ada"]);
    assert!(add().error().contains("the series is held"));
    let steps = with(&["status", "ada", "--json"]).json()["instances"].to_string();
    assert!(steps.contains(r#""is_write":true"#) && !steps.contains(r#""waits_for":"time""#), "{steps}");
    assert!(with(&["doctor"]).stdout.contains("these series are held"));

    with(&["reset", "ada", "--input", "70", "--tag", "by=bob"]);
    assert_eq!(with(&["status", "ada", "--json"]).json()["tags"][0], "by=bob");
    assert_eq!(add().stdout, "\"71\"\n");

    with(&["cancel", "ada"]);
    drop(running);
    let purged = with(&["purge", "ada", "--series"]);
    assert!(purged.stderr.contains("had 2 runs"), "{purged:?}");
}
