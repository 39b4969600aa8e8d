//! Everything that can reach a waiting run: the end of its sleep together with thousands of others, an
//! answer, sweeps, a cancellation, a lost event, and a redrive.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use jointlambda::{Client, Embedded, Options, RunError, RunId, Status, Workflow, runs::SignalError};
use jointlambda_local::{LocalClouds, Profile, virtual_time};
use jointlambda_runtime::{
    Runtime, Ticket,
    backend::{Backend, Band, IndexPart, Timestamp},
};
use jointlambda_testing::harness::{Harness, Parts, deploy};
use jointlambda_testkit::fault::{Outages, Schedule};
use jointlambda_trials::trial::sound;
use tokio::time::Instant;

const EPOCH_MS: u64 = 1_800_000_000_000;
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

thread_local! {
    /// The alarms that rang, with their times. Virtual time runs on one thread.
    static RUNG: RefCell<Vec<(u64, Instant)>> = const { RefCell::new(Vec::new()) };
    /// The ticket that was sent last.
    static SENT: RefCell<Option<Ticket>> = const { RefCell::new(None) };
    /// How often the function after a wait began.
    static CLOSED: Cell<u32> = const { Cell::new(0) };
    /// Whether a function fails.
    static BROKEN: Cell<bool> = const { Cell::new(false) };
}

/// How many waits the run index has.
async fn waits_in_index<W: Workflow>(harness: &Harness<W>) -> usize {
    let part = IndexPart { deployment: harness.sweeper.deployment(), band: Band::Waits };
    let table = harness.clouds.backends_from(0).swap_remove(0).table;
    table.due(part, Timestamp::MAX, 100).await.unwrap().len()
}

mod alarms {
    use std::time::{Duration, UNIX_EPOCH};

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Rings at `at_ms`, in milliseconds after the epoch.
        #[workflow]
        pub(crate) async fn alarm(number: u64, at_ms: u64) -> u64 {
            sleep_until(UNIX_EPOCH + Duration::from_millis(at_ms)).await;
            ring(number).await
        }

        #[function(on = AWS)]
        async fn ring(number: u64) -> u64 {
            super::RUNG.with_borrow_mut(|rung| rung.push((number, tokio::time::Instant::now())));
            number
        }
    }
}

#[test]
fn ten_thousand_runs_that_sleep_go_on_in_one_wave() {
    const RUNS: u64 = 10_000;
    RUNG.take();
    virtual_time(0, async {
        let mut config = Embedded::<alarms::Alarm>::config();
        (config.profile, config.epoch_ms) = (Profile::TOKYO, Some(EPOCH_MS));
        config.clouds[0].concurrency = usize::MAX;
        let (clouds, options) = (LocalClouds::new(config).unwrap(), Options::default());
        let due = Instant::now() + 2 * HOUR;
        let due_ms = EPOCH_MS + 2 * HOUR.as_millis() as u64;
        deploy::<alarms::Alarm>(&clouds, &options, |backends| backends);
        let client = Client::<alarms::Alarm>::new(clouds.backends_for_client(), options.clone());
        let sweeper = Runtime::new::<alarms::Alarm>(clouds.backends_from(0), options);
        let starts = (0..RUNS).map(|number| {
            let (client, key) = (&client, number.to_string());
            async move { client.start(&key, (number, due_ms)).await.unwrap() }
        });
        let runs = join_all(starts).await;

        for time in [due - HOUR, due - MINUTE] {
            tokio::time::sleep_until(time).await;
            assert_eq!(sweeper.sweep_for(5 * MINUTE).await.unwrap().woken, 0);
        }
        let before = clouds.meter();
        tokio::time::sleep_until(due + MINUTE / 2).await;
        assert_eq!(sweeper.sweep_for(5 * MINUTE).await.unwrap().woken, RUNS as usize);
        clouds.idle().await;

        let rung = RUNG.take();
        let numbers: BTreeSet<_> = rung.iter().map(|(number, _)| *number).collect();
        assert_eq!((rung.len(), numbers.len()), (RUNS as usize, RUNS as usize), "each once");
        let last = rung.iter().map(|(_, time)| *time).max().unwrap();
        assert!(last < due + 2 * MINUTE, "the last is {:?} late", last - due);
        let used = clouds.meter().since(&before).total().unwrap();
        let writes = used.table_creates + used.table_arrives + used.table_postpones;
        // For each run, the next call commits, the wait leaves the index, and the run ends.
        assert!(writes <= 4 * RUNS && used.table_gets <= 6 * RUNS, "{writes} writes, {used:?}");
        for run in &runs {
            assert_eq!(client.status(run).await.unwrap(), Status::Returned);
        }
    });
}

mod yearly {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn yearly(length: usize) -> usize {
            let report = write(length).await;
            sleep("365 days").await;
            read(report).await
        }

        #[function(on = AWS)]
        async fn write(length: usize) -> String {
            "x".repeat(length)
        }

        #[function(on = AWS)]
        async fn read(report: String) -> usize {
            report.len()
        }
    }
}

/// The run's value is stored as an object, which must still exist after a year.
#[test]
fn a_wait_of_a_year_ends() {
    const LENGTH: usize = 1 << 20;
    virtual_time(0, async {
        let options = Options::default().deadline(400 * DAY);
        let clouds = Embedded::<yearly::Yearly>::new(Embedded::<yearly::Yearly>::config(), options).unwrap();
        let (client, began) = (clouds.client(), Instant::now());
        let run = client.start("key", LENGTH).await.unwrap();
        let length = tokio::select! {
            biased;
            length = client.result(&run) => length.unwrap(),
            never = clouds.sweep_every(HOUR) => match never {},
        };
        assert_eq!(length, LENGTH);
        assert!((365 * DAY..365 * DAY + 2 * HOUR).contains(&began.elapsed()), "{:?}", began.elapsed());
    });
}

mod asked {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn asked() -> String {
            let (ticket, answer) = callback::<String>();
            send(ticket).await;
            match answer.within("10m").await {
                Ok(word) => close(word).await,
                Err(TimedOut) => close("nobody".to_owned()).await,
            }
        }

        #[function(on = AWS)]
        async fn send(ticket: Ticket) -> bool {
            super::SENT.set(Some(ticket));
            true
        }

        #[function(on = AWS)]
        async fn close(word: String) -> String {
            super::CLOSED.set(super::CLOSED.get() + 1);
            word
        }
    }
}

/// The result of an action on a run.
struct Visited<T> {
    said: T,
    ended: Result<String, RunError>,
    /// How often the function after the wait began.
    closed: u32,
}

/// Does something to a run when it has begun operation `at`, or a little later if its ticket is not there
/// yet. `None` if the run never begins so many operations. In the end, the run index must have no wait of
/// this run.
fn visited<T>(
    at: u64,
    visit: impl AsyncFn(&Harness<asked::Asked>, &RunId, &Ticket) -> T,
) -> Option<Visited<T>> {
    SENT.take();
    CLOSED.take();
    virtual_time(0, async {
        let harness = Harness::<asked::Asked>::new(&*sound(), &Schedule::default()).unwrap();
        let run = harness.start("key", &()).await.unwrap();
        let coming = async {
            tokio::select! {
                biased;
                () = harness.faults.reached(at) => {}
                () = tokio::time::sleep(HOUR) => return None,
            }
            let ticket = loop {
                if let Some(ticket) = SENT.with_borrow(Clone::clone) {
                    break ticket;
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
            };
            Some(visit(&harness, &run, &ticket).await)
        };
        let (ended, said) = tokio::join!(harness.end_of(&run), coming);
        harness.drain_events().await;
        harness.sweep().await;
        assert_eq!(waits_in_index(&harness).await, 0, "at operation {at}");
        harness.check().unwrap();
        Some(Visited { said: said?, ended: ended.unwrap(), closed: CLOSED.get() })
    })
}

/// Before the run waits, while it waits, when its time is over, and afterwards.
#[test]
fn an_answer_at_any_moment_counts_or_comes_too_late_and_one_goes_on() {
    for with_sweeps in [false, true] {
        let answered = |at| {
            visited(at, async |harness: &Harness<asked::Asked>, _: &RunId, ticket: &Ticket| {
                let answer = harness.observer.signal(ticket, "yes".to_owned());
                if with_sweeps {
                    tokio::join!(answer, harness.sweep(), harness.sweep()).0
                } else {
                    answer.await
                }
            })
        };
        let (mut counted, mut late) = (0, 0);
        for (at, Visited { said, ended, closed }) in (0..).map_while(|at| Some((at, answered(at)?))) {
            let (word, number) = match said {
                Ok(()) => ("yes", &mut counted),
                Err(SignalError::TooLate) => ("nobody", &mut late),
                Err(error) => panic!("at operation {at}: {error:?}"),
            };
            *number += 1;
            assert_eq!((ended.unwrap().as_str(), closed), (word, 1), "at operation {at}");
        }
        assert!(counted > 5 && late > 2, "{counted} counted, {late} came too late");
    }
}

#[test]
fn a_run_that_waits_is_cancelled_at_any_moment() {
    let cancelled = |at| {
        visited(at, async |harness: &Harness<asked::Asked>, run: &RunId, _: &Ticket| {
            harness.observer.cancel(run).await
        })
    };
    let (mut stopped, mut late) = (0, 0);
    for (at, Visited { said, ended, closed }) in (0..).map_while(|at| Some((at, cancelled(at)?))) {
        match (said.unwrap(), ended) {
            (Status::Cancelled, Err(RunError::Cancelled)) if closed <= 1 => stopped += 1,
            (Status::Returned, Ok(word)) if word == "nobody" && closed == 1 => late += 1,
            other => panic!("at operation {at}: {other:?}, closed {closed} times"),
        }
    }
    assert!(stopped > 5 && late > 0, "{stopped} times cancelled, {late} times too late");
}

mod hops {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn hops(x: u64) -> u64 {
            sleep("1 day").await;
            let y = first(x).await;
            second(y).await
        }

        #[function(on = AWS, timeout = "20s")]
        async fn first(x: u64) -> u64 { x + 1 }

        #[function(on = AWS, timeout = "20s")]
        async fn second(x: u64) -> u64 { x + 1 }
    }
}

/// The unchanged protocol, with controlled outages.
struct Outside(Arc<Outages>);

impl Parts for Outside {
    fn services(&self, embedded: Vec<Backend>) -> Vec<Backend> {
        self.0.around(embedded)
    }

    fn longest(&self) -> Duration {
        2 * DAY
    }
}

#[test]
fn an_event_that_is_lost_after_a_long_sleep_is_sent_again_within_two_minutes() {
    let took = |lost: Option<&str>| {
        let outages = Arc::<Outages>::default();
        if let Some(function) = lost {
            outages.lose_next(function, 1);
        }
        let took = virtual_time(0, async {
            let harness =
                Harness::<hops::Hops>::new(&Outside(outages.clone()), &Schedule::default()).unwrap();
            let began = Instant::now();
            let run = harness.start("key", &1).await.unwrap();
            assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), 3);
            began.elapsed()
        });
        assert!(lost.is_none_or(|function| outages.accepted(function) == 2), "{lost:?} is sent again");
        took
    };
    let fault_free = took(None);
    assert!((DAY..DAY + 2 * MINUTE).contains(&fault_free), "{fault_free:?}");
    for lost in ["first", "second"] {
        let later = took(Some(lost)) - fault_free;
        // Two checks of the run, and their duration.
        assert!(later <= 2 * MINUTE + Duration::from_secs(5), "{lost}: {later:?}");
    }
}

mod broken {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn broken() -> String {
            let (ticket, answer) = callback::<String>();
            let ((), word) = join!(
                async { sleep("1h").await },
                async {
                    send(ticket).await;
                    answer.within("1 day").await.unwrap_or_default()
                },
            );
            word
        }

        #[function(on = AWS)]
        async fn send(ticket: Ticket) -> bool {
            super::SENT.set(Some(ticket));
            tokio::time::sleep(std::time::Duration::from_secs(5)).await;
            assert!(!super::BROKEN.get(), "it is broken");
            true
        }
    }
}

/// Once before the end of the run's sleep, and once after it.
#[test]
fn a_redriven_run_has_the_answers_and_the_times_of_the_failed_one() {
    for redriven_after in [10 * MINUTE, 2 * HOUR] {
        SENT.take();
        BROKEN.set(true);
        virtual_time(0, async {
            let harness = Harness::<broken::Broken>::new(&*sound(), &Schedule::default()).unwrap();
            let began = Instant::now();
            let run = harness.start("key", &()).await.unwrap();
            tokio::time::sleep(Duration::from_secs(2)).await;
            let ticket = SENT.take().expect("the function has begun");
            harness.observer.signal(&ticket, "yes".to_owned()).await.unwrap();
            let failed = harness.end_of(&run).await.unwrap();
            assert!(matches!(failed, Err(RunError::Failed(_))), "{failed:?}");
            BROKEN.set(false);

            tokio::time::sleep_until(began + redriven_after).await;
            harness.sweep().await;
            let is_over = redriven_after > HOUR;
            assert_eq!(
                waits_in_index(&harness).await,
                usize::from(!is_over),
                "it leaves the index at its time"
            );
            harness.observer.redrive(&run).await.unwrap();
            assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), "yes");
            let (took, due) = (began.elapsed(), redriven_after.max(HOUR));
            assert!((due..due + 3 * MINUTE).contains(&took), "{took:?}");
            // The answer came before the run waited for it, so no sweep had a reason to check that wait.
            tokio::time::sleep(DAY).await;
            harness.drain_events().await;
            harness.sweep().await;
            assert_eq!(waits_in_index(&harness).await, 0);
            harness.check().unwrap();
        });
    }
}

mod computed {
    use std::time::Duration;

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn computed(sleeps: u64, waits: u64) -> Option<u64> {
            sleep(Duration::from_mins(sleeps)).await;
            let (_, answer) = callback::<u64>();
            let waits = same(waits).await;
            answer.within(Duration::from_mins(waits)).await.ok()
        }

        #[function]
        async fn same(minutes: u64) -> u64 { minutes }
    }
}

#[test]
fn a_wait_that_would_end_after_its_run_is_refused_in_a_line() {
    /// The failure of a run with a deadline of five minutes.
    fn failure<W: Workflow>(input: W::Input) -> String {
        let options = Options::default().deadline(5 * MINUTE);
        virtual_time(0, async {
            let clouds = Embedded::<W>::new(Embedded::<W>::config(), options).unwrap();
            let Err(error) = clouds.run("key", input).await else { panic!("it fails") };
            error.to_string()
        })
    }
    // The client begins the first wait, and a function begins the second.
    for why in [failure::<computed::Computed>((10, 0)), failure::<computed::Computed>((0, 10))] {
        let says = "a wait of `computed` would end ";
        let advice = "after the deadline of its run: set a later one, by `#[workflow(deadline";
        assert!(why.contains(says) && why.contains(advice) && why.lines().count() == 1, "{why}");
    }
}
