//! Commands for a run in a store: show, cancel and redrive it.

use super::*;

fn of<'a>(command: &'a str, store: &'a Path, key: &'a str) -> Vec<&'a str> {
    vec![command, key, "--store", store.to_str().expect("UTF-8")]
}

/// An input with a page that makes the function fail as long as `file` exists.
fn bad_page(how: &str, file: &Path) -> String {
    let page = format!("{how} while {}", file.display());
    serde_json::json!({ "pages": ["a b c", page], "pause_ms": 0 }).to_string()
}

#[test]
fn a_failed_run_is_shown_and_redriven_from_where_it_failed() {
    let directory = tempfile::tempdir().unwrap();
    let (store, file) = (directory.path().join("runs"), directory.path().join("bad"));
    std::fs::write(&file, "x").unwrap();
    let input = bad_page("panic", &file);
    let failed = run(WORD_COUNT, &stored(&store, "k", &input));
    let redrive =
        format!("hint: continue from where it failed: word_count redrive --store {}", store.display());
    assert!(failed.stderr.ends_with(&format!("{redrive} --id k\n")), "{failed:?}");

    let shown = run(WORD_COUNT, &of("status", &store, "k"));
    assert_eq!((shown.code, &*shown.stderr), (Some(0), ""), "{shown:?}");
    let lines: Vec<_> = shown.stdout.lines().collect();
    assert!(lines[0].starts_with("run k has failed, "), "{shown:?}");
    assert!(lines[1].starts_with("split[1] failed after 4 attempts: split panicked: "), "{shown:?}");
    let line = |start: &str| {
        lines.iter().find(|line| line.starts_with(start)).unwrap_or_else(|| panic!("{shown:?}"))
    };
    assert!(line("  clean ").contains("committed after") && line("  clean ").ends_with("on AWS"));
    assert!(line("  split    [1]").contains(", 4 attempts: split panicked"));
    assert!(line("  fan_out ").ends_with("unfinished"));
    let json = run(WORD_COUNT, &[of("status", &store, "k"), vec!["--json"]].concat()).json();
    // Three lines come before the instances, and two after them.
    assert_eq!(json["instances"].as_array().map(Vec::len), Some(lines.len() - 5));
    assert_eq!((&json["status"], &json["failure"]["attempts"]), (&"failed".into(), &4.into()));

    // The page is still bad. The run fails again, and the message is the same as for `run`.
    let again = run(WORD_COUNT, &of("redrive", &store, "k"));
    assert!(
        again.code == Some(2) && again.stderr.contains("error: the run failed: split[1] failed after 4"),
        "{again:?}"
    );
    std::fs::remove_file(&file).unwrap();
    let redriven = run(WORD_COUNT, &[of("redrive", &store, "k"), vec!["--json"]].concat());
    assert_eq!(redriven.code, Some(0), "{redriven:?}");
    let json = redriven.json();
    assert!(json["result"]["words"].as_u64() > Some(3), "{json}");
    let spans = json["timeline"]["spans"].to_string();
    assert!(!spans.contains("clean"), "what was committed is not called again: {spans}");
    let run_again = run(WORD_COUNT, &[stored(&store, "k", &input), vec!["--json"]].concat()).json();
    assert_eq!(run_again["result"], json["result"], "its key leads to the result");
    let shown = run(WORD_COUNT, &of("status", &store, "k"));
    assert!(shown.stdout.lines().next().unwrap().ends_with("it was redriven 2 times"), "{shown:?}");

    let refused = run(WORD_COUNT, &of("redrive", &store, "k"));
    assert_eq!(
        refused.error(),
        "error: the run has returned: only one that has failed, has returned an `Err` or was cancelled can be redriven, or one with a failed branch\n"
    );
    let refused = run(WORD_COUNT, &of("cancel", &store, "k"));
    assert_eq!(refused.error(), "error: run k has returned: it is too late to cancel it\n");
}

#[test]
fn a_run_that_stopped_half_way_is_cancelled() {
    let directory = tempfile::tempdir().unwrap();
    let input = pages(2, 0);
    Running::held_in("clean", &stored(directory.path(), "k", &input)).kill();
    let shown = run(WORD_COUNT, &of("status", directory.path(), "k"));
    assert!(shown.stdout.starts_with("run k is running: working\n\n  clean  sent after "), "{shown:?}");
    let cancelled = run(WORD_COUNT, &of("cancel", directory.path(), "k"));
    assert_eq!((cancelled.code, &*cancelled.stderr), (Some(0), "run k was cancelled\n"), "{cancelled:?}");
    let resumed = run(WORD_COUNT, &stored(directory.path(), "k", &input));
    let hint = "hint: `redrive` continues it; or start another with a new `--id`";
    assert_eq!(resumed.error(), format!("error: the run was cancelled\n{hint}\n"));
    let shown = run(WORD_COUNT, &of("status", directory.path(), "k"));
    assert!(
        shown.stdout.starts_with("run k was cancelled, ")
            && shown.stdout.contains("  clean  cancelled after "),
        "{shown:?}"
    );
    Running::held_in("clean", &of("redrive", directory.path(), "k")).kill();
    let shown = run(WORD_COUNT, &of("status", directory.path(), "k"));
    assert!(shown.stdout.starts_with("run k is running: working; it was redriven 1 time"), "{shown:?}");
}

#[test]
fn a_function_that_ends_the_process_is_gone_on_with() {
    let directory = tempfile::tempdir().unwrap();
    let (store, file) = (directory.path().join("runs"), directory.path().join("bad"));
    std::fs::write(&file, "xx").unwrap();
    let input = bad_page("abort", &file);
    for _ in 0..2 {
        let aborted = run(WORD_COUNT, &stored(&store, "k", &input));
        assert_eq!(aborted.code, None, "{aborted:?}");
    }
    let resumed = run(WORD_COUNT, &stored(&store, "k", &input));
    assert_eq!(resumed.code, Some(0), "{resumed:?}");
    // An abort decides nothing. Committed calls do not run again, and other runs continue.
    assert!(resumed.stdout.contains("resumed, and took"), "{resumed:?}");
    assert_eq!(run(WORD_COUNT, &stored(&store, "other", &pages(1, 0))).code, Some(0));
}

#[test]
fn a_function_that_ends_each_process_fails_its_run() {
    let directory = tempfile::tempdir().unwrap();
    let (store, file) = (directory.path().join("runs"), directory.path().join("bad"));
    std::fs::write(&file, "x".repeat(9)).unwrap();
    let input = bad_page("abort", &file);
    // The process aborts as often as the platform delivers the event.
    let mut ended = 0;
    while run(WORD_COUNT, &stored(&store, "k", &input)).code.is_none() {
        ended += 1;
    }
    assert!(matches!(ended, 3 | 4), "it has ended {ended} processes");
    let status = run(WORD_COUNT, &of("status", &store, "k")).stdout;
    // The call beside it ended with the process, and still has its outcome.
    let why =
        format!("split[1] failed after {ended} attempts: split ended its process, or was ended with it");
    assert_eq!(status.lines().nth(1), Some(&*why), "{status}");
    assert!(status.contains("  split    [0]  committed after "), "{status}");
    // The file is gone, so the calls succeed now.
    std::fs::remove_file(&file).unwrap();
    assert_eq!(run(WORD_COUNT, &of("redrive", &store, "k")).code, Some(0));
}

#[test]
fn a_run_is_purged_and_its_key_is_free() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path();
    assert_eq!(run(WORD_COUNT, &stored(store, "k", &pages(1, 0))).code, Some(0));
    let purged = run(WORD_COUNT, &of("purge", store, "k"));
    assert_eq!((purged.code, &*purged.stderr), (Some(0), "nothing is left of run k\n"), "{purged:?}");
    assert!(run(WORD_COUNT, &of("purge", store, "k")).error().starts_with("error: there is no run `k`"));
    assert_eq!(run(WORD_COUNT, &stored(store, "k", &pages(2, 0))).code, Some(0), "with another input");
}

#[test]
fn a_run_that_is_not_there_is_named() {
    let directory = tempfile::tempdir().unwrap();
    for command in ["status", "trace", "cancel", "redrive", "resume", "result", "purge"] {
        let nowhere = run(WORD_COUNT, &of(command, &directory.path().join("nowhere"), "k"));
        assert!(nowhere.error().starts_with("error: there are no runs in "), "{nowhere:?}");
        assert!(!directory.path().join("nowhere").exists(), "{command} makes no store");
    }
    assert_eq!(run(WORD_COUNT, &stored(directory.path(), "k", &pages(1, 0))).code, Some(0));
    let theirs = run(WORD_COUNT_2, &of("status", directory.path(), "k"));
    assert!(
        theirs.stdout.starts_with("run k has returned") && theirs.stdout.contains("\n  clean "),
        "{theirs:?}"
    );
    for command in ["trace", "result"] {
        let theirs = run(WORD_COUNT_2, &of(command, directory.path(), "k"));
        assert!(theirs.code == Some(0) && !theirs.stdout.is_empty(), "{theirs:?}");
    }
    for command in ["status", "trace", "cancel", "redrive", "resume", "result", "purge"] {
        let unknown = run(WORD_COUNT, &of(command, directory.path(), "a\nb"));
        assert!(
            unknown.error().starts_with(r#"error: there is no run `"$(printf 'a\012b')"` in "#),
            "{unknown:?}"
        );
        assert_eq!(unknown.error().lines().count(), 2, "{unknown:?}");
        assert!(!unknown.error().contains("--retention"), "{unknown:?}");
        let missing = run(WORD_COUNT, &[command, "--id", "k"]);
        assert!(missing.error().contains("--store <DIR>"), "{missing:?}");
    }
}

#[test]
fn the_key_of_a_run_is_an_argument_or_a_flag() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().to_str().unwrap();
    assert_eq!(run(WORD_COUNT, &stored(directory.path(), "k", &pages(1, 0))).code, Some(0));
    for command in ["status", "trace"] {
        let argument = run(WORD_COUNT, &[command, "k", "--store", store]);
        assert_eq!(argument.code, Some(0), "{argument:?}");
        assert_eq!(argument.stdout, run(WORD_COUNT, &[command, "--store", store, "--id", "k"]).stdout);
    }
    for command in ["status", "trace", "cancel", "redrive", "resume", "result", "purge"] {
        let neither = run(WORD_COUNT, &[command, "--store", store]);
        assert!(neither.error().contains("<KEY>"), "{neither:?}");
        let both = run(WORD_COUNT, &[command, "k", "--id", "k", "--store", store]);
        assert!(both.error().contains("cannot be used with"), "{both:?}");
        let help = run(WORD_COUNT, &[command, "--help"]).stdout;
        let example = format!(":\n  word_count {command} monday --store runs");
        assert!(help.contains(&example) && help.contains("[KEY]") && help.contains("--id <KEY>"), "{help}");
    }
    // This key looks like a flag.
    let unlike = run(WORD_COUNT, &["status", "--store", store, "--", "--id"]);
    assert!(unlike.error().starts_with("error: there is no run `--id` in "), "{unlike:?}");
}

#[test]
fn runs_are_listed_the_open_ones_or_all() {
    let directory = tempfile::tempdir().unwrap();
    let (store, file) = (directory.path().join("runs"), directory.path().join("bad"));
    let list =
        |flags: &[&str]| run(WORD_COUNT, &[&["list", "--store", store.to_str().unwrap()], flags].concat());
    assert!(list(&[]).error().starts_with("error: there are no runs in "));
    std::fs::write(&file, "x").unwrap();
    assert_eq!(run(WORD_COUNT, &stored(&store, "fails", &bad_page("panic", &file))).code, Some(2));
    assert_eq!(run(WORD_COUNT, &stored(&store, "returns", &pages(1, 0))).code, Some(0));
    assert_eq!(list(&[]).stdout, "no run is open; `--all` lists those that have ended too\n");
    assert!(list(&["--status", "failed", "--prefix", "returns"]).stdout.contains("`--status err`"));
    Running::held_in("clean", &stored(&store, "stops", &pages(2, 0))).kill();

    let open = list(&[]);
    assert!(open.stdout.starts_with("  stops  is running: working  started "), "{open:?}");
    assert_eq!(open.stdout.lines().count(), 1, "{open:?}");
    let all = list(&["--all"]);
    let lines: Vec<_> = all.stdout.lines().map(|line| line.trim().split("  ").next().unwrap()).collect();
    assert_eq!(lines, ["stops", "returns", "fails"], "the newest first: {all:?}");
    assert!(all.stdout.contains("  has returned  ") && all.stdout.contains(" ago, took "), "{all:?}");

    // A redriven run is listed as one run.
    assert_eq!(run(WORD_COUNT, &of("redrive", &store, "fails")).code, Some(2));
    std::fs::remove_file(&file).unwrap();
    assert_eq!(run(WORD_COUNT, &of("redrive", &store, "fails")).code, Some(0));
    let json = list(&["--all", "--json"]).json();
    let runs = json["runs"].as_array().unwrap();
    let fails: Vec<_> = runs.iter().filter(|run| run["key"] == "fails").collect();
    assert_eq!((runs.len(), fails.len(), &fails[0]["status"]), (3, 1, &"returned".into()), "{json}");
    let few = list(&["--all", "--limit", "2"]);
    let more = few.stdout.lines().last().unwrap();
    assert!(
        more.starts_with("  … and more than these 2: `--page ") && more.ends_with("` shows the next page"),
        "{few:?}"
    );
    assert!(list(&["--limit", "0"]).error().contains("1..=10000"));
}

#[test]
fn a_run_is_traced() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(run(WORD_COUNT, &stored(directory.path(), "k", &pages(2, 0))).code, Some(0));
    let trace = run(WORD_COUNT, &of("trace", directory.path(), "k"));
    assert_eq!((trace.code, &*trace.stderr), (Some(0), ""), "{trace:?}");
    let lines: Vec<_> = trace.stdout.lines().collect();
    assert!(lines[0].starts_with("run k has returned, "), "{trace:?}");
    assert!(lines[2].ends_with("from the first dispatch to the last commit"), "{trace:?}");
    assert!(lines[3].starts_with("  clean") && lines[3].contains('█'), "{trace:?}");
    assert!(trace.stdout.contains("  split[1]"), "{trace:?}");
    let json = run(WORD_COUNT, &[of("trace", directory.path(), "k"), vec!["--json"]].concat()).json();
    let first = &json["instances"][0];
    assert!(first["since"].as_u64() <= first["state"]["committed"]["at"].as_u64(), "{json}");
    assert_eq!(run(WORD_COUNT, &stored(directory.path(), "wide", &pages(80, 0))).code, Some(0));
    let wide = run(WORD_COUNT, &of("trace", directory.path(), "wide"));
    assert!(wide.stdout.contains("timeline of ") && wide.stdout.lines().count() < 30, "{wide:?}");
}

#[test]
fn what_a_run_returned_is_printed_without_its_input() {
    let directory = tempfile::tempdir().unwrap();
    for (key, page, code) in [("-5", "a b", 0), ("bad", "refuse", 1), ("worse", "panic", 2)] {
        let input = serde_json::json!({ "pages": [page], "pause_ms": 0 }).to_string();
        assert_eq!(run(WORD_COUNT, &stored(directory.path(), key, &input)).code, Some(code));
    }
    let result = |key| run(WORD_COUNT, &[of("result", directory.path(), key), vec!["--json"]].concat());
    assert_eq!(result("-5").json()["result"], serde_json::json!({ "words": 2, "longest": "b" }));
    let bad = result("bad");
    assert_eq!((bad.code, &bad.json()["error"]["causes"][0]), (Some(1), &"the page is refused".into()));
    assert_eq!(bad.stderr, "error: failed to clean the pages: the page is refused\n");
    let worse = result("worse");
    assert!(
        worse.stderr.contains("split panicked: ") && worse.json()["failure"]["at"] == "split",
        "{worse:?}"
    );
    // The list marks an `Err`, and shows its text.
    let listed = run(WORD_COUNT, &["list", "--all", "--store", directory.path().to_str().unwrap()]);
    let line = |key: &str| listed.stdout.lines().find(|line| line.trim_start().starts_with(key)).unwrap();
    assert!(line("bad").contains("has returned an error"), "{listed:?}");
    assert!(line("bad").ends_with("  failed to clean the pages: the page is refused"), "{listed:?}");
    assert!(line("worse").contains("  split[0] failed after 4 attempts: split panicked"), "{listed:?}");
    let listed = run(WORD_COUNT, &["list", "--all", "--json", "--store", directory.path().to_str().unwrap()]);
    let errors =
        listed.json()["runs"].as_array().unwrap().iter().filter(|run| run["error"].is_object()).count();
    assert_eq!(errors, 1, "{listed:?}");
    let shown = run(WORD_COUNT, &of("status", directory.path(), "bad"));
    assert_eq!(
        shown.stdout.lines().nth(1),
        Some("failed to clean the pages: the page is refused"),
        "{shown:?}"
    );
}

#[test]
fn ctrl_c_ends_a_run_whose_words_nobody_reads() {
    let directory = tempfile::tempdir().unwrap();
    let mut running = Running::held_in("clean", &stored(directory.path(), "k", &pages(1, 0)));
    running.stderr = None;
    running.signal("-INT");
    assert_eq!(running.code(), Some(130));
}

#[test]
fn runs_are_listed_newest_first_by_status_key_and_page() {
    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().to_str().unwrap();
    for key in ["a1", "a2", "b1", "a3", "b2"] {
        let page = if key == "a2" { "refuse" } else { "a b" };
        let input = serde_json::json!({ "pages": [page], "pause_ms": 0 }).to_string();
        run(WORD_COUNT, &stored(directory.path(), key, &input));
    }
    let keys = |more: &[&str]| {
        let listed = run(WORD_COUNT, &[&["list", "--store", store, "--json"], more].concat()).json();
        let keys = listed["runs"].as_array().unwrap().iter().map(|run| run["key"].as_str().unwrap());
        (keys.collect::<Vec<_>>().join(" "), listed["next_page"].as_str().map(str::to_owned))
    };
    assert_eq!(keys(&["--all"]), ("b2 a3 b1 a2 a1".to_owned(), None));
    assert_eq!(keys(&["--all", "--prefix", "a", "--since", "1h"]).0, "a3 a2 a1");
    assert_eq!(
        keys(&["--all", "--prefix", "a", "--since", "2020-01-31", "--until", "2999-01-01 08:00"]).0,
        "a3 a2 a1"
    );
    assert_eq!(keys(&["--all", "--until", "1h30m"]).0, "");
    assert_eq!((keys(&["--status", "err"]).0, keys(&["--status", "failed"]).0), ("a2".into(), "".into()));
    let (first, next) = keys(&["--all", "--limit", "2"]);
    let (second, next) = keys(&["--all", "--limit", "2", "--page", &next.unwrap()]);
    let (third, last) = keys(&["--all", "--limit", "2", "--page", &next.unwrap()]);
    assert_eq!([first, second, third], ["b2 a3", "b1 a2", "a1"]);
    assert_eq!(last, None);
    let wrong = run(WORD_COUNT, &["list", "--store", store, "--since", "soon"]);
    assert!(wrong.error().contains("such as `2h`"), "{wrong:?}");
}

#[test]
fn a_purge_leaves_no_text_of_its_run_in_the_file_of_the_store() {
    const MARKER: &str = "zebediah";

    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("runs");
    let is_in_file = |text: &str| {
        let file = std::fs::read(store.join("store.redb")).unwrap();
        file.windows(text.len()).any(|window| window == text.as_bytes())
    };
    for word in [MARKER, "another"] {
        let input = serde_json::json!({ "pages": [word, format!("{word} ").repeat(2_000)], "pause_ms": 0 });
        assert_eq!(run(WORD_COUNT, &stored(&store, word, &input.to_string())).code, Some(0));
    }

    let purge = |flag| {
        let words = ["purge", "--prefix", MARKER, "--json", flag, "--store", store.to_str().unwrap()];
        let json = run(WORD_COUNT, &words).json();
        (json["changed"].clone(), json["dry_run"].clone())
    };
    assert_eq!(purge("--dry-run"), (1.into(), true.into()));
    assert!(is_in_file(MARKER));

    assert_eq!(purge("--yes"), (1.into(), false.into()));
    assert!(!is_in_file(MARKER));
    assert!(run(WORD_COUNT, &of("result", &store, "another")).stdout.contains("another"));
}

#[test]
fn a_purge_fails_until_the_file_of_the_store_is_rewritten() {
    const MARKER: &str = "zebediah";

    let directory = tempfile::tempdir().unwrap();
    let store = directory.path().join("runs");
    let input = serde_json::json!({ "pages": [MARKER], "pause_ms": 0 });
    assert_eq!(run(WORD_COUNT, &stored(&store, "one", &input.to_string())).code, Some(0));

    // A folder takes the name that the new file needs.
    let obstacle = store.join("store.redb.new");
    std::fs::create_dir(&obstacle).unwrap();

    let purge_all = ["purge", "--prefix", "one", "--yes", "--store", store.to_str().unwrap()];
    for ran in [run(WORD_COUNT, &of("purge", &store, "one")), run(WORD_COUNT, &purge_all)] {
        assert_eq!(ran.code, Some(2), "{ran:?}");
        assert!(ran.stderr.contains("purged values are still readable"), "{ran:?}");
        assert!(!ran.stderr.contains("nothing is left"), "{ran:?}");
    }

    std::fs::remove_dir(&obstacle).unwrap();
    assert_eq!(run(WORD_COUNT, &purge_all).code, Some(0));

    let file = std::fs::read(store.join("store.redb")).unwrap();
    assert!(!file.windows(MARKER.len()).any(|window| window == MARKER.as_bytes()));
}

#[test]
fn a_local_run_has_the_timeouts_of_the_packages_settings() {
    let package = tempfile::tempdir().unwrap();
    let run_with_settings = |settings: &str| {
        std::fs::write(package.path().join("jointlambda.toml"), settings).unwrap();
        let words = ["run", "--input", r#"{"pages": ["a"], "pause_ms": 300}"#];
        finish(spawn(command(WORD_COUNT).args(words).current_dir(&package)), b"")
    };

    let ran = run_with_settings("functions.split.timeout = '20ms'");
    assert!(ran.code == Some(2) && ran.stderr.contains("split was still running after"), "{ran:?}");

    let ran = run_with_settings("functions.split.timeout = '20 days'");
    assert!(ran.error().contains("`split` may take"), "{ran:?}");
}

#[test]
fn a_local_run_has_the_deadline_of_the_packages_settings_unless_a_flag_names_one() {
    let package = tempfile::tempdir().unwrap();
    std::fs::write(package.path().join("jointlambda.toml"), "deadline = '50ms'").unwrap();
    let run_with = |flags: &[&str]| {
        let words = ["run", "--input", r#"{"pages": ["a"], "pause_ms": 300}"#];
        finish(spawn(command(WORD_COUNT).args(words).args(flags).current_dir(&package)), b"")
    };

    let ran = run_with(&[]);
    assert!(ran.code == Some(2) && ran.stderr.contains("the run had not ended"), "{ran:?}");
    assert_eq!(run_with(&["--deadline", "1h"]).code, Some(0));
}

#[test]
fn a_key_needs_a_place_in_a_package_with_a_deployment() {
    let deployment = "[clouds.AWS]\ntable = 'runs'\nbucket = 'runs'";
    for (file, settings, is_deployed) in [
        ("jointlambda.toml", deployment, true),
        ("jointlambda.prod.toml", deployment, true),
        ("jointlambda.toml", "retention = '9d'", false),
    ] {
        let package = tempfile::tempdir().unwrap();
        std::fs::write(package.path().join(file), settings).unwrap();
        let run_with = |flags: &[&str]| {
            let words = ["run", "--input", r#"{"pages": ["a"], "pause_ms": 0}"#];
            finish(spawn(command(WORD_COUNT).args(words).args(flags).current_dir(&package)), b"")
        };

        let ran = run_with(&["--id", "order-17"]);
        match is_deployed {
            true => assert!(ran.error().contains("`--store`"), "{ran:?}"),
            false => assert_eq!(ran.code, Some(0), "{ran:?}"),
        }
        assert_eq!(run_with(&["--id", "order-17", "--store", "runs"]).code, Some(0));
        assert_eq!(run_with(&[]).code, Some(0));
    }
}
