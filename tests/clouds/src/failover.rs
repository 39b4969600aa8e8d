//! Runs on two clouds while the functions of one cloud are down for a while, as in Figure 15 of the paper
//! (arXiv 2505.21899). Records whether every run ends, how often functions began, and how long runs took.

mod figures;

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use aliyun_emulator::fault::{Action, Answer, Rule, Service};
use jointlambda::{Client, Status, runs::RunReport};
use jointlambda_test_support::in_time;
use tokio::{sync::Semaphore, task::JoinSet};

use crate::{
    pair::{Errand, Found, Pair},
    two_clouds::TwoClouds,
};

pub use self::figures::{Figures, tries};

/// The length of each run's chain. Two of its hops are on the cloud that goes down.
const HOPS: u32 = 4;
/// Runs that start the instances on both clouds, before the measured ones.
const WARM: usize = 4;

/// The time between two starts.
const PACE: Duration = Duration::from_millis(100);

/// The kind of outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Down {
    /// Function Compute answers with 503, and does not start the events that it has accepted.
    #[default]
    Answers,
    /// Connections are cut, and new ones are refused. Events that were accepted still run.
    Refuses,
    /// Function Compute answers only after the client has given up, and then accepts the request.
    Stalls,
}

/// The size of a test. The outage begins and ends with a certain run, so a slow machine cannot miss it.
#[derive(Clone, Debug)]
pub struct Plan {
    /// How many runs start before the outage, during it, and after it.
    pub runs_per_phase: u32,
    /// The most runs at a time. It must be below `runs_per_phase`, so that some runs end during the outage.
    pub at_once: usize,
    /// The kind of outage.
    pub how: Down,
}

/// The part of the test in which a run started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Before the outage.
    Before,
    /// During the outage.
    During,
    /// After the outage.
    After,
}

/// Starts runs as planned, and waits until all have ended.
pub async fn run(clouds: &TwoClouds, plan: &Plan) -> Figures {
    let (client, mut figures) =
        (Arc::new(clouds.client::<Pair>()), Figures { how: plan.how, ..Figures::default() });
    let warm = (0..WARM).map(async |number| finish(&client, &format!("warm-{number}")).await.err());
    figures.wrong.extend(futures_util::future::join_all(warm).await.into_iter().flatten());

    let (slots, open) = (Arc::new(Semaphore::new(plan.at_once)), Arc::new(Mutex::new(BTreeSet::new())));
    let (mut running, mut pace) = (JoinSet::new(), tokio::time::interval(PACE));
    for phase in [Phase::Before, Phase::During, Phase::After] {
        let (began, asked) = (Instant::now(), clouds.ali.tap().invocations());
        if phase == Phase::During {
            figures.open.clone_from(&open.lock().expect("nobody panics with it"));
            set_down(clouds, plan.how, true);
        }
        for number in 0..plan.runs_per_phase {
            pace.tick().await;
            let (slot, key) = (slots.clone().acquire_owned().await, format!("{phase:?}-{number}"));
            open.lock().expect("nobody panics with it").insert(key.clone());
            let (client, open) = (client.clone(), open.clone());
            running.spawn(async move {
                let (_slot, ended) = (slot, finish(&client, &key).await);
                open.lock().expect("nobody panics with it").remove(&key);
                (phase, ended)
            });
        }
        if phase == Phase::During {
            figures.asked = (plan.how != Down::Refuses).then(|| clouds.ali.tap().invocations() - asked);
            figures.length = began.elapsed();
            set_down(clouds, plan.how, false);
        }
    }
    for (phase, ended) in running.join_all().await {
        match ended {
            Ok(report) => figures.runs.push((phase, report)),
            Err(why) => figures.wrong.push(why),
        }
    }
    clouds.settle().await;
    figures.callers = clouds.executions.callers();
    figures.count(clouds.executions.counts());
    figures
}

fn set_down(clouds: &TwoClouds, how: Down, is_down: bool) {
    let gates = [&clouds.gates.to_functions, &clouds.gates.own_functions];
    match how {
        Down::Answers if is_down => {
            let answer =
                Answer { status: 503, code: "ServiceUnavailable".to_owned(), message: String::new() };
            let rule = Rule::new(Service::FunctionCompute, Action::Error(answer));
            clouds.ali.emulator.fault(rule).expect("the rule is valid");
        }
        Down::Answers => clouds.ali.emulator.clear_faults(),
        Down::Refuses if is_down => gates.iter().for_each(|gate| gate.shut()),
        Down::Refuses => gates.iter().for_each(|gate| gate.open()),
        Down::Stalls => clouds.ali.tap().set_holding(is_down),
    }
}

/// Runs a workflow to its end. Returns its report, or what went wrong.
async fn finish(client: &Client<Pair>, key: &str) -> Result<RunReport, String> {
    let errand = Errand { run: key.to_owned(), hops: HOPS, ..Errand::default() };
    let told = async {
        let run = client.start(key, errand).await.map_err(|error| format!("it does not start: {error}"))?;
        let result = client.result(&run).await.map_err(|error| error.to_string())?;
        let expected = Found { steps: HOPS, read: 0 };
        if result != expected {
            return Err(format!("it gave {result:?} and not {expected:?}"));
        }
        client.report(&run).await.map_err(|error| format!("it cannot be asked: {error}"))
    };
    match in_time(told).await {
        Ok(report) if report.status != Status::Returned => Err(format!("{key}: it is {:?}", report.status)),
        told => told.map_err(|why| format!("{key}: {why}")),
    }
}
