//! Answers from outside: some come, some never do, and some are errors. They come early and late, in any
//! order, and with many types.

use std::{cell::RefCell, fmt::Debug, time::Duration};

use jointlambda::{Client, Embedded, Status, Travel, Workflow, prelude::*};
use jointlambda_local::{Storage, virtual_time};
use jointlambda_runtime::SignalError;
use jointlambda_testing::Conditions;
use jointlambda_trials::unfused;

thread_local! {
    /// The tickets that were sent. Virtual time runs on one thread.
    static SENT: RefCell<Vec<Ticket>> = const { RefCell::new(Vec::new()) };
    /// If set, a function that gets a ticket answers it at once with this client.
    static ANSWERS: RefCell<Option<Client<asking::Ask>>> = const { RefCell::new(None) };
}

/// Sends a ticket.
async fn sent(ticket: Ticket) {
    let client = ANSWERS.with_borrow(Clone::clone);
    if let Some(client) = client {
        client.signal(&ticket, said("by a function")).await.expect("it is the first answer");
    }
    SENT.with_borrow_mut(|sent| sent.push(ticket));
}

/// Waits for a ticket, and returns the latest one.
async fn newest() -> Ticket {
    loop {
        if let Some(ticket) = SENT.with_borrow_mut(Vec::pop) {
            return ticket;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

fn said(word: &str) -> Result<String> {
    Ok(word.to_owned())
}

fn refused() -> Result<String> {
    Err(Error::new("not approved"))
}

fn too_late<T>() -> Result<T> {
    Err(TimedOut.into())
}

/// Runs `W` distributed and plain. Returns the result, which must be the same.
fn both<W: Workflow>(conditions: &Conditions, input: W::Input) -> W::Output
where
    W::Input: Clone,
    W::Output: PartialEq + Debug,
{
    let plain = conditions.plain::<W>(input.clone());
    assert_eq!(conditions.run::<W>(input).unwrap(), plain);
    plain
}

/// An answer comes a minute after the ticket was created.
fn answered<T: Travel>(answer: T) -> Conditions {
    Conditions::default().answer("1m", answer)
}

/// A workflow with the functions that most tests call.
macro_rules! module {
    ($name:ident { $($items:tt)* }) => {
        #[expect(clippy::allow_attributes, reason = "it depends on the expansion whether the lint fires")]
        #[allow(dead_code, reason = "few use all functions")]
        mod $name {
            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const AWS: Cloud = Cloud::aws("ap-northeast-1");

                #[function]
                async fn send(ticket: Ticket) { super::sent(ticket).await }

                #[function]
                async fn double(x: u64) -> u64 { 2 * x }

                $($items)*
            }
        }
    };
}

module! {
    asking {
        #[workflow]
        pub(crate) async fn ask(time: String) -> Result<String> {
            let (ticket, answer) = callback::<Result<String>>();
            send(ticket).await;
            let answer = answer.within(time.as_str()).await??;
            Ok(keep(answer).await)
        }

        #[function]
        async fn keep(answer: String) -> String { answer }
    }
}

#[test]
fn a_workflow_goes_on_with_the_answer() {
    assert_eq!(both::<asking::Ask>(&answered(said("yes")), "1h".to_owned()), said("yes"));
}

#[test]
fn a_test_answers_a_ticket_that_is_older_than_its_run() {
    // The client makes the ticket, and then needs five minutes to store the run.
    let slow_start = answered(said("yes")).fault("0:HoldBefore");
    assert_eq!(both::<asking::Ask>(&slow_start, "1h".to_owned()), said("yes"));
}

#[test]
fn without_an_answer_the_time_is_up() {
    assert_eq!(both::<asking::Ask>(&Conditions::default(), "5s".to_owned()), too_late());
}

#[test]
fn an_answer_can_be_an_err() {
    assert_eq!(both::<asking::Ask>(&answered(refused()), "1h".to_owned()), refused());
}

module! {
    handling {
        /// Continues with any answer.
        #[workflow]
        pub(crate) async fn handle() -> String {
            let (ticket, answer) = callback::<Result<String>>();
            send(ticket).await;
            let said = match answer.within("10m").await {
                Ok(Ok(word)) => word,
                Ok(Err(error)) => format!("caught: {error}"),
                Err(TimedOut) => "nobody".to_owned(),
            };
            sleep("2m").await;
            said
        }
    }
}

#[test]
fn an_err_and_a_time_out_are_values_to_go_on_with() {
    let cases = [
        (answered(said("yes")), "yes"),
        (answered(refused()), "caught: not approved"),
        (Conditions::default(), "nobody"),
    ];
    for (conditions, expected) in cases {
        assert_eq!(both::<handling::Handle>(&conditions, ()), expected);
    }
}

module! {
    sleeping {
        /// Sleeps, and then waits for the answer.
        #[workflow]
        pub(crate) async fn sleep_first() -> Result<String> {
            let (ticket, answer) = callback::<Result<String>>();
            send(ticket).await;
            sleep("5m").await;
            answer.within("3m").await?
        }
    }
}

#[test]
fn an_answer_may_come_while_the_run_sleeps() {
    for (conditions, expected) in [
        (answered(said("yes")), said("yes")),
        (answered(refused()), refused()),
        (Conditions::default(), too_late()),
    ] {
        assert_eq!(both::<sleeping::SleepFirst>(&conditions, ()), expected);
    }
}

/// An answer that contains a date.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Decision {
    status: String,
    at: std::time::SystemTime,
}

module! {
    typing {
        #[workflow]
        pub(crate) async fn of_types() -> (super::Decision, u64) {
            let (ticket, decision) = callback::<super::Decision>();
            send(ticket).await;
            let decision = decision.await;
            let (ticket, count) = callback::<u64>();
            send(ticket).await;
            let twice = double(count.await).await;
            let (ticket, nothing) = callback::<()>();
            send(ticket).await;
            nothing.await;
            (decision, twice)
        }
    }
}

#[test]
fn an_answer_is_of_any_type() {
    let decision = Decision { status: "approved".to_owned(), at: std::time::SystemTime::UNIX_EPOCH };
    let conditions = answered(decision.clone()).answer("1m", 21_u64).answer("1m", ());
    assert_eq!(both::<typing::OfTypes>(&conditions, ()), (decision, 42));
}

module! {
    several {
        /// Waits for two answers together, and then for a third.
        #[workflow]
        pub(crate) async fn three(backwards: bool) -> (u64, String, bool) {
            let (first, number) = callback::<u64>();
            let (second, word) = callback::<String>();
            send(first).await;
            send(second).await;
            let (number, word) = if backwards {
                let word = word.await;
                (number.await, word)
            } else {
                let number = number.await;
                (number, word.await)
            };
            let (ticket, last) = callback::<bool>();
            send(ticket).await;
            (number, word, last.await)
        }
    }
}

#[test]
fn answers_may_come_in_any_order() {
    for (number, word) in [("1m", "10m"), ("10m", "1m")] {
        let conditions = answered(true).answer(number, 7_u64).answer(word, "seven".to_owned());
        for backwards in [false, true] {
            assert_eq!(both::<several::Three>(&conditions, backwards), (7, "seven".to_owned(), true));
        }
    }
}

module! {
    beating {
        /// A worker outside sends heartbeats, and at last its result.
        #[workflow]
        pub(crate) async fn watch() -> Result<String> {
            loop {
                let (ticket, beat) = callback::<Option<String>>();
                send(ticket).await;
                let beat = beat.within("10m").await?;
                if let Some(result) = beat {
                    return Ok(result);
                }
            }
        }
    }
}

#[test]
fn a_callback_a_turn_is_a_heartbeat() {
    let minute = Duration::from_secs(60);
    let beats = Conditions::default().answer_by(move |asked| {
        let is_done = asked.after > 15 * minute;
        Some((7 * minute, is_done.then(|| "done".to_owned())))
    });
    assert_eq!(both::<beating::Watch>(&beats, ()), said("done"));
    assert_eq!(both::<beating::Watch>(&Conditions::default(), ()), too_late());
}

module! {
    unsent {
        #[workflow]
        pub(crate) async fn never_sent() -> Result<String> {
            let (ticket, answer) = callback::<String>();
            fail_to_send(ticket).await?;
            Ok(answer.await)
        }

        #[function(retry(attempts = 2, backoff = "1s"))]
        async fn fail_to_send(_ticket: Ticket) -> Result<()> { Err(Error::new("the mail is down")) }
    }
}

#[test]
fn a_ticket_that_is_not_sent_is_not_waited_for() {
    assert_eq!(both::<unsent::NeverSent>(&answered(String::new()), ()), Err(Error::new("the mail is down")));
}

module! {
    nesting {
        /// A sleep and a call, and then a branch that waits for an answer beside another call.
        #[workflow]
        pub(crate) async fn nest() -> Vec<u64> {
            sleep("1m").await;
            let x = double(1).await;
            let (count, y) = join!(
                async {
                    let (ticket, count) = callback::<u64>();
                    send(ticket).await;
                    count.await
                },
                double(x),
            );
            // Uses the answer in calls of functions.
            fan_out(0..count, async |n| double(n + y).await).await
        }
    }
}

#[test]
fn a_branch_waits_by_itself_and_functions_run_for_its_answer() {
    assert_eq!(both::<nesting::Nest>(&answered(3_u64), ()), [8, 10, 12]);
}

module! {
    forgetting {
        /// Sends a ticket, but does not wait for the answer.
        #[workflow]
        pub(crate) async fn forget() -> u64 {
            let (ticket, _answer) = callback::<u64>();
            send(ticket).await;
            double(1).await
        }
    }
}

#[test]
fn each_answer_is_replied_to() {
    SENT.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<asking::Ask>();
        let client = clouds.client();
        let run = client.start("key", "1h".to_owned()).await.unwrap();
        let ticket = newest().await;
        clouds.clouds().idle().await;
        let rows = clouds.clouds().holdings().unwrap().rows;
        let other = client.signal(&ticket, 5_u64).await;
        assert!(matches!(other, Err(SignalError::OtherType)), "{other:?}");
        assert_eq!(clouds.clouds().holdings().unwrap().rows, rows, "what is refused leaves nothing");
        client.signal(&ticket, said("yes")).await.unwrap();
        client.signal(&ticket, said("yes")).await.unwrap();
        let second = client.signal(&ticket, refused()).await;
        assert!(matches!(second, Err(SignalError::Answered)), "{second:?}");
        assert_eq!(client.result(&run).await.unwrap(), said("yes"));

        let elsewhere = unfused::in_memory::<asking::Ask>();
        let unknown = elsewhere.client().signal(&ticket, said("yes")).await;
        assert!(matches!(unknown, Err(SignalError::NoSuchRun)), "{unknown:?}");

        let clouds = unfused::in_memory::<forgetting::Forget>();
        assert_eq!(clouds.run("key", ()).await.unwrap(), 2);
        let unwanted = clouds.client().signal(&newest().await, 5_u64).await;
        assert!(matches!(unwanted, Err(SignalError::Ended(Status::Returned))), "{unwanted:?}");
    });
}

#[test]
fn an_answer_may_come_to_another_process() {
    SENT.take();
    let folder = tempfile::tempdir().unwrap();
    let process = || {
        let mut config = Embedded::<asking::Ask>::config();
        config.storage = Storage::Disk(folder.path().to_owned());
        Embedded::<asking::Ask>::new(config, unfused::options()).unwrap()
    };
    let ticket = virtual_time(0, async {
        let clouds = process();
        clouds.client().start("key", "3 days".to_owned()).await.unwrap();
        let ticket = newest().await;
        clouds.clouds().idle().await;
        ticket
    });
    virtual_time(1, async {
        let clouds = process();
        clouds.client().signal(&ticket, said("yes")).await.unwrap();
        assert_eq!(clouds.run("key", "3 days".to_owned()).await.unwrap(), said("yes"));
    });
}

module! {
    relaying {
        /// A run that answers another one.
        #[workflow]
        pub(crate) async fn relay(ticket: Ticket) { send(ticket).await }
    }
}

#[test]
fn a_function_answers_another_run_or_its_own() {
    SENT.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<asking::Ask>();
        let run = clouds.client().start("another", "1h".to_owned()).await.unwrap();
        let ticket = newest().await;
        ANSWERS.set(Some(clouds.client().clone()));
        unfused::in_memory::<relaying::Relay>().run("key", ticket).await.unwrap();
        assert_eq!(clouds.client().result(&run).await.unwrap(), said("by a function"));
        assert_eq!(clouds.run("its own", "1h".to_owned()).await.unwrap(), said("by a function"));
        ANSWERS.take();
    });
}
