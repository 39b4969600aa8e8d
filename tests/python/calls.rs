//! Calls outside of a run. Each test has processes of its own.

use std::{fs, panic::AssertUnwindSafe, path::Path};

use futures_util::{FutureExt as _, future::try_join_all};
use jointlambda::{Error, Python};
use jointlambda_test_support::{eventually, in_time, program::is_running};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::sync::Notify;

fn module(name: &'static str) -> &'static Python {
    Box::leak(Box::new(Python::module(name)))
}

async fn pid(python: &'static Python) -> u32 {
    in_time(python.call("pid", ())).await.unwrap()
}

/// Drops a call once it has created a file.
async fn abandon(call: impl Future<Output = Result<(), Error>>, file: &Path) {
    tokio::select! {
        ended = call => panic!("the call has ended: {ended:?}"),
        () = eventually("the call to begin", async || file.exists()) => {}
    }
}

#[tokio::test]
async fn values_return_as_they_were_sent() {
    let python = module("steps");
    let values = (
        "Zoë\n\0\u{2028}🦀".repeat(300_000),
        u64::MAX,
        i128::MIN,
        0.1 + 0.2,
        None::<u8>,
        json!({ "a": [null] }),
    );
    let echoed: (String, u64, i128, f64, Option<u8>, Value) =
        python.call("echo", values.clone()).await.unwrap();
    assert!(echoed == values);
    assert_eq!(python.call::<Value>("label", ()).await.unwrap(), json!({ "name": "cat", "scores": [1, 2] }));
}

#[tokio::test]
async fn an_exception_is_an_error_with_its_traceback() {
    let error = module("steps").call::<()>("refuse", ("no cat",)).await.unwrap_err();
    assert_eq!(error.to_string(), "ValueError: no cat");
    let traceback = &error.causes()[0];
    assert!(traceback.contains("steps.py") && traceback.contains("raise ValueError(text)"), "{traceback}");
    assert!(!traceback.contains("in serve"), "{traceback}");
    let long = module("steps").call::<()>("refuse", ("x".repeat(1_000_000),)).await.unwrap_err();
    assert!(format!("{long:?}").len() < 10_000);
}

#[tokio::test]
async fn mistakes_are_errors_and_keep_the_process() {
    let python = module("steps");
    let first = pid(python).await;
    for (code, expected) in [
        ("float('nan')", "ValueError: Out of range float"),
        ("b'bytes'", "the type bytes cannot be sent as JSON"),
        ("'\\ud800'", "UnicodeEncodeError"),
        ("sys.exit('\\ud800')", "SystemExit: ?"),
        ("input()", "EOFError"),
        ("'seven'", "`steps.evaluate` has returned an unexpected value"),
        ("(x for x in [1])", "`steps.evaluate` is a generator"),
    ] {
        let error = python.call::<u32>("evaluate", (code,)).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{code}: {error:?}");
    }
    assert!(python.call::<()>("ecoh", ()).await.unwrap_err().to_string().contains("has no attribute 'ecoh'"));
    assert!(
        python.call::<Value>("echo", ([1.0, f32::NAN],)).await.unwrap_err().to_string().contains("no NaN")
    );
    assert_eq!(python.call("evaluate", ("os.write(1, b'R1\\n') + 4",)).await, Ok(7));
    assert_eq!(pid(python).await, first);
}

#[tokio::test]
async fn a_forked_child_does_not_reply() {
    let python = module("steps");
    for code in [3, 0, 4] {
        assert_eq!(in_time(python.call("fork", (code,))).await, Ok(code));
    }
}

#[tokio::test]
async fn a_module_sees_an_event_loop_and_no_arguments() {
    let python = module("steps");
    assert_eq!(python.call("evaluate", ("asyncio.run(asyncio.sleep(0, 7))",)).await, Ok(7));
    assert_eq!(python.call("evaluate", ("asyncio.get_event_loop().is_closed()",)).await, Ok(false));
    assert_eq!(python.call("evaluate", ("len(sys.argv)",)).await, Ok(1));
}

#[tokio::test]
async fn a_result_is_bounded() {
    let python = module("steps");
    let error = python.call::<String>("evaluate", ("'x' * 2**26",)).await.unwrap_err();
    assert!(error.to_string().contains("over 64 MB"), "{error}");
    assert_eq!(python.call("evaluate", ("7",)).await, Ok(7));
}

#[tokio::test]
async fn a_crash_panics_and_the_next_call_has_a_new_process() {
    let python = module("steps");
    let first = pid(python).await;
    let panic = in_time(AssertUnwindSafe(python.call::<()>("crash", ())).catch_unwind()).await.unwrap_err();
    let message = panic.downcast_ref::<String>().unwrap();
    assert!(message.contains("`steps.crash`") && message.contains("SIGKILL"), "{message}");
    let second = pid(python).await;
    assert_ne!(second, first);

    assert!(std::process::Command::new("kill").args(["-9", &second.to_string()]).status().unwrap().success());
    eventually("the idle process to die", async || !is_running(second)).await;
    assert_ne!(pid(python).await, second);
}

#[tokio::test]
async fn a_dropped_call_is_interrupted_and_the_module_stays_loaded() {
    let python = module("steps");
    let first = pid(python).await;
    let (event_loop, _): (u64, Vec<String>) = python.call("loop_and_seen", ()).await.unwrap();
    for function in ["hang", "hang_async"] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("begun");
        abandon(python.call(function, (&file,)), &file).await;
        assert_eq!(pid(python).await, first, "{function}");
    }
    assert_eq!(python.call("loop_and_seen", ()).await, Ok((event_loop, vec!["cleaned up".to_owned()])));

    for function in ["endless", "endless_async", "endless_large"] {
        let has_chunk = Notify::new();
        tokio::select! {
            ended = python.stream::<IgnoredAny, ()>(function, (), |_| has_chunk.notify_one()) => panic!("{ended:?}"),
            () = has_chunk.notified() => {}
        }
        assert_eq!(pid(python).await, first, "{function}");
    }
}

#[tokio::test]
async fn a_call_that_ignores_the_interrupt_is_killed() {
    let python = module("steps");
    let first = pid(python).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("pids");
    abandon(python.call("gated", (folder.path(),)), &file).await;
    assert_ne!(pid(python).await, first);
    crate::binaries::all_end(&file).await;
}

#[tokio::test]
async fn a_thread_of_a_dropped_call_does_not_run_beside_the_next_one() {
    let python = module("steps");
    let first = pid(python).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("begun");
    abandon(python.call("hang_in_thread", (&file,)), &file).await;
    assert_ne!(pid(python).await, first);
}

#[tokio::test]
async fn an_import_continues_after_its_call_is_dropped() {
    let folder = std::env::temp_dir().join(format!("jointlambda-slow-{}", std::process::id()));
    fs::create_dir(&folder).unwrap();
    let (python, file) = (module("slow"), folder.join("importing"));
    abandon(python.call("pid", ()), &file).await;
    let importer = eventually("its id", async || fs::read_to_string(&file).unwrap().parse::<u32>()).await;
    fs::write(folder.join("open"), "").unwrap();
    assert_eq!(pid(python).await, importer);
    fs::remove_dir_all(folder).unwrap();
}

#[tokio::test]
async fn a_failed_import_is_explained() {
    let error = module("missing").call::<()>("f", ()).await.unwrap_err().to_string();
    assert!(error.ends_with("ModuleNotFoundError: No module named 'missing'"), "{error}");
    assert!(error.contains("tests/python/python"), "{error}");
    let error = module("broken").call::<()>("f", ()).await.unwrap_err().to_string();
    assert!(error.contains("OSError: no weights") && error.contains("broken.py\", line 3"), "{error}");
}

#[tokio::test]
async fn calls_run_in_as_many_processes_as_allowed() {
    static THREE: Python = Python::module("steps").processes(3);
    let folder = tempfile::tempdir().unwrap();
    in_time(try_join_all((0..100).map(|_| THREE.call::<u32>("meet", (folder.path(), 3))))).await.unwrap();
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 3);
}

#[tokio::test]
async fn generators_yield_chunks_and_then_a_result_or_an_error() {
    let (python, mut words) = (module("steps"), Vec::<String>::new());
    assert_eq!(python.stream("words", ("a b",), |word| words.push(word)).await, Ok(3));
    assert_eq!(python.stream("words_async", ("c d",), |word| words.push(word)).await, Ok(()));
    assert_eq!(words, ["a", "b", "c", "d"]);
    let error = python.stream::<String, ()>("words_async", ("",), drop).await.unwrap_err();
    assert_eq!(error.to_string(), "LookupError: no words");
    let error = python.stream::<String, ()>("endless", (), drop).await.unwrap_err();
    assert!(error.to_string().contains("has yielded an unexpected value"), "{error}");
}

#[test]
fn a_process_outlives_the_runtime_that_started_it() {
    let python = module("steps");
    let in_new_runtime = || tokio::runtime::Runtime::new().unwrap().block_on(pid(python));
    assert_eq!(in_new_runtime(), in_new_runtime());
}

#[tokio::test]
async fn usual_values_arrive_whole_or_are_refused() {
    let python = module("steps");
    let uuid = "00000000-0000-0000-0000-000000000001";
    let expected = json!(["2027-01-02", uuid, "0.10", "/a", [7], { "red": { "2027-01-02": "red" } }]);
    assert_eq!(python.call("usual", ()).await, Ok(expected));

    let error = python.call::<Value>("evaluate", ("{(1, 2): 3}",)).await.unwrap_err();
    assert!(error.to_string().contains("a key with several parts"), "{error}");
}

#[tokio::test]
async fn the_tasks_and_threads_of_a_call_end_before_it() {
    let python = module("leaving");
    assert_eq!(
        in_time(python.call::<()>("order", ())).await.unwrap_err().to_string(),
        "ValueError: no stock"
    );

    let mut happened: Vec<String> = python.call("happened", ()).await.unwrap();
    happened.sort();
    assert_eq!(happened, ["the task has ended", "the thread has ended"]);
}

#[tokio::test]
async fn the_timers_of_a_call_end_with_it_unless_the_module_keeps_them() {
    let python = module("leaving");
    python.call::<()>("set_timers", ()).await.unwrap();

    let all = async || python.call::<Vec<String>>("happened", ()).await.ok().filter(|all| all.len() >= 3);
    assert_eq!(eventually("the timers", all).await, ["soon", "a method of a kept object", "a kept timer"]);
}

#[tokio::test]
async fn a_task_that_the_module_keeps_runs_between_calls() {
    let python = module("leaving");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("pings");
    let pings = || fs::read_to_string(&file).ok()?.parse::<u32>().ok();

    python.call::<()>("connect", (&file,)).await.unwrap();
    python.call::<()>("close_loop", ()).await.unwrap();
    eventually("some pings", async || pings() > Some(5)).await;
    assert_eq!(python.call("is_connected", ()).await, Ok(true));
}

#[tokio::test]
async fn the_processes_of_an_interrupted_call_are_killed_unless_the_module_keeps_them() {
    let python = module("leaving");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("pid");

    abandon(python.call("pipeline", (&file,)), &file).await;
    crate::binaries::all_end(&file).await;
    assert_eq!(python.call("has_server", ()).await, Ok(true));
}

#[tokio::test]
async fn an_interrupted_pipeline_runs_no_further_command() {
    let python = module("leaving");
    let folder = tempfile::tempdir().unwrap();

    for round in 0..5 {
        let file = folder.path().join(round.to_string());
        abandon(python.call("waiting_commands", (&file,)), &file).await;

        // The next call begins when the processes of this one are killed.
        assert_eq!(python.call("has_server", ()).await, Ok(false));
        assert!(!file.with_extension("continued").exists());
    }
}

#[tokio::test]
async fn a_call_sees_no_context_variable_of_the_call_before() {
    let python = module("leaving");
    for tenant in ["ada", "bob"] {
        assert_eq!(python.call::<String>("replace_tenant", (tenant,)).await.unwrap(), "of the module");
    }
}

#[tokio::test]
async fn python_outlives_a_request_to_terminate_its_group() {
    let python = module("steps");
    let first = pid(python).await;
    python.call::<()>("evaluate", ("os.killpg(0, 15)",)).await.unwrap();
    assert_eq!(pid(python).await, first);
}

#[tokio::test]
async fn the_environment_can_be_narrowed() {
    static NARROW: Python = Python::module("steps").only_variables(&["CARGO_MANIFEST_*"]);
    let has = "[name in os.environ for name in ['CARGO_PKG_NAME', 'CARGO_MANIFEST_DIR', 'PATH']]";

    assert_eq!(module("steps").call("evaluate", (has,)).await, Ok([true; 3]));
    assert_eq!(NARROW.call("evaluate", (has,)).await, Ok([false, true, true]));
}
