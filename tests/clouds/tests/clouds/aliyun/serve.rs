//! Tests the answers of a program to Function Compute: the contract of its custom runtime.

use std::{
    io::{BufRead as _, BufReader},
    path::Path,
    process::{Command, Stdio},
    sync::Arc,
};

use jointlambda::Workflow as _;
use jointlambda_cloud_tests::{Variables, instance::Instance, receiver::Receiver, select};
use jointlambda_runtime::{Fault, backend::Handler};
use jointlambda_test_support::in_time;
use jointlambda_testkit::layer;
use reqwest::{Method, StatusCode};
use tokio::sync::Barrier;

use super::Received;
use crate::nowhere;

const PROGRAM: &str = env!("CARGO_BIN_EXE_functions-aliyun");
/// The part of an execution's time that is kept for committing a failure and answering.
const MARGIN_MS: u64 = 200;

/// The environment of a function that forwards its events to `receiver`.
fn variables(function: &str, receiver: &Receiver) -> Variables {
    let variables = [
        select::<Received>(),
        ("JOINTLAMBDA_FUNCTION", function),
        ("JOINTLAMBDA_CLOUD", "HOME"),
        ("JOINTLAMBDA_TABLE", "rows-test/rows"),
        ("JOINTLAMBDA_BUCKET", "objects-test"),
        ("JOINTLAMBDA_FUSION", "off"),
        ("ALIBABA_CLOUD_ACCESS_KEY_ID", "id"),
        ("ALIBABA_CLOUD_ACCESS_KEY_SECRET", "secret"),
    ];
    let services =
        ["TABLESTORE", "OSS", "FC"].map(|name| (format!("ALIBABA_CLOUD_{name}_ENDPOINT"), nowhere()));
    jointlambda_cloud_tests::variables(variables)
        .into_iter()
        .chain(services)
        .chain([receiver.variable()])
        .collect()
}

/// Starts a function that forwards its events to `handler`.
async fn instance(function: &str, handler: Arc<dyn Handler>) -> Instance {
    let receiver = Receiver::listen().await;
    receiver.attach()(handler);
    Instance::start(Path::new(PROGRAM), &variables(function, &receiver)).await
}

/// A handler that handles events only once several are there at the same time.
fn together(barrier: Arc<Barrier>) -> Arc<dyn Handler> {
    layer::handler(move |_| {
        let barrier = barrier.clone();
        async move {
            barrier.wait().await;
            Ok(())
        }
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_the_platform_asks_beside_events_is_answered() {
    let instance = instance("echo", layer::handler(async |_| Ok(()))).await;
    for (method, path, status) in [
        (Method::POST, "/initialize", 200),
        (Method::GET, "/pre-stop", 200),
        (Method::GET, "/", 200),
        (Method::GET, "/health", 200),
        (Method::HEAD, "/health", 200),
        (Method::GET, "/invoke", 405),
        (Method::PUT, "/invoke", 405),
        (Method::POST, "/invoke/", 404),
        (Method::POST, "/", 200),
        (Method::GET, "/other", 404),
        (Method::POST, "/initialise", 404),
    ] {
        let answer = instance.ask(method.clone(), path, "").await;
        assert_eq!(answer.status.as_u16(), status, "{method} {path}: {answer:?}");
        let allowed = answer.headers.get("allow").map(|value| value.to_str().expect("it is text"));
        assert_eq!(allowed, (status == 405).then_some("POST"), "{method} {path}");
        // With this header, the answer would count as the answer to an event.
        assert!(!answer.headers.contains_key("x-fc-status"), "{method} {path}: {answer:?}");
    }
    let answer = instance.ask(Method::POST, "/invoke", "AQI=").await;
    assert_eq!((answer.status, &*answer.body), (StatusCode::OK, "{}"), "and events still are");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_that_fails_says_so_where_the_platform_looks() {
    let instance = instance(
        "echo",
        layer::handler(async |_| {
            Err(Fault::Panic { function: "f".to_owned(), message: "on purpose".to_owned() })
        }),
    )
    .await;
    let too_large = "A".repeat(1024 * 1024 + 4);
    for event in ["AQI=", "no envelope", "", &too_large] {
        let answer = instance.ask(Method::POST, "/invoke", event.to_owned()).await;
        let said = answer.headers.get("x-fc-status").map(|value| value.to_str().expect("it is text"));
        assert_eq!((answer.status, said), (StatusCode::NOT_FOUND, Some("404")), "{answer:?}");
        assert!(answer.body.contains(r#""errorMessage":""#), "{answer:?}");
    }
}

/// Without an answer, the platform would have to guess.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_that_panics_answers_all_the_same() {
    let instance = instance("echo", layer::handler(async |_| panic!("on purpose"))).await;
    let answer = instance.ask(Method::POST, "/invoke", "AQI=").await;
    assert_eq!(answer.headers["x-fc-status"], "404", "{answer:?}");
    assert!(answer.body.contains("panicked"), "{answer:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn several_events_are_handled_at_once_and_health_is_answered_meanwhile() {
    const EVENTS: usize = 7;
    let gate = Arc::new(Barrier::new(EVENTS + 1));
    let instance = Arc::new(instance("echo", together(gate.clone())).await);
    let events = (0..EVENTS).map(|_| {
        let instance = instance.clone();
        tokio::spawn(async move { instance.ask(Method::POST, "/invoke", "AQI=").await })
    });
    let events: Vec<_> = events.collect();
    assert_eq!(instance.ask(Method::GET, "/health", "").await.status, StatusCode::OK);
    assert!(events.iter().all(|event| !event.is_finished()), "each waits for the others");
    in_time(gate.wait()).await;
    for event in events {
        assert_eq!(event.await.expect("it is answered").status, StatusCode::OK);
    }
}

/// Function Compute does not tell a function how much time it has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_time_for_an_event_is_that_which_its_function_is_deployed_with() {
    let mut found = Vec::new();
    for function in Received::definition().functions {
        let (told, mut remaining) = tokio::sync::mpsc::unbounded_channel();
        let tell = layer::handler(move |event| {
            told.send(event.delivery().unwrap().remaining.as_millis() as u64).unwrap();
            async { Ok(()) }
        });
        let instance = instance(function.name, tell).await;
        let answer = instance.ask(Method::POST, "/invoke", "AQI=").await;
        assert_eq!(answer.status, StatusCode::OK, "{answer:?}");
        let remaining_ms = remaining.recv().await.expect("it is told");
        assert_eq!(remaining_ms, function.timeout_ms - MARGIN_MS, "of {}", function.name);
        found.push(remaining_ms);
    }
    assert_eq!(found, [59_800, 6_800]);
}

/// These are Lambda's variables. They work here too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_line_of_the_log_is_json_where_it_is_asked_for() {
    let receiver = Receiver::listen().await;
    let mut command = Command::new(PROGRAM);
    command.env_clear().envs(variables("echo", &receiver)).env("FC_CUSTOM_LISTEN_PORT", "0");
    // The program cannot parse this filter, so it logs a warning when it starts.
    command.env("AWS_LAMBDA_LOG_FORMAT", "JSON").env("RUST_LOG", "x=loud");
    let mut program = command.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    let mut line = String::new();
    let read = BufReader::new(program.stderr.take().expect("it is piped")).read_line(&mut line);
    program.kill().and_then(|()| program.wait()).expect("it ends");
    read.expect("it is text");
    let said: serde_json::Value =
        serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}"));
    assert_eq!(said["level"], "WARN", "{line}");
    assert!(said["message"].as_str().is_some_and(|said| said.contains("`x=loud`")), "{line}");
}
