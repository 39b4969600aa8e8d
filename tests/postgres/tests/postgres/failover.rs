//! A primary that hangs or loses commits, with a real standby, and a clock that jumps.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    ops::Range,
    pin::pin,
    time::{Duration, SystemTime},
};

use futures_util::FutureExt as _;
use jointlambda::{
    Client, Status,
    http::{Scope, Verb},
    runs::SendError,
};
use jointlambda_postgres_tests::till::Book;
use jointlambda_runtime::keys::Keys;
use jointlambda_trials::live::{COMMANDS, Command, Tally, Texts, WORDS};
use reqwest::Method;
use serde_json::Value;
use tokio::time::timeout;

use crate::{leases::differ_by, prelude::*};

/// A primary and its streaming standby.
struct Pair {
    primary: Postgres,
    standby: Postgres,
}

impl Pair {
    fn start() -> Self {
        let primary = Postgres::start(Disk::IsQuick);
        primary.ask(SCHEMA);

        let standby = primary.standby();
        Pair { primary, standby }
    }

    fn address(&self) -> String {
        format!(
            "postgres://postgres@127.0.0.1:{},127.0.0.1:{}/postgres",
            self.primary.port(),
            self.standby.port()
        )
    }

    /// Waits until the standby has all commits so far. It gets no later ones.
    async fn cut_replication(&self) {
        // This commit also flushes those that did not wait for the disk.
        self.primary.ask("create table cut ()");
        until(&self.standby, "select to_regclass('cut') is not null").await;

        self.standby.ask("alter system set primary_conninfo = ''");
        self.standby.ask("select pg_reload_conf()");
        until(&self.standby, "select not exists (select from pg_stat_wal_receiver)").await;
    }

    fn promote(&self) {
        assert_eq!(self.standby.ask("select pg_promote()"), "t");
    }
}

/// Sends an amount until the database takes it.
async fn add(client: &Client<Till>, key: &str, id: &str, amount: u64) {
    eventually("the message to be stored", async || client.send(key, &AMOUNTS, id, amount).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn runs_continue_on_the_standby_while_the_primary_hangs() {
    let mut pair = Pair::start();
    let held = Held::new();
    let _workers = worker("hazard-server", &pair.address(), &["--lease", "10s"]);
    let client = client::<Hazard>(&pair.address());

    let open = start(&client, "open", held.input()).await;
    until(&pair.primary, &format!("select exists (select {HELD})")).await;
    pair.cut_replication().await;

    pair.primary.set_frozen(true);
    pair.promote();
    held.let_go();

    assert_eq!(eventually("the result", async || client.result(&open).await).await, 7);
    assert_eq!(run(&client, "new", (8, FREE.to_owned())).await, 8);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_after_lost_commits_is_read() {
    let mut pair = Pair::start();
    let held = Held::new();
    let _workers = serve::<Till>(settings(&pair.address())).await;
    let client = client::<Till>(&pair.address());

    let run = start(&client, "till", held.beside("payments")).await;
    add(&client, "till", "kept", 1).await;
    is_drained(&pair.primary).await;
    pair.cut_replication().await;

    for number in 0..40 {
        add(&client, "till", &format!("lost {number}"), 1_000).await;
    }
    is_drained(&pair.primary).await;
    pair.primary.crash();
    pair.promote();

    add(&client, "till", "later", 20).await;
    // The standby has never seen this id.
    add(&client, "till", "lost 3", 300).await;
    add(&client, "till", "end", 0).await;
    assert_eq!(eventually("the result", async || client.result(&run).await).await, 321);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_series_continues_from_what_is_left_after_lost_commits() {
    let mut pair = Pair::start();
    let held = Held::new();
    let _workers = serve::<Till>(settings(&pair.address())).await;
    let client = client::<Till>(&pair.address());
    let series = client.series("ada").or_start(held.beside("payments"));
    let add = async |id: &str, amount: u64| {
        eventually("the message to be stored", async || series.send(&AMOUNTS, id, amount).await).await
    };

    let first = add("kept", 1).await;
    is_drained(&pair.primary).await;
    pair.cut_replication().await;

    for number in 0..4 {
        let key = add(&format!("lost {number}"), 0).await;
        in_time(client.result(&client.run_id(&key))).await.expect("it returns");
    }
    pair.primary.crash();
    pair.promote();

    assert_eq!(add("end", 0).await, first);
    assert_eq!(eventually("the result", async || client.result(&client.run_id(&first)).await).await, 1);

    // This process has never seen the lost versions of the cell, and must find the next one.
    let second = add("later", 20).await;
    let toml = format!("clouds.HOME.database = {:?}", pair.standby.address());
    let other = jointlambda::client::<Till>(&toml).unwrap();
    assert_eq!(other.series("ada").current().await.unwrap(), Some(second.clone()));
    assert_ne!(second, first);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_has_no_gap_after_lost_commits() {
    const SAY: Command = Command::Say(400);
    let mut pair = Pair::start();
    let _workers = serve::<Tally>(settings(&pair.address())).await;
    let client = client::<Tally>(&pair.address());

    start(&client, "one", 0).await;
    client.send("one", &COMMANDS, "a", SAY).await.unwrap();
    let mut follower = client.follow("one", &WORDS, 0).await.unwrap();
    let mut far_ahead = client.follow("one", &WORDS, 100_000).await.unwrap();
    let mut shown = Texts::default();
    let first = in_time(follower.next()).await.unwrap().unwrap();
    shown.add(&first);
    pair.cut_replication().await;

    let rows = pair.primary.ask("select count(*) from jl.rows");
    until(&pair.primary, &format!("select count(*) > {rows} + 5 from jl.rows")).await;
    let mut saved = first.bookmark;
    while let Some(part) = follower.try_next().await.unwrap() {
        shown.add(&part);
        saved = part.bookmark;
    }

    pair.primary.crash();
    pair.promote();

    let reply = [eventually("the reply", async || client.ask("one", &COMMANDS, "a", SAY).await).await];
    let mut from_the_start = client.follow("one", &WORDS, 0).await.unwrap();
    assert_eq!(in_time(Texts::default().read(&mut from_the_start, 1)).await.done, reply);
    assert_eq!(in_time(shown.clone().read(&mut follower, 1)).await.done, reply, "it had read lost chunks");
    assert_eq!(far_ahead.try_next().await.unwrap(), None);

    let mut resumed = client.follow("one", &WORDS, 0).await.unwrap().after(saved);
    assert_eq!(in_time(shown.read(&mut resumed, 1)).await.done, reply, "its bookmark names a lost part");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_response_sends_its_stream_again_after_lost_commits() {
    const SAY: &str = r#"{"Say": 100}"#;
    let mut pair = Pair::start();
    let address = free_address();
    let secret = Keys::secret_from(b"one");
    let mut command = worker_command("tally-server", &pair.address(), &["--listen", &address.to_string()]);
    let _workers = Program::spawn(command.env("JOINTLAMBDA_KEYS", &secret));

    let verbs = [Verb::Start, Verb::Send, Verb::Result];
    let scope = Scope::new(&["tally"], &verbs, SystemTime::now() + Duration::from_hours(1));
    let token = scope.sign(&secret.parse().unwrap()).unwrap();
    let request = async |method: Method, path: &str, body: &'static str| {
        let request =
            reqwest::Client::new().request(method, format!("http://{address}/v1/tally/runs/one{path}"));
        let request = request.bearer_auth(&token).header("content-type", "application/json").body(body);
        request.send().await?.error_for_status()
    };

    eventually("the start", async || request(Method::PUT, "", "0").await).await;
    let mut response = request(Method::GET, "/streams/words", "").await.unwrap();
    let mut body = String::new();
    let mut read_until = async |wanted: &str| {
        while !body.contains(wanted) {
            let bytes = response.chunk().await.unwrap().expect("the response stays open");
            body.push_str(str::from_utf8(&bytes).unwrap());
        }
    };

    // The standby gets no row of the stream.
    is_drained(&pair.primary).await;
    pair.cut_replication().await;
    request(Method::PUT, "/messages/commands/a", SAY).await.unwrap();
    in_time(read_until("id: 4\n")).await;
    pair.primary.crash();
    pair.promote();

    let ask = async || {
        let response = request(Method::PUT, "/messages/commands/a?wait=25s", SAY).await.ok()?;
        let json: Value = serde_json::from_str(&response.text().await.ok()?).unwrap();
        json["reply"].as_str().map(str::to_owned)
    };
    let reply = eventually("the reply", ask).await;
    request(Method::PUT, "/messages/commands/b", r#""End""#).await.unwrap();
    in_time(read_until("event: end")).await;

    // The stream has begun anew at its last event with the id 0.
    let (lost, last) = body.rsplit_once("id: 0\n").unwrap();
    assert!(lost.contains("id: 4\n"), "{body}");

    let mut text = String::new();
    for data in
        last.split("event: end").next().unwrap().lines().filter_map(|line| line.strip_prefix("data: "))
    {
        let part: Value = serde_json::from_str(data).unwrap();
        text.retain(|_| part["replaces"] == false);
        text.extend(part["chunks"].as_array().unwrap().iter().map(|chunk| chunk.as_str().unwrap()));
    }
    assert_eq!(text, reply);
}

/// Two calls that write one stream, at the pace of the test.
#[jointlambda::workflow_mod]
mod duet {
    use std::sync::LazyLock;

    use jointlambda::{Stream, prelude::*};
    use tokio::sync::watch;

    const HOME: Cloud = Cloud::server("home");

    #[stream]
    pub(super) const NOTES: Stream<u32> = Stream::named("notes");

    /// The highest note that may be sung.
    pub(super) static BEAT: LazyLock<watch::Sender<u32>> = LazyLock::new(watch::Sender::default);

    #[workflow]
    pub(super) async fn duet(voices: Vec<Vec<u32>>) -> Vec<()> {
        fan_out(voices, async |notes| sing(notes).await).await
    }

    #[function]
    async fn sing(notes: Vec<u32>) {
        until_beat(notes[0]).await;

        let sung = NOTES.write(async |out| {
            for &note in &notes {
                until_beat(note).await;
                out.emit(note);
            }
            Ok::<_, ()>(())
        });
        sung.await.expect("it has no error");
    }

    async fn until_beat(note: u32) {
        BEAT.subscribe().wait_for(|beat| *beat >= note).await.expect("the sender is static");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_writer_begins_again_although_another_one_has_filled_the_gap() {
    use duet::{BEAT, Duet, NOTES};

    let mut pair = Pair::start();
    let _workers = serve::<Duet>(settings(&pair.address())).await;
    let client = client::<Duet>(&pair.address());
    let voices = vec![vec![0, 1, 3], vec![2]];
    start(&client, "one", voices.clone()).await;

    let mut follower = client.follow("one", &NOTES, 0).await.unwrap();
    let mut sing = async |note| {
        BEAT.send_replace(note);
        while !in_time(follower.next()).await.unwrap().unwrap().chunks.contains(&note) {}
    };

    sing(0).await;
    pair.cut_replication().await;
    sing(1).await;

    // This follower knows only the index of the part that will be lost.
    let mut resumed = client.follow("one", &NOTES, 0).await.unwrap().after("2".parse().unwrap());
    assert_eq!(resumed.try_next().await.unwrap(), None);
    pair.primary.crash();
    pair.promote();

    sing(2).await;
    assert_eq!(in_time(resumed.next()).await.unwrap().unwrap().index, 0);
    BEAT.send_replace(3);

    let mut from_the_start = client.follow("one", &NOTES, 0).await.unwrap();
    let mut texts = BTreeMap::<String, Vec<u32>>::new();
    while let Some(part) = in_time(from_the_start.next()).await.unwrap() {
        let text = texts.entry(part.call).or_default();
        text.retain(|_| !part.replaces);
        text.extend(part.chunks);
    }
    assert_eq!(BTreeSet::from_iter(texts.into_values()), BTreeSet::from_iter(voices));
}

/// Waits until a message is stored, in a database that has had none.
async fn until_a_message_is_stored(server: &Postgres) {
    until(server, "select exists (select from jl.rows where key like '%/m0')").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_ends_the_waits_for_a_run_that_it_lacks() {
    let server = Postgres::shared();
    register::<Tally>(&server.address()).await;
    let client = client::<Tally>(&server.address());
    start(&client, "lost", 0).await;

    let mut follower = client.follow("lost", &WORDS, 0).await.unwrap();
    let ask = client.ask("lost", &COMMANDS, "a", Command::Say(1)).into_future();
    let restore = async {
        until_a_message_is_stored(&server).await;
        server.ask("delete from jl.rows");
    };

    let (part, reply, ()) = tokio::join!(in_time(follower.wait_and_next()), in_time(ask), restore);
    assert!(part.unwrap().is_none() && follower.status().is_none());
    assert!(matches!(reply, Err(SendError::NoSuchRun(_))), "{reply:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_of_a_lost_run_ends_although_another_run_has_its_key() {
    let mut pair = Pair::start();
    register::<Tally>(&pair.address()).await;
    pair.cut_replication().await;

    let before = client::<Tally>(&pair.address());
    start(&before, "one", 0).await;
    let mut follower = before.follow("one", &WORDS, 0).await.unwrap();
    let mut part = pin!(follower.wait_and_next());
    assert!(part.as_mut().now_or_never().is_none());

    pair.promote();
    start(&client::<Tally>(&pair.standby.address()), "one", 0).await;
    pair.primary.crash();
    assert!(in_time(part).await.unwrap().is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_followers_of_a_series_read_the_run_that_replaces_a_lost_one() {
    let mut pair = Pair::start();
    let _workers = serve::<Tally>(settings(&pair.address())).await;
    let client = client::<Tally>(&pair.address());
    let series = client.series("ada").or_start(0);

    let first = series.send(&COMMANDS, "kept", Command::End).await.unwrap();
    in_time(client.result(&client.run_id(&first))).await.expect("it returns");
    pair.cut_replication().await;

    let lost = series.send(&COMMANDS, "lost", Command::Add(1)).await.unwrap();
    let mut early = client.follow(&lost, &WORDS, 0).await.unwrap().across_runs();
    let mut late = client.follow(&lost, &WORDS, 0).await.unwrap().across_runs();
    pair.primary.crash();
    pair.promote();

    assert_eq!(eventually("a read", async || early.try_next().await).await, None);

    let reply = eventually("the reply", async || series.ask(&COMMANDS, "later", Command::Say(1)).await).await;
    assert_eq!(series.current().await.unwrap(), Some(lost));

    // An open response drops its wait for each comment that it sends.
    let a_moment = async || timeout(Duration::from_millis(200), early.wait_and_next()).await;
    let part = eventually("a part", a_moment).await;
    assert_eq!(part.unwrap().unwrap().index, 0);

    assert_eq!(in_time(Texts::default().read(&mut late, 1)).await.done, [reply]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_followers_of_a_series_go_back_to_the_last_run_that_a_failover_has_kept() {
    let mut pair = Pair::start();
    let _workers = serve::<Tally>(settings(&pair.address())).await;
    let client = client::<Tally>(&pair.address());
    let series = client.series("ada").or_start(0);

    // Streams a text in each of these runs, and ends it.
    let talk = async |runs: Range<u32>| {
        let mut texts = Vec::new();
        for run in runs {
            let ask = async || series.ask(&COMMANDS, &format!("say {run}"), Command::Say(2)).await;
            texts.push(eventually("the reply", ask).await);

            let key = series.send(&COMMANDS, &format!("end {run}"), Command::End).await.unwrap();
            in_time(client.result(&client.run_id(&key))).await.expect("it returns");
        }
        texts
    };

    talk(0..2).await;
    series.ask(&COMMANDS, "kept", Command::Add(1)).await.unwrap();
    pair.cut_replication().await;
    talk(2..6).await;

    let lost = series.current().await.unwrap().unwrap();
    let follow = async |key: &str| client.follow(key, &WORDS, 0).await.unwrap().across_runs();
    let mut early = follow(&lost).await;
    let mut late = follow(&lost).await;
    let saved = in_time(follow(&lost).await.next()).await.unwrap().unwrap().bookmark;
    pair.primary.crash();
    pair.promote();

    // The key of their run is free at first, and then another run has it.
    let mut texts = talk(2..4).await;
    let mut resumed = follow(&series.current().await.unwrap().unwrap()).await.after(saved);
    for follower in [&mut early, &mut resumed] {
        assert_eq!(in_time(Texts::default().read(follower, texts.len())).await.done, texts);
    }

    texts.extend(talk(4..6).await);
    let mut resumed = follow(&lost).await.after(saved);
    for follower in [&mut late, &mut resumed] {
        assert_eq!(in_time(Texts::default().read(follower, texts.len())).await.done, texts);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_message_does_not_get_the_reply_to_the_one_in_its_place() {
    let mut pair = Pair::start();
    register::<Tally>(&pair.address()).await;
    let before = client::<Tally>(&pair.address());
    start(&before, "one", 0).await;
    pair.cut_replication().await;

    // Its reply needs a call, and the primary has no workers.
    let ask = || before.ask("one", &COMMANDS, "lost", Command::Say(1)).into_future();
    let failover = async {
        until_a_message_is_stored(&pair.primary).await;
        pair.promote();

        let workers = serve::<Tally>(settings(&pair.standby.address())).await;
        let after = client::<Tally>(&pair.standby.address());
        let reply = after.ask("one", &COMMANDS, "other", Command::Add(50));
        assert_eq!(in_time(reply.into_future()).await.unwrap(), "50");

        pair.primary.crash();
        workers
    };

    let (reply, _workers) = tokio::join!(in_time(ask()), failover);
    assert!(matches!(reply, Err(SendError::Fault(_))), "{reply:?}");
    assert!(eventually("the reply", async || ask().await).await.ends_with(".0 "));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_end_of_a_lost_event_does_not_delete_the_event_that_has_got_its_id() {
    let mut pair = Pair::start();
    let held = Held::new();
    register::<Sums>(&pair.address()).await;
    let workers = worker("hazard-server", &pair.address(), &[]);
    let hazards = client::<Hazard>(&pair.address());
    run(&hazards, "kept", (1, FREE.to_owned())).await;
    is_drained(&pair.primary).await;
    pair.cut_replication().await;

    start(&hazards, "lost", held.input()).await;
    until(&pair.primary, &format!("select exists (select {HELD})")).await;
    let id = pair.primary.ask(&format!("select id {HELD}"));
    workers.stop();
    pair.primary.crash();
    pair.promote();

    pair.standby.ask(&format!("select setval(pg_get_serial_sequence('jl.events', 'id'), {id}, false)"));
    let sums = client::<Sums>(&pair.standby.address());
    start(&sums, "has its id", (1, 3)).await;

    held.let_go();
    workers.go_on();
    let later = eventually("the start", async || hazards.start("later", (8, FREE.to_owned())).await).await;
    in_time(hazards.result(&later)).await.expect("it returns");
    workers.terminate();
    assert_eq!(
        pair.standby.ask(&format!("select count(*) from jl.events where id = {id} and not leased")),
        "1"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_builds_nothing_on_lost_commits() {
    const PAGES: u64 = 12;
    let mut pair = Pair::start();
    let held = Held::new();
    let begun = held.beside("begun");
    let toml = format!("deltas = true\nclouds.HOME.database = {:?}", pair.address());
    let _workers = serve::<Book>(of_tests(Settings::toml(&toml))).await;
    let client = jointlambda::client::<Book>(&toml).unwrap();

    held.let_go_up_to(3);
    let run = start(&client, "book", (PAGES, begun.clone(), held.file())).await;
    eventually("the fourth call", async || calls(&begun) == 4).await;
    pair.cut_replication().await;

    held.let_go_up_to(8);
    eventually("the ninth call", async || calls(&begun) == 9).await;
    pair.primary.crash();
    pair.promote();
    held.let_go();

    let pages = eventually("the result", async || client.result(&run).await).await;
    assert!(pages == Vec::from_iter((1..=PAGES).map(|number| format!("{number:08}").repeat(5_000))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clock_that_is_years_ahead_for_a_while_ends_no_run() {
    let server = Postgres::shared();
    let held = Held::new();
    differ_by(&server, "0 days");
    let _workers = serve::<Till>(settings(&server.address())).await;
    let client = client::<Till>(&server.address());

    let mut runs = Vec::new();
    for key in ["one", "two", "three"] {
        runs.push((key, start(&client, key, held.beside("payments")).await));
        add(&client, key, "before", 1).await;
    }
    is_drained(&server).await;

    differ_by(&server, "800 days");
    workers_send(&server, 8, POLL).await;
    // Workers that start meanwhile do no harm either.
    let _late = worker("till-server", &server.address(), &[]);
    workers_send(&server, 8, POLL).await;
    differ_by(&server, "0 days");

    for (key, run) in &runs {
        assert_eq!(eventually("the status", async || client.status(run).await).await, Status::Running);
        add(&client, key, "after", 20).await;
        add(&client, key, "end", 0).await;
        assert_eq!(in_time(client.result(run)).await.expect("it returns"), 21);
    }
    assert_eq!(calls(&held.beside("payments")), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_have_had_no_worker_for_days_run_at_once() {
    let server = Postgres::shared();
    register::<Sums>(&server.address()).await;
    let client = client::<Sums>(&server.address());

    let run = start(&client, "waits", (1, 3)).await;
    server.ask(
        "update jl.events set due_at = due_at - interval '60 h', visible_at = visible_at - interval '60 h'",
    );

    let _workers = serve::<Sums>(without_repair(&server.address())).await;
    assert_eq!(in_time(client.result(&run)).await.expect("it returns"), 9);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_with_a_damaged_value_fails_and_says_why() {
    let server = Postgres::shared();
    let held = Held::new();
    let begun = held.beside("begun");
    let toml = format!("deltas = true\nclouds.HOME.database = {:?}", server.address());
    let client = jointlambda::client::<Book>(&toml).unwrap();
    fs::write(held.beside("jointlambda.toml"), &toml).unwrap();
    let mut command = program("book-server");
    let mut first = Program::spawn(command.arg("--unsafe-database").current_dir(held.beside("")));

    held.let_go_up_to(6);
    let run = start(&client, "book", (9, begun.clone(), held.file())).await;
    eventually("the seventh call", async || calls(&begun) == 7).await;
    first.kill();

    server.ask("update jl.objects set bytes = overlay(bytes placing '\\xdeadbeef' from 9)");
    held.let_go();
    let _workers = serve::<Book>(of_tests(Settings::toml(&toml))).await;

    let failed = in_time(client.result(&run)).await.map(drop);
    assert!(
        matches!(&failed, Err(jointlambda::RunError::Failed(why)) if why.cause.contains("damaged")),
        "{failed:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_payment_in_flight_survives_a_jump_of_the_clock() {
    let server = Postgres::shared();
    let held = Held::new();
    let payments = held.beside("payments");
    differ_by(&server, "0 days");
    let _workers = worker("till-server", &server.address(), &[]);
    let client = client::<Till>(&server.address());

    fs::write(format!("{payments}.hold"), "").unwrap();
    let run = start(&client, "pays", payments.clone()).await;
    eventually("the payment to begin", async || calls(&payments) == 1).await;

    // Its lease seems to have ended, so the worker gives its event to a new process.
    differ_by(&server, "30 days");
    until(&server, "select exists (select from jl.events where lost > 0 and not leased)").await;
    differ_by(&server, "0 days");
    fs::remove_file(format!("{payments}.hold")).unwrap();

    add(&client, "pays", "end", 0).await;
    assert_eq!(in_time(client.result(&run)).await.expect("it returns"), 0);
    assert_eq!(calls(&payments), 1);
}
