//! Runs on two clouds while the functions of one cloud are down for a while, as in Figure 15 of the paper
//! (arXiv 2505.21899). Records whether every run ends, how often functions began, and how long runs took.

mod figures;

use std::{
    collections::BTreeSet,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use aliyun_emulator::{
    clock::Clock,
    fault::{Action, Answer, Rule, Service},
};
use jointlambda::{Client, Status, runs::RunReport};
use tokio::{sync::Semaphore, task::JoinSet};

pub use self::figures::Figures;
use self::figures::figures;
use crate::{
    pair::{Errand, Found, Pair},
    processes,
    two_clouds::TwoClouds,
};

/// The length of each run's chain. Two of its hops are on the cloud that goes down.
const HOPS: u32 = 4;
/// Runs that start the instances on both clouds, before the measured ones.
const WARM: usize = 4;
/// How long a run may take in all.
const TIMEOUT: Duration = Duration::from_secs(180);
/// How often to list the running processes.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The kind of outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Down {
    /// Function Compute answers with 503, and does not start the events that it has accepted.
    Answers,
    /// Connections are cut, and new ones are refused. Events that were accepted still run.
    Refuses,
    /// Function Compute answers only after the client has given up, and then accepts the request.
    Stalls,
}

/// How long it waits with its answer. That is longer than the client's timeout.
const STALL: Duration = Duration::from_secs(7);

/// When runs start, and when functions are down.
#[derive(Clone, Debug)]
pub struct Plan {
    /// How long new runs are started.
    pub all: Duration,
    /// When functions are down.
    pub down: Range<Duration>,
    /// How many runs start each second, up to the limit below.
    pub per_second: u32,
    /// The most runs at a time. Without this limit, a slow machine would itself slow down the runs.
    pub at_once: usize,
    /// The kind of outage.
    pub how: Down,
    /// The program of the functions on AWS, which call the functions that are down.
    pub on_aws: PathBuf,
}

/// The part of the test in which a run started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Before,
    During,
    After,
}

/// Starts runs as planned, and waits until all have ended.
pub async fn run(clouds: &TwoClouds, plan: &Plan) -> Figures {
    let client = Arc::new(clouds.client::<Pair>());
    let mut warming = JoinSet::new();
    for number in 0..WARM {
        let client = client.clone();
        warming.spawn(async move { finish(&client, &format!("warm {number}")).await });
    }
    let mut wrong: Vec<_> = warming.join_all().await.into_iter().filter_map(Result::err).collect();
    let is_warm = clouds.executions.counts();

    let slots = Arc::new(Semaphore::new(plan.at_once));
    let (began, mut running) = (Instant::now(), JoinSet::new());
    let starts = async {
        let number = (plan.all.as_millis() * u128::from(plan.per_second) / 1_000) as u32;
        for run in 0..number {
            let at = Duration::from_secs(1) * run / plan.per_second;
            tokio::time::sleep(at.saturating_sub(began.elapsed())).await;
            let slot = slots.clone().acquire_owned().await;
            let phase = match began.elapsed() {
                at if at < plan.down.start => Phase::Before,
                at if at < plan.down.end => Phase::During,
                _ => Phase::After,
            };
            let client = client.clone();
            running.spawn(async move {
                let _slot = slot;
                (phase, finish(&client, &format!("run {run}")).await)
            });
        }
    };
    let (outage, ()) = tokio::join!(outage(clouds, plan), starts);
    let mut runs = Vec::new();
    for (phase, ended) in running.join_all().await {
        match ended {
            Ok(report) => runs.push((phase, report)),
            Err(why) => wrong.push(why),
        }
    }
    if plan.how == Down::Stalls {
        // Late requests arrive now, when their calls have already run elsewhere.
        tokio::time::sleep(STALL).await;
    }
    let counts = clouds.executions.counts();
    let mut figures = figures(plan, runs, counts, &is_warm, &outage);
    figures.wrong = wrong;
    figures
}

/// The facts about an outage.
struct Outage {
    /// When the outage began, in milliseconds since the epoch.
    at: u64,
    asked: Option<u64>,
    callers: usize,
}

async fn outage(clouds: &TwoClouds, plan: &Plan) -> Outage {
    tokio::time::sleep(plan.down.start).await;
    let invocations = || {
        let mut requests = clouds.ali.emulator.requests();
        let of_functions = requests.remove(&Service::FunctionCompute).unwrap_or_default();
        of_functions.get("InvokeFunction").copied().unwrap_or(0)
    };
    let (at, before, length) = (Clock::of_day(), invocations(), plan.down.end - plan.down.start);
    let gates = [&clouds.gates.to_functions, &clouds.gates.own_functions];
    match plan.how {
        Down::Answers | Down::Stalls => {
            let rule = Rule { for_ms: Some(length.as_millis() as u64), ..rule(plan.how) };
            clouds.ali.emulator.fault(rule).expect("one more fault can be");
        }
        Down::Refuses => gates.iter().for_each(|gate| gate.shut()),
    }
    let callers = callers(&plan.on_aws, &clouds.mark(), length).await;
    let asked = match plan.how {
        Down::Answers | Down::Stalls => Some(invocations() - before),
        Down::Refuses => {
            gates.iter().for_each(|gate| gate.open());
            None
        }
    };
    Outage { at, asked, callers }
}

/// Counts the processes that call the functions that are down, during the outage.
async fn callers(program: &Path, mark: &str, length: Duration) -> usize {
    let (began, mut found) = (Instant::now(), BTreeSet::new());
    while began.elapsed() < length {
        let (program, mark) = (program.to_owned(), mark.to_owned());
        let look = tokio::task::spawn_blocking(move || {
            let of = |function| processes::running(&program, &[&mark, function]);
            [of("JOINTLAMBDA_FUNCTION=begin\0"), of("JOINTLAMBDA_FUNCTION=here\0")].concat()
        });
        found.extend(look.await.expect("it does not panic"));
        tokio::time::sleep(POLL_INTERVAL.min(length.saturating_sub(began.elapsed()))).await;
    }
    found.len()
}

fn rule(how: Down) -> Rule {
    if how == Down::Stalls {
        let ms = STALL.as_millis() as u64;
        return Rule::new(Service::FunctionCompute, Action::Delay { ms }).operation("InvokeFunction");
    }
    let answer = Answer { status: 503, code: "ServiceUnavailable".to_owned(), message: String::new() };
    Rule::new(Service::FunctionCompute, Action::Error(answer))
}

/// Runs a workflow to its end. Returns its report, or what went wrong.
async fn finish(client: &Client<Pair>, key: &str) -> Result<RunReport, String> {
    let errand = Errand { run: key.replace(' ', "-"), hops: HOPS, ..Errand::default() };
    let told = async {
        let run = client.start(key, errand).await.map_err(|error| format!("it does not start: {error}"))?;
        let result = client.result(&run).await.map_err(|error| error.to_string())?;
        let expected = Found { steps: HOPS, read: 0 };
        if result != expected {
            return Err(format!("it gave {result:?} and not {expected:?}"));
        }
        client.report(&run).await.map_err(|error| format!("it cannot be asked: {error}"))
    };
    let told = tokio::time::timeout(TIMEOUT, told).await;
    let told = told.unwrap_or_else(|_| Err(format!("it did not end within {} s", TIMEOUT.as_secs())));
    match told {
        Ok(report) if report.status != Status::Returned => Err(format!("{key}: it is {:?}", report.status)),
        told => told.map_err(|why| format!("{key}: {why}")),
    }
}
