//! A run on both clouds as one trace, with the logs of its functions. Its page while one cloud is down.

use std::collections::BTreeSet;

use jointlambda_cloud_tests::pair::LOGGED;
use jointlambda_test_support::{
    eventually,
    traces::{Received, text},
};

use super::{
    command::{command, command_with},
    pair,
};
use crate::nowhere;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_on_both_clouds_is_one_trace_and_has_its_logs() {
    let clouds = pair().await;
    let command = |args: &[&str]| tokio::task::block_in_place(|| command(&clouds, args));
    let input = r#"{"run": "RUN", "hops": 4, "branches": 3, "bytes": 10, "pause_ms": 0, "fails": false}"#;
    let (code, _, stderr) = command(&["run", "--id", "monday", "--input", &input.replace("RUN", LOGGED)]);
    assert_eq!(code, Some(0), "{stderr}");

    let (code, stdout, stderr) = command(&["trace", "monday", "--format", "otlp"]);
    assert_eq!(code, Some(0), "{stderr}");
    let requests: Vec<_> = stdout.lines().map(str::to_owned).collect();
    let received = Received::of(&requests);
    let traces: BTreeSet<_> = received.all().map(|span| &span.trace_id).collect();
    let roots: Vec<_> = received.all().filter(|span| span.parent_span_id.is_empty()).collect();
    assert_eq!((traces.len(), roots.len()), (1, 1));
    assert!(received.all().all(|span| span.parent_span_id.is_empty() || received.parent(span).is_some()));
    let places = received.spans.values().filter_map(|(span, resource)| {
        let platform = text(resource, "cloud.platform")?;
        Some((platform, span.name.clone()))
    });
    let places: BTreeSet<_> = places.collect();
    for (platform, function) in
        [("aws_lambda", "here"), ("alibaba_cloud_fc", "there"), ("alibaba_cloud_fc", "look")]
    {
        assert!(places.contains(&(platform.to_owned(), function.to_owned())), "{places:?}");
    }

    clouds.settle().await;
    // Lambda's logs are there. Log Service has no emulator, and the command says that its logs are missing.
    let (code, stdout, stderr) = command(&["logs", "monday", "--raw"]);
    assert_eq!(code, Some(0), "{stderr}");
    assert!(stderr.contains("the logs of ALI are left out"), "{stderr}");
    let line =
        stdout.lines().find(|line| line.contains("it begins")).unwrap_or_else(|| panic!("{stdout}{stderr}"));
    let line: serde_json::Value = serde_json::from_str(line).expect("it is JSON");
    let span = received.all().find(|span| span.name == "begin").expect("it was called");
    let digits = |id: &[u8]| id.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    assert_eq!(
        (&line["trace_id"], &line["span_id"]),
        (&digits(&span.trace_id).into(), &digits(&span.span_id).into())
    );
    assert_eq!(
        (&line["node"], &line["function"], &line["cloud"]),
        (&"begin".into(), &"begin".into(), &"AWS".into())
    );
    assert_eq!((&line["attempt"], &line["hops"]), (&1.into(), &4.into()));

    // It gives each service a few seconds, which a busy emulator can exceed.
    let stdout = eventually("a clean diagnosis", async || match command(&["doctor", "--all"]) {
        (Some(0), stdout, _) => Ok(stdout),
        other => Err(other),
    })
    .await;
    assert!(stdout.contains("the tables and buckets of all clouds can be read"), "{stdout}");
    assert!(stdout.contains("no other cloud runs `begin`, `add`"), "{stdout}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_of_a_run_says_which_cloud_is_down() {
    let clouds = pair().await;
    let succeeds = |args: &[&str], variables: &[(&str, &str)]| {
        let (code, _, stderr) = tokio::task::block_in_place(|| command_with(&clouds, args, variables));
        assert_eq!(code, Some(0), "{stderr}");
    };
    let input = r#"{"run": "monday", "hops": 2, "branches": 2, "bytes": 10, "pause_ms": 0, "fails": false}"#;
    succeeds(&["run", "--id", "monday", "--input", input], &[]);
    let folder = tempfile::tempdir().expect("a folder can be made");
    let file = folder.path().join("monday.html");
    let page = |variables: &[(&str, &str)]| {
        succeeds(&["trace", "monday", "--html", file.to_str().expect("it is text")], variables);
        std::fs::read_to_string(&file).expect("it was written")
    };
    let note = "ALI cannot be read, and what is there is left out";
    assert!(!page(&[]).contains(note));
    // Nothing listens at this port. The run row is on AWS, so the page still knows how the run ended.
    let html = page(&[("ALIBABA_CLOUD_TABLESTORE_ENDPOINT", &nowhere())]);
    assert!(html.contains(note) && html.contains(r#"<span class="badge done">returned</span>"#), "{html}");
}
