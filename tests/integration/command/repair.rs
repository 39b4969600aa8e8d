//! What `repair` and `fork` print and refuse. The tests of the guide follow a whole incident.

use super::*;

#[test]
fn a_fork_asks_before_it_repeats_effects_and_status_has_its_record() {
    let directory = tempfile::tempdir().unwrap();
    let with =
        |args: &[&str]| run(ORDERS, &[args, &["--store", directory.path().to_str().unwrap()]].concat());
    with(&["run", "--id", "one", "--input", r#"{"customer": "ada", "plan": "panic"}"#]);
    with(&["status", "one", "--show-values", "--json"]).json();
    assert!(with(&["repair", "one", "--why", "typo"]).error().contains("--set"));
    assert!(
        with(&["repair", "one", "--set", "plan", "--why", "typo"]).error().contains("a name and its JSON")
    );
    assert!(
        with(&["repair", "one", "--set", "plan=gold", "--why", "typo"]).error().contains("needs its quotes")
    );
    assert!(with(&["repair", "two", "--fail", "charge", "--why", "typo"]).error().contains("two"));
    let all = with(&["repair", "--all", "--set", "plan=1", "--why", "typo", "--dry-run", "--json"]).json();
    assert!(all["refused"][0]["why"].as_str().unwrap().contains("lock file"), "{all}");

    let fork = ["fork", "one", "--from", "charge", "--id", "two", "--why", "a\nline", "--by", "ada"];
    let asked = with(&fork);
    assert!(
        asked.stderr.contains("may repeat these effects, with new call ids: charge")
            && asked.error().contains("--yes")
    );
    assert_eq!(with(&["status", "two"]).code, Some(2));
    for is_repeated in [false, true] {
        assert_eq!(with(&[&fork[..], &["--yes", "--json"]].concat()).json()["is_repeated"], is_repeated);
    }
    assert_eq!(with(&["status", "two", "--json"]).json()["repairs"][0]["source"]["key"], "one");
    assert!(with(&["status", "two", "--show-values"]).stdout.contains("a fork begins at a call"));
    assert!(with(&["status", "two"]).stdout.contains(": a line\n  from charge of the run one\n"));
}
