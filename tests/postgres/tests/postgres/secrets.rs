//! The signing secret of workers, clients, tickets and tokens.

use std::{fs, net::TcpStream};

use jointlambda::{Client, Workflow, prelude::Ticket};
use jointlambda_deploy::Deployed;
use jointlambda_postgres_tests::workflows::versions::asks;
use jointlambda_runtime::{error::chain, keys::Keys, untyped::AnyWorkflow};

use crate::prelude::*;

fn secret(seed: &str) -> String {
    Keys::secret_from(seed.as_bytes())
}

fn file(server: &Postgres) -> String {
    format!("[clouds.HOME]\ndatabase = '{}'\n", server.address())
}

/// What `jointlambda::client` returns in a process that has these secrets.
pub(crate) fn service<W: Workflow>(settings: &str, secrets: &str) -> Client<W> {
    let workflow = AnyWorkflow::of::<W>();
    let mut deployed = Deployed::by_settings(settings, workflow).expect("they are settings");
    deployed.options.keys = secrets.parse().expect("they are secrets");
    deployed.client(workflow, &[jointlambda_server::PLATFORM]).expect("it is an address").cast()
}

/// Starts a worker, and waits until it has reported its secrets.
async fn worker_with(name: &str, server: &Postgres, secrets: &str) -> Program {
    let mut command = worker_command(name, &server.address(), &[]);
    let worker = Program::spawn(command.env("JOINTLAMBDA_KEYS", secrets));
    has_tables(server).await;
    until(server, "select count(*) > 2 from jl.rows where key like 'w/%/%'").await;
    worker
}

async fn ticket_in(held: &Held) -> Ticket {
    let read = async || fs::read_to_string(held.file()).unwrap_or_default().parse::<Ticket>();
    eventually("the ticket", read).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_secret_nothing_serves_or_starts_a_workflow_that_makes_tickets() {
    const REFUSAL: &str = "`hazard` makes tickets";
    let server = Postgres::shared();
    let held = Held::new();

    let workers = Workers::start::<asks::Hazard>(settings(&server.address())).await;
    let why = workers.expect_err("anyone could forge the tickets").to_string();
    assert!(why.contains(REFUSAL) && why.contains("JOINTLAMBDA_KEYS"), "{why}");

    // The client runs the first statements of the workflow, also while no worker is up.
    assert!(worker_with("asks-server", &server, &secret("one")).await.terminate().success());
    let started = service::<asks::Hazard>(&file(&server), "").start("one", held.file()).await;
    assert!(chain(&started.expect_err("it has no secret")).contains(REFUSAL));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_with_another_secret_than_the_workers_starts_nothing() {
    let server = Postgres::shared();
    let _worker = worker_with("sums-server", &server, &[secret("new"), secret("old")].join(",")).await;

    for secrets in [String::new(), secret("other")] {
        let client = service::<Sums>(&file(&server), &secrets);
        let why = chain(&client.start("one", (1, 3)).await.expect_err("the workers would drop its event"));
        assert!(why.contains("JOINTLAMBDA_KEYS"), "{why}");
        assert!(client.status(&client.run_id("one")).await.is_err(), "no row was written");
    }

    assert_eq!(run(&service::<Sums>(&file(&server), &secret("old")), "one", (1, 3)).await, 9);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ticket_without_a_secret_is_accepted_only_while_the_secrets_list_none() {
    let server = Postgres::shared();
    let held = Held::new();
    let workers = worker_with("asks-server", &server, &secret("one")).await;
    assert!(workers.terminate().success());

    // This client checks nothing, like one of an earlier release. Its event and its ticket are not signed.
    let earlier = client::<asks::Hazard>(&server.address());
    let run = earlier.start("one", held.file()).await.expect("it starts");
    let with_none = format!("{},none", secret("one"));
    let _worker = worker_with("asks-server", &server, &with_none).await;
    let ticket = ticket_in(&held).await;

    for secrets in [String::new(), secret("one")] {
        let answered = service::<asks::Hazard>(&file(&server), &secrets).signal(&ticket, 1_u64).await;
        assert!(answered.is_err(), "{answered:?}");
    }

    let client = service::<asks::Hazard>(&file(&server), &with_none);
    client.signal(&ticket, 21_u64).await.expect("the run waits for it");
    assert_eq!(in_time(client.result(&run)).await.expect("it returns"), 42);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_service_without_the_secret_accepts_no_ticket_that_anyone_could_make() {
    let server = Postgres::shared();
    let held = Held::new();
    let _worker = worker_with("asks-server", &server, &secret("one")).await;
    let client = service::<asks::Hazard>(&file(&server), &secret("one"));
    let run = client.start("one", held.file()).await.expect("it starts");
    let ticket = ticket_in(&held).await;
    until(&server, "select exists (select from jl.rows where shard like '%w' and check_at is not null)")
        .await;

    // Without a secret, a report has the same ticket with the public signature.
    let careless = service::<asks::Hazard>(&file(&server), "");
    let (_, status) = operate("asks", &server.address(), &["status", "one", "--show-values"]);
    let is_ticket = |word: &&str| word.len() == ticket.as_str().len() && word[..40] == ticket.as_str()[..40];
    let public: Ticket = status.split_whitespace().find(is_ticket).expect(&status).parse().unwrap();
    assert!(careless.signal(&public, 1_u64).await.is_err());
    assert!(careless.signal_json(&public, "1").await.is_err());

    client.signal(&ticket, 21_u64).await.expect("the run still waits");
    assert_eq!(in_time(client.result(&run)).await.expect("it returns"), 42);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_is_valid_only_in_its_stage() {
    let server = Postgres::shared();
    let address = free_address();
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("jointlambda.toml"), file(&server)).unwrap();
    for stage in ["dev", "prod"] {
        let text = format!("{}stage = '{stage}'", file(&server));
        fs::write(folder.path().join(format!("jointlambda.{stage}.toml")), text).unwrap();
    }
    let in_package = |name, words: &[&str]| {
        let mut command = program(name);
        command.args(words).env("JOINTLAMBDA_KEYS", secret("shared")).current_dir(&folder);
        command
    };

    let mut worker =
        in_package("orders-server", &["--unsafe-database", "--settings", "jointlambda.prod.toml"]);
    let _worker = Program::spawn(worker.args(["--listen", &address.to_string()]));
    eventually("it to serve", async || {
        TcpStream::connect(address).is_ok()
            && crate::started::request(address, "GET", "/health").contains(" 200 ")
    })
    .await;

    for (flags, expected) in [(&["--stage", "prod"][..], 404), (&["--stage", "dev"], 401), (&[], 401)] {
        let (token, errors, _) = output(in_package("orders", &["token", "--allow", "status"]).args(flags));
        let request = reqwest::Client::new().get(format!("http://{address}/v1/order/runs/unknown"));
        let response = request.bearer_auth(token.trim()).send().await.unwrap();
        assert_eq!(response.status(), expected, "{flags:?}: {errors}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_workers_of_a_command_do_not_vouch_for_its_secret() {
    let server = Postgres::start(Disk::Waits);
    let _worker = worker_with("hazard-server", &server, &secret("one")).await;

    let (has_run, said) = operate("hazard", &server.address(), &["run", "--input", r#"[7, "short"]"#]);
    assert!(!has_run && said.contains("JOINTLAMBDA_KEYS"), "{said}");
}
