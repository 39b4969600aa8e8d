//! `every_release`, as users call it.

use jointlambda::testing::{Conditions, calls, every_release, replies, streamed};
use jointlambda_shapes::basket::Basket;

use crate::workflows::*;

#[test]
fn a_tree_with_signals_makes_the_calls_of_the_direct_call() {
    let conditions = Conditions::default().answer("1h", 1_usize).differs("ask").same_calls();
    let tried = conditions.every_release::<Order>((), |ended| assert_eq!(ended.unwrap(), 300_002));
    assert!(tried > 0);
}

#[test]
fn a_cancelled_saga_is_refunded_once() {
    Conditions::default().cancel_after("1h").every_release::<Order>((), |ended| {
        ended.unwrap_err();
        assert_eq!(calls().iter().filter(|call| call.to_string().contains("refund [5]")).count(), 1);
    });
}

#[test]
fn a_chat_has_its_replies_and_its_text() {
    Conditions::default().send("1m", &ADD, 1).send("9 days", &ADD, 2).every_release::<Chat>((), |ended| {
        assert_eq!(ended.unwrap(), 3);
        assert_eq!(replies(&ADD), [1, 3]);
        assert_eq!(streamed(&WORDS).concat(), ["0", "0", "1"]);
    });
}

#[test]
fn a_series_keeps_its_balance() {
    let deposits = [("1m", 500), ("1h", 1), ("9 days", 20), ("10 days", 3)].into_iter();
    let conditions =
        deposits.fold(Conditions::default().series(), |all, (after, amount)| all.send(after, &ADD, amount));
    conditions.every_release::<Account>(0, |_| assert_eq!(replies(&ADD), [500, 501, 521, 524]));
}

#[test]
fn retries_keep_their_count() {
    every_release::<Dunning>((), |ended| assert_eq!(ended.unwrap().unwrap_err(), "declined 2 times"));
}

#[test]
#[should_panic(expected = "the run has moved")]
fn a_release_moves_the_run() {
    every_release::<Watcher>((), |ended| assert!(ended.unwrap(), "the run has moved"));
}

#[test]
#[should_panic(expected = "cannot follow a release")]
fn a_workflow_without_a_lock_file_is_refused() {
    every_release::<Basket>((String::new(), 0), |_| {});
}

#[jointlambda::workflow_mod]
mod racing {
    use jointlambda::{Aborted, add_compensation, child, prelude::*, select};

    const HOME: Cloud = Cloud::server("home");

    #[workflow(lock = "empty.lock", deadline = "30d")]
    pub(super) async fn impatient() -> bool {
        select! { _ = child::<Reminding>(()) => true, () = sleep("4 days") => false }
    }

    #[workflow(child, cleanup = Rinse, lock = "empty.lock")]
    pub(super) async fn reminding() -> bool {
        add_compensation::<Rinse>(1).await;
        let (ticket, mut answer) = callback::<bool>();
        invite(ticket).await;
        let is_wanted = select! {
            is_wanted = &mut answer => is_wanted,
            () = sleep("3 days") => { remind().await; answer.within("10 days").await.unwrap_or(true) }
        };
        sleep("2 days").await;
        is_wanted
    }

    #[workflow(child, lock = "empty.lock")]
    pub(super) async fn rinse(_aborted: Aborted<u8>) {}

    #[function]
    async fn invite(_ticket: Ticket) {}

    #[function]
    async fn remind() {}
}

#[test]
fn a_saga_with_a_decided_select_can_lose_a_race() {
    for after in ["84h", "200h"] {
        assert!(!Conditions::default().answer(after, true).run::<racing::Impatient>(()).unwrap());
    }
}

#[jointlambda::workflow_mod]
mod assistant {
    use jointlambda::{Stream, prelude::*};

    const HOME: Cloud = Cloud::server("home");

    #[topic]
    pub(super) const QUESTIONS: Topic<u32, u32> = Topic::with_replies("questions");
    #[stream]
    pub(super) const ANSWERS: Stream<u32> = Stream::named("answers");

    #[workflow(lock = "empty.lock")]
    pub(super) async fn session() {
        let mut questions = QUESTIONS.open();
        let question = questions.next().await;
        questions.reply(answer(question).await).await;
    }

    #[function]
    async fn answer(question: u32) -> u32 {
        let written = ANSWERS.write(async |out| {
            out.emit(question);
            Ok::<_, ()>(question)
        });
        written.await.unwrap_or(0)
    }
}

#[test]
fn a_series_keeps_the_text_of_runs_that_are_gone_before_the_test_ends() {
    use assistant::{ANSWERS, QUESTIONS, Session};

    let conditions = Conditions::default().series().send("1m", &QUESTIONS, 1).send("12 days", &QUESTIONS, 2);
    conditions.send("22 days", &QUESTIONS, 3).every_release::<Session>((), |ended| {
        ended.unwrap();
        assert_eq!(replies(&QUESTIONS), [1, 2, 3]);
        assert_eq!(streamed(&ANSWERS).concat(), [1, 2, 3]);
    });
}
