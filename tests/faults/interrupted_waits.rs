//! Runs that wait while something else happens: they are redriven or cancelled, an answer and a sweep come at
//! the same time, or an event is lost.

use std::{
    cell::{Cell, RefCell},
    sync::Arc,
    time::Duration,
};

use jointlambda::{Client, RunError, Status, runs::SignalError};
use jointlambda_local::{Config, Profile, virtual_time};
use jointlambda_runtime::{Ticket, backend::Backend};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::{Action, Faults, Operation, Outages, Schedule};
use jointlambda_trials::unfused;
use tokio::time::Instant;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

thread_local! {
    /// The tickets that were sent last. Virtual time runs on one thread.
    static SENT: RefCell<Vec<Ticket>> = const { RefCell::new(Vec::new()) };
    /// How many calls have begun, how many are running, and the most that were running at a time.
    static CALLS: Cell<(u32, u32, u32)> = const { Cell::new((0, 0, 0)) };
    /// Whether functions fail.
    static BROKEN: Cell<bool> = const { Cell::new(false) };
}

/// The protocol as it is, for runs that wait for weeks.
struct Patient;

impl Parts for Patient {
    fn sweeps_when_idle(&self) -> bool {
        false
    }

    fn longest(&self) -> Duration {
        60 * DAY
    }
}

mod bounded {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn bounded(x: u64) -> bool {
            catch(slow(x)).within("1h").await.is_ok()
        }

        #[function(on = AWS, timeout = "14m")]
        async fn slow(x: u64) -> u64 {
            tokio::time::sleep(std::time::Duration::from_secs(300)).await;
            x
        }
    }
}

#[test]
fn a_redriven_call_has_all_its_time() {
    virtual_time(0, async {
        let harness = Harness::<bounded::Bounded>::new(&Patient, &Schedule::default()).unwrap();
        let run = harness.start("key", &1).await.unwrap();
        tokio::time::sleep(MINUTE).await;
        harness.observer.cancel(&run).await.unwrap();
        tokio::time::sleep(2 * HOUR).await;
        harness.observer.redrive(&run).await.unwrap();
        assert!(harness.end_of(&run).await.unwrap().unwrap(), "the call took five minutes of an hour");
    });
}

/// A running call.
struct UnderWay;

impl UnderWay {
    fn begin() -> Self {
        let (begun, now, most) = CALLS.get();
        CALLS.set((begun + 1, now + 1, most.max(now + 1)));
        UnderWay
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        let (begun, now, most) = CALLS.get();
        CALLS.set((begun, now - 1, most));
    }
}

mod hanging {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn hanging(n: u64) -> usize {
            let all = fan_out(0..n, async |x| catch(hang(x)).within("10s").await.is_err()).at_most(1).await;
            all.into_iter().filter(|is_late| *is_late).count()
        }

        #[function(on = AWS, timeout = "14m")]
        async fn hang(x: u64) -> u64 {
            let _call = super::UnderWay::begin();
            tokio::time::sleep(std::time::Duration::from_secs(600)).await;
            x
        }
    }
}

#[test]
fn a_limit_holds_for_calls_that_are_late() {
    CALLS.take();
    virtual_time(0, async {
        let harness = Harness::<hanging::Hanging>::new(&Patient, &Schedule::default()).unwrap();
        let run = harness.start("key", &5).await.unwrap();
        assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), 5);
    });
    assert_eq!(CALLS.get(), (5, 0, 1), "each begins, and one at a time");
}

mod voting {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn voting() -> bool {
            let (tickets, votes) = callbacks::<String>(2);
            ask(tickets).await;
            let is_decided = votes.within("6 days").await.is_ok();
            close(is_decided).await
        }

        #[function(on = AWS)]
        async fn ask(tickets: Vec<Ticket>) -> bool { super::SENT.set(tickets); true }

        #[function(on = AWS)]
        async fn close(is_decided: bool) -> bool { is_decided }
    }
}

mod voting_later {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn voting() -> bool {
            let (tickets, votes) = callbacks::<String>(2);
            ask(tickets).await;
            votes.within("6 days").await.is_ok()
        }

        #[function(on = AWS)]
        async fn ask(tickets: Vec<Ticket>) -> bool { super::SENT.set(tickets); true }
    }
}

/// The client that answers has another version, so a sweep must continue the run.
#[test]
fn an_answer_counts_soon_while_a_sweep_puts_off_its_wait() {
    let attempt = |hold: Option<u64>| {
        let schedule = Schedule(hold.map(|at| (at, Action::HoldBefore)).into_iter().collect());
        virtual_time(0, async {
            let harness = Harness::<voting::Voting>::new(&Patient, &schedule).unwrap();
            let run = harness.start("key", &()).await.unwrap();
            for _ in 0..3 {
                tokio::time::sleep(2 * MINUTE).await;
                harness.sweep().await;
            }
            let tickets = SENT.take();
            harness.observer.signal(&tickets[0], "yes".to_owned()).await.unwrap();
            let (before, answered) = (harness.faults.operations(), Cell::new(None));
            let sweeping = async {
                for _ in 0..20 {
                    tokio::time::sleep(MINUTE).await;
                    harness.sweep().await;
                    if answered.get().is_some() {
                        break;
                    }
                }
            };
            let Some(at) = hold else {
                sweeping.await;
                let log = harness.faults.log();
                let last = log[before..].iter().rposition(|op| *op == Operation::Postpone);
                return (last.map(|at| (before + at) as u64), Duration::ZERO);
            };
            let answering = async {
                harness.faults.reached(at).await;
                tokio::time::sleep(Duration::from_secs(1)).await;
                let clouds = harness.clouds.backends_for_client();
                let other = Client::<voting_later::Voting>::new(clouds, unfused::options());
                other.signal(&tickets[1], "yes".to_owned()).await.unwrap();
                answered.set(Some(Instant::now()));
            };
            tokio::join!(sweeping, answering);
            assert!(harness.end_of(&run).await.unwrap().unwrap());
            (None, answered.get().unwrap().elapsed())
        })
    };
    let (at, _) = attempt(None);
    let (_, took) = attempt(Some(at.expect("a sweep puts off the wait")));
    assert!(took < 10 * MINUTE, "{took:?}");
}

mod closing {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn closing() -> String {
            let (ticket, answer) = callback::<String>();
            send(ticket).await;
            let word = answer.within("10m").await.unwrap_or_else(|_| "none".to_owned());
            close(word).await
        }

        #[function(on = AWS)]
        async fn send(ticket: Ticket) -> bool { super::SENT.set(vec![ticket]); true }

        #[function(on = AWS, timeout = "14m")]
        async fn close(word: String) -> String {
            assert!(!super::BROKEN.get(), "broken");
            tokio::time::sleep(std::time::Duration::from_secs(600)).await;
            word
        }
    }
}

#[test]
fn a_late_answer_is_refused_in_a_redriven_run_too() {
    BROKEN.set(true);
    virtual_time(0, async {
        let harness = Harness::<closing::Closing>::new(&Patient, &Schedule::default()).unwrap();
        let run = harness.start("key", &()).await.unwrap();
        let failed = harness.end_of(&run).await.unwrap();
        assert!(matches!(failed, Err(RunError::Failed(_))), "{failed:?}");
        BROKEN.set(false);
        harness.observer.redrive(&run).await.unwrap();
        tokio::time::sleep(MINUTE).await;
        let late = harness.observer.signal(&SENT.take()[0], "yes".to_owned()).await;
        assert!(matches!(late, Err(SignalError::TooLate)), "{late:?}");
    });
}

mod resting {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn resting(days: u64) -> u64 {
            sleep(std::time::Duration::from_secs(days * 86_400)).await;
            get_up(days).await
        }

        #[function(on = AWS)]
        async fn get_up(days: u64) -> u64 { days }
    }
}

/// The client crashes right after it has marked the run as cancelled.
#[test]
fn a_cancellation_that_breaks_off_is_finished_by_the_next_sweeps() {
    let attempt = |crash: Option<u64>| {
        let schedule = Schedule(crash.map(|at| (at, Action::CrashAfter)).into_iter().collect());
        virtual_time(0, async {
            let harness = Harness::<resting::Resting>::new(&Patient, &schedule).unwrap();
            let run = harness.start("key", &6).await.unwrap();
            for _ in 0..3 {
                tokio::time::sleep(2 * MINUTE).await;
                harness.sweep().await;
            }
            let before = harness.faults.operations();
            harness.faults.client(harness.stopper.cancel(&run)).await;
            let log = harness.faults.log();
            let arrive =
                log[before..].iter().position(|op| *op == Operation::Arrive).map(|at| (before + at) as u64);
            let began = Instant::now();
            assert!(matches!(harness.end_of(&run).await.unwrap(), Err(RunError::Cancelled)));
            (arrive, began.elapsed())
        })
    };
    let (at, _) = attempt(None);
    let (_, took) = attempt(at);
    assert!(took < 10 * MINUTE, "{took:?}");
}

/// The client that redrives the run sets a shorter deadline.
#[test]
fn a_redriven_run_has_time_for_what_it_waits_for() {
    virtual_time(0, async {
        let options = unfused::options().deadline(40 * DAY);
        let harness =
            Harness::<resting::Resting>::of(&Patient, Faults::new(&Schedule::default()), options, |_| ())
                .unwrap();
        let run = harness.start("key", &30).await.unwrap();
        tokio::time::sleep(MINUTE).await;
        assert_eq!(harness.observer.cancel(&run).await.unwrap(), Status::Cancelled);
        let other = Client::<resting::Resting>::new(harness.clouds.backends_for_client(), unfused::options());
        other.redrive(&run).await.unwrap();
        let ended = harness.end_of(&run).await.unwrap();
        assert!(matches!(ended, Ok(30)), "{ended:?}");
    });
}

mod early {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn early() -> String {
            let (ticket, answer) = callback::<String>();
            send(ticket).await;
            let word = answer.within("30s").await.unwrap_or_else(|_| "none".to_owned());
            close(word).await
        }

        #[function(on = AWS)]
        async fn send(ticket: Ticket) -> bool {
            super::SENT.set(vec![ticket]);
            tokio::time::sleep(std::time::Duration::from_secs(5)).await;
            assert!(!super::BROKEN.get(), "broken");
            true
        }

        #[function(on = AWS)]
        async fn close(word: String) -> String { word }
    }
}

/// The answer came while the failed run was not waiting for it yet.
#[test]
fn an_early_answer_counts_in_a_redriven_run_wherever_a_process_dies() {
    let attempt = |crash: Option<u64>| {
        let schedule = Schedule(crash.map(|at| (at, Action::CrashAfter)).into_iter().collect());
        SENT.take();
        BROKEN.set(true);
        virtual_time(0, async {
            // The provider's own pauses between deliveries: a minute on AWS.
            let change =
                |config: &mut Config| config.profile = Profile { redelivery_ms: None, ..Profile::TOKYO };
            let harness =
                Harness::<early::Early>::of(&Patient, Faults::new(&schedule), unfused::options(), change)
                    .unwrap();
            let run = harness.start("key", &()).await.unwrap();
            tokio::time::sleep(Duration::from_secs(2)).await;
            harness.observer.signal(&SENT.take()[0], "yes".to_owned()).await.unwrap();
            let failed = harness.end_of(&run).await.unwrap();
            assert!(matches!(failed, Err(RunError::Failed(_))), "{failed:?}");
            BROKEN.set(false);
            let before = harness.faults.operations() as u64;
            harness.observer.redrive(&run).await.unwrap();
            // Sweeps do not come at a fixed time after the crash.
            tokio::time::sleep(Duration::from_secs(40)).await;
            harness.sweep().await;
            let word = harness.end_of(&run).await.unwrap().unwrap();
            (before, harness.faults.operations() as u64, word)
        })
    };
    let (from, to, word) = attempt(None);
    assert_eq!(word, "yes");
    let lost: Vec<_> = (from..to).filter(|at| attempt(Some(*at)).2 != "yes").collect();
    assert!(lost.is_empty(), "of {from}..{to}, a crash after {lost:?} loses the answer");
}

/// The unchanged protocol, with controlled outages.
struct Outside(Arc<Outages>);

impl Parts for Outside {
    fn services(&self, embedded: Vec<Backend>) -> Vec<Backend> {
        self.0.around(embedded)
    }

    fn longest(&self) -> Duration {
        6 * DAY
    }
}

mod late_hops {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn late_hops(apart: bool) -> u64 {
            if apart {
                join!(async { sleep("1 day").await }, async { sleep("1 day").await });
            } else {
                sleep("1 day").await;
            }
            let y = first(1).await;
            second(y).await
        }

        #[function(on = AWS, timeout = "5m")]
        async fn first(x: u64) -> u64 {
            tokio::time::sleep(std::time::Duration::from_secs(120)).await;
            x + 1
        }

        #[function(on = AWS, timeout = "20s")]
        async fn second(x: u64) -> u64 { x + 1 }
    }
}

#[test]
fn an_event_that_is_lost_after_sleeps_in_branches_is_sent_again_as_soon() {
    let took = |apart: bool, lost: bool| {
        let outages = Arc::<Outages>::default();
        if lost {
            outages.lose_next("second", 1);
        }
        virtual_time(0, async {
            let harness =
                Harness::<late_hops::LateHops>::new(&Outside(outages.clone()), &Schedule::default()).unwrap();
            let began = Instant::now();
            let run = harness.start("key", &apart).await.unwrap();
            assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), 3);
            began.elapsed()
        })
    };
    let later = [false, true].map(|apart| took(apart, true) - took(apart, false));
    assert!(later[1] <= later[0] + 2 * MINUTE, "{later:?}");
}

mod hops {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn hops(x: u64) -> u64 {
            join!(async { sleep("1 day").await }, async { sleep("1 day").await });
            let y = first(x).await;
            second(y).await
        }

        #[function(on = AWS, timeout = "20s")]
        async fn first(x: u64) -> u64 { x + 1 }

        #[function(on = AWS, timeout = "20s")]
        async fn second(x: u64) -> u64 { x + 1 }
    }
}

#[test]
fn an_event_that_is_lost_after_sleeps_in_branches_is_sent_again_soon() {
    let took = |lost: Option<&str>| {
        let outages = Arc::<Outages>::default();
        if let Some(function) = lost {
            outages.lose_next(function, 1);
        }
        virtual_time(0, async {
            let harness =
                Harness::<hops::Hops>::new(&Outside(outages.clone()), &Schedule::default()).unwrap();
            let began = Instant::now();
            let run = harness.start("key", &1).await.unwrap();
            assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), 3);
            began.elapsed()
        })
    };
    let fault_free = took(None);
    let later: Vec<_> = ["first", "second"].map(|lost| took(Some(lost)) - fault_free).into();
    assert!(later.iter().all(|later| *later <= 2 * MINUTE + Duration::from_secs(5)), "{later:?}");
}
