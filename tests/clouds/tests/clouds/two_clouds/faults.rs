//! One cloud's functions are down, answers are lost, or processes are killed. Every run must end, and every
//! call must be decided once.

use aliyun_emulator::fault::{Action, Rule, Service};
use jointlambda_cloud_tests::{
    failover::{self, Down, Plan},
    kills::{self, Load},
    pair::Errand,
    two_clouds::TwoClouds,
};

use super::{pair, run};
use crate::say;

async fn fails_over(how: Down) {
    let figures = failover::run(&pair().await, &Plan { runs_per_phase: 12, at_once: 4, how }).await;
    say(&format!("functions are down ({how:?}):\n{figures}"));
    assert_eq!(figures.check(), Ok(()));
    assert_eq!(figures.runs.len(), 36);
    assert!(figures.failed_over > 0, "nothing was failed over");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_functions_answer_with_errors_each_call_runs_once_on_the_other_cloud() {
    fails_over(Down::Answers).await;
}

/// An event that was accepted just before the connections were cut runs twice. The calls after it do not.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_functions_refuse_connections_calls_run_on_the_other_cloud() {
    fails_over(Down::Refuses).await;
}

/// A late request is accepted late, and its call may run once more. The calls after it do not.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn while_functions_answer_too_late_calls_run_on_the_other_cloud_and_what_comes_late_does_nothing() {
    fails_over(Down::Stalls).await;
}

/// The answer to an invocation is lost, so the function is invoked on the other cloud too. One of the two
/// copies commits, and the run continues once.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invocation_that_was_accepted_unheard_does_not_fork_the_run() {
    let clouds = pair().await;
    let of_chain =
        |run: &str| Errand { run: run.to_owned(), hops: 6, branches: 3, pause_ms: 50, ..Errand::default() };
    run(&clouds, of_chain("warm")).await;

    // From AWS to Alibaba Cloud, one invocation after another.
    for skip in 0..6 {
        let rule =
            Rule::new(Service::FunctionCompute, Action::DropAfter).operation("InvokeFunction").times(1);
        clouds.ali.emulator.fault(Rule { skip, ..rule }).expect("one more fault can be");
        let errand = of_chain(&format!("there-{skip}"));
        forks_nothing(&clouds, errand).await;
        assert!(clouds.ali.emulator.faults().iter().all(|rule| rule.times == Some(0)), "no answer was lost");
        clouds.ali.emulator.clear_faults();
    }
    // From Alibaba Cloud to AWS. The first invocation is the client's.
    for skip in 1..4 {
        clouds.aws.tap().lose_answer(skip);
        let errand = of_chain(&format!("back-{skip}"));
        forks_nothing(&clouds, errand).await;
        assert!(clouds.aws.tap().has_lost(), "no answer was lost");
    }
}

/// Does a run. Each of its calls must begin, and one of them twice.
async fn forks_nothing(clouds: &TwoClouds, errand: Errand) {
    let (calls, start) = (errand.calls(), format!("{} ", errand.run));
    run(clouds, errand).await;
    let mut counts = clouds.executions.counts();
    counts.retain(|call, _| call.starts_with(&start));
    assert_eq!((counts.len() as u64, counts.values().sum()), (calls, calls + 1), "{counts:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_whose_processes_are_killed_at_random_all_end_once() {
    let clouds = pair().await;
    let load = Load { runs: 30, at_once: 6, begun_per_kill: 2 };
    let figures = kills::run(&clouds, &load).await;
    say(&figures.to_string());
    assert_eq!(figures.check(), Ok(()));
    assert!(figures.killed.iter().all(|killed| *killed > 0), "{figures}");
}
