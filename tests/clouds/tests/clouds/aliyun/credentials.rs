//! Functions sign with temporary credentials, and each event brings new ones. So a function can handle the
//! next event after any credentials have expired, whether it was frozen or not, and on its open connections.

use std::{collections::BTreeSet, fs, time::Duration};

use aliyun_emulator::fault::{Action, Answer, Rule, Service};
use aliyun_wire::AccessKey;
use jointlambda::{Client, RunError, Workflow as _};
use jointlambda_cloud_tests::{Account as _, AliyunAccount, Deploy, steps::Job};
use jointlambda_runtime::backend::{Invoked, StoreError};
use jointlambda_test_support::{eventually, in_time, proxy::Proxy};
use serde_json::{Value, json};

use super::Steps;
use crate::requests::{object, row_key};

/// How long credentials are valid, by the emulator's clock.
const VALID: Duration = Duration::from_secs(3_600);

struct Deployed {
    account: AliyunAccount,
    client: Client<Steps>,
    gates: [Proxy; 3],
}

impl Deployed {
    async fn new(level: &str, settings: Value) -> Self {
        let account = AliyunAccount::start_with("cn-hongkong", |options| {
            // Instances must outlive their credentials.
            (options.credentials_s, options.idle_ms) = (VALID.as_secs(), 100 * VALID.as_millis() as u64);
        })
        .await;
        let emulator = &account.emulator;
        let gates = [emulator.tablestore(), emulator.oss(), emulator.function_compute()].map(Proxy::before);
        let names = ["TABLESTORE", "OSS", "FC"].map(|name| format!("ALIBABA_CLOUD_{name}_ENDPOINT"));
        let urls = names.iter().zip(&gates).map(|(name, gate)| (&**name, &*gate.url));
        account.deploy::<Steps>(Deploy { settings, ..Deploy::with(urls.chain([("RUST_LOG", level)])) }).await;
        Deployed { client: account.client(""), account, gates }
    }

    async fn run(&self, key: &str, job: Job) {
        let expected = Steps::plain(job.clone()).await;
        assert_eq!(in_time(self.client.run(key, job)).await.expect(key), expected, "{key}");
        eventually("all instances to be frozen", async || self.processes().into_iter().all(is_stopped)).await;
    }

    fn processes(&self) -> BTreeSet<u32> {
        self.account.processes("").into_iter().collect()
    }

    /// How many connections the functions have closed.
    fn closed(&self) -> u64 {
        self.gates.iter().map(|gate| gate.counts().closed).sum()
    }

    fn logs(&self) -> String {
        self.account.executions().logged()
    }
}

/// The credentials in a process's environment, which it got at its start.
fn of_process(process: u32) -> AccessKey {
    let environment = fs::read(format!("/proc/{process}/environ")).expect("it runs");
    let environment = String::from_utf8_lossy(&environment);
    let get = |name: &str| {
        let found = environment.split('\0').find_map(|line| line.strip_prefix(&format!("{name}=")));
        found.expect("Function Compute gives it").to_owned()
    };
    let key = AccessKey::new(get("ALIBABA_CLOUD_ACCESS_KEY_ID"), get("ALIBABA_CLOUD_ACCESS_KEY_SECRET"));
    key.with_token(get("ALIBABA_CLOUD_SECURITY_TOKEN"))
}

fn is_stopped(process: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with('T'))
}

/// Checks that all services refuse expired credentials.
async fn are_refused(account: &AliyunAccount, key: &AccessKey) {
    let backend = account.backend_with::<Steps>(key);
    let row = backend.table.get(&row_key()).await.map(drop);
    let object = backend.objects.get(&object(), 7).await.map(drop);
    let invoked = backend.functions.invoke("step", vec![1].into()).await;
    let Invoked::Denied(invoked) = invoked else { panic!("it was {invoked:?}") };
    for refused in [row, object, Err(StoreError::Denied(invoked))] {
        let Err(StoreError::Denied(why)) = refused else { panic!("it is not refused: {refused:?}") };
        assert!(
            why.contains("or have expired: check ALIBABA_CLOUD_ACCESS_KEY_ID, its secret and token"),
            "{why}"
        );
        let [secret, token] = [Some(&key.secret), key.token.as_ref()].map(|part| part.expect("it has one"));
        assert!(!why.contains(secret) && !why.contains(token), "{why}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_outlives_its_credentials_and_keeps_its_connections() {
    let deployed = Deployed::new("warn", json!({})).await;
    let emulator = &deployed.account.emulator;
    let chain = || Job { hops: 2, pause_ms: 100, ..Job::default() };
    let all = || Job { hops: 1, branches: 3, bytes: 300_000, ..Job::default() };
    deployed.run("all before", all()).await;
    deployed.run("before", chain()).await;
    let (processes, closed) = (deployed.processes(), deployed.closed());
    let old = of_process(*processes.first().expect("there are some"));

    for (time, after) in [("in their time", VALID * 3 / 4), ("expired", VALID), ("and again", 3 * VALID)] {
        emulator.clock().advance(after);
        deployed.run(time, chain()).await;
        assert_eq!(deployed.closed(), closed, "{time}: connections stay");
    }
    are_refused(&deployed.account, &old).await;
    // Rows, objects and invocations all use new credentials.
    emulator.forget_requests();
    deployed.run("all after", all()).await;
    let requests = emulator.requests();
    for (service, operation) in [
        (Service::Tablestore, "UpdateRow"),
        (Service::Oss, "PutObject"),
        (Service::Oss, "GetObject"),
        (Service::FunctionCompute, "InvokeFunction"),
    ] {
        assert!(requests[&service].contains_key(operation), "no {operation}: {requests:?}");
    }
    let left: BTreeSet<_> = deployed.processes();
    assert!(processes.is_subset(&left), "no process was ended: {processes:?}, {left:?}");
    assert_eq!(of_process(*processes.first().expect("there are some")), old, "it has them from its start");
    assert_eq!(deployed.logs().trim(), "", "nothing went wrong");
}

/// The processes have no credentials in their environment.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn credentials_that_come_with_events_alone_are_enough() {
    let deployed = Deployed::new("warn", json!({ "disableInjectCredentials": "Env" })).await;
    let job = || Job { hops: 2, branches: 2, bytes: 300_000, ..Job::default() };
    deployed.run("first", job()).await;
    deployed.account.emulator.clock().advance(2 * VALID);
    deployed.run("second", job()).await;
    assert_eq!(deployed.logs().trim(), "", "nothing went wrong");
    for process in deployed.processes() {
        let environment = fs::read(format!("/proc/{process}/environ")).expect("it runs");
        assert!(!String::from_utf8_lossy(&environment).contains("ALIBABA_CLOUD_ACCESS_KEY"));
    }
}

/// The events of the default runtime bring a key without its token.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_debian_11_functions_sign_with_the_credentials_of_their_environment() {
    let deployed = Deployed::new("warn", json!({ "runtime": "custom.debian11" })).await;
    deployed.run("all", Job { hops: 2, branches: 2, bytes: 300_000, ..Job::default() }).await;
    assert_eq!(deployed.logs().trim(), "", "nothing went wrong");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_function_without_a_role_says_what_to_do() {
    let deployed = Deployed::new("warn", json!({ "role": "" })).await;
    let step = deployed.account.names::<Steps>().of("step");
    let said = deployed.account.fire(&step).await.expect_err("it has no credentials");
    assert!(said.contains("HandledInvocationError") && said.contains("give the function a role"), "{said}");
}

/// Covers the finest log level, and every kind of failure.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_and_tokens_are_shown_nowhere() {
    let deployed = Deployed::new("trace", json!({})).await;
    let emulator = &deployed.account.emulator;
    let mut shown = String::new();
    let mut run = async |key: &str, fails: bool, fault: Option<Rule>| {
        let job = Job { hops: 2, branches: 2, bytes: 300_000, is_held: true, fails, ..Job::default() };
        // The first call waits until the fault is in place.
        deployed.account.executions().hold();
        let run = deployed.client.start(key, job).await.expect("it starts");
        fault.into_iter().for_each(|rule| emulator.fault(rule).expect("one more fault can be"));
        deployed.account.executions().mend();
        let result = in_time(deployed.client.result(&run)).await;
        if let Err(RunError::Failed(failure)) = result {
            shown.push_str(&format!("{failure:?} {failure}"));
        }
        assert!(emulator.faults().iter().all(|rule| rule.times != Some(2)), "{key}: nothing went wrong");
        emulator.clear_faults();
    };
    run("calm", false, None).await;
    run("fails", true, None).await;
    // A service's error may repeat the signed text.
    let first = of_process(*deployed.processes().first().expect("there are some"));
    let signed = format!("x-acs-security-token:{}", first.token.expect("it is temporary"));
    let refused =
        |status, code: &str| Action::Error(Answer { status, code: code.to_owned(), message: signed.clone() });
    for (number, (service, operation, action)) in [
        (Service::FunctionCompute, "InvokeFunction", Action::DropBefore),
        (Service::FunctionCompute, "InvokeFunction", refused(403, "InvalidAccessKeyID")),
        (Service::FunctionCompute, "InvokeFunction", refused(403, "SignatureNotMatch")),
        (Service::Tablestore, "UpdateRow", Action::DropAfter),
        (Service::Tablestore, "UpdateRow", refused(403, "OTSAuthFailed")),
        (Service::Oss, "PutObject", refused(403, "SignatureDoesNotMatch")),
    ]
    .into_iter()
    .enumerate()
    {
        let key = format!("{operation} {number}");
        run(&key, false, Some(Rule::new(service, action).operation(operation).times(2))).await;
    }
    let processes = deployed.processes();
    let keys: Vec<_> = processes.iter().map(|process| of_process(*process)).collect();
    shown.push_str(&deployed.logs());
    assert!(
        keys.len() >= 5 && shown.contains("DEBUG") && shown.contains("an event came"),
        "{}",
        &shown[..5_000.min(shown.len())]
    );
    for key in keys {
        assert!(!shown.contains(&key.secret), "a secret is shown");
        let token = key.token.expect("it is temporary");
        assert!(token.len() > 100 && !shown.contains(&token[..40]), "a token is shown");
    }
}
