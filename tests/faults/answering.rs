//! Answers from outside. Tests each reply to the client that answers, and that no answer is lost when this
//! client crashes.

use std::{cell::RefCell, time::Duration};

use jointlambda::{Client, Options, Status, Workflow};
use jointlambda_local::virtual_time;
use jointlambda_runtime::{SignalError, Ticket, id::RunId, keys::Keys};
use jointlambda_testing::{
    Conditions,
    harness::{Harness, Parts},
};
use jointlambda_testkit::fault::{Action, Faults, Operation, Schedule};
use tokio::time::Instant;

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long the function that sends the ticket takes. An answer before that is early.
const SENT_AFTER: Duration = Duration::from_secs(5);
/// How long a vote is closed before its run ends.
const CLOSED_AFTER: Duration = Duration::from_secs(600);

thread_local! {
    /// The ticket that was sent last. Virtual time runs on one thread.
    static SENT: RefCell<Option<Ticket>> = const { RefCell::new(None) };
}

mod now {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn asking() -> String {
            let (ticket, answer) = callback::<String>();
            send(ticket).await;
            match answer.within("1 day").await {
                Ok(word) => close(word).await,
                Err(TimedOut) => "nobody".to_owned(),
            }
        }

        #[function(on = AWS)]
        async fn send(ticket: Ticket) -> bool {
            super::sent(ticket).await
        }

        #[function(on = AWS)]
        async fn close(word: String) -> String { format!("{word}!") }
    }
}

/// The same workflow in a later version.
mod later {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn asking() -> String {
            let (ticket, answer) = callback::<String>();
            send(ticket).await;
            answer.await
        }

        #[function(on = AWS)]
        async fn send(ticket: Ticket) -> bool {
            super::sent(ticket).await
        }
    }
}

/// Two of three people must answer.
mod few {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn voting() -> bool {
            let (tickets, votes) = callbacks::<String>(3);
            ask(tickets).await;
            let is_decided = votes.first(2).within("1h").await.is_ok();
            close(is_decided).await
        }

        #[function(on = AWS)]
        async fn ask(tickets: Vec<Ticket>) -> bool {
            super::sent(tickets[2].clone()).await
        }

        #[function(on = AWS, timeout = "15m")]
        async fn close(is_decided: bool) -> bool {
            tokio::time::sleep(super::CLOSED_AFTER).await;
            is_decided
        }
    }
}

use jointlambda_trials::unfused;
use now::Asking;

async fn sent(ticket: Ticket) -> bool {
    SENT.set(Some(ticket));
    tokio::time::sleep(SENT_AFTER).await;
    true
}

/// The protocol as it is.
struct Sound;

impl Parts for Sound {
    fn sweeps_when_idle(&self) -> bool {
        false
    }

    /// Without an answer the run waits for a day, and its vote is closed after that.
    fn longest(&self) -> Duration {
        2 * DAY
    }
}

/// A run that has sent its ticket.
struct WaitingRun {
    harness: Harness<Asking>,
    run: RunId,
    ticket: Ticket,
}

impl WaitingRun {
    async fn since(time: Duration, options: Options, schedule: &Schedule) -> Self {
        let harness = Harness::<Asking>::of(&Sound, Faults::new(schedule), options, |_| ()).unwrap();
        let run = harness.start("key", &()).await.unwrap();
        tokio::time::sleep(time).await;
        let ticket = SENT.take().expect("the function has run");
        WaitingRun { harness, run, ticket }
    }

    /// A run that waits for its answer.
    async fn waiting() -> Self {
        WaitingRun::since(2 * SENT_AFTER, unfused::options(), &Schedule::default()).await
    }

    async fn answer(&self, answer: &str) -> Result<(), SignalError> {
        self.harness.observer.signal(&self.ticket, answer.to_owned()).await
    }

    async fn end(&self) -> String {
        self.harness.end_of(&self.run).await.unwrap().unwrap()
    }
}

#[test]
fn the_first_answer_counts_and_the_same_one_again() {
    for since in [SENT_AFTER / 2, 2 * SENT_AFTER] {
        virtual_time(0, async {
            let asked = WaitingRun::since(since, unfused::options(), &Schedule::default()).await;
            let WaitingRun { harness, ticket, .. } = &asked;
            // None of these answers decides anything.
            let other = harness.observer.signal(ticket, 5_u64).await;
            assert!(matches!(other, Err(SignalError::OtherType)), "{other:?}");
            let other = harness.observer.signal_json(ticket, "5").await;
            assert!(matches!(other, Err(SignalError::NotOfItsType { .. })), "{other:?}");
            let large = asked.answer(&"x".repeat(50_000)).await;
            assert!(matches!(large, Err(SignalError::TooLarge { limit: 49_152, .. })), "{large:?}");

            harness.observer.signal_json(ticket, "\"yes\"").await.unwrap();
            asked.answer("yes").await.unwrap();
            assert!(matches!(asked.answer("no").await, Err(SignalError::Answered)));
            let began = Instant::now();
            assert_eq!(asked.end().await, "yes!");
            assert!(began.elapsed() <= SENT_AFTER, "it goes on at once, and not by a sweep");
            asked.answer("yes").await.unwrap();
            assert!(matches!(asked.answer("no").await, Err(SignalError::Answered)));
        });
    }
}

#[test]
fn of_two_answers_at_once_one_counts() {
    virtual_time(0, async {
        let asked = WaitingRun::waiting().await;
        let (yes, no) = tokio::join!(asked.answer("yes"), asked.answer("no"));
        let expected = match (&yes, &no) {
            (Ok(()), Err(SignalError::Answered)) => "yes!",
            (Err(SignalError::Answered), Ok(())) => "no!",
            _ => panic!("{yes:?}, {no:?}"),
        };
        assert_eq!(asked.end().await, expected);
    });
}

#[test]
fn an_answer_that_cannot_count_is_told_so() {
    virtual_time(0, async {
        let asked = WaitingRun::waiting().await;
        let observer = &asked.harness.observer;
        let elsewhere =
            Harness::<Asking>::of(&Sound, Faults::new(&Schedule::default()), unfused::options(), |_| ());
        let unknown = elsewhere.unwrap().observer.signal(&asked.ticket, "yes".to_owned()).await;
        assert!(matches!(unknown, Err(SignalError::NoSuchRun)), "{unknown:?}");

        observer.cancel(&asked.run).await.unwrap();
        let cancelled = asked.answer("yes").await;
        assert!(matches!(cancelled, Err(SignalError::Ended(Status::Cancelled))), "{cancelled:?}");
        // The redriven run gets its answer with the same ticket.
        observer.redrive(&asked.run).await.unwrap();
        asked.answer("yes").await.unwrap();
        assert_eq!(asked.end().await, "yes!");

        let asked = WaitingRun::waiting().await;
        assert_eq!(asked.end().await, "nobody");
        let late = asked.answer("yes").await;
        assert!(matches!(late, Err(SignalError::TooLate)), "{late:?}");
    });
}

#[test]
fn an_answer_after_too_few_is_told_that_it_comes_too_late() {
    virtual_time(0, async {
        let faults = Faults::new(&Schedule::default());
        let harness = Harness::<few::Voting>::of(&Sound, faults, unfused::options(), |_| ()).unwrap();
        let run = harness.start("key", &()).await.unwrap();
        let late = async {
            // The time for an answer is over, and the run continues.
            tokio::time::sleep(Duration::from_secs(3_600) + CLOSED_AFTER / 2).await;
            let ticket = SENT.take().expect("the function has run");
            harness.observer.signal(&ticket, "yes".to_owned()).await
        };
        let (ended, late) = tokio::join!(harness.end_of(&run), late);
        assert!(!ended.unwrap().unwrap());
        assert!(matches!(late, Err(SignalError::TooLate)), "{late:?}");
    });
}

#[test]
fn a_ticket_is_taken_by_clients_that_know_its_secret() {
    let options = |names: &[&str]| {
        let secrets: Vec<_> = names.iter().map(|name| Keys::secret_from(name.as_bytes())).collect();
        unfused::options().keys(secrets.join(",").parse().unwrap())
    };
    virtual_time(0, async {
        let asked = WaitingRun::since(2 * SENT_AFTER, options(&["old"]), &Schedule::default()).await;
        let answer = async |names: &[&str]| {
            let client = Client::<Asking>::new(asked.harness.clouds.backends_for_client(), options(names));
            client.signal(&asked.ticket, "yes".to_owned()).await
        };
        for others in [&["stage"][..], &["new"], &[]] {
            let refused = answer(others).await;
            assert!(matches!(refused, Err(SignalError::NoTicket(_))), "{others:?}: {refused:?}");
        }
        // During a change of the secret, both secrets work.
        answer(&["old", "new"]).await.unwrap();
        answer(&["new", "old"]).await.unwrap();
        assert_eq!(asked.end().await, "yes!");
    });
}

#[test]
fn a_later_version_answers_and_the_earlier_one_goes_on() {
    virtual_time(0, async {
        let asked = WaitingRun::waiting().await;
        let backends = asked.harness.clouds.backends_for_client();
        let client = Client::<later::Asking>::new(backends, unfused::options());
        assert_ne!(later::Asking::definition().hash, Asking::definition().hash);
        client.signal(&asked.ticket, "yes".to_owned()).await.unwrap();
        let began = Instant::now();
        assert_eq!(asked.end().await, "yes!");
        assert!(began.elapsed() < Duration::from_secs(150), "{:?}", began.elapsed());
    });
}

/// A client with the version `W` of the workflow answers, and crashes at operation `at` after that. Returns
/// whether the client crashed, and not a function that it had started. `None` if the client finished before.
fn dies<W: Workflow>(
    asked: impl AsyncFn(&Schedule) -> WaitingRun,
    at: usize,
    action: Action,
) -> Option<bool> {
    let before = virtual_time(0, async { asked(&Schedule::default()).await.harness.faults.operations() });
    let schedule = Schedule(vec![((before + at) as u64, action)]);
    virtual_time(0, async {
        let asked = asked(&schedule).await;
        let Harness { clouds, faults, .. } = &asked.harness;
        let client = Client::<W>::new(faults.wrap(clouds.backends_for_client()), unfused::options());
        let answered = faults.client(client.signal(&asked.ticket, "yes".to_owned())).await;
        if faults.happened() == 0 {
            answered.expect("nothing has happened to them").unwrap();
            return None;
        }
        let done = at + usize::from(action == Action::CrashAfter);
        let counts = answered.is_some() || faults.log()[before..][..done].contains(&Operation::Arrive);
        // The client does not answer again.
        let began = Instant::now();
        assert_eq!(asked.end().await, if counts { "yes!" } else { "nobody" }, "{schedule}");
        if counts {
            assert!(began.elapsed() < Duration::from_secs(300), "{schedule}: {:?}", began.elapsed());
        }
        asked.harness.check().unwrap();
        Some(answered.is_none())
    })
}

/// Checks that no answer is lost, at whatever operation the client crashes.
fn is_not_lost<W: Workflow>(asked: impl AsyncFn(&Schedule) -> WaitingRun) {
    for action in [Action::CrashBefore, Action::CrashAfter] {
        let deaths = (0..).map_while(|at| dies::<W>(&asked, at, action)).filter(|died| *died).count();
        assert!(deaths > 3, "{deaths} operations");
    }
}

#[test]
fn nothing_is_lost_when_somebody_dies_who_has_answered() {
    async fn early(schedule: &Schedule) -> WaitingRun {
        WaitingRun::since(SENT_AFTER / 2, unfused::options(), schedule).await
    }
    async fn in_time(schedule: &Schedule) -> WaitingRun {
        WaitingRun::since(2 * SENT_AFTER, unfused::options(), schedule).await
    }
    is_not_lost::<Asking>(early);
    is_not_lost::<Asking>(in_time);
}

/// After such a long wait, the run's next check is far away.
#[test]
fn nothing_is_lost_of_a_run_that_has_waited_for_long_whoever_answers() {
    async fn late(schedule: &Schedule) -> WaitingRun {
        let asked = WaitingRun::since(2 * SENT_AFTER, unfused::options(), schedule).await;
        for _ in 0..3 {
            tokio::time::sleep(Duration::from_secs(120)).await;
            asked.harness.sweep().await;
        }
        asked
    }
    is_not_lost::<Asking>(late);
    is_not_lost::<later::Asking>(late);
}

#[test]
fn a_test_answers_or_does_not_and_every_run_agrees_with_the_plain_one() {
    let answered = Conditions::default().answer("2h", "yes".to_owned());
    let ignored = Conditions::default().answer("2h", 5_u64).answer_by(|asked| {
        assert_eq!((asked.index, asked.after < DAY), (0, true));
        None::<(Duration, String)>
    });
    for (conditions, expected) in [(answered, "yes!"), (ignored, "nobody")] {
        assert_eq!(conditions.plain::<Asking>(()), expected);
        let happened = conditions.every_fault::<Asking>((), |ended| assert_eq!(ended.unwrap(), expected));
        assert!(happened > 100, "{happened}");
    }
}
