//! No run that is kept begins on a version that its lock file lacks, because no later version could continue that run.

use std::{fs, path::Path};

use jointlambda::{Client, RunError};
use jointlambda_deploy::Deployed;
use jointlambda_postgres_tests::trips::{long, short};
use jointlambda_runtime::untyped::{AnyInput, AnyWorkflow};
use jointlambda_server::PLATFORM;
use jointlambda_trials::releases::releases;

use crate::prelude::*;

/// A client as a service makes it, from the settings.
pub(crate) fn client_by_settings(workflow: AnyWorkflow, address: &str) -> Client {
    let deployed = Deployed::by_settings(&format!("clouds.HOME.database = {address:?}"), workflow);
    deployed.and_then(|deployed| deployed.client(workflow, &[PLATFORM])).expect("they are settings")
}

/// Runs the command of `ride`, with its lock file in a folder. Returns whether it has succeeded, and all that it has printed.
fn ride(locks: &Path, words: &[&str]) -> (bool, String) {
    let (stdout, stderr, code) = output(program("ride").env("JOINTLAMBDA_LOCK_FOLDER", locks).args(words));
    (code == Some(0), stdout + &stderr)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_or_stale_lock_file_refuses_new_runs_and_lets_open_ones_finish() {
    let server = Postgres::shared();
    let address = server.address();
    let empty = AnyWorkflow::of::<short::Ride>();
    let [other] = releases([AnyWorkflow::of::<long::Ride>()]);
    let other_file = other.definition.lock.and_then(|lock| lock.file.as_ref().ok()).expect("it is recorded");

    register::<short::Ride>(&address).await;
    let earlier = client::<short::Ride>(&address);
    let open = earlier.start("open", ()).await.expect("it starts");

    for workflow in [empty, empty.with_lock(&other_file.to_string()), empty.with_lock("damaged")] {
        let client = client_by_settings(workflow, &address);
        let refusal = client.start_any("new", AnyInput::of(())).await.expect_err("it is not recorded");
        assert!(refusal.to_string().contains("run `lock`"), "{refusal}");
        assert!(matches!(client.status(&client.run_id("new")).await, Err(RunError::NoSuchRun(_))));
        assert_eq!(client.start_any("open", AnyInput::of(())).await.expect("it exists"), open);
    }

    let workers = serve::<short::Ride>(settings(&address)).await;
    let [recorded] = releases([empty]);
    let new = client_by_settings(recorded, &address).start_any("new", AnyInput::of(())).await;
    for run in [open, new.expect("it is recorded")] {
        assert_eq!(in_time(earlier.result(&run)).await.expect("it returns"), 10);
    }
    workers.stop().await;
}

#[test]
fn the_first_run_fills_an_empty_lock_file_and_only_a_run_in_memory_accepts_a_stale_one() {
    let server = Postgres::start(Disk::Waits);
    let address = server.address();
    let folder = tempfile::tempdir().expect("there is room for a folder");
    let file = folder.path().join("ride.lock");
    let store = folder.path().join("runs").display().to_string();
    let places: [&[&str]; 3] = [&[], &["--store", &store], &["--target", "server", "--database", &address]];

    for place in places {
        fs::write(&file, "").expect("there is room");
        let (is_done, said) = ride(folder.path(), &[&["run"], place].concat());
        assert!(is_done && said.starts_with("10\n"), "{said}");
        let (is_fresh, said) = ride(folder.path(), &["lock", "--check"]);
        assert!(is_fresh, "{said}");
    }

    let [other] = releases([AnyWorkflow::of::<long::Ride>()]);
    let stale = other.definition.lock.and_then(|lock| lock.file.as_ref().ok()).expect("it is recorded");
    fs::write(&file, stale.to_string()).expect("there is room");
    for place in places {
        let (is_done, said) = ride(folder.path(), &[&["run"], place].concat());
        assert_eq!((is_done, said.contains("run `lock`")), (place.is_empty(), !place.is_empty()), "{said}");
    }
    assert_eq!(fs::read_to_string(&file).expect("it is there"), stale.to_string());
}
