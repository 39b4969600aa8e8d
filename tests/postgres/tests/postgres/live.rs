//! Replies, series and streams, with the one statement that looks for all awaited rows.

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader, Write as _},
    net::TcpStream,
    time::{Duration, SystemTime},
};

use jointlambda::http::{Scope, Verb};
use jointlambda_runtime::keys::Keys;
use jointlambda_trials::live::{COMMANDS, Command, Tally, Texts, WORDS};
use serde_json::Value;
use tokio::time::timeout;

use crate::prelude::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_in_another_process_has_the_text_once_after_a_worker_is_killed() {
    let server = Postgres::shared();
    let (client, start_worker) = (client::<Tally>(&server.address()), || {
        worker("tally-server", &server.address(), &["--lease", "2s"])
    });
    let mut first = start_worker();
    start(&client, "one", 0).await;
    client.send("one", &COMMANDS, "a", Command::Say(100)).await.unwrap();
    let (mut follower, mut texts) = (client.follow("one", &WORDS, 0).await.unwrap(), Texts::default());
    for _ in 0..3 {
        texts.add(&in_time(follower.next()).await.unwrap().unwrap());
    }
    first.kill();
    let _second = start_worker();
    let reply = in_time(client.ask("one", &COMMANDS, "a", Command::Say(100)).into_future()).await.unwrap();
    assert_eq!(in_time(texts.read(&mut follower, 1)).await.done, [reply]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_whose_reads_are_dropped_misses_no_part() {
    let server = Postgres::shared();
    let _workers = serve::<Tally>(settings(&server.address())).await;
    let client = client::<Tally>(&server.address());

    // The run stays open, so only a read brings these parts. A large end takes several requests.
    start(&client, "one", 0).await;
    for (id, command) in [("a", Command::Say(9)), ("b", Command::Shout(9)), ("c", Command::Say(9))] {
        in_time(client.ask("one", &COMMANDS, id, command).into_future()).await.unwrap();
    }

    let follow = async || client.follow("one", &WORDS, 0).await.unwrap();
    let all = in_time(Texts::default().read(&mut follow().await, 3)).await;

    let mut follower = follow().await;
    let mut shown = Texts::default();
    let mut patience = Duration::ZERO;
    while shown != all {
        match timeout(patience, follower.next()).await {
            Ok(part) => {
                shown.add(&part.unwrap().unwrap());
                patience = Duration::ZERO;
            }
            Err(_) => patience = patience * 2 + Duration::from_micros(100),
        }
        assert!(patience < Duration::from_mins(1), "it waits for parts that are there");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_keep_one_response_open_and_log_no_token() {
    let (server, address, secret) = (Postgres::shared(), free_address(), Keys::secret_from(b"one"));
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut command = worker_command("tally-server", &server.address(), &["--listen", &address.to_string()]);
    command
        .env("JOINTLAMBDA_KEYS", &secret)
        .env("RUST_LOG", "trace")
        .stderr(File::create(log.path()).unwrap());
    let _workers = Program::spawn(&mut command);
    let scope =
        Scope::new(&["tally"], &Verb::ALL.map(|(verb, _)| verb), SystemTime::now() + Duration::from_hours(1));
    let token = scope.only_key("one").sign(&secret.parse().unwrap()).unwrap();
    let request = |line: &str, body: &str| {
        let mut connection = TcpStream::connect(address).ok()?;
        let authorization =
            if body.is_empty() { String::new() } else { format!("authorization: Bearer {token}\r\n") };
        let head = format!(
            "{line} HTTP/1.0\r\n{authorization}content-type: application/json\r\ncontent-length: {}",
            body.len()
        );
        write!(connection, "{head}\r\n\r\n{body}").ok()?;
        Some(BufReader::new(connection).lines().map(Result::unwrap))
    };
    eventually("the run to start", async || {
        request("PUT /v1/tally/runs/one", "0")?.next().filter(|line| line.contains(" 200 "))
    })
    .await;

    let mut events = request(&format!("GET /v1/tally/runs/one/streams/words?token={token}"), "").unwrap();
    assert!(events.next().unwrap().contains(" 200 "));
    let ask = |id, message| -> Value {
        let response = request(&format!("PUT /v1/tally/runs/one/messages/commands/{id}?wait=25s"), message);
        serde_json::from_str(&response.unwrap().last().unwrap()).unwrap()
    };
    let said = [ask("a", r#"{"Say": 5}"#), ask("b", r#"{"Say": 5}"#)]
        .map(|json| json["reply"].as_str().unwrap().to_owned());
    ask("c", r#""End""#);
    let lines: Vec<_> = events.collect();
    let parts =
        lines.iter().filter_map(|line| serde_json::from_str::<Value>(line.strip_prefix("data: ")?).ok());
    let chunks = parts
        .flat_map(|part| serde_json::from_value::<Vec<String>>(part["chunks"].clone()).unwrap_or_default());
    assert_eq!(chunks.collect::<String>(), said.concat());
    assert!(lines.contains(&"event: end".to_owned()), "{lines:?}");

    assert!(
        request(&format!("GET /v1/tally/runs/one/streams/other?token={token}"), "")
            .unwrap()
            .next()
            .unwrap()
            .contains(" 404 ")
    );
    let log = fs::read_to_string(log.path()).unwrap();
    assert!(!log.is_empty() && !log.contains("jlt_"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_browser_is_told_to_come_back_while_the_database_is_down() {
    let mut server = Postgres::start(Disk::IsQuick);
    let address = free_address();
    let secret = Keys::secret_from(b"one");
    let mut command = worker_command("tally-server", &server.address(), &["--listen", &address.to_string()]);
    let _workers = Program::spawn(command.env("JOINTLAMBDA_KEYS", &secret));

    let scope = Scope::new(&["tally"], &[Verb::Result], SystemTime::now() + Duration::from_hours(1));
    let token = scope.sign(&secret.parse().unwrap()).unwrap();
    let status = async |accept: &str| {
        let request =
            reqwest::Client::new().get(format!("http://{address}/v1/tally/runs/none/streams/words"));
        request
            .bearer_auth(&token)
            .header("accept", accept)
            .send()
            .await
            .ok()
            .map(|response| response.status().as_u16())
    };

    eventually("it to serve", async || status("text/event-stream").await == Some(404)).await;
    server.crash();
    assert_eq!(tokio::join!(status("text/event-stream"), status("*/*")), (Some(200), Some(503)));
}
