//! What the command says about an `at_most_once` call whose outcome is unknown.

use std::fs;

use super::{command, finish, spawn};

#[test]
fn only_a_repair_that_names_the_call_repeats_it() {
    let folder = tempfile::tempdir().unwrap();
    let ledger = folder.path().join("ledger");
    let ask = |words: &[&str]| {
        let mut command = command("transfer");
        command.args(words).arg("--store").arg(folder.path().join("runs")).env("LEDGER", &ledger);
        finish(spawn(&mut command), b"")
    };

    let failed = ask(&["run", "--id", "monday", "--deadline", "1d"]);
    let (_, hint) = failed.stderr.split_once("hint: ").unwrap_or_else(|| panic!("{failed:?}"));
    assert!(hint.contains("--id monday --repeat transfer --why") && !hint.contains("redrive"), "{hint}");

    for words in [&["redrive", "monday"][..], &["redrive", "--all", "--yes"]] {
        let refused = ask(words);
        let said = format!("{}{}", refused.stdout, refused.stderr);
        assert!(
            refused.code != Some(0) && said.contains("the outcome of `transfer` is unknown"),
            "{refused:?}"
        );
    }
    assert_eq!(fs::read_to_string(&ledger).unwrap(), "sent\n");

    let repaired = ask(&["repair", "--id", "monday", "--repeat", "transfer", "--why", "it had no effect"]);
    assert_eq!(repaired.code, Some(0), "{repaired:?}");
    assert_eq!(ask(&["resume", "monday", "--json"]).json()["status"], "returned");
    assert_eq!(fs::read_to_string(&ledger).unwrap(), "sent\nsent\n");
}
