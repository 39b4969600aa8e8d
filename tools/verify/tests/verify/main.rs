//! Runs `cargo jointlambda verify` against the emulators, behind TLS.

mod accounts;

use std::{fs, process::Command};

use aliyun_emulator::fault::{Action, Answer, Rule, Service};
use jointlambda_test_support::eventually;
use jointlambda_verify::scenarios::SCENARIOS;
use rustix::process::Signal;
use serde_json::Value;

use self::accounts::{ALIYUN, Accounts, BOTH};

fn assert_scenarios_pass(report: &str, home: &str) {
    for scenario in SCENARIOS {
        assert!(
            report.contains(&format!("| passed | {home} | {} |", scenario.name)),
            "{}: {report}",
            scenario.name
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_clouds_pass_and_nothing_is_left() {
    let accounts = Accounts::with_aws().await;
    let ended = accounts.verify(BOTH, "yes\n", None).await;
    assert_eq!(ended.code, Some(0), "{}", ended.said);
    for cloud in ["AWS", "Alibaba Cloud"] {
        for check in [
            "the table keeps",
            "the bucket keeps",
            "a chain",
            "a map",
            "no request of a function is denied",
            "a panic",
            "a function that blocks",
            "a function that takes",
            "a forged event",
            "the logs",
            "a second release",
            "a run stays open",
            "the functions reach",
            "a plan",
        ] {
            assert!(
                ended.report.contains(&format!("| passed | {cloud} | {check}")),
                "{check}: {}",
                ended.report
            );
        }
    }
    assert_scenarios_pass(&ended.report, "AWS");
    for line in [
        "| passed | AWS | the functions read their keys",
        "| passed | AWS | an upload starts a run",
        "| not checked | Alibaba Cloud | the URL",
        "| not checked |  | the guide's page write/python",
        "| not checked |  | a quorum",
        "| passed | Alibaba Cloud | a call fails over",
        "| passed |  | everything is removed",
    ] {
        assert!(ended.report.contains(line), "{line}: {}", ended.report);
    }
    assert!(!ended.report.contains("| note |"), "{}", ended.report);
    let (shown, _) = ended.said.split_once("Type `yes`").expect("it asks");
    assert!(
        shown.contains("the function jl-verify-v") && shown.contains("costs an estimated $0."),
        "{shown}"
    );
    assert!(!shown.contains("Applying"), "{shown}");

    // The operator's key is `test`.
    assert!(
        ended.keys_for_aws.len() == 1 && !ended.keys_for_aws.contains("test"),
        "{:?}",
        ended.keys_for_aws
    );
    assert!(accounts.invocations_over_http2() > 20);
    accounts.assert_empty(&ended).await;

    // The planner reads the latencies.
    let latencies = accounts.out().join("latencies.json");
    let mut given: Value = serde_json::from_slice(&fs::read(latencies).unwrap()).unwrap();
    assert_eq!(given["latencies"].as_object().map(|all| all.len()), Some(8), "{given}");
    given["functions"] = serde_json::json!({ "answer": { "AWS": 3000, "ALI": 800 } });
    let plan = Command::new(accounts::compiled().join("question-answering"))
        .args(["plan", "--given", &given.to_string()])
        .output();
    assert!(plan.as_ref().is_ok_and(|plan| plan.status.success()), "{plan:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_report_names_each_broken_assumption_and_no_secret() {
    let accounts = Accounts::new(|options| options.async_payload_bytes = 64 * 1024).await;
    let message = format!("{} of {} may not", accounts.aliyun.key().secret, accounts::ACCOUNT);
    accounts.refuse_deletions(message);
    accounts.drift("alicloud_log_store", "functions");

    let ended = accounts.verify(&[ALIYUN, &["--yes"]].concat(), "", None).await;
    assert_eq!(ended.code, Some(1), "{}", ended.said);
    let failed: Vec<_> =
        ended.report.lines().filter_map(|line| line.strip_prefix("| FAILED | Alibaba Cloud | ")).collect();
    let (events, others): (Vec<&str>, Vec<&str>) =
        failed.iter().partition(|line| line.starts_with("an event with an envelope of 92160 bytes"));
    let (plans, others): (Vec<&str>, Vec<&str>) = others.iter().partition(|line| line.starts_with("a plan"));
    assert!(
        plans.len() == 1 && plans[0].contains("it would update alicloud_log_store.functions"),
        "{plans:?}"
    );
    let (denials, others): (Vec<&str>, Vec<&str>) =
        others.iter().partition(|line| line.starts_with("no request"));
    assert!(denials.len() == 1 && denials[0].contains("grant oss:DeleteObject"), "{}", ended.report);
    assert!(events.len() == 1 && !others.is_empty(), "{}", ended.report);
    assert!(
        others.iter().all(|line| line.starts_with("the bucket: ") && line.contains("*** of *** may not")),
        "{others:?}"
    );
    assert_scenarios_pass(&ended.report, "Alibaba Cloud");
    accounts.assert_empty(&ended).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_created_is_removed_after_ctrl_c_and_after_a_kill() {
    let accounts = Accounts::new(|_| {}).await;
    let arguments = [ALIYUN, &["--yes"]].concat();

    let ended = accounts.verify(&arguments, "", Some(Signal::INT)).await;
    assert_eq!(ended.code, Some(130), "{}", ended.said);
    assert!(
        ended.report.contains("| not checked |  | the remaining checks | interrupted |"),
        "{}",
        ended.report
    );
    accounts.assert_empty(&ended).await;

    // The release outlives the process that has started it, and the next `verify` waits for it.
    let killed = accounts.verify(&arguments, "", Some(Signal::KILL)).await;
    assert_eq!(killed.code, None, "{}", killed.said);
    eventually("the functions to be created", async || !accounts.functions().await.is_empty()).await;

    let ended = accounts.verify(ALIYUN, "no\n", None).await;
    assert!(
        ended.code == Some(2) && ended.said.contains("error: nothing was created: type"),
        "{}",
        ended.said
    );
    assert!(!ended.said.contains("Creating the state bucket"), "{}", ended.said);
    accounts.assert_empty(&killed).await;
    accounts.assert_empty(&ended).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_created_in_an_account_that_lacks_a_service() {
    let accounts = Accounts::new(|_| {}).await;
    let refusal = Action::Error(Answer {
        status: 403,
        code: "UserDisable".to_owned(),
        message: "UserDisable".to_owned(),
    });
    accounts.aliyun.emulator.fault(Rule::new(Service::Oss, refusal)).unwrap();
    let ended = accounts.verify(&[ALIYUN, &["--yes"]].concat(), "", None).await;
    assert_eq!(ended.code, Some(1), "{}", ended.said);
    assert!(
        ended.report.contains("| FAILED | Alibaba Cloud | OSS is activated | activate OSS"),
        "{}",
        ended.report
    );

    assert!(!ended.said.contains("this creates"), "{}", ended.said);

    let ended = accounts.verify(&["--aliyun", "Tokyo"], "", None).await;
    assert!(ended.code == Some(2) && ended.said.contains("such as ap-northeast-1"), "{}", ended.said);
}
