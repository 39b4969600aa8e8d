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
    assert!(
        ran.stdout.contains("note     calls of these wait while their cloud is down: clean, count, sum"),
        "{ran:?}"
    );
    assert!(ran.stdout.contains("good     no run of another version is open"), "{ran:?}");
    let json = run(WORD_COUNT, &["doctor", "--store", store, "--json"]).json();
    let levels: Vec<_> =
        json["findings"].as_array().unwrap().iter().map(|one| one["level"].clone()).collect();
    assert!(levels.len() >= 5 && !levels.contains(&"problem".into()), "{json}");
    assert!(run(WORD_COUNT, &["doctor", "--store", "/nowhere"]).error().contains("/nowhere"));
}
