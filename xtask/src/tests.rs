//! Tests that no suite and no package can drop out of CI unnoticed.

use std::{
    collections::BTreeSet,
    env, fs,
    hash::{DefaultHasher, Hash as _, Hasher as _},
};

use serde_json::Value;

use crate::{
    command::Command,
    commit::Commit,
    suites::{Ci, SUITES, Sample, Suite},
};

const SAMPLE: Sample = Sample { seed: 0, one_in: 1 };

/// All tests change into the same folder, so they can share a process.
fn enter_repository() {
    env::set_current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/..")).unwrap();
}

fn metadata() -> Value {
    let json = Command::new("cargo metadata --no-deps --locked --format-version 1").output().unwrap();
    serde_json::from_str(&json).unwrap()
}

fn names(ci: Ci) -> BTreeSet<&'static str> {
    SUITES.iter().filter(|suite| suite.ci == ci).map(|suite| suite.name).collect()
}

/// The packages that the suites give to the commands that have a word.
fn packages_of(word: &str) -> BTreeSet<String> {
    let commands = SUITES.iter().flat_map(|suite| (suite.steps)(SAMPLE)).map(|step| step.command.words);

    let mut packages = BTreeSet::new();
    for words in commands.filter(|words| words.iter().any(|one| one == word)) {
        packages.extend(words.windows(2).filter(|pair| pair[0] == "-p").map(|pair| pair[1].clone()));
    }
    packages
}

#[test]
fn each_package_with_tests_is_in_a_suite() {
    enter_repository();
    let metadata = metadata();
    let core = metadata["workspace_default_members"].as_array().unwrap();
    let packages = metadata["packages"].as_array().unwrap().iter();

    for package in packages.filter(|package| !core.contains(&package["id"])) {
        let name = package["name"].as_str().unwrap();
        let targets = package["targets"].as_array().unwrap();

        for (kind, word) in [("test", "nextest"), ("doctest", "--doc")] {
            let has_some = targets.iter().any(|target| target[kind] == true);
            assert!(!has_some || packages_of(word).contains(name), "no suite runs each {kind} of `{name}`");
        }
    }
}

#[test]
fn ci_runs_the_suites_that_the_list_promises() {
    enter_repository();
    let script = fs::read_to_string(".ci/run").unwrap();
    let fixed = script.lines().find_map(|line| line.strip_prefix("fixed=(")?.strip_suffix(')')).unwrap();

    // The script has a line of its own for each of these two.
    let run: BTreeSet<_> = fixed.split(' ').chain(["core", "lint"]).collect();
    assert_eq!(run, names(Ci::Always));
}

#[test]
fn each_suite_in_turn_meets_each_sample() {
    const ONE_IN: u64 = 10;

    let commits = (0..10_000).map(|number: u64| {
        let mut hasher = DefaultHasher::new();
        number.hash(&mut hasher);
        Commit(format!("{:016x}", hasher.finish()))
    });
    let met: BTreeSet<_> = commits.map(|commit| (commit.turn().name, commit.seed() % ONE_IN)).collect();

    assert_eq!(met.len(), names(Ci::InTurn).len() * ONE_IN as usize);
}

#[test]
fn features_checks_each_feature_of_the_manifest() {
    enter_repository();
    let metadata = metadata();
    let package = metadata["packages"].as_array().unwrap().iter().find(|one| one["name"] == "jointlambda");
    let declared = package.unwrap()["features"].as_object().unwrap().keys().map(String::as_str);
    let declared: BTreeSet<_> = declared.filter(|name| *name != "default").chain(["no feature"]).collect();

    let steps = (Suite::select(&["features".into()]).unwrap()[0].steps)(SAMPLE);
    assert_eq!(BTreeSet::from_iter(steps.iter().map(|step| &*step.name)), declared);
}

#[test]
fn an_unknown_suite_is_refused_beside_all() {
    let error = Suite::select(&["all".into(), "fault".into()]).err().unwrap();
    assert!(error.to_string().contains("no suite `fault`"), "{error}");
}

#[test]
fn a_printed_command_does_the_same_in_a_shell() {
    let command =
        Command::new("sh -c").args([r#"echo "$WORD|$0|$1""#, "a 'b' *", "$HOME"]).env("WORD", "c d");

    let in_shell = Command::new("sh -c").arg(command.to_string()).output();
    assert_eq!(in_shell.as_deref(), Some("c d|a 'b' *|$HOME"));
    assert_eq!(command.output(), in_shell);
}
