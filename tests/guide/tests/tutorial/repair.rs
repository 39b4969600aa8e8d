//! The incident of the page about repairs: as the page tells it, and with many runs on PostgreSQL.

use std::{
    os::unix::fs::symlink,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use futures_util::{StreamExt as _, stream};
use jointlambda::{Status, runs::ValuesOf};
use jointlambda_test_support::{
    PATIENCE, number,
    postgres::{Disk, Postgres},
};
use orders::repair::shipping::Parcel;

use crate::shell_in;

const SHIPPING: &str = env!("CARGO_BIN_EXE_guide-shipping");

#[test]
fn the_commands_of_the_incident_print_what_it_shows() {
    let folder = tempfile::tempdir().unwrap();
    symlink(SHIPPING, folder.path().join("shipping")).unwrap();
    let mut shell = shell_in(folder.path(), "", "");
    shell.run(
        "for key in monday tuesday; do ! shipping run --id $key --input 1999 --store runs &>/dev/null; done",
        Vec::new(),
    );
    include_str!("../../../../docs/run/repair.md").split("```").for_each(|block| shell.follow(block));
}

/// `REPAIR_RUNS` says how many runs there are.
#[tokio::test(flavor = "multi_thread")]
async fn the_commands_of_the_incident_repair_each_run_once_through_a_kill() {
    let (postgres, count) = (Postgres::start(Disk::Waits), number("REPAIR_RUNS").unwrap_or(200));
    let settings = format!("clouds.SERVER.database = {:?}", postgres.address());
    let workers = jointlambda::server::start::<Parcel>(&settings).await.unwrap();
    let client = &jointlambda::client::<Parcel>(&settings).unwrap();
    let each = || stream::iter(0..count).map(|number| number.to_string());
    each().for_each_concurrent(32, async |key| assert!(client.run(&key, 1).await.unwrap().is_err())).await;

    let mut repair = Command::new(SHIPPING);
    repair.args([
        "repair",
        "--error",
        "unknown zip code",
        "--set",
        r#"ship::address.zip="10115""#,
        "--why",
        "incident 7",
    ]);
    repair.args(["--yes", "--target", "server", "--database", &postgres.address()]).stdout(Stdio::null());
    let (began, mut first) = (Instant::now(), repair.spawn().unwrap());
    while client.status(&client.run_id(&(count / 2).to_string())).await.unwrap() == Status::Err {
        assert!(began.elapsed() < PATIENCE, "the command repairs nothing");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    first.kill().unwrap();
    first.wait().unwrap();
    assert!(tokio::task::spawn_blocking(move || repair.status().unwrap()).await.unwrap().success());
    println!("{count} runs were repaired in {:.1?}", began.elapsed());

    let check = async |key: String| {
        let run = client.run_id(&key);
        assert_eq!(client.result(&run).await.unwrap().unwrap(), "sent to 10115 Berlin for 1 cents");
        let report = client.inspect(&run, ValuesOf::Nothing).await.unwrap();
        assert_eq!(
            (report.redrives, report.repairs.iter().filter(|record| record.is_applied).count()),
            (1, 1)
        );
    };
    each().for_each_concurrent(32, check).await;
    workers.stop().await;
}
