//! The command `trace` of a program, and its formats for other tools.

use std::{path::Path, process::Command};

use serde_json::Value as Json;

use crate::trace::{collector, received::Received};

/// The program with a run in a store.
fn command(store: &Path, args: &[&str]) -> Command {
    let mut command = crate::command::command("word_count");
    command.args(args).arg("--store").arg(store);
    command.env("OTEL_EXPORTER_OTLP_HEADERS", "x-key=abc, x-team=b");
    command
}

/// Runs it; gives its exit code, stdout and stderr.
fn word_count(store: &Path, args: &[&str]) -> (Option<i32>, String, String) {
    let output = command(store, args).output().expect("it starts");
    let text = |bytes| String::from_utf8(bytes).expect("it is UTF-8");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

/// A store with a run that has ended.
fn with_run() -> tempfile::TempDir {
    let store = tempfile::tempdir().unwrap();
    let input = r#"{ "pages": ["a b", "c"], "pause_ms": 1 }"#;
    let (code, ..) = word_count(store.path(), &["run", "--id", "k", "--input", input]);
    assert_eq!(code, Some(0));
    store
}

#[test]
fn a_collector_is_sent_the_trace() {
    let store = with_run();
    let (url, requests) = collector::listen("200 OK", "{}");
    let (code, stdout, stderr) = word_count(store.path(), &["trace", "k", "--otlp", &url]);
    assert_eq!((code, &*stdout), (Some(0), ""), "{stderr}");
    let request = requests.try_recv().unwrap();
    assert_eq!(request.path, "/v1/traces");
    for header in ["content-type: application/json", "x-key: abc", "x-team: b"] {
        assert!(request.headers.iter().any(|line| line == header), "{:?}", request.headers);
    }
    let received = Received::of(&[request.body]);
    let root = received.all().find(|span| span.parent_span_id.is_empty()).expect("it has one");
    let trace: String = root.trace_id.iter().map(|byte| format!("{byte:02x}")).collect();
    assert!(
        stderr.contains(&format!("{} spans are in the trace {trace}", received.all().count())),
        "{stderr}"
    );

    let (url, _requests) = collector::listen("401 Unauthorized", "no such team");
    let (code, _, stderr) = word_count(store.path(), &["trace", "k", "--otlp", &url]);
    assert!(code == Some(2) && stderr.contains("401 Unauthorized: no such team"), "{stderr}");
}

#[test]
fn status_and_the_page_show_the_trace_id() {
    let (store, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let page = folder.path().join("run.html");
    let printed = |args: &[&str]| {
        let (code, stdout, stderr) = word_count(store.path(), args);
        assert_eq!(code, Some(0), "{stderr}");
        stdout
    };
    let input = r#"{ "pages": ["refuse"], "pause_ms": 0 }"#;
    let (run, redrive) = (["run", "--id", "k", "--input", input], ["redrive", "k"]);
    for (args, is_redriven) in [(&run[..], false), (&redrive[..], true)] {
        let (code, _, stderr) = word_count(store.path(), args);
        assert_eq!(code, Some(1), "{stderr}");
        let exported = printed(&["trace", "k", "--format", "otlp"]);
        let requests: Vec<_> = exported.lines().map(str::to_owned).collect();
        let received = Received::of(&requests);
        // Only the root of a redriven run has a link.
        let mut roots = received.all().filter(|span| span.parent_span_id.is_empty());
        let root = roots.find(|span| span.links.len() == usize::from(is_redriven)).expect("it has one");
        let trace: String = root.trace_id.iter().map(|byte| format!("{byte:02x}")).collect();

        let status = printed(&["status", "k"]);
        assert!(status.ends_with(&format!("\n\ntrace id {trace}\n")), "{status}");
        let json: Json = serde_json::from_str(&printed(&["status", "k", "--json"])).unwrap();
        assert_eq!(json["trace_id"].as_str(), Some(trace.as_str()));
        printed(&["trace", "k", "--html", page.to_str().unwrap()]);
        let html = std::fs::read_to_string(&page).unwrap();
        assert!(html.contains(&format!("<dt>trace id</dt><dd><code>{trace}</code>")), "{html}");
    }
}

#[test]
fn a_collector_may_take_https_alone() {
    let store = with_run();
    let (url, requests) = collector::listen_encrypted("200 OK");
    let (code, _, stderr) = word_count(store.path(), &["trace", "k", "--otlp", &url]);
    assert!(
        code == Some(2) && stderr.contains("did not take the trace"),
        "its certificate is not trusted: {stderr}"
    );
    assert!(requests.try_recv().is_err());
    // Where other systems keep what they trust, no variable changes it.
    if cfg!(target_os = "linux") {
        let sent = command(store.path(), &["trace", "k", "--otlp", &url])
            .env("SSL_CERT_FILE", collector::CERTIFICATE)
            .output();
        let sent = sent.unwrap();
        assert!(sent.status.success(), "{}", String::from_utf8_lossy(&sent.stderr));
        let request = requests.try_recv().unwrap();
        assert_eq!(request.path, "/v1/traces");
        assert!(request.headers.iter().any(|line| line == "x-key: abc"), "{:?}", request.headers);
        assert!(Received::of(&[request.body]).all().any(|span| span.parent_span_id.is_empty()));
    }
}

#[test]
fn no_collector_sends_the_trace_elsewhere() {
    let store = with_run();
    let (elsewhere, requests) = collector::listen("200 OK", "{}");
    for status in ["302 Found", "307 Temporary Redirect"] {
        let redirect = collector::redirect(status, &elsewhere);
        let mut collectors = vec![collector::listen(redirect, "")];
        if cfg!(target_os = "linux") {
            collectors.push(collector::listen_encrypted(redirect));
        }
        for (url, _requests) in &collectors {
            let mut trace = command(store.path(), &["trace", "k", "--otlp", url]);
            let sent = trace.env("SSL_CERT_FILE", collector::CERTIFICATE).output().unwrap();
            let stderr = String::from_utf8_lossy(&sent.stderr);
            assert!(stderr.contains(&format!("refused the trace: {status}")), "{stderr}");
        }
    }
    assert!(requests.try_recv().is_err());
}

#[test]
fn a_trace_in_the_clear_stays_on_this_machine() {
    let store = with_run();
    let (url, requests) = collector::listen("200 OK", "{}");
    // This is no address of loopback, but would reach the test's own collector.
    let mut trace = command(store.path(), &["trace", "k", "--otlp", &url.replace("127.0.0.1", "0.0.0.0")]);
    let sent = trace.env_remove("JOINTLAMBDA_ALLOW_HTTP").output().unwrap();
    let stderr = String::from_utf8_lossy(&sent.stderr);
    assert!(!sent.status.success() && stderr.contains("JOINTLAMBDA_ALLOW_HTTP=true"), "{stderr}");
    assert!(requests.try_recv().is_err());
}

#[test]
fn a_browser_can_show_the_trace() {
    let store = with_run();
    let (code, stdout, stderr) = word_count(store.path(), &["trace", "k", "--format", "chrome"]);
    assert_eq!(code, Some(0), "{stderr}");
    let trace: Json = serde_json::from_str(&stdout).unwrap();
    let events = trace["traceEvents"].as_array().unwrap();
    let of = |phase: &str| events.iter().filter(|event| event["ph"] == phase).collect::<Vec<_>>();
    let (spans, arrows) = (of("X"), of("s"));
    assert!(spans.iter().any(|span| span["name"] == "publish"));
    assert!(!arrows.is_empty() && arrows.len() == of("f").len());
    // Spans of one thread must not overlap. A viewer would show one as part of the other.
    for (at, one) in spans.iter().enumerate() {
        let (from, until) = times(one);
        let beside =
            spans[at + 1..].iter().filter(|other| other["pid"] == one["pid"] && other["tid"] == one["tid"]);
        for other in beside.map(|other| times(other)) {
            assert!(other.0 >= until || other.1 <= from, "{one} and {other:?}");
        }
    }
}

fn times(event: &Json) -> (u64, u64) {
    let from = event["ts"].as_u64().unwrap();
    (from, from + event["dur"].as_u64().unwrap())
}
