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

#[test]
fn a_store_in_use_is_refused_and_nothing_is_lost() {
    let directory = tempfile::tempdir().unwrap();
    let input = pages(2, 0);
    let args = stored(directory.path(), "k", &input);
    let mut first = Running::held_in("clean", &args);
    let ran = run(WORD_COUNT, &args);
    assert!(ran.error().contains("store.redb is in use by another process\nhint: "), "{ran:?}");
    first.release();
    assert_eq!(first.code(), Some(0));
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
    let input = pages(2, 0);
    let args = stored(directory.path(), "k", &input);
    Running::held_in("clean", &args).kill();
    let ran = run(WORD_COUNT_2, &args);
    assert!(ran.error().starts_with("error: the key `k` names a run of another version"), "{ran:?}");
    let ran = run(WORD_COUNT_2, &stored(directory.path(), "k2", &input));
    assert!(ran.code == Some(0) && ran.stdout.starts_with("2\n"), "{ran:?}");
    let command = |words: &[&str]| {
        run(WORD_COUNT_2, &[words, &["--store", directory.path().to_str().unwrap()]].concat())
    };
    assert!(command(&["list"]).stdout.contains("another version of the workflow"));
    assert!(command(&["doctor"]).stdout.contains("1 open run has no worker: k"));
    assert_eq!(command(&["cancel", "k"]).stderr, "run k was cancelled\n");
    assert!(command(&["status", "k"]).stdout.starts_with("run k was cancelled"));
    assert_eq!(command(&["doctor"]).code, Some(0));

    // Only its own version can redrive the run, and `status` and `doctor` give that version the same id.
    let status = command(&["status", "k"]).stdout;
    let version = &status.split_once("its version is ").expect(&status).1[..8];
    let doctor = command(&["doctor", "--all"]).stdout;
    assert!(
        doctor.contains(&format!("the version {version} has runs that can be redriven, such as k")),
        "{doctor}"
    );
    assert!(!doctor.contains("no run of another version"), "{doctor}");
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

#[test]
fn a_full_disk_ends_the_run_with_its_cause_and_loses_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (store, input) = (directory.path().join("runs"), directory.path().join("input.json"));
    let pages = vec!["w".repeat(100_000); 20];
    std::fs::write(&input, serde_json::json!({ "pages": pages, "pause_ms": 0 }).to_string()).unwrap();
    let args = stored(&store, "k", input.to_str().unwrap());
    // Writes beyond this many blocks fail, as on a full disk.
    let with_room = |blocks: u32| run_after(&format!("trap '' XFSZ; ulimit -f {blocks}"), &args);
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
    let [before, during, after] = ["before", "during", "after"].map(|name| directory.path().join(name));
    std::fs::create_dir(&before).unwrap();
    // The system kills the process when its new file grows.
    let killed = run_after("ulimit -c 0; ulimit -f 8", &stored(&during, "k", &input));
    assert!(killed.code.is_none() && during.read_dir().unwrap().count() > 0, "{killed:?}");
    // The file has its name before it has tables.
    std::fs::create_dir(&after).unwrap();
    redb::Database::create(after.join("store.redb")).unwrap();
    for store in [before, during, after] {
        let made = run(WORD_COUNT, &stored(&store, "k", &input));
        assert_eq!(made.code, Some(0), "{}: {made:?}", store.display());
    }
}

/// Runs `word_count` in a shell, after commands that set its limits.
fn run_after(limits: &str, args: &[&str]) -> Ran {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join(WORD_COUNT);
    std::os::unix::fs::symlink(PROGRAMS, &program).unwrap();
    let script = format!(r#"{limits}; exec "$0" "$@""#);
    finish(spawn(Command::new("sh").args(["-c", &script]).arg(program).args(args)), b"")
}
