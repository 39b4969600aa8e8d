//! The settings of the CLI and of workers, with flags and without a file.

use std::{fs, process::Command};

use tempfile::TempDir;

use crate::prelude::*;

/// A database on which nothing listens.
const NOWHERE: &str = "postgres://me@127.0.0.1:1/runs";
const DAY_MS: u64 = 24 * 3600 * 1000;
const START: [&str; 5] = ["run", "--id", "one", "--input", r#"[7, "short"]"#];

fn of_production(database: &str) -> String {
    format!("deadline = '90d'\nretention = '40d'\n[clouds.HOME]\ndatabase = '{database}'\nstage = 'prod'")
}

/// A folder with one file.
fn package(file: &str, text: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("there is room for a folder");
    fs::write(folder.path().join(file), text).expect("it can be written");
    folder
}

fn cli(folder: &TempDir, server: &Postgres, words: &[&str]) -> Command {
    let mut command = program("hazard");
    command.args(words).args(["--target", "server", "--database", &server.address()]).current_dir(folder);
    command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_flag_database_of_the_cli_replaces_only_the_database() {
    let files: [(&str, &[&str]); 3] = [
        ("jointlambda.toml", &[]),
        ("jointlambda.prod.toml", &["--stage", "prod"]),
        ("other.toml", &["--settings", "other.toml"]),
    ];
    for (file, flags) in files {
        let server = Postgres::start(Disk::Waits);
        let folder = package(file, &of_production(NOWHERE));
        let (_, errors, code) = output(cli(&folder, &server, &START).args(flags));
        assert_eq!(code, Some(0), "{errors}");

        let client = jointlambda::client::<Hazard>(&of_production(&server.address())).unwrap();
        assert_eq!(client.result(&client.run_id("one")).await.expect("the run is in its stage"), 7);

        let kept = "select max(expires_at) - (extract(epoch from now()) * 1000)::int8 from jl.rows";
        let kept_days = server.ask(kept).parse::<u64>().unwrap() / DAY_MS;
        assert!(kept_days >= 90 + 40, "{kept_days}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_flag_database_of_a_worker_replaces_only_the_database() {
    let server = Postgres::shared();
    let folder = package("jointlambda.toml", &of_production(NOWHERE));
    let mut command = worker_command("hazard-server", &server.address(), &[]);
    let _worker = Program::spawn(command.current_dir(&folder));
    has_tables(&server).await;
    until(&server, "select exists (select from jl.functions)").await;

    assert_eq!(server.ask("select bool_and(name like 'hazard-prod-%') from jl.functions"), "t");
    let client = jointlambda::client::<Hazard>(&of_production(&server.address())).unwrap();
    assert_eq!(run(&client, "one", (7, "short".to_owned())).await, 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_without_settings_refuses_a_database_whose_workers_had_some() {
    const REFUSAL: &str = "have run with a settings file";
    let server = Postgres::shared();
    let address = server.address();

    // A file that names only the database has nothing that could be lost.
    let plain = Settings::toml(format!("clouds.HOME.database = '{address}'"));
    serve::<Hazard>(of_tests(plain.clone())).await.stop().await;
    register::<Hazard>(&address).await;

    serve::<Hazard>(of_tests(Settings::toml(of_production(&address)))).await.stop().await;
    let why = Workers::start::<Hazard>(settings(&address)).await.expect_err("they have no settings");
    assert!(why.to_string().contains(REFUSAL), "{why}");

    let elsewhere = package("notes.txt", "");
    let mut worker = program("hazard-server");
    worker.arg("--unsafe-database").env("DATABASE_URL", &address).current_dir(&elsewhere);
    let (_, why, code) = output(&mut worker);
    assert!(code == Some(2) && why.contains(REFUSAL), "{why}");

    let (_, why, code) = output(cli(&elsewhere, &server, &START).arg("--detach"));
    assert!(code == Some(2) && why.contains(REFUSAL), "{why}");

    start(&client::<Hazard>(&address), "one", (7, "short".to_owned())).await;
    let (_, why, code) = output(&mut cli(&elsewhere, &server, &["cancel", "one"]));
    assert!(code == Some(2) && why.contains(REFUSAL), "{why}");

    // None of these starts a run of that workflow without settings.
    assert_eq!(output(&mut cli(&elsewhere, &server, &["list"])).2, Some(0));
    register::<Sums>(&address).await;
    serve::<Hazard>(of_tests(plain)).await.stop().await;
}
