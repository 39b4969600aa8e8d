//! A follower continues where another one has stopped.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use jointlambda::{
    Client,
    runs::{Bookmark, Follower, Part},
};
use jointlambda_runtime::{
    backend::{Backend, Row, StoreError},
    id::RowKey,
    runtime::OldTable,
};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::{
    fault::Schedule,
    layer::{self, Layer},
};
use jointlambda_trials::live::{COMMANDS, Command, Tally, Texts, WORDS};
use tokio::time::{sleep, timeout};

use super::{DAY, tally};

const SOON: Duration = Duration::from_secs(30);

/// Runs `one` to its end, with a text of this many words.
pub(super) async fn say(client: &Client<Tally>, words: u32) -> String {
    let run = client.start("one", 0).await.unwrap();
    let text = client.ask("one", &COMMANDS, "a", Command::Say(words)).await.unwrap();

    client.send("one", &COMMANDS, "b", Command::End).await.unwrap();
    client.result(&run).await.unwrap();
    text
}

/// Frees the key `one`, so that other parts can take the places of its stream.
pub(super) async fn purge(client: &Client<Tally>) {
    sleep(2 * DAY).await;
    client.purge(&client.run_id("one")).await.unwrap();
}

async fn follow(client: &Client<Tally>) -> Follower<String> {
    client.follow("one", &WORDS, 0).await.unwrap()
}

async fn parts_of(mut follower: Follower<String>) -> Vec<Part<String>> {
    let mut parts = Vec::new();
    while let Some(part) = follower.next().await.unwrap() {
        parts.push(part);
    }
    parts
}

#[tokio::test(start_paused = true)]
async fn a_follower_continues_after_each_saved_bookmark() {
    let harness = tally();
    say(&harness.client, 9).await;
    let parts = parts_of(follow(&harness.client).await).await;
    assert!(parts.len() > 3, "{parts:?}");

    for (at, part) in parts.iter().enumerate() {
        let saved = serde_json::to_string(&part.bookmark).unwrap();

        // What it has read ahead no longer counts.
        let mut follower = follow(&harness.client).await;
        follower.next().await.unwrap();

        let rest = parts_of(follower.after(serde_json::from_str(&saved).unwrap())).await;
        assert_eq!(rest, parts[at + 1..]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_begins_again_if_its_last_part_is_replaced_or_gone() {
    let harness = tally();
    let client = &harness.client;
    say(client, 40).await;
    let parts = parts_of(follow(client).await).await;

    purge(client).await;
    let text = [say(client, 9).await];

    for part in parts {
        let mut follower = follow(client).await.after(part.bookmark);
        assert_eq!(Texts::default().read(&mut follower, 1).await.done, text);
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_of_a_series_does_not_go_back_when_its_run_is_purged() {
    let harness = tally();
    let client = &harness.client;
    talk(client, 0).await;
    let (newest, _) = talk(client, 1).await;

    let mut follower = client.follow(&newest, &WORDS, 0).await.unwrap().across_runs();
    while follower.try_next().await.unwrap().is_some() {}

    sleep(2 * DAY).await;
    client.purge(&client.run_id(&newest)).await.unwrap();
    assert_eq!(follower.try_next().await.unwrap(), None);

    let (key, text) = talk(client, 2).await;
    let first = timeout(SOON, follower.next()).await.expect("it looks again soon").unwrap().unwrap();
    assert_eq!((&first.key, first.index), (&key, 0));

    let mut texts = Texts::default();
    texts.add(&first);
    assert_eq!(texts.read(&mut follower, 1).await.done, [text]);
}

/// Streams a text in a new run of the series `ada`, and ends that run. Returns its key and the text.
pub(super) async fn talk(client: &Client<Tally>, id: usize) -> (String, String) {
    let series = client.series("ada").or_start(0);
    let text = series.ask(&COMMANDS, &format!("say {id}"), Command::Say(2)).await.unwrap();

    let key = series.send(&COMMANDS, &format!("end {id}"), Command::End).await.unwrap();
    client.result(&client.run_id(&key)).await.unwrap();
    (key, text)
}

/// The complete texts that a follower gets without waiting.
async fn texts_of(mut follower: Follower<String>) -> Vec<String> {
    let mut texts = Texts::default();
    while let Some(part) = follower.try_next().await.unwrap() {
        texts.add(&part);
    }
    texts.done
}

#[tokio::test(start_paused = true)]
async fn the_followers_of_a_series_miss_no_run_whichever_others_are_purged() {
    const RUNS: usize = 6;

    for purged in 0..(1 << RUNS) {
        let harness = tally();
        let client = &harness.client;
        let follow = async |key: &str| client.follow(key, &WORDS, 0).await.unwrap().across_runs();

        let (first, _) = talk(client, 0).await;
        let mut open = follow(&first).await;
        let mut saved = None;
        while let Some(part) = open.try_next().await.unwrap() {
            saved = Some(part.bookmark);
        }

        let mut runs = vec![(first, String::new())];
        for id in 1..RUNS {
            runs.push(talk(client, id).await);
        }

        sleep(2 * DAY).await;
        let mut kept = Vec::new();
        let mut newest = None;
        for (number, (key, text)) in runs.iter().enumerate() {
            if purged & (1 << number) != 0 {
                client.purge(&client.run_id(key)).await.unwrap();
            } else if number > 0 {
                kept.push(text.clone());
                newest = Some(key);
            }
        }

        assert_eq!(texts_of(open).await, kept, "{purged:06b}");

        let (first, _) = &runs[0];
        if let Some(key) = if purged & 1 == 0 { Some(first) } else { newest } {
            assert_eq!(texts_of(follow(key).await.after(saved.unwrap())).await, kept, "{purged:06b}");
        }
    }
}

/// Adds 260 runs to the series, and purges all but those at these places. Returns the keys and the texts of the kept ones.
pub(super) async fn talk_and_purge(client: &Client<Tally>, kept: &[usize]) -> Vec<(String, String)> {
    let mut runs = Vec::new();
    for place in 0..260 {
        runs.push(talk(client, 1_000 + place).await);
    }

    sleep(2 * DAY).await;
    for (_, (key, _)) in runs.iter().enumerate().filter(|(place, _)| !kept.contains(place)) {
        client.purge(&client.run_id(key)).await.unwrap();
    }
    kept.iter().map(|place| runs[*place].clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn the_followers_of_a_series_miss_no_run_between_long_gaps() {
    let harness = tally();
    let client = &harness.client;
    let follow = async |key: &str| client.follow(key, &WORDS, 0).await.unwrap().across_runs();

    let (first, _) = talk(client, 0).await;
    let saved = follow(&first).await.next().await.unwrap().unwrap().bookmark;
    let (mut early, mut late) = (follow(&first).await, follow(&first).await);
    for follower in [&mut early, &mut late] {
        while follower.try_next().await.unwrap().is_some() {}
    }

    let (keys, texts): (Vec<_>, Vec<_>) = talk_and_purge(client, &[1, 101, 259]).await.into_iter().unzip();
    assert_eq!(texts_of(early).await, texts);

    client.purge(&client.run_id(&first)).await.unwrap();
    assert_eq!(texts_of(late).await, texts);
    assert_eq!(texts_of(follow(&keys[2]).await.after(saved)).await, texts);
}

#[tokio::test(start_paused = true)]
async fn a_follower_goes_back_to_no_known_run_before_a_long_gap() {
    let harness = tally();
    let client = &harness.client;
    let follow = async |key: &str| client.follow(key, &WORDS, 0).await.unwrap().across_runs();

    let known = talk_and_purge(client, &[0, 98, 99, 259]).await;
    let (own, _) = &known[3];
    let saved = follow(own).await.next().await.unwrap().unwrap().bookmark;
    client.purge(&client.run_id(own)).await.unwrap();

    let (_, next) = talk(client, 0).await;
    let (newest, last) = talk(client, 1).await;
    assert_eq!(texts_of(follow(&newest).await.after(saved)).await, [next, last]);
}

/// The runs of the first page of a search are missing. Then a restore brings them back.
#[derive(Clone, Default)]
struct Restored {
    pages: Arc<AtomicU64>,
}

impl Layer for Restored {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> layer::Result<Vec<Option<Row>>> {
        if keys.len() == 100 && self.pages.fetch_add(1, Relaxed) == 0 {
            return Ok(vec![None; keys.len()]);
        }
        layer::read(beneath, keys).await
    }

    fn restarts(&self, _beneath: &Backend) -> u64 {
        (self.pages.load(Relaxed) > 1).into()
    }
}

impl Parts for Restored {
    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        layer::over_all(sound, |_| self.clone())
    }
}

#[tokio::test(start_paused = true)]
async fn a_search_begins_again_after_a_restore() {
    let harness = Harness::<Tally>::new(&Restored::default(), &Schedule::default()).unwrap();
    let client = &harness.client;

    let (first, own) = talk(client, 0).await;
    let (_, later): (Vec<_>, Vec<_>) = talk_and_purge(client, &[50, 259]).await.into_iter().unzip();

    let follower = client.follow(&first, &WORDS, 0).await.unwrap().across_runs();
    assert_eq!(texts_of(follower).await, [vec![own], later].concat());
}

#[tokio::test(start_paused = true)]
async fn a_follower_soon_finds_the_run_after_a_purged_current_one() {
    let harness = tally();
    let client = &harness.client;
    let (first, _) = talk(client, 0).await;
    let later = [talk(client, 1).await, talk(client, 2).await];

    sleep(2 * DAY).await;
    for (key, _) in later {
        client.purge(&client.run_id(&key)).await.unwrap();
    }

    let mut follower = client.follow(&first, &WORDS, 0).await.unwrap().across_runs();
    while follower.try_next().await.unwrap().is_some() {}

    let (key, _) = talk(client, 3).await;
    let part = timeout(SOON, follower.next()).await.expect("it looks again soon");
    assert_eq!(part.unwrap().unwrap().key, key);
}

#[tokio::test(start_paused = true)]
async fn a_follower_of_a_series_soon_notices_a_redrive() {
    let harness = tally();
    let client = &harness.client;
    let series = client.series("ada").or_start(0);
    let key = series.send(&COMMANDS, "a", Command::Add(1)).await.unwrap();
    let run = client.run_id(&key);

    client.cancel(&run).await.unwrap();
    client.result(&run).await.unwrap_err();
    let mut follower = client.follow(&key, &WORDS, 0).await.unwrap().across_runs();
    assert_eq!(follower.try_next().await.unwrap(), None);

    client.redrive(&run).await.unwrap();
    let text = series.ask(&COMMANDS, "b", Command::Say(2)).await.unwrap();

    let shown = timeout(SOON, Texts::default().read(&mut follower, 1)).await.expect("it looks again soon");
    assert_eq!(shown.done, [text]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_misses_no_run_that_is_dated_before_its_own() {
    let harness = tally();
    let client = &harness.client;
    let (first, _) = talk(client, 0).await;
    let (_, second) = talk(client, 1).await;
    let (newest, third) = talk(client, 2).await;

    sleep(2 * DAY).await;
    client.purge(&client.run_id(&first)).await.unwrap();

    // This is a part of the run 0, which claims to have started after the others.
    let bookmark = format!("0-0-{:x}-0", u64::MAX).parse().unwrap();
    let follower = client.follow(&newest, &WORDS, 0).await.unwrap().across_runs().after(bookmark);
    assert_eq!(texts_of(follower).await, [second, third]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_reads_a_series_that_has_begun_anew_from_its_first_run() {
    let harness = tally();
    let client = &harness.client;
    let (key, _) = talk(client, 0).await;
    let follower = client.follow(&key, &WORDS, 0).await.unwrap().across_runs();

    sleep(2 * DAY).await;
    client.series("ada").purge().await.unwrap();

    let mut texts = Vec::new();
    for id in 1..4 {
        texts.push(talk(client, id).await.1);
    }
    assert_eq!(texts_of(follower).await, texts);
}

#[tokio::test(start_paused = true)]
async fn a_follower_misses_no_run_of_a_series_that_has_begun_anew_with_the_same_keys() {
    for runs in 1..5 {
        // With an old database, each series has the same generation.
        let [old, new] = [tally(), tally()];
        let Backend { table, objects, .. } = old.clouds.backends_for_client().remove(0);
        let tables = vec![OldTable { table, objects: Some(objects), functions: None }];
        let client = &Client::clone(&new.client).moved_from_stores(tables);

        let (first, _) = talk(client, 0).await;
        talk(client, 1).await;
        talk(client, 2).await;
        let mut follower = client.follow(&first, &WORDS, 0).await.unwrap().across_runs();
        while follower.try_next().await.unwrap().is_some() {}

        sleep(200 * DAY).await;
        new.clouds.sweep_expired().await.unwrap();

        let mut texts = Vec::new();
        for id in 0..runs {
            texts.push(talk(client, id).await.1);
        }
        assert!(client.follow(&first, &WORDS, 0).await.is_ok(), "the first key is used again");
        assert_eq!(texts_of(follower).await, texts);
    }
}

/// Once it has the id of a run, the row of that run cannot be read.
#[derive(Clone, Default)]
struct Damaged(Arc<OnceLock<String>>);

impl Layer for Damaged {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> layer::Result<Vec<Option<Row>>> {
        if self.0.get().is_some_and(|run| keys.iter().any(|key| key.as_str().starts_with(run))) {
            return Err(StoreError::Corrupt("the row is damaged".into()));
        }
        layer::read(beneath, keys).await
    }
}

impl Parts for Damaged {
    fn client(&self, sound: Vec<Backend>) -> Vec<Backend> {
        layer::over_all(sound, |_| self.clone())
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_run_stops_only_a_follower_that_has_not_passed_it() {
    let damaged = Damaged::default();
    let harness = Harness::<Tally>::new(&damaged, &Schedule::default()).unwrap();
    let client = &harness.client;
    let follow = async |key: &str| client.follow(key, &WORDS, 0).await.unwrap().across_runs();

    let mut runs = Vec::new();
    for id in 0..5 {
        runs.push(talk(client, id).await);
    }
    let [(first, _), (second, _), (middle, _), (own, _), (newest, text)] = &runs[..] else { unreachable!() };
    let saved = follow(own).await.next().await.unwrap().unwrap().bookmark;

    sleep(2 * DAY).await;
    client.purge(&client.run_id(own)).await.unwrap();
    damaged.0.set(client.run_id(middle).to_string()).unwrap();
    assert!(client.follow(middle, &WORDS, 0).await.is_err());

    assert_eq!(texts_of(follow(newest).await.after(saved)).await, [text.as_str()]);

    client.purge(&client.run_id(second)).await.unwrap();
    let mut behind = follow(first).await;
    while let Ok(part) = behind.try_next().await {
        assert_eq!(&part.expect("it reports the damage").key, first);
    }
}

#[test]
fn other_text_is_no_bookmark() {
    for text in [
        "",
        "-",
        "7-",
        "-7",
        "7-1",
        "7-tea-1-1",
        "7-1-1",
        "7-1-1-1-1",
        "7-c0ffee00c0ffee000-1-1",
        "4294967295",
        " 7",
        "７",
        "a.0:7",
    ] {
        assert!(text.parse::<Bookmark>().is_err(), "{text}");
    }
}
