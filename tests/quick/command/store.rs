//! Messages about a store that a run cannot use. Nothing in the store is lost.

use super::*;

#[test]
fn the_same_key_with_another_input_is_refused_and_nothing_is_lost() {
    let directory = tempfile::tempdir().unwrap();
    let (input, other) = (pages(2, 0), pages(3, 0));
    assert_eq!(run(WORD_COUNT, &stored(directory.path(), "k", &input)).code, Some(0));
    let ran = run(WORD_COUNT, &stored(directory.path(), "k", &other));
    assert!(
        ran.error().starts_with("error: the key `k` already names a run with another input: "),
        "{ran:?}"
    );
    assert!(ran.error().contains("\nhint: `resume` and `result` need no input"), "{ran:?}");
    assert!(!ran.error().contains("page 0"), "the input is not shown");
    assert!(!ran.stderr.contains("started"), "{ran:?}");
    assert_eq!(run(WORD_COUNT, &stored(directory.path(), "k", &input)).code, Some(0));
}

#[cfg(unix)]
#[test]
fn a_store_in_use_is_refused_and_nothing_is_lost() {
    let directory = tempfile::tempdir().unwrap();
    let input = pages(2, 300);
    let args = stored(directory.path(), "k", &input);
    let mut first = spawn(WORD_COUNT, &args);
    let stderr = wait_for(&mut first, "run k in ");
    let signal = |name| {
        assert!(Command::new("kill").args([name, &*first.id().to_string()]).status().unwrap().success())
    };
    signal("-STOP");
    let ran = run(WORD_COUNT, &args);
    signal("-CONT");
    assert!(ran.error().contains("store.redb is in use by another process\nhint: "), "{ran:?}");
    let first = first.wait_with_output().unwrap();
    drop(stderr);
    assert_eq!(first.status.code(), Some(0));
}

#[test]
fn a_store_of_another_workflow_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().to_str().unwrap();
    assert_eq!(run(ANSWER, &["run", "--store", store]).code, Some(0));
    let input = pages(1, 0);
    let ran = run(WORD_COUNT, &stored(directory.path(), "k", &input));
    assert!(ran.error().contains("store.redb belongs to `answer`, not to `word_count`\nhint: "), "{ran:?}");
    assert_eq!(run(ANSWER, &["run", "--store", store]).code, Some(0));
}

#[test]
fn a_run_of_another_version_is_not_continued_but_is_listed_and_can_be_cancelled() {
    let directory = tempfile::tempdir().unwrap();
    let input = pages(2, 10_000);
    let args = stored(directory.path(), "k", &input);
    let mut child = spawn(WORD_COUNT, &args);
    let stderr = wait_for(&mut child, "clean: started");
    child.kill().unwrap();
    child.wait().unwrap();
    drop(stderr);
    let ran = run(WORD_COUNT_2, &args);
    assert!(ran.error().starts_with("error: the key `k` names a run of another deployment"), "{ran:?}");
    let ran = run(WORD_COUNT_2, &stored(directory.path(), "k2", &input));
    assert!(ran.code == Some(0) && ran.stdout.starts_with("2\n"), "{ran:?}");
    let command = |words: &[&str]| {
        run(WORD_COUNT_2, &[words, &["--store", directory.path().to_str().unwrap()]].concat())
    };
    assert!(command(&["list"]).stdout.contains("another version of the workflow"));
    assert!(command(&["doctor"]).stdout.contains("1 open runs have no worker: k"));
    assert_eq!(command(&["cancel", "k"]).stderr, "run k was cancelled\n");
    assert!(command(&["status", "k"]).stdout.starts_with("run k was cancelled"));
    assert_eq!(command(&["doctor"]).code, Some(0));
}

#[test]
fn what_is_no_store_is_refused_and_left_as_it_is() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("store.redb");
    std::fs::write(&store, "something else").unwrap();
    let input = pages(1, 0);
    let ran = run(WORD_COUNT, &stored(directory.path(), "k", &input));
    assert!(ran.error().starts_with("error: failed to open the store "), "{ran:?}");
    assert_eq!(std::fs::read(&store).unwrap(), b"something else");
    let ran = run(WORD_COUNT, &stored(&store, "k", &input));
    assert!(ran.error().starts_with("error: failed to open the store "), "{ran:?}");
}

#[cfg(unix)]
#[test]
fn a_full_disk_ends_the_run_with_its_cause_and_loses_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (store, input) = (directory.path().join("runs"), directory.path().join("input.json"));
    let pages = vec!["w".repeat(100_000); 20];
    std::fs::write(&input, serde_json::json!({ "pages": pages, "pause_ms": 0 }).to_string()).unwrap();
    let args = stored(&store, "k", input.to_str().unwrap());
    // Writes beyond this many blocks fail, as on a full disk.
    let with_room = |blocks: u32| {
        let limited = format!("trap '' XFSZ; ulimit -f {blocks}; exec '{WORD_COUNT}' \"$@\"");
        run("sh", &[vec!["-c", &limited, "sh"], args.clone()].concat())
    };
    let full = with_room(8);
    assert!(full.error().contains("File too large"), "there is no room for a store: {full:?}");
    let full = with_room(3000);
    let error = "error: cannot continue the run, its store is broken: ";
    assert!(full.error().starts_with(error) && full.error().contains("File too large"), "{full:?}");
    assert!(full.error().contains("\nhint: nothing that was committed is lost"), "{full:?}");
    let resumed = run(WORD_COUNT, &args);
    assert_eq!(resumed.code, Some(0), "{resumed:?}");
}

#[test]
fn a_damaged_store_is_refused_in_a_line() {
    use std::io::{Seek as _, SeekFrom};
    let directory = tempfile::tempdir().unwrap();
    let input = pages(3, 0);
    assert_eq!(run(WORD_COUNT, &stored(directory.path(), "k", &input)).code, Some(0));
    let whole = std::fs::read(directory.path().join("store.redb")).unwrap();
    for at in (1..whole.len() as u64 / 4096).take(24) {
        let path = directory.path().join("store.redb");
        std::fs::write(&path, &whole).unwrap();
        let mut file = std::fs::File::options().write(true).open(&path).unwrap();
        file.seek(SeekFrom::Start(at * 4096)).unwrap();
        file.write_all(&b"garbage ".repeat(512)).unwrap();
        let listed = run(WORD_COUNT, &["list", "--all", "--store", directory.path().to_str().unwrap()]);
        assert!(matches!(listed.code, Some(0 | 2)), "page {at}: {listed:?}");
        assert!(listed.stderr.lines().count() <= 2, "page {at}: {listed:?}");
        let resumed = run(WORD_COUNT, &stored(directory.path(), "k", &input));
        assert!(matches!(resumed.code, Some(0 | 2)), "page {at}: {resumed:?}");
        assert!(!resumed.stderr.contains("panicked at"), "page {at}: {resumed:?}");
    }
}

#[test]
fn a_store_whose_making_was_interrupted_is_made_again() {
    let directory = tempfile::tempdir().unwrap();
    let input = pages(1, 0);
    for after_ms in 0..12 {
        let store = directory.path().join(after_ms.to_string());
        let mut child = spawn(WORD_COUNT, &stored(&store, "k", &input));
        std::thread::sleep(std::time::Duration::from_millis(after_ms));
        child.kill().unwrap();
        child.wait().unwrap();
        let made = run(WORD_COUNT, &stored(&store, "k", &input));
        assert_eq!(made.code, Some(0), "killed after {after_ms} ms: {made:?}");
    }
}
