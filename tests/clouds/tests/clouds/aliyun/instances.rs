//! Tests functions with the emulator's Function Compute: which requests an instance gets, how many events it
//! takes, and who stops an event that takes too long.

use std::{collections::BTreeSet, fs, time::Duration};

use aliyun_emulator::fault::{Action, Rule, Service};
use jointlambda::{RunError, Workflow as _};
use jointlambda_cloud_tests::{
    Account as _, AliyunAccount, Deploy,
    meeting::{Meeting, Visit},
};
use jointlambda_test_support::{eventually, in_time};
use serde_json::{Value, json};

/// How long an instance may be idle.
const IDLE: Duration = Duration::from_secs(3_600);

struct Deployed {
    account: AliyunAccount,
}

impl Deployed {
    /// At most one instance of each function, which takes `at_once` events at a time.
    async fn new(at_once: usize) -> Self {
        let limits = (1, IDLE.as_millis() as u64);
        let account = AliyunAccount::start_with("cn-hongkong", |options| {
            (options.max_instances, options.idle_ms) = limits
        })
        .await;
        account
            .deploy::<Meeting>(Deploy {
                settings: settings(at_once),
                ..Deploy::with([("RUST_LOG", "debug")])
            })
            .await;
        Deployed { account }
    }

    async fn run(&self, key: &str, visit: Visit) -> Result<u64, RunError> {
        let result = in_time(self.account.client::<Meeting>("").run(key, visit)).await;
        self.account.settle().await;
        result
    }

    /// How often a function has begun, and in which processes.
    fn executions(&self, function: &str) -> (u64, BTreeSet<u64>) {
        let counts = self.account.executions().counts();
        let mut found = (0, BTreeSet::new());
        for (line, count) in counts {
            if let Some((of, process)) = line.split_once(' ')
                && of == function
            {
                found.0 += count;
                found.1.insert(process.parse().expect("a number"));
            }
        }
        found
    }

    /// The requests to the instances of a function, in order. Each comes with the id of the instance.
    fn asked(&self, function: &str) -> Vec<(String, &'static str)> {
        let names = self.account.names::<Meeting>();
        let path = self.account.executions().logs().join(format!("{}.log", names.of(function)));
        let said = fs::read_to_string(path).expect("there is a log");
        let of_line = |line: &str| {
            let instance = line.split_once("instance=\"")?.1.split('"').next()?.to_owned();
            let asked = ["/initialize", "/pre-stop", "an event came"];
            Some((instance, asked.into_iter().find(|what| line.contains(what))?))
        };
        said.lines().filter_map(of_line).collect()
    }
}

/// Settings that a user may add to those that `cargo jointlambda build` writes.
fn settings(at_once: usize) -> Value {
    json!({
        "instanceConcurrency": at_once,
        // A function responds 50 ms before its own timeout. On a busy machine the platform must wait longer.
        "timeout": 300,
        "instanceLifecycleConfig": {
            "initializer": { "handler": "index.initializer", "timeout": 10 },
            "preStop": { "handler": "index.preStop", "timeout": 10 },
        },
        "customRuntimeConfig": {
            "command": ["/code/bootstrap"],
            "port": 9000,
            "healthCheckConfig": { "httpGetUrl": "/health", "periodSeconds": 3 },
        },
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_wait_for_each_other_meet_in_one_instance() {
    let deployed = Deployed::new(2).await;
    let visit = Visit { pairs: 4, ..Visit::default() };
    assert_eq!(deployed.run("pairs", visit.clone()).await.expect("it returns"), 8);
    assert_eq!(Meeting::plain(visit).await, 8);
    let (begun, processes) = deployed.executions("meet");
    assert_eq!((begun, processes.len()), (8, 1), "all ran in one process, once each");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_instance_is_initialized_before_its_first_event_and_told_of_its_end() {
    let deployed = Deployed::new(2).await;
    let visit = Visit { pairs: 1, ..Visit::default() };
    deployed.run("first", visit.clone()).await.expect("it returns");
    deployed.run("second", visit.clone()).await.expect("it returns");
    deployed.account.emulator.clock().advance(2 * IDLE);
    eventually("the idle instance to end", async || {
        deployed.asked("meet").iter().any(|(_, asked)| *asked == "/pre-stop")
    })
    .await;
    deployed.run("third", visit).await.expect("another instance takes over");

    let asked = deployed.asked("meet");
    let instances: Vec<_> = asked.iter().map(|(instance, _)| instance.clone()).collect();
    assert_ne!(instances.first(), instances.last(), "{asked:?}");
    let of = |instance: &String| {
        let these = asked.iter().filter(|(of, _)| of == instance);
        these.map(|(_, asked)| *asked).collect::<Vec<_>>()
    };
    let event = "an event came";
    assert_eq!(of(&instances[0]), ["/initialize", event, event, event, event, "/pre-stop"]);
    assert_eq!(of(&instances[instances.len() - 1]), ["/initialize", event, event]);
}

/// Each function ends its own execution in time, so its process stays.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_takes_longer_than_its_timeout_is_answered_before_the_platform_ends_it() {
    let deployed = Deployed::new(1).await;
    let naps = Visit { nap_ms: 60_000, ..Visit::default() };
    let dozes = Visit { doze_ms: 60_000, ..Visit::default() };
    let (nap, doze) = tokio::join!(deployed.run("naps", naps), deployed.run("dozes", dozes));
    for (failed, function, ms) in [(nap, "nap", 800), (doze, "doze", 1_800)] {
        let Err(RunError::Failed(failure)) = failed else { panic!("{function} gave {failed:?}") };
        assert_eq!((&*failure.at, failure.attempts), (function, 4));
        // On a busy machine, some of the time has passed before the function begins.
        let given = failure.cause.strip_prefix(&format!("{function} was still running after "));
        let given = given.and_then(|text| text.strip_suffix(" ms")?.parse::<u64>().ok());
        assert!(given.is_some_and(|given| given <= ms), "{}", failure.cause);
    }
    for function in ["nap", "doze"] {
        let (begun, processes) = deployed.executions(function);
        assert_eq!((begun, processes.len()), (4, 1), "{function} is delivered four times, to one process");
    }
}

/// The function returns in time, but its commit takes longer than the platform allows.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_that_takes_too_long_is_left_to_another_delivery() {
    let deployed = Deployed::new(1).await;
    let (account, visit) = (&deployed.account, Visit { doze_ms: 1, is_held: true, ..Visit::default() });
    // The client has made its own writes, and the function waits until the fault is in place.
    account.client::<Meeting>("").start("slow", visit.clone()).await.expect("it starts");
    account.executions().noted("doze").await;
    let rule = Rule::new(Service::Tablestore, Action::Delay { ms: 3_000 }).operation("UpdateRow");
    account.emulator.fault(rule.times(1)).expect("the rule is valid");
    account.executions().mend();
    account.settle().await;
    assert_eq!(deployed.run("slow", visit).await.expect("it returns"), 0);
    let (begun, processes) = deployed.executions("doze");
    assert!(begun >= 2 && processes.len() == 1, "it began {begun} times in {processes:?}");
    assert_eq!(deployed.executions("leave").0, 1, "what follows begins once");
}
