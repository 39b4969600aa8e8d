//! `doctor`: what is wrong in a store, and how to mend it.

use super::*;

#[test]
fn a_doctor_looks_at_a_store_and_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("runs");
    assert_eq!(run(WORD_COUNT, &stored(&store, "k", &pages(2, 0))).code, Some(0));
    let store = store.to_str().expect("UTF-8");
    let ran = run(WORD_COUNT, &["doctor", "--store", store, "--all"]);
    assert_eq!((ran.code, &*ran.stderr), (Some(0), ""), "{ran:?}");
    for advice in
        ["if AWS is lost, runs wait", "`[quorum]`", "`state = \"home\"`", "add `failover = [AWS]` to `count`"]
    {
        assert!(ran.stdout.contains(advice), "{advice}: {ran:?}");
    }
    assert!(ran.stdout.contains("good     no run of another version is open"), "{ran:?}");
    let json = run(WORD_COUNT, &["doctor", "--store", store, "--json"]).json();
    let levels: Vec<_> =
        json["findings"].as_array().unwrap().iter().map(|one| one["level"].clone()).collect();
    assert!(levels.len() >= 5 && !levels.contains(&"problem".into()), "{json}");
    assert!(run(WORD_COUNT, &["doctor", "--store", "/nowhere"]).error().contains("/nowhere"));
}

#[test]
fn status_and_the_doctor_say_why_a_limit_holds_a_call_back() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("runs");
    let with = |args: &[&str]| run("mailer", &[args, &["--store", store.to_str().unwrap()]].concat());
    let wait = || with(&["status", "second", "--json"]).json()["instances"][0]["limit_wait"].clone();

    assert_eq!(with(&["run"]).code, Some(0));
    let second = ["run", "--id", "second", "--store", store.to_str().unwrap()];
    let _running = Running::until("mailer", &second, "run second in ");
    eventually_blocking("the second call to wait", || wait()["reason"] == "rate");

    let why = "its burst of 1 is used up, at a rate of 1 in 1d; the next call can begin at ";
    assert!(with(&["status", "second"]).stdout.contains(why));
    let doctor = with(&["doctor"]).stdout;
    assert!(doctor.contains(why) && doctor.contains("limit set mails --burst"), "{doctor}");

    with(&["limit", "pause", "mails"]);
    assert_eq!(wait()["reason"], "paused");
    assert!(with(&["doctor"]).stdout.contains("limit resume mails"));
}
