//! Functions that end their process, or never return. Each must fail only its own run.

use std::time::Duration;

use jointlambda::RunError;
use jointlambda_postgres_tests::{
    deployment::{TIMEOUT, client, start},
    postgres::{Disk, Postgres},
    program::Program,
    workflows::hazard::Hazard,
};
use tokio::time::{sleep, timeout};

use crate::held::{HELD, Held, until};

pub(crate) const HAZARD: &str = env!("CARGO_BIN_EXE_hazard-server");

/// Restarts a worker whenever it ends, like systemd does, until a future ends.
async fn with_worker<T>(start: impl Fn() -> Program, until: impl Future<Output = T>) -> T {
    let restart = async {
        loop {
            let mut worker = start();
            while worker.runs() {
                sleep(Duration::from_millis(50)).await;
            }
        }
    };
    tokio::select! {
        ended = timeout(TIMEOUT, until) => ended.expect("all runs end"),
        () = restart => unreachable!("it goes on for ever"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_event_that_kills_its_process_fails_its_own_run_alone() {
    const OTHERS: u64 = 63;
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let address = server.address();
    let client = client::<Hazard>(&address);
    with_worker(|| Program::start(HAZARD, &address, &["--lease", "3s"]), async {
        let mut others = Vec::new();
        for x in 1..=OTHERS {
            others.push((x, start(&client, &format!("other {x}"), (x, 0, held.file())).await));
        }
        until(&server, &format!("select count(*) >= {OTHERS} {HELD}")).await;
        let poison = start(&client, "poison", (0, 0, "abort".to_owned())).await;
        // The others die with each process that the poison kills, until it gets a process of its own.
        until(&server, "select not exists (select from jl.events where function like '%risk' and lost < 2)")
            .await;
        until(&server, &format!("select count(*) >= {OTHERS} {HELD} and lost >= 1")).await;
        // Few children run at once, so the poison may wait for the others.
        held.let_go();
        for (x, run) in others {
            assert_eq!(client.result(&run).await.expect("it returns"), x);
        }
        let failed = client.result(&poison).await;
        let Err(RunError::Failed(failure)) = failed else { panic!("{failed:?}") };
        let why = failure.to_string();
        assert!(why.contains("ended its process: signal: 6"), "{why}");
    })
    .await;
}

/// The function keeps a thread, so only the end of the process can stop it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_function_that_never_awaits_fails_its_own_run_alone() {
    let server = Postgres::start(Disk::IsQuick);
    let address = server.address();
    let client = client::<Hazard>(&address);
    with_worker(|| Program::start(HAZARD, &address, &["--lease", "3s"]), async {
        let spins = start(&client, "spins", (0, 200, "spin".to_owned())).await;
        let other = start(&client, "other", (7, 1_000, "sleep".to_owned())).await;
        assert_eq!(client.result(&other).await.expect("it returns"), 7);
        let failed = client.result(&spins).await;
        assert!(matches!(failed, Err(RunError::Failed(_))), "{failed:?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_child_of_a_program_with_two_workflows_serves_that_of_its_event() {
    let server = Postgres::start(Disk::IsQuick);
    let address = server.address();
    let client = client::<Hazard>(&address);
    let program = || Program::with(env!("CARGO_BIN_EXE_two-workflows"), &[], &[("DATABASE_URL", &address)]);
    let failed = with_worker(program, async {
        until(&server, "select to_regclass('jl.version') is not null").await;
        until(&server, "select exists (select from jl.functions where name like '%risk')").await;
        client.result(&start(&client, "poison", (0, 0, "abort".to_owned())).await).await
    });
    let failed = failed.await;
    assert!(
        matches!(&failed, Err(RunError::Failed(why)) if why.cause.contains("ended its process")),
        "{failed:?}"
    );
}
