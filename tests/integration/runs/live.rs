//! Replies, series and streams.

mod bookmarks;
mod http;

use std::{cell::Cell, time::Duration};

use jointlambda::{
    RunError, Status, Stream, Topic,
    runs::{FollowError, SendError},
    testing::{Conditions, replies, streamed},
};
use jointlambda_testing::harness::Harness;
use jointlambda_testkit::fault::Schedule;
use jointlambda_trials::live::{COMMANDS, Command, Tally, Texts, WORDS};
use tokio::time::{Instant, sleep, timeout};

use self::workflows::*;
use crate::runs::{deploy, settle};

const DAY: Duration = Duration::from_hours(24);

thread_local! {
    static IS_FIXED: Cell<bool> = const { Cell::new(false) };
}

/// The module does not declare it.
const FOREIGN: Stream<String> = Stream::named("foreign");

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{Messages, Stream, Successor, Topic, child, prelude::*, select};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[topic]
    pub(crate) const SIZES: Topic<usize, String> = Topic::with_replies("sizes");
    #[topic]
    pub(crate) const PINGS: Topic<u32, u32> = Topic::with_replies("pings");
    #[topic]
    pub(crate) const NOTES: Topic<u32> = Topic::named("notes");
    #[stream]
    pub(crate) const LINES: Stream<String> = Stream::named("lines");

    /// Replies in a handler, a subroutine and branches.
    #[workflow]
    pub(crate) async fn everywhere() {
        let (mut sizes, mut pings) = (SIZES.open(), PINGS.open());
        select! {
            ping = pings.next() => pings.reply(ping + 1).await,
            () = sleep("1 day") => {}
        }
        join!(pong(&mut pings), async {
            let size = sizes.next().await;
            sizes.reply(write(size).await).await;
        });
    }

    async fn pong(pings: &mut Messages<u32, u32>) {
        let ping = pings.next().await;
        pings.reply(2 * ping).await;
    }

    /// Ends as soon as no message is there.
    #[workflow(series = "restart")]
    pub(crate) async fn drain() -> Result<u32, String> {
        let (mut pings, mut notes) = (PINGS.open(), NOTES.open());
        while let Some(ping) = pings.next_or_close().await {
            check(ping).await?;
            pings.reply(ping).await;
        }
        sleep(std::time::Duration::from_secs(notes.next_or_close().await.unwrap_or(0).into())).await;
        Ok(0)
    }

    #[workflow(series = "restart")]
    pub(crate) async fn filler() {
        let mut sizes = SIZES.open();
        for _ in 0..9 {
            let size = sizes.next().await;
            sizes.reply("x".repeat(size)).await;
        }
    }

    #[workflow(child)]
    pub(crate) async fn mistake(which: usize) {
        let mut sizes = SIZES.open();
        match which {
            0 => sizes.reply(String::new()).await,
            1 => child::<Mistake>(0).detach(Successor).await,
            _ => misuse(which).await,
        }
    }

    #[function]
    async fn check(ping: u32) -> Result<(), String> {
        if ping == 13 && !super::IS_FIXED.get() { Err("unlucky".to_owned()) } else { Ok(()) }
    }

    /// Tries again by itself.
    #[function]
    async fn write(size: usize) -> String {
        let attempt = |text: String, result: Result<(), ()>| {
            LINES.write(async move |out| {
                out.emit(text.clone());
                result.map(|()| text)
            })
        };
        match attempt("wrong".to_owned(), Err(())).await {
            Ok(text) => text,
            Err(()) => attempt("x".repeat(size), Ok(())).await.unwrap(),
        }
    }

    #[function(retry(attempts = 1))]
    async fn misuse(which: usize) {
        let write = async |stream: &Stream<String>, size, times| {
            let written = stream.write(async |out| {
                (0..times).for_each(|_| out.emit("x".repeat(size)));
                Ok::<_, ()>(())
            });
            written.await.unwrap();
        };
        match which {
            2 => write(&LINES, 50_000, 1).await,
            3 => write(&LINES, 40_000, 1_000).await,
            4 => write(&super::FOREIGN, 1, 1).await,
            _ => {
                write(&LINES, 1, 1).await;
                write(&LINES, 1, 1).await;
            }
        }
    }
}

fn tally() -> Harness<Tally> {
    deploy(&Schedule::default())
}

#[test]
fn replies_and_chunks_are_those_of_the_direct_call() {
    let senders = Conditions::default().send("1m", &PINGS, 1).send("2m", &SIZES, 3).send("3m", &PINGS, 5);
    senders.same_calls().every_fault::<Everywhere>((), |ended| {
        ended.unwrap();
        assert_eq!((replies(&PINGS), replies(&SIZES)), (vec![2, 10], vec!["xxx".to_owned()]));
        assert_eq!(streamed(&LINES), [["xxx"]]);
    });
}

#[test]
fn each_mistake_fails_the_run_and_says_why() {
    let reasons = [
        "before it has read a message",
        "send its first message to a series",
        "a chunk of `lines` has 50002 bytes",
        "has emitted over",
        "write `#[stream]` above its constant",
        "has written `lines` already",
    ];
    for (which, reason) in reasons.into_iter().enumerate() {
        let ended = Conditions::default().run::<Mistake>(which);
        assert!(
            matches!(&ended, Err(RunError::Failed(failure)) if failure.cause.contains(reason)),
            "{ended:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_reply_that_is_too_large_is_the_error_of_its_sender_alone() {
    let harness = deploy::<Filler>(&Schedule::default());
    let client = &harness.client;
    client.start("one", ()).await.unwrap();

    assert!(matches!(client.ask("one", &SIZES, "a", 50_000).await, Err(SendError::ReplyTooLarge)));
    assert_eq!(client.ask("one", &SIZES, "b", 2).await.unwrap(), "xx");
}

#[tokio::test(start_paused = true)]
async fn wrong_requests_are_refused_and_start_nothing() {
    let client = deploy::<Drain>(&Schedule::default()).client;
    let (series, long) = (client.series("ada").or_start(()), client.series("x".repeat(240)).or_start(()));
    assert!(matches!(series.ask_json("notes", "1", "1").await, Err(SendError::NoReplies(_))));
    assert!(matches!(series.send_json("pings", "1", "true").await, Err(SendError::NotOfItsType { .. })));
    assert!(matches!(series.send(&Topic::named("pings"), "1", true).await, Err(SendError::OtherType)));
    assert!(matches!(series.send(&SIZES, "1", 1).await, Err(SendError::NoSuchTopic { .. })));
    assert!(matches!(series.send(&PINGS, "", 1).await, Err(SendError::BadId { .. })));
    assert!(matches!(long.send(&PINGS, "1", 1).await, Err(SendError::BadSeries { bytes: 240 })));
    assert!(matches!(client.series("ada").send(&PINGS, "1", 1).await, Err(SendError::NoOpenRun(_))));
    assert_eq!(series.current().await.unwrap(), None);
    assert!(matches!(client.follow("ada", &LINES, 0).await, Err(FollowError::NoSuchRun(_))));
    assert!(matches!(client.follow("ada", &FOREIGN, 0).await, Err(FollowError::NoSuchStream { .. })));
}

#[tokio::test(start_paused = true)]
async fn a_new_run_finds_its_message_and_a_redrive_replies_late() {
    let harness = deploy::<Drain>(&Schedule::default());
    let (client, series) = (&harness.client, harness.client.series("ada").or_start(()));
    assert!(matches!(series.ask(&PINGS, "a", 13).await, Err(SendError::NoReply(Status::Err))));
    let failed = series.current().await.unwrap().unwrap();
    assert_eq!(series.ask(&PINGS, "b", 2).await.unwrap(), 2);
    assert_ne!(series.current().await.unwrap().unwrap(), failed);
    IS_FIXED.set(true);
    client.redrive(&client.run_id(&failed)).await.unwrap();
    assert_eq!(series.ask(&PINGS, "a", 13).await.unwrap(), 13);
}

#[tokio::test(start_paused = true)]
async fn a_sender_waits_for_a_run_that_has_closed_its_topic() {
    let harness = deploy::<Drain>(&Schedule::default());
    let series = harness.client.series("ada").or_start(());
    let first = series.send(&NOTES, "sleep", 600).await.unwrap();
    assert!(matches!(series.send(&PINGS, "a", 1).await, Err(SendError::Closing)));
    harness.end_of(&harness.client.run_id(&first)).await.unwrap().unwrap().unwrap();
    assert_ne!(series.send(&PINGS, "a", 1).await.unwrap(), first);
}

#[tokio::test(start_paused = true)]
async fn an_open_run_keeps_its_series_for_weeks() {
    let harness = tally();
    let series = harness.client.series("ada").or_start(0);
    series.send(&COMMANDS, "a", Command::Add(1)).await.unwrap();
    for _ in 0..40 {
        sleep(DAY / 2).await;
        harness.sweep().await;
        harness.clouds.sweep_expired().await.unwrap();
    }
    assert_eq!(series.ask(&COMMANDS, "b", Command::Add(2)).await.unwrap(), "3");
}

#[tokio::test(start_paused = true)]
async fn a_follower_finds_a_series_that_has_begun_anew() {
    let harness = tally();
    let series = harness.client.series("ada").or_start(0);
    let first = series.send(&COMMANDS, "a", Command::End).await.unwrap();
    let mut follower = harness.client.follow(&first, &WORDS, 0).await.unwrap().across_runs();
    sleep(200 * DAY).await;
    harness.clouds.sweep_expired().await.unwrap();
    let text = series.ask(&COMMANDS, "b", Command::Say(2)).await.unwrap();
    assert!(series.current().await.unwrap().unwrap().ends_with(".0"));
    assert_eq!(Texts::default().read(&mut follower, 1).await.done, [text]);
}

#[tokio::test(start_paused = true)]
async fn the_first_chunk_is_not_held_back_and_a_cancellation_ends_the_wait() {
    let harness = tally();
    let (client, run) = (&harness.client, harness.client.start("one", 0).await.unwrap());
    let (mut follower, began) = (client.follow("one", &WORDS, 0).await.unwrap(), Instant::now());
    assert_eq!(client.ask("one", &COMMANDS, "a", Command::Say(100)).within("0s").await.unwrap(), None);
    while follower.next().await.unwrap().unwrap().chunks.is_empty() {}
    assert_eq!(began.elapsed(), Duration::ZERO);
    client.cancel(&run).await.unwrap();
    let asked = client.ask("one", &COMMANDS, "a", Command::Say(100)).await;
    assert!(matches!(asked, Err(SendError::NoReply(Status::Cancelled))), "{asked:?}");
    timeout(DAY, Texts::default().read(&mut client.follow("one", &WORDS, 0).await.unwrap(), 9))
        .await
        .unwrap();
}

#[tokio::test(start_paused = true)]
async fn late_runs_and_late_chunks_take_no_more_requests_than_early_ones() {
    let harness = tally();
    let (series, mut counts) = (harness.client.series("ada").or_start(0), Vec::new());
    for run in 0..40 {
        let before = harness.faults.operations();
        series.ask(&COMMANDS, &format!("end {run}"), Command::End).await.unwrap();
        settle().await;
        counts.push(harness.faults.operations() - before);
    }
    assert!(counts[39] <= counts[2], "{counts:?}");
    let cost = async |id, words| {
        let before = harness.faults.operations();
        series.ask(&COMMANDS, id, Command::Say(words)).await.unwrap();
        settle().await;
        harness.faults.operations() - before
    };
    let [_, few, many] = [cost("a", 1).await, cost("b", 100).await, cost("c", 1_000).await];
    assert!(many <= 10 * few, "{few} and {many}");
}

#[tokio::test(start_paused = true)]
async fn a_message_to_a_series_is_accepted_whenever_its_ended_run_is_redriven() {
    for offset in (0..300).step_by(3) {
        let harness = Harness::<Filler>::new(&Slow, &Schedule::default()).unwrap();
        let (client, series) = (&harness.client, harness.client.series("ada").or_start(()));
        let run = client.run_id(&series.send(&SIZES, "a", 1).await.unwrap());
        client.cancel(&run).await.unwrap();
        let sent = async {
            tokio::time::sleep(Duration::from_millis(offset)).await;
            series.send(&SIZES, "b", 2).await
        };
        let (sent, redriven) = tokio::join!(sent, client.redrive(&run));
        assert!(sent.is_ok() && redriven.is_ok(), "after {offset} ms: {sent:?}, {redriven:?}");
    }
}

/// Requests take as long as in a real cloud.
struct Slow;
impl jointlambda_testing::harness::Parts for Slow {}
