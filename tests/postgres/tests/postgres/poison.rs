//! Functions that end their process, or never return. Each must fail only its own run.

use jointlambda::RunError;

use crate::prelude::*;

/// Restarts a worker whenever it ends, like systemd does, until a future ends.
async fn with_worker<T>(server: &Postgres, start: impl Fn() -> Program, work: impl Future<Output = T>) -> T {
    let restart = async {
        loop {
            let mut worker = start();
            eventually("the worker to end", async || !worker.runs()).await;
            expire_leases_of_dead(server).await;
        }
    };
    tokio::select! {
        ended = work => ended,
        () = restart => unreachable!("it goes on for ever"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_event_that_kills_its_process_fails_its_own_run_alone() {
    /// More than the children that run at once.
    const OTHERS: u64 = 20;
    let (server, held) = (Postgres::shared(), Held::new());
    let client = client::<Hazard>(&server.address());
    with_worker(&server, || worker("hazard-server", &of_workers(&server), &[]), async {
        let mut others = Vec::new();
        for x in 1..=OTHERS {
            others.push((x, start(&client, &format!("other {x}"), (x, held.file())).await));
        }
        until(&server, &format!("select count(*) >= {OTHERS} {HELD}")).await;
        let poison = start(&client, "poison", (0, "abort".to_owned())).await;
        // The others die with each process that the poison kills, until it gets a process of its own.
        until(&server, "select not exists (select from jl.events where function like '%abort' and lost < 2)")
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
    let (server, held) = (Postgres::shared(), Held::new());
    let client = client::<Hazard>(&server.address());
    with_worker(&server, || worker("hazard-server", &of_workers(&server), &[]), async {
        let other = start(&client, "other", held.input()).await;
        let failed = client.result(&start(&client, "stalls", (0, "stall".to_owned())).await).await;
        assert!(matches!(failed, Err(RunError::Failed(_))), "{failed:?}");
        held.let_go();
        assert_eq!(client.result(&other).await.expect("it returns"), 7);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_child_of_a_program_with_two_workflows_serves_that_of_its_event() {
    let server = Postgres::shared();
    let client = client::<Hazard>(&server.address());
    let begin = || Program::spawn(program("two-workflows").env("DATABASE_URL", of_workers(&server)));
    let failed = with_worker(&server, begin, async {
        has_tables(&server).await;
        until(&server, "select exists (select from jl.functions where name like '%abort')").await;
        client.result(&start(&client, "poison", (0, "abort".to_owned())).await).await
    });
    let failed = failed.await;
    assert!(
        matches!(&failed, Err(RunError::Failed(why)) if why.cause.contains("ended its process")),
        "{failed:?}"
    );
}
