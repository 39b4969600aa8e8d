//! The binary under AWS's own Runtime Interface Emulator. In the other tests, ministack or our own code serves Lambda's runtime API.

use std::{collections::BTreeMap, process::Command, sync::mpsc};

use jointlambda::{Client, Options, Workflow as _};
use jointlambda_cloud_tests::{Account as _, AwsAccount, exchange, select, steps::Job};
use jointlambda_deploy::{Names, SWEEPER, from_toml};
use jointlambda_test_support::{eventually, free_address, in_time, program::Program, target_folder};
use serde_json::Value;
use tokio::net::TcpStream;

use super::Steps;

const BUCKET: &str = "objects";

/// An emulator with one function. The function's process ends when it loses its connection to the emulator.
struct Function {
    url: String,
    _emulator: Program,
}

impl Function {
    /// Starts a function of `Steps`, which sends its invocations to the URL `lambda`.
    async fn start(name: &str, account: &AwsAccount, lambda: &str) -> Self {
        let program = target_folder().join("cloud/runtime-interface/aws-lambda-rie");
        assert!(program.exists(), "{} is missing: run `cargo xtask install clouds`", program.display());

        // By default, the emulator listens on all interfaces, and its runtime API has a fixed port.
        let address = free_address();
        let mut command = Command::new(program);
        command.args(["--runtime-interface-emulator-address", &address.to_string()]);
        command.args(["--runtime-api-address", &free_address().to_string()]);

        command.arg(AwsAccount::binary()).env_clear().envs(account.variables()).envs([
            select::<Steps>(),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_ENDPOINT_URL_LAMBDA", lambda),
            ("JOINTLAMBDA_FUNCTION", name),
            ("JOINTLAMBDA_CLOUD", "AWS"),
            ("JOINTLAMBDA_TABLE", account.table.as_str()),
            ("JOINTLAMBDA_BUCKET", BUCKET),
            ("JOINTLAMBDA_FUSION", "off"),
        ]);
        let emulator = Program::spawn(&mut command);
        eventually("the emulator to listen", async || TcpStream::connect(address).await.is_ok()).await;

        let url = format!("http://{address}/2015-03-31/functions/function/invocations");
        Function { url, _emulator: emulator }
    }

    /// Returns the function's response or its error. The emulator gives both the status 200.
    async fn invoke(&self, event: impl Into<reqwest::Body>) -> Value {
        let request = reqwest::Client::new().post(&self.url).body(event);
        let response = in_time(request.send()).await.expect("the emulator responds");

        let text = response.text().await.expect("the response is whole");
        serde_json::from_str(&text).unwrap_or_else(|_| panic!("the response is no JSON: {text}"))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn functions_complete_a_run_and_the_sweeper_takes_its_timer() {
    let account = AwsAccount::start().await;

    // The emulator has no asynchronous invocations. So this server accepts the events, and the test delivers them.
    let (accepted, events) = mpsc::channel();
    let lambda = exchange::serve(move |request| {
        // A function also opens its connection with a dry run.
        if request.header("x-amz-invocation-type") == Some("Event") {
            accepted.send((request.line().to_owned(), request.body.clone())).ok()?;
        }
        Some(exchange::http(202, &[], b""))
    });

    let settings = format!(
        "[clouds.AWS]\ntable = '{table}'\nbucket = '{BUCKET}'\n\
         table_endpoint = '{url}'\nobject_endpoint = '{url}'\nfunction_endpoint = '{lambda}'\n",
        table = account.table,
        url = account.url,
    );
    let clouds = from_toml(&settings, Steps::definition()).expect("the settings are valid");
    let names = Names::of_deployment(Steps::definition(), &clouds);
    let client =
        Client::<Steps>::new(vec![account.backend_of(&clouds[0], names.clone())], Options::default());

    let mut functions = BTreeMap::new();
    for function in Steps::definition().functions {
        let path = format!("/{}/", names.of(function.name));
        functions.insert(path, Function::start(function.name, &account, &lambda).await);
    }

    let job = Job { hops: 2, branches: 3, bytes: 2_000_000, ..Job::default() };
    let run = client.start("run", job.clone()).await.expect("the run starts");

    // A function sends its events before it responds.
    while let Ok((line, event)) = events.try_recv() {
        let found = functions.iter().find(|(path, _)| line.contains(path.as_str()));
        let (_, function) = found.unwrap_or_else(|| panic!("no function is at {line}"));

        let response = function.invoke(event).await;
        assert_eq!(response.get("errorType"), None, "{line}: {response}");
    }
    assert_eq!(in_time(client.result(&run)).await.expect("the run succeeds"), Steps::plain(job).await);

    let sweeper = Function::start(SWEEPER, &account, &lambda).await;
    let response = sweeper.invoke(AwsAccount::TIMER).await;
    assert!(response["swept"].is_number(), "{response}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_function_that_cannot_start_fails_each_event_with_the_reason() {
    let (url, _) = exchange::expects_nobody();
    let function = Function::start("missing", &AwsAccount::at(&url), &url).await;

    // The emulator would report the end of the process with an error type of its own.
    for _ in 0..2 {
        let error = function.invoke("{}").await;
        assert_eq!(error["errorType"], "jointlambda.surroundings", "{error}");
        assert!(error["errorMessage"].to_string().contains("no such function"), "{error}");
    }
}
