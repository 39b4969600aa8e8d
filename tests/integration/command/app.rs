//! The command of an application.

use super::{pages::Served, *};

#[test]
fn each_command_takes_the_workflow_first() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().to_str().unwrap();
    let office = |words: &[&str]| run(OFFICE, &[words, &["--store", store]].concat());
    assert!(office(&["run", "invoice", "--id", "17", "--input", "4"]).stdout.starts_with("8\n"));
    assert!(office(&["run", "answer", "--id", "17"]).stdout.starts_with("42\n"));
    assert_eq!(office(&["result", "invoice", "17"]).stdout, "8\n");
    let refused = office(&["run", "invoice", "--id", "18", "--input", "0"]);
    assert!(refused.code == Some(1) && refused.stderr.contains("nothing to bill"), "{refused:?}");

    let unknown = office(&["status", "invoise", "17"]);
    assert!(
        unknown.error().contains("'invoice'") && unknown.error().contains("`office status --help`"),
        "{unknown:?}"
    );
    assert!(
        office(&["run", "--input", "4"]).error().contains("name the workflow first: 'invoice', 'answer'")
    );
    assert!(office(&["run", "invoice"]).error().contains("`office run invoice --help`"));
    assert!(run(OFFICE, &["status", "answer", "--help"]).stdout.contains("office status answer monday"));
}

#[test]
fn list_doctor_and_the_page_cover_all_workflows() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().to_str().unwrap();
    let office = |words: &[&str]| run(OFFICE, &[words, &["--store", store]].concat());
    let listed = |words: &[&str]| {
        let list = office(&[&["list", "--all", "--json"], words].concat()).json();
        let runs = list["runs"].as_array().unwrap().iter();
        let runs: Vec<_> =
            runs.map(|run| format!("{} {}", run["workflow"], run["key"]).replace('"', "")).collect();
        (runs, list["next_page"].as_str().map(str::to_owned))
    };
    assert!(office(&["list"]).error().starts_with("error: there are no runs in "));
    office(&["run", "invoice", "--id", "a", "--input", "1"]);
    let served = Served::by(OFFICE, store);
    assert!(served.get("").contains("location: /invoice\r\n"));
    assert!(served.get("answer").contains("There are no such runs."));
    let list = served.get("invoice");
    assert!(list.contains(r#"href="/invoice/run?key=a""#) && list.contains(r#"href="/answer""#), "{list}");
    assert!(served.get("invoice/run?key=a").contains(">returned</span>"));
    drop(served);

    office(&["run", "answer", "--id", "b"]);
    office(&["run", "invoice", "--id", "c", "--input", "1"]);
    let (newest, page) = listed(&["--limit", "2"]);
    assert_eq!(newest, ["invoice c", "answer b"]);
    assert_eq!(listed(&["--page", &page.unwrap()]).0, ["invoice a"]);
    assert_eq!(listed(&["answer"]).0, ["answer b"]);
    let findings = office(&["doctor", "--json"]).json();
    assert_eq!(findings.to_string().matches("no run is open").count(), 1, "{findings}");
}

#[test]
fn a_workflow_that_joins_an_application_keeps_its_store() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().to_str().unwrap();
    assert_eq!(run(ANSWER, &["run", "--id", "before", "--store", store]).code, Some(0));
    assert_eq!(
        run(OFFICE, &["run", "invoice", "--id", "after", "--input", "1", "--store", store]).code,
        Some(0)
    );
    let list = run(OFFICE, &["list", "--all", "--store", store]).stdout;
    assert!(list.contains("before") && list.contains("after"), "{list}");
}

#[test]
fn commands_cover_a_child_that_the_application_does_not_name() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().to_str().unwrap();
    let locks = tempfile::tempdir().unwrap();
    let with_locks = |words: &[&str]| {
        finish(spawn(command("family").env("JOINTLAMBDA_LOCK_FOLDER", locks.path()).args(words)), b"")
    };
    let family = |words: &[&str]| with_locks(&[words, &["--store", store]].concat());

    // Without a file to fill, the child's version stays unrecorded.
    let refused = family(&["run", "whole"]);
    assert!(refused.error().contains("does not record this version of `part`"), "{refused:?}");

    let lock = locks.path().join("part.lock");
    std::fs::write(&lock, "").unwrap();
    assert_eq!(family(&["run", "whole"]).code, Some(1));
    assert_eq!(with_locks(&["lock", "--check"]).code, Some(0));

    let list = family(&["list", "part", "--all", "--json"]).json();
    assert_eq!(list["runs"][0]["error"], "sold out", "{list}");
    assert!(family(&["list", "--all"]).stdout.contains("part"));
    assert!(family(&["run", "part"]).error().contains("name it in `app!`"));

    std::fs::write(&lock, "").unwrap();
    for stale in [with_locks(&["lock", "--check"]), family(&["upgrade"]), family(&["upgrade", "whole"])] {
        assert!(stale.error().contains("run `lock`"), "{stale:?}");
    }
    assert!(family(&["upgrade", "monday"]).error().contains("name the workflow first"));
}
