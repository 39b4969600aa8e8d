//! A follower continues where another one has stopped.

use jointlambda::{
    Client,
    runs::{Bookmark, Follower, Part},
};
use jointlambda_trials::live::{COMMANDS, Command, Tally, Texts, WORDS};
use tokio::time::sleep;

use super::{DAY, tally};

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

    let (_, text) = talk(client, 2).await;
    assert_eq!(texts_of(follower).await, [text]);
}

/// Streams a text in a new run of the series `ada`, and ends that run. Returns its key and the text.
async fn talk(client: &Client<Tally>, id: usize) -> (String, String) {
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

    // The last run stays.
    for purged in 0..(1 << (RUNS - 1)) {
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
        for (number, (key, text)) in runs.iter().enumerate() {
            if purged & (1 << number) != 0 {
                client.purge(&client.run_id(key)).await.unwrap();
            } else if number > 0 {
                kept.push(text.clone());
            }
        }

        let (key, _) = &runs[if purged & 1 == 0 { 0 } else { RUNS - 1 }];
        assert_eq!(texts_of(follow(key).await.after(saved.unwrap())).await, kept, "{purged:05b}");
        assert_eq!(texts_of(open).await, kept, "{purged:05b}");
    }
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

#[test]
fn other_text_is_no_bookmark() {
    for text in [
        "",
        "-",
        "7-",
        "-7",
        "7-1",
        "7-tea-1",
        "7-1-1-1",
        "7-c0ffee00c0ffee000-1",
        "4294967295",
        " 7",
        "７",
        "a.0:7",
    ] {
        assert!(text.parse::<Bookmark>().is_err(), "{text}");
    }
}
