//! A run in a store can be resumed by its key, at whatever point it was killed.

use std::{thread::sleep, time::Duration};

use super::*;

/// How long each function takes, in runs that are killed.
const PAUSE_MS: u64 = 60;

#[test]
fn a_run_goes_on_without_its_input() {
    let input = pages(2, PAUSE_MS);
    let directory = tempfile::tempdir().unwrap();
    let mut child = spawn(WORD_COUNT, &stored(directory.path(), "k", &input));
    drop(wait_for(&mut child, "clean: started"));
    child.kill().unwrap();
    child.wait().unwrap();
    let resumed = resume(&["resume", "k", "--store", directory.path().to_str().unwrap()]);
    assert_eq!((&resumed["result"], &resumed["resumed"]), (&result(&input), &true.into()));
}

fn result(input: &str) -> serde_json::Value {
    let plain = run(WORD_COUNT, &["run", "--plain", "--input", input]);
    serde_json::from_str(&plain.stdout).expect("a result")
}

/// Runs the command to its end, and returns the result.
fn resume(args: &[&str]) -> serde_json::Value {
    let ran = run(WORD_COUNT, &[args, &["--json"]].concat());
    assert_eq!(ran.code, Some(0), "{ran:?}");
    ran.json()
}

#[test]
fn a_run_that_was_killed_is_resumed_with_the_same_outcome() {
    let input = pages(4, PAUSE_MS);
    let expected = result(&input);
    let directory = tempfile::tempdir().unwrap();
    let mut unfinished = 0;
    // A run takes six pauses, and a little more.
    for kill_after_ms in [0, 35, 90, 150, 210, 270, 330, 390] {
        let key = format!("killed after {kill_after_ms} ms");
        let args = stored(directory.path(), &key, &input);
        let mut child = spawn(WORD_COUNT, &args);
        let stderr = wait_for(&mut child, "started; the same command with this key resumes it");
        sleep(Duration::from_millis(kill_after_ms));
        child.kill().unwrap();
        let status = child.wait().unwrap();
        drop(stderr);
        let json = resume(&args);
        assert_eq!(json["result"], expected, "killed after {kill_after_ms} ms ({status})");
        unfinished += u32::from(json["timeline"]["spans"].as_array().is_some_and(|spans| !spans.is_empty()));
        let again = resume(&args);
        assert_eq!((&again["result"], &again["resumed"]), (&expected, &true.into()));
        assert_eq!(again["timeline"]["spans"].as_array().map(Vec::len), Some(0), "nothing is executed again");
    }
    assert!(unfinished >= 4, "only {unfinished} runs were killed in the middle");
}

#[cfg(unix)]
#[test]
fn a_run_that_is_ended_again_and_again_gets_to_its_end() {
    let input = pages(3, PAUSE_MS);
    let directory = tempfile::tempdir().unwrap();
    let args = stored(directory.path(), "k", &input);
    for signal in ["-TERM", "-HUP"].iter().cycle().take(8) {
        let mut child = spawn(WORD_COUNT, &args);
        let stderr = wait_for(&mut child, "run k in ");
        sleep(Duration::from_millis(2 * PAUSE_MS));
        // The process was ended on purpose, so no function is blamed.
        assert!(Command::new("kill").args([signal, &*child.id().to_string()]).status().unwrap().success());
        let code = child.wait().unwrap().code();
        assert!(matches!(code, Some(0 | 129 | 143)), "{signal}: {code:?}");
        drop(stderr);
    }
    let json = resume(&args);
    assert_eq!(json["result"], result(&input));
    assert_eq!(json["resumed"], true);
}

#[test]
fn a_run_that_has_ended_gives_the_same_result() {
    let input = pages(2, 0);
    let directory = tempfile::tempdir().unwrap();
    let args = stored(directory.path(), "k", &input);
    let first = run(WORD_COUNT, &args);
    assert_eq!(first.code, Some(0), "{first:?}");
    let second = run(WORD_COUNT, &args);
    assert_eq!(second.code, Some(0), "{second:?}");
    assert!(second.stderr.contains("has ended before") && second.stdout.contains("the run had ended before"));
    let result = |ran: &Ran| ran.stdout.split("\n\n").next().map(str::to_owned);
    assert_eq!(result(&first), result(&second));
}

#[test]
fn an_err_and_a_failure_are_outcomes_like_others() {
    let directory = tempfile::tempdir().unwrap();
    for (key, page, code) in [("err", "refuse", 1), ("failure", "panic", 2)] {
        let input = serde_json::json!({ "pages": [page], "pause_ms": 0 }).to_string();
        let args = stored(directory.path(), key, &input);
        let (first, second) = (run(WORD_COUNT, &args), run(WORD_COUNT, &args));
        assert_eq!((first.code, second.code), (Some(code), Some(code)), "{first:?} {second:?}");
        assert_eq!(first.stderr.lines().last(), second.stderr.lines().last());
    }
}

#[cfg(unix)]
#[test]
fn ctrl_c_says_how_to_resume() {
    let input = pages(2, 10_000);
    let directory = tempfile::tempdir().unwrap();
    let args = [&stored(directory.path(), "it's mine", &input)[..], &["--retention", "720h"]].concat();
    let mut child = spawn(WORD_COUNT, &args);
    let mut stderr = wait_for(&mut child, "clean: started");
    let sent = Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    assert!(sent.success());
    assert_eq!(child.wait().unwrap().code(), Some(130));
    let mut said = String::new();
    std::io::Read::read_to_string(&mut stderr, &mut said).unwrap();
    let hint = said.lines().find_map(|line| line.strip_prefix("interrupted; resume it: "));
    // A shell must read the printed command as the same words.
    let words = format!("printf '%s\\n' {}", hint.unwrap_or_else(|| panic!("{said}")));
    let read = Command::new("sh").args(["-c", &words]).output().unwrap();
    let store = directory.path().to_str().unwrap();
    let expected = ["word_count", "resume", "--store", store, "--id", "it's mine", "--retention", "30d"];
    assert_eq!(String::from_utf8(read.stdout).unwrap().lines().collect::<Vec<_>>(), expected, "{said}");
}

#[test]
fn a_run_is_kept_for_as_long_as_it_is_told() {
    let directory = tempfile::tempdir().unwrap();
    let times = ["--deadline", "10m", "--retention", "10m"];
    let ran = run(WORD_COUNT, &[&stored(directory.path(), "k", &pages(1, 0))[..], &times].concat());
    assert_eq!(ran.code, Some(0), "{ran:?}");
    let soon = ["run", "--retention", "soon", "--input", "[]"];
    assert!(run(WORD_COUNT, &soon).error().contains("such as `90s`"));
}

#[test]
fn a_run_fails_at_its_deadline() {
    let args = ["run", "--deadline", "2s", "--input", &pages(1, 40_000)];
    let failed = run(WORD_COUNT, &args);
    let why = "the run had not ended 2 s after its start";
    assert!(failed.code == Some(2) && failed.stderr.contains(why), "{failed:?}");
}
