//! The way to the next part may be too long for one response.

use std::{
    sync::{
        Arc,
        atomic::{AtomicI32, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use axum::body::{Body, to_bytes};
use jointlambda::Client;
use jointlambda_deploy::http::{NoWaiting, Request};
use jointlambda_runtime::{
    backend::{Backend, Row, StoreError},
    id::RowKey,
    token::Verb,
};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::{
    fault::Schedule,
    layer::{self, Layer},
};
use jointlambda_trials::live::{COMMANDS, Command, Tally};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{Caller, events, ids_to_resume, text_of};
use crate::runs::live::{
    DAY,
    bookmarks::{say, talk, talk_and_purge},
};

const PATH: &str = "series/ada/streams/words";

/// Throttles the pages of a search, once it has allowed this many.
#[derive(Clone, Default)]
struct FewPages(Arc<AtomicI32>);

impl Layer for FewPages {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> layer::Result<Vec<Option<Row>>> {
        if keys.len() == 100 && self.0.fetch_sub(1, Relaxed) <= 0 {
            return Err(StoreError::Throttled);
        }
        layer::read(beneath, keys).await
    }
}

impl Parts for FewPages {
    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        layer::over_all(sound, |_| self.clone())
    }
}

#[tokio::test(start_paused = true)]
async fn a_throttled_search_keeps_its_progress() {
    let pages = FewPages(Arc::new(i32::MAX.into()));
    let caller = Caller::on(Harness::new(&pages, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    talk(client, 0).await;
    let mut body = caller.follow(PATH, &[]).await;
    let kept = talk_and_purge(client, &[259]).await;

    for _ in 0..2 {
        pages.0.store(1, Relaxed);
        let last = ids_to_resume(&body).pop().expect("it says how far it has come");
        body = caller.follow(PATH, &[("last-event-id", last)]).await;
    }
    assert_eq!(text_of(&body), kept[0].1);
}

#[tokio::test(start_paused = true)]
async fn a_throttled_search_keeps_its_progress_in_an_open_response() {
    let pages = FewPages(Arc::new(i32::MAX.into()));
    let caller = Caller::on(Harness::new(&pages, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let saved = ids_to_resume(&seen).pop().unwrap();
    let kept = talk_and_purge(client, &[259]).await;

    for ids in ["bookmarks", "indexes"] {
        let token = caller.token(&[Verb::Result], Some("ada"));
        let request = Request::get(format!("/v1/tally/{PATH}?ids={ids}&token={token}&after={saved}"));

        pages.0.store(1, Relaxed);
        let response = caller.api.answer_open(request.body(Body::empty()).unwrap(), ()).await;
        let body = to_bytes(Body::new(response.into_body()), usize::MAX).await.unwrap();
        let last = ids_to_resume(str::from_utf8(&body).unwrap()).pop().expect("it says how far it has come");

        pages.0.store(1, Relaxed);
        assert_eq!(text_of(&caller.follow(PATH, &[("last-event-id", last)]).await), kept[0].1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_search_that_has_gained_nothing_gives_no_id() {
    let pages = FewPages(Arc::new(i32::MAX.into()));
    let caller = Caller::on(Harness::new(&pages, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let (index, _) = events(&seen).pop().unwrap();
    talk_and_purge(client, &[259]).await;

    pages.0.store(0, Relaxed);
    let body = caller.follow(PATH, &[("last-event-id", index)]).await;
    assert!(!body.contains("id: "), "{body}");
}

#[tokio::test(start_paused = true)]
async fn a_client_continues_although_the_newest_runs_are_gone() {
    let pages = FewPages(Arc::new(i32::MAX.into()));
    let caller = Caller::on(Harness::new(&pages, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    let (own, _) = talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let (index, _) = events(&seen).pop().unwrap();
    let bookmark = ids_to_resume(&seen).pop().unwrap();
    let [(kept, text)] = &talk_and_purge(client, &[150]).await[..] else { unreachable!() };

    pages.0.store(1, Relaxed);
    let cut = caller.follow(PATH, &[("last-event-id", bookmark)]).await;
    let searched = ids_to_resume(&cut).pop().unwrap();

    pages.0.store(i32::MAX, Relaxed);
    client.purge(&client.run_id(&own)).await.unwrap();
    for id in [searched, bookmark, index] {
        assert_eq!(&text_of(&caller.follow(PATH, &[("last-event-id", id)]).await), text, "{id}");
    }

    // Now no run is left, and the client waits for the next one.
    client.purge(&client.run_id(kept)).await.unwrap();
    let quiet = caller.follow(PATH, &[("last-event-id", searched)]).await;
    assert_eq!(events(&quiet), []);
    let last = ids_to_resume(&quiet).pop().unwrap();

    let resumed_by = [("last-event-id", last)];
    pages.0.store(1, Relaxed);
    caller.follow(PATH, &resumed_by).await;
    assert_eq!(pages.0.swap(i32::MAX, Relaxed), 1, "it does not search again");

    let (body, (_, text)) = tokio::join!(caller.follow(PATH, &resumed_by), async {
        sleep(Duration::from_secs(5)).await;
        talk(client, 1).await
    });
    assert_eq!(events(&body)[0].1["index"], 0);
    assert_eq!(text_of(&caller.follow(PATH, &resumed_by).await), text);
}

#[tokio::test(start_paused = true)]
async fn a_client_need_not_repeat_a_search_that_has_found_nothing() {
    let pages = FewPages(Arc::new(i32::MAX.into()));
    let caller = Caller::on(Harness::new(&pages, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let saved = ids_to_resume(&seen).pop().unwrap();

    // Only the client's own run is left.
    let [(newest, _)] = &talk_and_purge(client, &[259]).await[..] else { unreachable!() };
    client.purge(&client.run_id(newest)).await.unwrap();

    let quiet = caller.follow(PATH, &[("last-event-id", saved)]).await;
    let resumed_by = [("last-event-id", ids_to_resume(&quiet).pop().expect("it saves the result"))];

    pages.0.store(1, Relaxed);
    assert_eq!(events(&caller.follow(PATH, &resumed_by).await), []);
    assert_eq!(pages.0.swap(i32::MAX, Relaxed), 1, "it does not search again");

    let (_, text) = talk(client, 1).await;
    assert_eq!(text_of(&caller.follow(PATH, &resumed_by).await), text);
}

/// Takes this long for each large request, such as a page of a search.
#[derive(Clone)]
struct SlowPages(Duration);

impl Layer for SlowPages {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> layer::Result<Vec<Option<Row>>> {
        if keys.len() > 50 {
            sleep(self.0).await;
        }
        layer::read(beneath, keys).await
    }
}

impl Parts for SlowPages {
    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        layer::over_all(sound, |_| self.clone())
    }
}

#[tokio::test(start_paused = true)]
async fn a_search_for_the_next_run_continues_in_the_next_response() {
    let slow = SlowPages(Duration::from_secs(14));
    let caller = Caller::on(Harness::new(&slow, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    let (own, _) = talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let saved = [events(&seen).pop().unwrap().0, ids_to_resume(&seen).pop().unwrap()];

    let kept = talk_and_purge(client, &[255, 259]).await;
    let expected = String::from_iter(kept.into_iter().map(|(_, text)| text));

    for is_own_run_gone in [false, true] {
        if is_own_run_gone {
            client.purge(&client.run_id(&own)).await.unwrap();
        }

        for id in saved {
            let mut last = id.to_owned();
            let mut bodies = Vec::<String>::new();
            while text_of(&bodies.concat()) != expected {
                let body = caller.follow(&format!("{PATH}?after={last}"), &[]).await;
                let id = body.lines().filter_map(|line| line.strip_prefix("id: ")).next_back();
                last = id.expect("each response gets further").to_owned();
                bodies.push(body);
                assert!(bodies.len() < 10, "{bodies:#?}");
            }
            assert_eq!(events(&bodies[0]), [], "the first response ends during the search");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_without_room_crosses_a_long_gap_in_one_response() {
    let caller = Caller::new();
    let client = &caller.harness.client;

    talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let (last, _) = events(&seen).pop().unwrap();
    let kept = talk_and_purge(client, &[255, 259]).await;

    let token = caller.token(&[Verb::Result], Some("ada"));
    let request = Request::get(format!("/v1/tally/{PATH}?token={token}&ids=indexes&after={last}"));
    let response = caller.api.answer(request.extension(NoWaiting).body(String::new()).unwrap()).await;

    let body = str::from_utf8(response.body()).unwrap();
    assert_eq!(events(body)[0].1["key"], kept[0].0);
    assert!(ids_to_resume(body).is_empty(), "{body}");
}

#[tokio::test(start_paused = true)]
async fn a_client_need_not_repeat_a_search_that_has_found_a_run_without_parts() {
    let slow = SlowPages(Duration::from_secs(1));
    let caller = Caller::on(Harness::new(&slow, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let saved = ids_to_resume(&seen).pop().unwrap();

    talk_and_purge(client, &[259]).await;
    let newest = client.series("ada").current().await.unwrap().unwrap();
    caller.send(200, "quiet?input=0&wait=20s", json!({ "Add": 1 })).await;
    client.purge(&client.run_id(&newest)).await.unwrap();

    let quiet = caller.follow(PATH, &[("last-event-id", saved)]).await;
    assert_eq!(events(&quiet), []);
    let found = ids_to_resume(&quiet).pop().expect("it saves the result");

    let said = caller.send(200, "loud?wait=20s", json!({ "Say": 2 })).await;
    let began = Instant::now();
    assert_eq!(text_of(&caller.follow(PATH, &[("last-event-id", found)]).await), said["reply"]);
    assert!(began.elapsed() < slow.0, "it reads no page of the gap");
}

#[tokio::test(start_paused = true)]
async fn a_search_that_is_ahead_of_its_series_begins_again() {
    let caller = Caller::new();
    let client = &caller.harness.client;
    let (first, _) = talk(client, 0).await;
    talk(client, 1).await;

    // It had come to the run 199 of 300, before a restore.
    let generation = &first["ada@".len()..first.len() - ".0".len()];
    let last = format!("{generation}.300:199-0-{:x}-0", u64::MAX);
    let body = caller.follow(&format!("{PATH}?after={last}"), &[]).await;
    assert_eq!(events(&body)[0].1["key"], first);
}

#[tokio::test(start_paused = true)]
async fn a_search_begins_again_if_the_series_has_used_its_numbers_again() {
    let caller = Caller::new();
    let client = &caller.harness.client;
    let (first, _) = talk(client, 0).await;
    for id in 1..5 {
        talk(client, id).await;
    }

    // Before a restore, it had found no run before the number 3.
    let generation = &first["ada@".len()..first.len() - ".0".len()];
    let last = format!("{generation}.300:3-0-{:x}-0", u64::MAX);
    let body = caller.follow(&format!("{PATH}?after={last}"), &[]).await;
    assert_eq!(events(&body)[0].1["key"], first);
}

#[tokio::test(start_paused = true)]
async fn a_search_notices_that_its_last_known_run_was_started_again() {
    let caller = Caller::new();
    let client = &caller.harness.client;
    let mut keys = Vec::new();
    for id in 0..5 {
        keys.push(talk(client, id).await.0);
        sleep(Duration::from_secs(1)).await;
    }

    // The client knows a run 3 that is as old as the run 2. A restore may have cut that one short.
    let older = caller.follow(&format!("runs/{}/streams/words", keys[2]), &[]).await;
    let time = ids_to_resume(&older)[0].split('-').nth(2).unwrap();
    let generation = &keys[0]["ada@".len()..keys[0].len() - ".0".len()];

    let body = caller.follow(&format!("{PATH}?after={generation}.300:3-0-{time}-3"), &[]).await;
    assert_eq!(events(&body)[0].1["key"], keys[0]);
}

/// Delays each read by this many milliseconds.
#[derive(Clone, Default)]
struct SlowReads(Arc<AtomicU64>);

impl Layer for SlowReads {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> layer::Result<Vec<Option<Row>>> {
        sleep(Duration::from_millis(self.0.load(Relaxed))).await;
        layer::read(beneath, keys).await
    }
}

impl Parts for SlowReads {
    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        layer::over_all(sound, |_| self.clone())
    }
}

/// Adds runs to the series that write nothing to the stream. Returns their keys.
async fn stay_silent(client: &Client<Tally>, runs: usize) -> Vec<String> {
    let series = client.series("ada").or_start(0);
    let mut keys = Vec::new();

    for id in 0..runs {
        let key = series.send(&COMMANDS, &format!("silent {id}"), Command::End).await.unwrap();
        client.result(&client.run_id(&key)).await.unwrap();
        keys.push(key);
    }
    keys
}

#[tokio::test(start_paused = true)]
async fn many_runs_without_parts_take_several_responses_that_end_in_time() {
    let slow = SlowReads::default();
    let caller = Caller::on(Harness::new(&slow, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let saved = [events(&seen).pop().unwrap().0, ids_to_resume(&seen).pop().unwrap()];

    let silent = stay_silent(client, 90).await;
    let (_, text) = talk(client, 1).await;

    for has_gaps in [false, true] {
        if has_gaps {
            slow.0.store(0, Relaxed);
            sleep(2 * DAY).await;
            for key in silent.iter().step_by(3) {
                client.purge(&client.run_id(key)).await.unwrap();
            }
        }
        slow.0.store(200, Relaxed);

        for id in saved {
            let mut last = id.to_owned();
            let mut bodies = Vec::<String>::new();
            while text_of(&bodies.concat()) != text {
                let began = Instant::now();
                let body = caller.follow(PATH, &[("last-event-id", &last)]).await;
                assert!(began.elapsed() < Duration::from_secs(28), "{:?}", began.elapsed());

                let id = body.lines().filter_map(|line| line.strip_prefix("id: ")).next_back();
                last = id.expect("each response gets further").to_owned();
                bodies.push(body);
                assert!(bodies.len() < 10, "{bodies:#?}");
            }
            assert_eq!(events(&bodies[0]), [], "the first response ends among the silent runs");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_without_room_still_reads_for_as_long_as_a_response_may_take() {
    let slow = SlowReads::default();
    let caller = Caller::on(Harness::new(&slow, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let (last, _) = events(&seen).pop().unwrap();

    stay_silent(client, 20).await;
    let (_, text) = talk(client, 1).await;
    slow.0.store(200, Relaxed);

    let token = caller.token(&[Verb::Result], Some("ada"));
    let request = Request::get(format!("/v1/tally/{PATH}?token={token}&after={last}"));
    let response = caller.api.answer(request.extension(NoWaiting).body(String::new()).unwrap()).await;
    assert_eq!(text_of(str::from_utf8(response.body()).unwrap()), text);
}

#[tokio::test(start_paused = true)]
async fn a_client_of_indexes_need_not_repeat_a_slow_way() {
    // The first response gets to the end of the series. The second passes only a few runs.
    for delay_ms in [200, 1_500] {
        let slow = SlowReads::default();
        let caller = Caller::on(Harness::new(&slow, &Schedule::default()).unwrap());
        let client = &caller.harness.client;

        talk(client, 0).await;
        let seen = caller.follow(PATH, &[]).await;
        let (last, _) = events(&seen).pop().unwrap();

        stay_silent(client, 20).await;
        slow.0.store(delay_ms, Relaxed);
        let body = caller.follow(PATH, &[("last-event-id", last)]).await;
        let reached = ids_to_resume(&body).pop().unwrap_or_else(|| panic!("{delay_ms} ms: {body}"));

        slow.0.store(0, Relaxed);
        let (_, text) = talk(client, 1).await;
        assert_eq!(text_of(&caller.follow(PATH, &[("last-event-id", reached)]).await), text);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_backlog_takes_several_responses_that_end_in_time() {
    let slow = SlowReads::default();
    let caller = Caller::on(Harness::new(&slow, &Schedule::default()).unwrap());
    let text = say(&caller.harness.client, 300).await;
    slow.0.store(5_000, Relaxed);

    let mut bodies = String::new();
    while text_of(&bodies) != text {
        let last = ids_to_resume(&bodies).pop().unwrap_or_default();
        let began = Instant::now();
        let body = caller.follow("runs/one/streams/words", &[("last-event-id", last)]).await;

        assert!(began.elapsed() < Duration::from_secs(28), "{:?}", began.elapsed());
        assert_ne!(events(&body), [], "each response gets further");
        bodies += &body;
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_open_response_may_take_long_to_find_its_first_run() {
    let slow = SlowReads::default();
    let caller = Caller::on(Harness::new(&slow, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    let (own, _) = talk(client, 0).await;
    let seen = caller.follow(PATH, &[]).await;
    let saved = ids_to_resume(&seen).pop().unwrap();

    talk_and_purge(client, &[3]).await;
    client.purge(&client.run_id(&own)).await.unwrap();
    slow.0.store(9_000, Relaxed);

    let began = Instant::now();
    assert_eq!(events(&caller.follow(PATH, &[("last-event-id", saved)]).await), []);
    assert!(began.elapsed() < Duration::from_secs(28), "{:?}", began.elapsed());

    let token = caller.token(&[Verb::Result], Some("ada"));
    let request = Request::get(format!("/v1/tally/{PATH}?token={token}&after={saved}"));
    assert_eq!(caller.api.answer_open(request.body(Body::empty()).unwrap(), ()).await.status(), 200);
}

#[tokio::test(start_paused = true)]
async fn only_an_open_response_gets_a_large_part_from_a_slow_table() {
    let slow = SlowPages(Duration::from_secs(10));
    let caller = Caller::on(Harness::new(&slow, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    // The last part has 16 MB of chunks and value, which take five slow requests.
    let run = client.start("one", 0).await.unwrap();
    client.ask("one", &COMMANDS, "a", Command::Shout(200)).await.unwrap();
    client.send("one", &COMMANDS, "b", Command::End).await.unwrap();
    client.result(&run).await.unwrap();

    for ids in ["bookmarks", "indexes"] {
        let token = caller.token(&[Verb::Result], Some("one"));
        let request = Request::get(format!("/v1/tally/runs/one/streams/words?ids={ids}&token={token}"));

        let response = caller.api.answer_open(request.body(Body::empty()).unwrap(), ()).await;
        assert_eq!(response.status(), 200);
        let body = to_bytes(Body::new(response.into_body()), usize::MAX).await.unwrap();

        let body = str::from_utf8(&body).unwrap();
        let (_, last) = events(body).pop().unwrap_or_else(|| panic!("{ids}: {body}"));
        assert_eq!(last["done"], true, "{ids}");
    }

    // The next response would begin again, so this must not look like a quiet stream.
    let token = caller.token(&[Verb::Result], None);
    assert_eq!(caller.ask(&token, "tally/runs/one/streams/words", None).await.0, 503);
}

#[tokio::test(start_paused = true)]
async fn a_large_part_that_does_not_arrive_is_an_outage_in_a_series_too() {
    let slow = SlowPages(Duration::from_secs(10));
    let caller = Caller::on(Harness::new(&slow, &Schedule::default()).unwrap());
    let client = &caller.harness.client;

    talk(client, 0).await;
    let mut body = caller.follow(PATH, &[]).await;
    caller.send(200, "loud?input=0&wait=20s", json!({ "Shout": 200 })).await;

    for _ in 0..2 {
        let last = ids_to_resume(&body).pop().unwrap();
        body = caller.follow(PATH, &[("last-event-id", last)]).await;
        assert!(body.contains("retry: 1000"), "{body}");
    }
}
