//! Stores that another process has open, and stores that are read-only.

use super::*;

fn with<'a>(store: &'a Path, args: &[&'a str]) -> Ran {
    run(WORD_COUNT, &[args, &["--store", store.to_str().unwrap()]].concat())
}

#[test]
fn a_run_is_looked_at_and_cancelled_from_another_process() {
    let directory = tempfile::tempdir().unwrap();
    // Longer than the path of a socket may be.
    let store = directory.path().join("x".repeat(120));
    let mut running = Running::held_in("clean", &stored(&store, "k", &pages(2, 0)));
    let status = with(&store, &["status", "k"]);
    assert!(status.stdout.starts_with("run k is running: working\n\n  clean  sent after "), "{status:?}");
    assert!(with(&store, &["list"]).stdout.starts_with("  k  is running: working  started "));
    assert!(with(&store, &["result", "k"]).error().starts_with("error: run k has not ended\n"));
    assert_eq!(with(&store, &["trace", "k", "--json"]).json()["status"], "running");
    assert!(with(&store, &["purge", "k"]).error().contains("cancel it first"));
    let other = run(ANSWER, &["list", "--store", store.to_str().unwrap()]);
    assert!(other.error().contains("store.redb belongs to `word_count`, not to `answer`"), "{other:?}");
    // Only the process that has the store open runs functions.
    assert!(with(&store, &["redrive", "k"]).error().contains("is in use by another process"));
    let cancelled = with(&store, &["cancel", "k"]);
    assert_eq!((cancelled.code, &*cancelled.stderr), (Some(0), "run k was cancelled\n"), "{cancelled:?}");
    assert_eq!(running.code(), Some(2), "the process that ran it has ended too");
    assert!(with(&store, &["status", "k"]).stdout.starts_with("run k was cancelled, "));
}

#[test]
fn a_store_that_cannot_be_written_can_be_read() {
    use std::os::unix::fs::PermissionsExt as _;
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("runs");
    assert_eq!(run(WORD_COUNT, &stored(&store, "k", &pages(1, 0))).code, Some(0));
    let mode = |path: &Path, mode| {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    };
    // Root can write everywhere, so another user runs a copy of the program.
    let program = directory.path().join("word_count");
    // A file that this process writes may stay open in the child of another test, and then cannot be executed.
    assert!(Command::new("cp").arg(PROGRAMS).arg(&program).status().unwrap().success());
    mode(&program, 0o755);
    mode(directory.path(), 0o755);
    for file in ["store.redb", "running"] {
        mode(&store.join(file), 0o444);
    }
    mode(&store, 0o555);
    let is_root = std::fs::File::options().append(true).open(store.join("store.redb")).is_ok();
    let look = |args: &[&str]| {
        let mut command = Command::new(&program);
        command.args(args).args(["--store", store.to_str().unwrap()]).env("TMPDIR", "/tmp");
        if is_root {
            command.uid(65_534).gid(65_534);
        }
        let output = command.output().unwrap();
        (
            output.status.code(),
            String::from_utf8(output.stdout).unwrap(),
            String::from_utf8(output.stderr).unwrap(),
        )
    };
    let listed = look(&["list", "--all"]);
    assert!(listed.0 == Some(0) && listed.1.starts_with("  k  has returned"), "{listed:?}");
    let (code, result, error) = look(&["result", "k", "--json"]);
    assert!(code == Some(0) && result.contains("\"result\":{\"words\":"), "{result} {error}");
    for command in ["cancel", "redrive", "purge"] {
        let (code, _, error) = look(&[command, "k"]);
        assert!(
            code == Some(2) && error.contains("store.redb cannot be written\nhint: "),
            "{command}: {error}"
        );
    }
    mode(&store, 0o755);
}
