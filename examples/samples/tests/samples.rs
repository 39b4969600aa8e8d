//! The samples as their users run them.

use std::{
    io::{BufRead as _, BufReader},
    process::{Command, Stdio},
};

/// Runs a program. Returns what it wrote to stderr.
fn stderr(program: &str, args: &[&str]) -> String {
    let output = Command::new(program).args(args).env_remove("RUST_LOG").output().unwrap();
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_log_line_names_its_run_and_call_and_an_unknown_key_is_reported() {
    let input = r#"{"from": "ada", "to": "closed", "cents": 5, "urgnet": 99999999999999999999}"#;
    let said = stderr(env!("CARGO_BIN_EXE_saga"), &["run", "--input", input]);
    let line = said.lines().find(|line| line.contains("withdrawn")).expect(&said);
    assert!(line.contains("INFO") && line.contains(" run=") && line.ends_with("call=withdraw"), "{line}");
    assert!(said.contains("warning: the input has `urgnet`"), "{said}");
    assert!(said.contains("99999999999999999999 has more than 64 bits"), "{said}");
    assert!(said.contains("failed to deposit, and refunded: the account is closed"), "{said}");
}

#[test]
fn a_deadline_before_the_end_of_a_wait_is_reported_at_once() {
    let said = |more: &[&str]| {
        stderr(env!("CARGO_BIN_EXE_order"), &[&["run", "--input", "1", "--skip-time"], more].concat())
    };
    assert!(
        said(&["--deadline", "1 week"]).starts_with("warning: a run fails if it gets to its wait of 14d")
    );
    assert!(!said(&[]).contains("warning"));
}

#[tokio::test]
async fn an_expense_is_approved_over_http() {
    let mut service = Command::new(env!("CARGO_BIN_EXE_expense")).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(service.stdout.take().unwrap()).lines().map(Result::unwrap);
    let curl = lines.find(|line| line.contains("curl")).unwrap();
    let [_, _, ticket, url] = curl.split_whitespace().collect::<Vec<_>>()[..] else { panic!("{curl}") };
    // The service may end before it has answered.
    _ = samples::expense::http().await.unwrap().post(url).body(ticket.to_owned()).send().await;
    assert_eq!(lines.next().unwrap(), "Paid");
    assert!(service.wait().unwrap().success());
}
