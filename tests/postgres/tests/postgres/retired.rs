//! No run begins on a version whose workers were replaced, unless the new workers continue that run.

use jointlambda::{Client, RunError, runs::RedriveError};
use jointlambda_postgres_tests::{
    trips::{long, short},
    workflows::versions::{one, two},
};
use jointlambda_runtime::untyped::{AnyInput, AnyWorkflow};
use jointlambda_trials::releases::releases;

use crate::{prelude::*, unrecorded::client_by_settings};

fn file(address: &str) -> String {
    format!("clouds.HOME.database = {address:?}")
}

async fn assert_is_retired<W>(client: &Client<W>, key: &str, input: AnyInput) {
    let client: Client = client.cast();
    let refusal = client.start_any(key, input).await.expect_err("nothing would continue the run");
    assert!(refusal.to_string().contains("is not deployed"), "{refusal}");
    assert!(matches!(client.status(&client.run_id(key)).await, Err(RunError::NoSuchRun(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_version_takes_no_key_until_it_is_rolled_back_to() {
    let server = Postgres::shared();
    let address = server.address();
    // Each client is new, because a client believes for a moment what it has heard.
    let old = || jointlambda::client::<one::Changed>(&file(&address)).expect("they are settings");
    let new = || jointlambda::client::<two::Changed>(&file(&address)).expect("they are settings");

    let old_workers = serve::<one::Changed>(settings(&address)).await;
    assert_is_retired(&new(), "early", AnyInput::of(1_u64)).await;
    let new_workers = serve::<two::Changed>(settings(&address)).await;
    assert_eq!(run(&old(), "beside", 1).await, 2);
    old_workers.stop().await;

    assert_is_retired(&old(), "late", AnyInput::of(1_u64)).await;
    assert_eq!(old().start("beside", 1).await.expect("it exists"), old().run_id("beside"));
    assert_eq!(run(&new(), "late", 1).await, 3);

    // The version stays retired while its successor restarts, and the runs of that successor wait.
    new_workers.stop().await;
    assert_is_retired(&old(), "later", AnyInput::of(1_u64)).await;
    let waits = new().start("waits", 1).await.expect("it starts");

    let old_workers = serve::<one::Changed>(settings(&address)).await;
    assert_is_retired(&new(), "later", AnyInput::of(1_u64)).await;
    assert_eq!(run(&old(), "later", 1).await, 2);

    old().cancel(&waits).await.expect("any version can cancel it");
    assert!(matches!(new().redrive(&waits).await, Err(RedriveError::Retired)));
    old_workers.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retired_version_starts_runs_only_while_new_workers_migrate_them() {
    let server = Postgres::shared();
    let address = server.address();
    let [old, new] = releases([AnyWorkflow::of::<short::Ride>(), AnyWorkflow::of::<long::Ride>()]);
    let [forgetful] = releases([AnyWorkflow::of::<long::Ride>()]);
    let serve = async |workflow: AnyWorkflow, settings| {
        Workers::start_any(workflow.into(), settings).await.expect("they start")
    };
    serve(old, settings(&address)).await.stop().await;

    let manual = Settings::toml(format!("upgrade = \"manual\"\n{}", file(&address)));
    for (workflow, settings) in [(forgetful, settings(&address)), (new, of_tests(manual))] {
        let workers = serve(workflow, settings).await;
        assert_is_retired(&client_by_settings(old, &address), "late", AnyInput::of(())).await;
        workers.stop().await;
    }

    let workers = serve(new, of_tests(Settings::toml(file(&address)))).await;
    let run = client_by_settings(old, &address).start_any("late", AnyInput::of(())).await.expect("it starts");
    let rides: Client<long::Ride> = client_by_settings(new, &address).cast();
    assert_eq!(in_time(rides.result(&run)).await.expect("it returns"), 11);
    workers.stop().await;
}
