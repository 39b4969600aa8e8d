//! Several workflows, and several versions of one, share a database. Each has its own functions.

use std::{fs, process::Command, time::Duration};

use jointlambda::runs::Which;
use jointlambda_server::Workers;
use jointlambda_server_tests::{
    deployment::{client, settings},
    postgres::{Disk, Postgres},
    workflows::{
        hazard::Hazard,
        sums::Sums,
        versions::{self, asks},
    },
};

use crate::held::{Held, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_versions_live_side_by_side() {
    let server = Postgres::start(Disk::IsQuick);
    let address = server.address();
    let old = Workers::start::<versions::one::Changed>(settings(&address)).await.expect("they start");
    let new = Workers::start::<versions::two::Changed>(settings(&address)).await.expect("they start");
    let other = Workers::start::<Sums>(settings(&address)).await.expect("they start");
    let (first, second) =
        (client::<versions::one::Changed>(&address), client::<versions::two::Changed>(&address));
    for x in 0..20 {
        let runs = (
            first.start(&format!("old {x}"), x).await.expect("it starts"),
            second.start(&format!("new {x}"), x).await.expect("it starts"),
        );
        assert_eq!(first.result(&runs.0).await.expect("it returns"), x + 1);
        assert_eq!(second.result(&runs.1).await.expect("it returns"), x + 2);
    }
    // If there are no workers of its version, a run waits for them.
    old.stop().await;
    let run = first.start("late", 7).await.expect("it starts");
    let waited = first.result_within(&run, Duration::from_millis(500)).await.expect("the stores answer");
    assert_eq!(waited, None);
    let old = Workers::start::<versions::one::Changed>(settings(&address)).await.expect("they start");
    assert_eq!(first.result(&run).await.expect("it returns"), 8);
    for workers in [old, new, other] {
        workers.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_release_the_tools_name_the_runs_that_no_worker_serves() {
    let (server, held) = (Postgres::start(Disk::IsQuick), Held::new());
    let address = server.address();
    let command_of = |program: &str, words: &[&str]| {
        let mut command = Command::new(program);
        let done = command.args(words).args(["--target", "server", "--database", &address]).output();
        let done = done.expect("it was built");
        (done.status.success(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned())
    };
    let command = |words: &[&str]| command_of(env!("CARGO_BIN_EXE_hazard-command"), words);
    let open = async || {
        let list = client::<Hazard>(&address).list(Which::Open, 10).await.expect("the stores answer");
        list.runs
            .into_iter()
            .map(|run| (run.key, run.is_of_another_version, run.has_no_worker))
            .collect::<Vec<_>>()
    };
    let old = Workers::start::<asks::Hazard>(settings(&address)).await.expect("they start");
    client::<asks::Hazard>(&address).start("order 17", held.file()).await.expect("it starts");
    until(&server, "select exists (select from jl.rows where shard like '%w')").await;
    Workers::start::<Sums>(settings(&address)).await.expect("they start").stop().await;
    client::<Sums>(&address).start("of another workflow", (1, 3)).await.expect("it starts");
    let new = Workers::start::<Hazard>(settings(&address)).await.expect("they start");
    assert_eq!(open().await, [("order 17".to_owned(), true, false)]);
    let (is_well, said) = command(&["doctor"]);
    assert!(is_well && said.contains("order 17") && !said.contains("no run is open"), "{said}");

    old.stop().await;
    assert_eq!(open().await, [("order 17".to_owned(), true, true)]);
    let (is_well, said) = command(&["doctor"]);
    assert!(!is_well && said.contains("have no worker: order 17"), "{said}");
    assert!(command(&["list", "--json"]).1.contains(r#""has_no_worker":true"#));
    let ticket = fs::read_to_string(held.file()).expect("the run has written it");
    let (is_taken, said) =
        command_of(env!("CARGO_BIN_EXE_asks-command"), &["signal", &ticket, "--value", "7"]);
    assert!(is_taken && said.contains("warning: no worker"), "{said}");
    new.stop().await;
}
