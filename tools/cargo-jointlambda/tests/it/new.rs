//! `new`, and the package that it makes.

use std::{fs, path::Path, process::Command};

use crate::harness::run_in;

/// Runs a command that must succeed. Returns its stdout and its stderr.
fn output(command: &mut Command) -> String {
    let done = command.output().expect("it starts");
    let said = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
    assert!(done.status.success(), "{command:?}: {said}");
    said
}

/// Commits the checkout as it is into a repository of its own. The same files give the same commit, so cargo compiles
/// them once.
fn repository(kept: &Path) -> String {
    let repository = kept.join("jointlambda.git");
    _ = fs::remove_dir_all(&repository);
    output(Command::new("git").args(["init", "--quiet", "--bare"]).arg(&repository));
    for args in [&["add", "--all"][..], &["commit", "--quiet", "--no-gpg-sign", "--message", "A copy"]] {
        let mut git = Command::new("git");
        for who in ["AUTHOR", "COMMITTER"] {
            let fixed = [("NAME", "test"), ("EMAIL", "test@localhost"), ("DATE", "2026-01-01T00:00:00Z")];
            git.envs(fixed.map(|(key, value)| (format!("GIT_{who}_{key}"), value)));
        }
        git.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).arg("--git-dir").arg(&repository);
        output(git.args(["--work-tree", "."]).args(args));
    }
    format!("file://{}", repository.display())
}

#[test]
fn a_new_package_runs_passes_its_tests_and_builds_without_an_edit() {
    let (empty, kept) =
        (tempfile::tempdir().expect("a directory"), Path::new(env!("CARGO_TARGET_TMPDIR")).join("new"));
    run_in(empty.path(), &["new", "tea-shop", "--on", "server", "--on", "aws", "--git", &repository(&kept)])
        .ok();
    let package = empty.path().join("tea-shop");
    // The versions that the workspace is tested with.
    fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.lock"), package.join("Cargo.lock"))
        .expect("it is there");
    let run = |program: &str, args: &[&str]| {
        let mut command = Command::new(program);
        // The program of tests/compat is built there too, and has many of the same dependencies.
        command.env("CARGO_TARGET_DIR", kept.join("../../outside")).env("CARGO_PROFILE_DEV_DEBUG", "false");
        output(command.current_dir(&package).env_remove("RUST_LOG").args(args))
    };
    let ran = run("cargo", &["run", "--", "run"]);
    assert!(
        ran.contains("shipped a teapot") && ran.contains("call=charge") && !ran.contains("warning"),
        "{ran}"
    );
    assert!(run("cargo", &["test"]).contains("2 passed"));
    run(env!("CARGO_BIN_EXE_cargo-jointlambda"), &["build", "--profile", "dev", "--out", "deploy"]);
    assert!(package.join("deploy/server/schema.sql").is_file());
    let root = fs::read_to_string(package.join("deploy/aws/main.tf.json")).expect("it is written");
    let root: serde_json::Value = serde_json::from_str(&root).expect("it is JSON");
    let mut modules = root["module"].as_object().into_iter().flatten();
    let days = modules.find_map(|(_, module)| module["object_days"].as_u64());
    assert!(days > Some(30), "objects must outlast the workflow's deadline: {days:?}");
}

#[test]
fn a_wrong_name_or_source_creates_nothing() {
    let folder = tempfile::tempdir().expect("a directory");
    fs::write(folder.path().join("taken"), "mine").expect("it can be written");
    for (args, cause) in [
        (&["My Shop"][..], "lower-case"),
        (&["test"], "has that name"),
        (&["shop-aws"], "another ending"),
        (&["taken"], "exists already"),
        (&["shop", "--path", "."], "no checkout"),
        (&["shop", "--on", "gcp"], "write one of"),
    ] {
        let ran = run_in(folder.path(), &[&["new"], args].concat());
        assert!(ran.code != Some(0) && ran.stderr.contains(cause), "{ran:?}");
        assert_eq!(fs::read_dir(folder.path()).expect("it is there").count(), 1);
    }
}
