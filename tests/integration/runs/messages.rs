//! Messages are read once and in order.

use std::cell::Cell;

use futures_util::future::try_join_all;
use jointlambda::{Client, Options, Status, Topic, runs::SendError, testing::Conditions};
use jointlambda_runtime::backend::{Band, IndexPart};
use jointlambda_testkit::fault::Schedule;
use jointlambda_trials::trial::sound;

use self::workflows::*;
use crate::runs::{deploy, settle};

thread_local! {
    static IS_FIXED: Cell<bool> = const { Cell::new(false) };
}

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{Messages, Topic, prelude::*, select};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[topic]
    pub(crate) const WORDS: Topic<String> = Topic::named("words");
    #[topic]
    pub(crate) const NUMBERS: Topic<u32> = Topic::named("numbers");

    #[workflow(max_turns = 5)]
    pub(crate) async fn collect() -> String {
        let mut words = WORDS.open();
        let mut all = String::new();
        while let Ok(word) = words.next().within("1 day").await {
            all += &note(word).await;
        }
        all.push('|');
        sleep("1 day").await;
        rest(&mut words, &mut all).await;
        sleep("1 day").await;
        all
    }

    async fn rest(words: &mut Messages<String>, all: &mut String) {
        while let Some(word) = words.next_or_close().await {
            all.push_str(&word);
        }
    }

    #[workflow]
    pub(crate) async fn either() -> String {
        let mut words = WORDS.open();
        let mut numbers = NUMBERS.open();
        let mut all = String::new();
        sleep("12h").await;
        while !all.ends_with('.') {
            select! {
                number = numbers.next() => all += &format!("{number} "),
                word = words.next() => all += &word,
                () = sleep("1 day") => all.push('-'),
            }
        }
        all
    }

    #[function]
    async fn note(word: String) -> String {
        assert!(word != "!" || super::IS_FIXED.get());
        word
    }
}

fn words(all: &[(&str, &str)]) -> Conditions {
    all.iter().fold(Conditions::default().same_calls(), |conditions, (after, word)| {
        conditions.send(*after, &WORDS, (*word).to_owned())
    })
}

#[test]
fn early_timely_and_late_messages_survive_every_fault() {
    let sent = words(&[("0s", "a"), ("0s", "b"), ("10h", "c"), ("46h", "d"), ("70h", "too late")]);
    sent.every_fault::<Collect>((), |all| assert_eq!(all.unwrap(), "abc|d"));
}

#[test]
fn an_arm_that_loses_consumes_no_message() {
    let sent = words(&[("1h", "a"), ("48h", ".")]).send("2h", &NUMBERS, 1);
    assert_eq!(sent.run::<Either>(()).unwrap(), "1 a-.");
    sent.every_fault::<Either>((), |all| assert_eq!(all.unwrap(), "1 a-."));
}

#[tokio::test(start_paused = true)]
async fn a_backlog_keeps_its_order_and_leaves_no_timers() {
    let harness = deploy::<Either>(&Schedule::default());
    let run = harness.start("k", &()).await.unwrap();
    for word in [".", "unread"] {
        harness.observer.send("k", &WORDS, word, word.to_owned()).await.unwrap();
    }
    for number in 0..300 {
        // A new client must search for the end of the log.
        let client = Client::<Either>::new(harness.clouds.backends_for_client(), Options::default());
        client.send("k", &NUMBERS, &number.to_string(), number).await.unwrap();
    }
    let expected: String = (0..300).map(|number| format!("{number} ")).collect();
    assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), expected + ".");
    settle().await;
    let waits = IndexPart { deployment: harness.sweeper.deployment(), band: Band::Waits };
    assert_eq!(harness.sweeper.here().table.due(waits, u64::MAX, 9).await.unwrap(), []);
    assert_eq!(harness.observer.report(&run).await.unwrap().unread, [("words".to_owned(), 1)].into());
}

#[tokio::test(start_paused = true)]
async fn concurrent_and_repeated_sends_are_read_once() {
    let harness =
        jointlambda_testing::harness::Harness::<Either>::new(&*sound(), &Schedule::default()).unwrap();
    let (client, run) = (&harness.observer, harness.start("k", &()).await.unwrap());
    tokio::time::sleep(std::time::Duration::from_hours(13)).await;
    harness.sweep().await;
    try_join_all((0..60).map(async |at| client.send("k", &NUMBERS, &(at / 3).to_string(), at / 3).await))
        .await
        .unwrap();
    client.send("k", &WORDS, "end", ".".to_owned()).await.unwrap();
    let mut read: Vec<u32> =
        harness.end_of(&run).await.unwrap().unwrap().split(' ').flat_map(str::parse).collect();
    read.sort_unstable();
    assert_eq!(read, Vec::from_iter(0..20));
}

#[tokio::test(start_paused = true)]
async fn messages_outlast_redrives() {
    let harness = deploy::<Collect>(&Schedule::default());
    let (client, run) = (&harness.observer, harness.start("k", &()).await.unwrap());
    let send = async |word: &str| client.send("k", &WORDS, word, word.to_owned()).await;
    for word in ["a", "!", "b"] {
        send(word).await.unwrap();
    }
    assert!(harness.end_of(&run).await.unwrap().is_err());
    assert!(matches!(send("c").await, Err(SendError::Ended(Status::Failed(_)))));
    send("b").await.unwrap();
    IS_FIXED.set(true);
    client.redrive(&run).await.unwrap();
    settle().await;
    client.cancel(&run).await.unwrap();
    client.redrive(&run).await.unwrap();
    for word in ["a", "c"] {
        send(word).await.unwrap();
    }
    assert!(client.report(&run).await.unwrap().unread.is_empty());
    harness.ends_of_all().await;
    assert_eq!(client.result(&run).await.unwrap(), "a!bc|");
}

#[tokio::test(start_paused = true)]
async fn a_bad_message_is_refused_and_changes_nothing() {
    let harness = deploy::<Collect>(&Schedule::default());
    let (client, run) = (&harness.observer, harness.start("k", &()).await.unwrap());
    let send = async |key, id: &str, word: &str| client.send(key, &WORDS, id, word.to_owned()).await;
    assert!(matches!(send("other", "1", "x").await, Err(SendError::NoSuchRun(_))));
    assert!(matches!(send("k", "", "x").await, Err(SendError::BadId { .. })));
    assert!(matches!(send("k", "1", &"x".repeat(50_000)).await, Err(SendError::TooLarge { .. })));
    assert!(matches!(client.send("k", &NUMBERS, "1", 1).await, Err(SendError::NoSuchTopic { .. })));
    assert!(matches!(client.send("k", &Topic::named("words"), "1", 1).await, Err(SendError::OtherType)));
    assert!(matches!(client.send_json("k", "words", "1", "1").await, Err(SendError::NotOfItsType { .. })));
    for id in ["1", "2", "3", "4", "5"] {
        send("k", id, id).await.unwrap();
    }
    assert!(matches!(send("k", "1", "x").await, Err(SendError::OtherMessage)));
    assert!(matches!(send("k", "6", "x").await, Err(SendError::Full { limit: 5 })));
    harness.start("closed", &()).await.unwrap();
    _ = tokio::time::timeout(std::time::Duration::from_hours(60), harness.ends_of_all()).await;
    assert!(matches!(send("closed", "1", "x").await, Err(SendError::Closed)));
    assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), "12345|");
}
