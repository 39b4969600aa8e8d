//! The shapes on PostgreSQL: whatever the shape, the distributed run gives what the direct call gives.
//!
//! Time is real here, so the group `long_waits` is left out. `short_waits` has waits of a second instead.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use jointlambda::{Client, Options};
use jointlambda_deploy::{Names, on_database};
use jointlambda_server::backend;
use jointlambda_trials::trial::Runs;

use crate::prelude::*;

jointlambda_shapes::test_shapes!(agrees in real time: agree);

thread_local! {
    /// The shapes of one test share a database.
    static SERVER: Postgres = Postgres::shared();
}

#[tokio::main(worker_threads = 2)]
async fn agree(runs: Runs<'static>) {
    // Different shapes have workflows of one name.
    static KEYS: AtomicU32 = AtomicU32::new(0);
    let (address, definition) = (SERVER.with(Postgres::address), runs.workflow.definition);
    let workers =
        Workers::start_any(runs.workflow.into(), signing_settings(&address)).await.expect("they start");
    let clouds = on_database(definition, &address).expect("it is an address");
    let backend = backend(&clouds[0], Names::of_deployment(definition, &clouds)).expect("it is an address");
    let client =
        Client::of(runs.workflow, vec![backend; clouds.len()], Options::default().keys(signing_keys()));
    for number in 0..runs.count {
        let key = KEYS.fetch_add(1, Relaxed).to_string();
        let run = client.start_any(&key, (runs.input)(number)).await.expect("it starts");
        let output = in_time(client.any_result(&run)).await.expect("it returns");
        assert_eq!((runs.check)(number, &output), Ok(()));
    }
    workers.stop().await;
}

#[jointlambda::workflow_mod]
mod paused {
    use jointlambda::{call, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn paused() -> Result<u32> {
        flaky().await
    }

    /// No pause fits into its timeout.
    #[function(timeout = "1s", retry(attempts = 3, backoff = "2s", longest = "2s"))]
    async fn flaky() -> Result<u32> {
        if call().attempt() < 3 { Err(Error::new("not yet")) } else { Ok(call().attempt()) }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_pause_before_a_retry_ends_without_a_sweep() {
    let server = Postgres::shared();
    let _workers = serve::<paused::Paused>(without_repair(&server.address())).await;
    assert_eq!(run(&client::<paused::Paused>(&server.address()), "key", ()).await, Ok(3));
}
