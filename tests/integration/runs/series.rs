//! A series keeps its state and its accepted messages, however one of its runs ends.

use std::{cell::Cell, time::Duration};

use futures_util::future::try_join_all;
use jointlambda::{RunError, Status, runs::SendError, testing::Conditions};
use jointlambda_testkit::fault::Schedule;
use tokio::time::sleep;

use self::workflows::*;
use crate::runs::deploy;

const MINUTE: Duration = Duration::from_mins(1);
const DAY: Duration = Duration::from_hours(24);

/// The amount after which an account returns without a successor.
const LAST: u64 = 0;
/// The amount that `book` panics on.
const UNLUCKY: u64 = 13;

thread_local! {
    static IS_FIXED: Cell<bool> = const { Cell::new(false) };
}

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{Successor, child, prelude::*, select};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[topic]
    pub(crate) const EARN: Topic<u64, u64> = Topic::with_replies("earn");
    #[topic]
    pub(crate) const REFUND: Topic<u64, u64> = Topic::with_replies("refund");

    /// Reads one message, and closes no topic.
    #[workflow(child, deadline = "10 days")]
    pub(crate) async fn account(mut points: u64) -> u64 {
        let mut earned = EARN.open();
        let more = earned.next().await;
        points += book(more).await;
        earned.reply(points).await;
        if more != super::LAST {
            child::<Account>(points).detach(Successor).await;
        }
        points
    }

    /// The arm that loses has its message, too.
    #[workflow(child, deadline = "10 days")]
    pub(crate) async fn two_topics(mut points: u64) {
        let mut earned = EARN.open();
        let mut refunded = REFUND.open();
        book(1).await;
        select! {
            more = earned.next() => {
                points += more;
                earned.reply(points).await;
            }
            less = refunded.next() => {
                points -= less;
                refunded.reply(points).await;
            }
        }
        child::<TwoTopics>(points).detach(Successor).await;
    }

    /// Returns what it can still read after its handover.
    #[workflow(child, deadline = "10 days")]
    pub(crate) async fn lingering(mut points: u64) -> u64 {
        let mut earned = EARN.open();
        points += book(earned.next().await).await;
        earned.reply(points).await;
        child::<Lingering>(points).detach(Successor).await;

        let mut late = earned.next().within("1m").await.unwrap_or(0);
        select! {
            more = earned.next() => late += more,
            () = sleep("1m") => {}
        }
        late + earned.next_or_close().await.unwrap_or(0)
    }

    /// Has no successor.
    #[workflow(deadline = "30 days")]
    pub(crate) async fn endless(mut points: u64) {
        let mut earned = EARN.open();
        for _ in 0..100 {
            points += earned.next().await;
            earned.reply(points).await;
        }
    }

    /// Sends to a detached run outside of a series, 50 days after its start.
    #[workflow(deadline = "90 days")]
    pub(crate) async fn late_sender() -> String {
        child::<Listener>(()).detach("alone").await;
        _ = EARN.send::<Listener>("alone", 1).await;
        sleep("50 days").await;
        let late = EARN.send::<Listener>("alone", 2).await;
        format!("{late:?}")
    }

    #[workflow(child, deadline = "30 days")]
    pub(crate) async fn listener() {
        let mut earned = EARN.open();
        earned.next().await;
    }

    #[workflow(series = "restart", deadline = "10 days")]
    pub(crate) async fn restarting(mut points: u64) -> u64 {
        let mut earned = EARN.open();
        while let Ok(more) = earned.next().within("1h").await {
            points += book(more).await;
            earned.reply(points).await;
        }
        points
    }

    /// Takes a second, in which further messages arrive.
    #[function(retry(attempts = 1))]
    async fn book(amount: u64) -> u64 {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        assert!(amount != super::UNLUCKY || super::IS_FIXED.get(), "a bug");
        amount
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_holds_a_series_by_default() {
    let harness = deploy::<Account>(&Schedule::default());
    let client = &harness.client;
    let ada = client.series("ada").or_start(0);
    assert_eq!(ada.ask(&EARN, "1", 100).await.unwrap(), 100);
    assert!(matches!(ada.ask(&EARN, "2", UNLUCKY).await, Err(SendError::NoReply(Status::Failed(_)))));

    let refused = ada.ask(&EARN, "3", 25).await;
    assert!(matches!(refused, Err(SendError::Held { .. })), "{refused:?}");

    IS_FIXED.set(true);
    client.redrive(&client.run_named("ada").await.unwrap()).await.unwrap();
    assert_eq!(ada.ask(&EARN, "3", 25).await.unwrap(), 125 + UNLUCKY);
}

#[tokio::test(start_paused = true)]
async fn a_deadline_holds_a_series_without_a_successor() {
    let harness = deploy::<Endless>(&Schedule::default());
    let client = &harness.client;
    let ada = client.series("ada").or_start(0);
    assert_eq!(ada.ask(&EARN, "1", 100).await.unwrap(), 100);
    sleep(31 * DAY).await;
    harness.sweep().await;

    let refused = ada.ask(&EARN, "2", 25).await;
    assert!(matches!(refused, Err(SendError::Held { .. })), "{refused:?}");

    client.redrive(&client.run_named("ada").await.unwrap()).await.unwrap();
    assert_eq!(ada.ask(&EARN, "2", 25).await.unwrap(), 125);
}

#[tokio::test(start_paused = true)]
async fn only_a_run_of_a_series_is_stored_for_a_second_deadline() {
    let harness = deploy::<Endless>(&Schedule::default());
    let client = &harness.client;
    let alone = client.start("alone", 0).await.unwrap();
    client.cancel(&alone).await.unwrap();
    let redriven = client.redrive(&alone).await.unwrap();
    let in_series = client.run_id(&client.series("ada").or_start(0).send(&EARN, "1", 1).await.unwrap());

    sleep(50 * DAY).await;
    harness.clouds.sweep_expired().await.unwrap();
    for run in [alone, redriven] {
        assert!(matches!(client.status(&run).await, Err(RunError::NoSuchRun(_))));
    }
    assert!(client.status(&in_series).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_successor_reads_the_unread_messages_first_and_once() {
    let harness = deploy::<Account>(&Schedule::default());
    let client = &harness.client;
    let ada = client.series("ada").or_start(0);
    let first = ada.send(&EARN, "1", 100).await.unwrap();
    assert_eq!(ada.send(&EARN, "2", 20).await.unwrap(), first);
    sleep(MINUTE).await;

    assert_eq!(ada.send(&EARN, "2", 20).await.unwrap(), first);
    assert_eq!(ada.ask(&EARN, "3", 3).await.unwrap(), 123);
    assert_eq!(ada.ask(&EARN, "2", 20).await.unwrap(), 120);
    assert!(client.report(&client.run_id(&first)).await.unwrap().unread.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_sender_gets_its_reply_from_the_run_that_reads_its_message() {
    let harness = deploy::<Account>(&Schedule::default());
    let ada = harness.client.series("ada").or_start(0);

    let ask = async |id| ada.ask(&EARN, id, 1).await;
    let mut replies = try_join_all(["a", "b", "c", "d", "e"].map(ask)).await.unwrap();
    replies.sort_unstable();
    assert_eq!(replies, [1, 2, 3, 4, 5]);
}

#[tokio::test(start_paused = true)]
async fn the_run_after_one_that_has_returned_reads_its_unread_messages() {
    let harness = deploy::<Account>(&Schedule::default());
    let ada = harness.client.series("ada").or_start(0);
    ada.send(&EARN, "1", LAST).await.unwrap();
    ada.send(&EARN, "2", 20).await.unwrap();
    sleep(MINUTE).await;
    assert_eq!(ada.ask(&EARN, "3", 3).await.unwrap(), 23);

    // A sender that waits for its reply starts that run itself.
    let bob = harness.client.series("bob").or_start(0);
    bob.send(&EARN, "1", LAST).await.unwrap();
    assert_eq!(bob.ask(&EARN, "2", 20).await.unwrap(), 20);
}

#[tokio::test(start_paused = true)]
async fn a_reset_keeps_the_unread_messages() {
    for (has_input, total) in [(true, 523), (false, 23)] {
        let harness = deploy::<Account>(&Schedule::default());
        let client = &harness.client;
        let ada = client.series("ada").or_start(0);
        ada.send(&EARN, "1", UNLUCKY).await.unwrap();
        ada.send(&EARN, "2", 20).await.unwrap();
        sleep(MINUTE).await;

        let operator = client.series("ada");
        if has_input { operator.or_start(500) } else { operator }.reset().await.unwrap();
        assert_eq!(ada.ask(&EARN, "3", 3).await.unwrap(), total);
    }
}

#[tokio::test(start_paused = true)]
async fn the_message_of_an_arm_that_has_lost_goes_to_the_successor() {
    let harness = deploy::<TwoTopics>(&Schedule::default());
    let ada = harness.client.series("ada").or_start(0);
    ada.send(&EARN, "1", 100).await.unwrap();
    ada.send(&REFUND, "1", 30).await.unwrap();
    sleep(MINUTE).await;

    assert_eq!(ada.ask(&EARN, "2", 3).await.unwrap(), 73);
}

#[tokio::test(start_paused = true)]
async fn a_run_reads_nothing_after_its_handover() {
    let harness = deploy::<Lingering>(&Schedule::default());
    let ada = harness.client.series("ada").or_start(0);
    let first = ada.send(&EARN, "1", 100).await.unwrap();
    ada.send(&EARN, "2", 20).await.unwrap();

    assert_eq!(harness.end_of(&harness.client.run_id(&first)).await.unwrap().unwrap(), 0);
    assert_eq!(ada.ask(&EARN, "3", 3).await.unwrap(), 123);
}

#[tokio::test(start_paused = true)]
async fn a_restart_takes_the_unread_messages_from_a_run_that_is_redriven_later() {
    let harness = deploy::<Restarting>(&Schedule::default());
    let client = &harness.client;
    let ada = client.series("ada").or_start(0);
    let failed = client.run_id(&ada.send(&EARN, "1", UNLUCKY).await.unwrap());
    ada.send(&EARN, "2", 20).await.unwrap();
    sleep(MINUTE).await;
    assert_eq!(ada.ask(&EARN, "3", 3).await.unwrap(), 23);

    IS_FIXED.set(true);
    client.redrive(&failed).await.unwrap();
    assert_eq!(harness.end_of(&failed).await.unwrap().unwrap(), UNLUCKY);
}

#[test]
fn a_direct_call_keeps_a_detached_run_with_topics_as_long_as_a_store() {
    let conditions = Conditions::default();

    assert_eq!(conditions.run::<LateSender>(()).unwrap(), "Err(NoSuchRun)");
    assert_eq!(conditions.plain::<LateSender>(()), "Err(NoSuchRun)");
}

#[test]
fn no_fault_loses_or_repeats_an_unread_message() {
    let amounts = [("0s", 100), ("0s", 20), ("0s", 3), ("9h", LAST)];
    let series = amounts
        .into_iter()
        .fold(Conditions::default().series(), |all, (after, one)| all.send(after, &EARN, one));
    series.sample(200).every_fault::<Account>(0, |result| assert_eq!(result.unwrap(), 123));
}
