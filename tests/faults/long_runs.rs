//! Runs of hours or days, with functions that take minutes. Duplicates must not multiply, a run past its
//! deadline must fail once, and the rows that make an event harmless must stay longer than the event.

use std::{
    cell::{Cell, RefCell},
    sync::Arc,
    time::Duration,
};

use jointlambda::{Client, Embedded, EmbeddedError, Options, RunError, Status, prelude::*};
use jointlambda_local::{LocalClouds, Profile, virtual_time};
use jointlambda_runtime::{
    Runtime,
    backend::{Backend, Handler, Invoked},
};
use jointlambda_testing::harness::deploy;
use jointlambda_testkit::layer::{self, Event, Layer};
use jointlambda_trials::unfused;
use tokio::time::Instant;

thread_local! {
    /// How often `tick` was begun. Virtual time runs on one thread.
    static TICKS: Cell<usize> = const { Cell::new(0) };
}

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

mod clock {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// Each of `n` turns takes 12 minutes. Every fourth turn has two ticks side by side.
        #[workflow]
        pub(crate) async fn clock(n: u64) -> u64 {
            let mut x = 0;
            for turn in 0..n {
                if turn % 4 == 3 {
                    let (a, b) = join!(tick(x), tick(turn));
                    x = a + b - b;
                } else {
                    x = tick(x).await;
                }
            }
            x
        }

        #[function(on = AWS, failover = [ALI], timeout = "15m")]
        async fn tick(x: u64) -> u64 {
            super::TICKS.set(super::TICKS.get() + 1);
            tokio::time::sleep(12 * super::MINUTE).await;
            x + 1
        }
    }
}

#[test]
fn duplicates_of_long_functions_do_not_multiply() {
    let turns = 40;
    let calls = turns + turns / 4;
    for duplicate_percent in [0, 50, 100] {
        TICKS.set(0);
        virtual_time(u64::from(duplicate_percent), async {
            let mut config = Embedded::<clock::Clock>::config();
            config.profile = Profile::TOKYO;
            for cloud in &mut config.clouds {
                cloud.duplicate_percent = duplicate_percent;
            }
            let clouds = Embedded::<clock::Clock>::new(config, unfused::options()).unwrap();
            assert_eq!(clouds.run("key", turns as u64).await.unwrap(), turns as u64);
            clouds.clouds().idle().await;
        });
        // Only copies of the event that committed first go on. If each event is delivered twice, a call has
        // at most two times two copies, however long the run is.
        let deliveries = 1 + usize::from(duplicate_percent > 0);
        let most = calls * deliveries * deliveries;
        let ticks = TICKS.get();
        assert!((calls..=most).contains(&ticks), "{ticks} of {calls} calls, {duplicate_percent} % twice");
    }
}

#[test]
fn a_sweep_leaves_alone_what_may_still_run() {
    // The run is swept every minute for eight hours, although nothing is lost.
    TICKS.set(0);
    virtual_time(0, async {
        let clouds = unfused::in_memory::<clock::Clock>();
        let run = clouds.client().start("key", 40).await.unwrap();
        let result = tokio::select! {
            biased;
            result = clouds.client().result(&run) => result,
            never = clouds.sweep_every(MINUTE) => match never {},
        };
        assert_eq!(result.unwrap(), 40);
    });
    assert_eq!(TICKS.get(), 50);
}

#[test]
fn calls_that_wait_long_in_a_queue_are_not_begun_over_and_over() {
    // Five runs share one execution at a time. So calls wait for up to an hour, which is much longer than
    // until they count as lost.
    TICKS.set(0);
    virtual_time(0, async {
        let mut config = Embedded::<clock::Clock>::config();
        for cloud in &mut config.clouds {
            cloud.concurrency = 1;
        }
        let clouds = Embedded::<clock::Clock>::new(config, unfused::options()).unwrap();
        let runs = (0..5).map(|key| async move { key.to_string() }).map(|key| async {
            let key = key.await;
            clouds.run(&key, 3).await.unwrap()
        });
        assert_eq!(futures_util::future::join_all(runs).await, [3; 5]);
        clouds.clouds().idle().await;
    });
    let ticks = TICKS.get();
    assert!((15..=30).contains(&ticks), "{ticks} executions of 15 calls");
}

/// Rows expire an hour after the deadline and the end of what runs then.
fn short_lived(deadline: Duration) -> Options {
    let mut options = unfused::options();
    (options.deadline, options.retention) = (deadline, HOUR);
    options
}

/// Delivers each event again, hours and weeks later.
struct Late;

impl Layer for Late {
    async fn send(&self, beneath: &Backend, event: Event) -> Invoked {
        for later in [10 * MINUTE, 3 * HOUR, 2 * DAY, 9 * DAY, 30 * DAY] {
            event.clone().send_later(beneath, later);
        }
        event.send(beneath).await
    }
}

fn late(backends: Vec<Backend>) -> Vec<Backend> {
    layer::over_all(backends, |_| Late)
}

#[test]
fn no_event_outlives_the_rows_of_its_run() {
    // The deadline and the retention are much shorter than the age of the latest events. One run fails at its
    // deadline, and one returns before it.
    let options = short_lived(2 * HOUR);
    for (turns, returns) in [(100, false), (8, true)] {
        TICKS.set(0);
        virtual_time(0, async {
            let clouds = LocalClouds::new(Embedded::<clock::Clock>::config()).unwrap();
            deploy::<clock::Clock>(&clouds, &options, late);
            let client = Client::<clock::Clock>::new(late(clouds.backends_for_client()), options.clone());
            let sweeper = Runtime::new::<clock::Clock>(clouds.backends_from(0), options.clone());
            let sweeping = async {
                loop {
                    tokio::time::sleep(MINUTE).await;
                    sweeper.sweep(10).await.unwrap();
                    clouds.sweep_expired().await.unwrap();
                }
            };
            let run = client.start("key", turns).await.unwrap();
            let ended = async {
                let result = client.result(&run).await;
                let ended = client.report(&run).await.unwrap();
                let took_ms = ended.ended_at.unwrap() - ended.started_at;
                match &result {
                    Ok(x) => assert!(returns && *x == turns, "{x}"),
                    Err(RunError::Failed(failure)) => {
                        assert!(
                            !returns && failure.cause == "the run had not ended 2 h after its start",
                            "{failure}"
                        );
                        assert!((7_200_000..7_320_000).contains(&took_ms), "{took_ms} ms");
                    }
                    Err(other) => panic!("{other}"),
                }
                // A function that runs at the deadline continues, and so does one that was delivered before
                // it.
                tokio::time::sleep(15 * MINUTE).await;
                let ticks = TICKS.get();
                assert!(matches!(client.status(&run).await.unwrap(), Status::Returned | Status::Failed(_)));
                // The rows expire. Late events still arrive, and must do nothing.
                tokio::time::sleep(DAY).await;
                assert!(matches!(client.status(&run).await, Err(RunError::NoSuchRun(_))));
                assert_eq!(clouds.holdings().unwrap().rows, 0);
                tokio::time::sleep(40 * DAY).await;
                assert_eq!(TICKS.get(), ticks, "a function was begun after the deadline");
                assert_eq!(clouds.holdings().unwrap().rows, 0, "a row was made after the deadline");

                // The same key now names a new run. Late events of the first run must not disturb it.
                TICKS.set(0);
                let again = client.start("key", 2).await.unwrap();
                assert_eq!(again, run);
                assert_eq!(client.result(&again).await.unwrap(), 2);
                assert!(TICKS.get() >= 2);
            };
            tokio::select! {
                biased;
                () = ended => {},
                () = sweeping => unreachable!(),
            }
        });
    }
}

#[test]
fn late_events_of_an_expired_run_do_not_touch_the_run_that_has_its_key_now() {
    let options = short_lived(HOUR);
    TICKS.set(0);
    virtual_time(0, async {
        let clouds = LocalClouds::new(Embedded::<clock::Clock>::config()).unwrap();
        deploy::<clock::Clock>(&clouds, &options, |backends| backends);
        let first = Client::<clock::Clock>::new(late(clouds.backends_for_client()), options.clone());
        let client = Client::<clock::Clock>::new(clouds.backends_for_client(), options.clone());
        let run = first.start("key", 1).await.unwrap();
        assert_eq!(client.result(&run).await.unwrap(), 1);
        // Two days later, events of the first run still arrive, but its rows are gone.
        tokio::time::sleep(2 * DAY - 5 * MINUTE).await;
        clouds.sweep_expired().await.unwrap();
        TICKS.set(0);
        let again = client.start("key", 3).await.unwrap();
        assert_eq!(client.result(&again).await.unwrap(), 3);
        tokio::time::sleep(40 * DAY).await;
        assert_eq!(TICKS.get(), 3);
    });
}

mod crashing {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn crashing(list: Vec<u64>) -> u64 {
            let all = fan_out(list, async |x| dies(fine(x).await).await).await;
            fine(all.len() as u64).await
        }

        #[function(on = AWS)]
        async fn fine(x: u64) -> u64 { x }

        #[function(on = ALI, failover = [AWS])]
        async fn dies(x: u64) -> u64 { x }
    }
}

/// A platform on which every execution of the function `dies` crashes, for one run.
fn crashing(
    inner: Arc<dyn Handler>,
    deliveries: Arc<std::sync::Mutex<Vec<u32>>>,
    run: String,
) -> Arc<dyn Handler> {
    layer::before(inner, move |event, inner| {
        let envelope =
            jointlambda_runtime::envelope::Envelope::peek(&event.envelope).expect("a function sent it");
        let crashes =
            event.delivery().filter(|_| event.function == "dies" && envelope.run.to_string() == run);
        deliveries.lock().unwrap().extend(crashes.map(|delivery| delivery.attempt));
        async move {
            if crashes.is_some() {
                std::panic::resume_unwind(Box::new("the process is gone"));
            }
            event.pass_to(inner).await
        }
    })
}

#[test]
fn a_function_whose_process_crashes_every_time_fails_its_run_alone() {
    virtual_time(0, async {
        let clouds = LocalClouds::new(Embedded::<crashing::Crashing>::config()).unwrap();
        let client = Client::<crashing::Crashing>::new(clouds.backends_for_client(), unfused::options());
        let deliveries = Arc::default();
        for cloud in 0..2 {
            let runtime = Runtime::new::<crashing::Crashing>(clouds.backends_from(cloud), unfused::options());
            let (inner, run) = (Arc::new(runtime.on(cloud)), client.run_id("bad").to_string());
            clouds.serve(cloud, crashing(inner, Arc::clone(&deliveries), run));
        }
        let bad = client.start("bad", vec![7]).await.unwrap();
        for key in 0..10 {
            let good = client.start(&key.to_string(), vec![1, 2, 3]).await.unwrap();
            assert_eq!(client.result(&good).await.unwrap(), 3);
        }
        let Err(RunError::Failed(failure)) = client.result(&bad).await else { panic!("it fails") };
        assert_eq!((&*failure.at, &*failure.path, failure.attempts), ("dies", &[0][..], 4), "{failure}");
        clouds.idle().await;
        assert_eq!(*deliveries.lock().unwrap(), [1, 2, 3, 4], "and is not tried for ever");
        // The outcome that was committed before stays.
        let report = client.report(&bad).await.unwrap();
        let fine = &report.instances[0];
        assert!(fine.node == "fine" && format!("{:?}", fine.state).starts_with("Committed"), "{fine:?}");
    });
}

thread_local! {
    /// When each attempt began.
    static ATTEMPTS: RefCell<Vec<Instant>> = const { RefCell::new(Vec::new()) };
}

mod retried {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn retried(kind: u64) -> Result<u64> {
            match kind {
                0 => even(kind).await,
                1 => jittered(kind).await,
                2 => slow(kind).await,
                3 => hanging(kind).await,
                4 => picky(kind).await,
                6 => delivered_again(kind).await,
                _ => patient(kind).await,
            }
        }

        #[function(on = AWS, retry(attempts = 5, backoff = "1s", jitter = 0))]
        async fn even(_kind: u64) -> Result<u64> { super::attempted() }

        #[function(on = ALI, retry(attempts = 5, backoff = "1s", jitter = 50))]
        async fn jittered(_kind: u64) -> Result<u64> { super::attempted() }

        /// Two attempts take as long as an execution may last.
        #[function(on = AWS, timeout = "10s", retry(attempts = 4, backoff = "1s", jitter = 0))]
        async fn slow(_kind: u64) -> Result<u64> {
            tokio::time::sleep(std::time::Duration::from_secs(4)).await;
            super::attempted()
        }

        /// Panics first, then hangs, and then returns.
        #[function(on = AWS, retry(attempts = 3, backoff = "1s", per_attempt = "2s"))]
        async fn hanging(kind: u64) -> Result<u64> {
            let _ = super::attempted();
            match super::attempts() {
                1 => panic!("the first attempt"),
                2 => std::future::pending().await,
                _ => Ok(kind),
            }
        }

        #[function(on = AWS, retry(attempts = 5, backoff = "1s", unless = super::is_final))]
        async fn picky(_kind: u64) -> Result<u64> {
            super::attempted()?;
            Err(Error::new("never"))
        }

        /// Each attempt takes the whole time of a delivery.
        #[function(on = AWS, timeout = "10s", retry(attempts = 2, backoff = "1s"))]
        async fn delivered_again(_kind: u64) -> Result<u64> {
            let _ = super::attempted();
            std::future::pending().await
        }

        #[function(on = AWS, timeout = "900s", retry(attempts = 4, backoff = "2m", longest = "3m"))]
        async fn patient(_kind: u64) -> Result<u64> { panic!("attempt {}", { let _ = super::attempted(); super::attempts() }) }
    }
}

fn attempted() -> jointlambda::Result<u64> {
    ATTEMPTS.with_borrow_mut(|attempts| attempts.push(Instant::now()));
    Err(Error::new("not yet"))
}

fn attempts() -> usize {
    ATTEMPTS.with_borrow(Vec::len)
}

/// The second error is final.
fn is_final(_: &Error) -> bool {
    attempts() == 2
}

/// Runs `retried`. Returns the seconds between its attempts, and how it ended.
fn retries(kind: u64, seed: u64) -> (Vec<f64>, Result<jointlambda::Result<u64>, EmbeddedError>) {
    ATTEMPTS.take();
    let ended = virtual_time(seed, async { unfused::in_memory::<retried::Retried>().run("key", kind).await });
    let attempts = ATTEMPTS.take();
    let waits = attempts.windows(2).map(|pair| (pair[1] - pair[0]).as_secs_f64()).collect();
    (waits, ended)
}

#[test]
fn retries_wait_twice_as_long_each_time_less_their_jitter() {
    let near = |wait: f64, due: f64| (due - 0.002..=due + 0.002).contains(&wait);
    let (waits, ended) = retries(0, 0);
    assert!(
        waits.len() == 4 && [1.0, 2.0, 4.0, 8.0].iter().zip(&waits).all(|(due, wait)| near(*wait, *due)),
        "{waits:?}"
    );
    assert_eq!(ended.unwrap(), Err(Error::new("not yet")), "the last `Err` is the outcome");

    let mut all = Vec::new();
    for seed in 0..20 {
        let (waits, _) = retries(1, seed);
        for (wait, full) in waits.iter().zip([1.0, 2.0, 4.0, 8.0]) {
            assert!((full / 2.0 - 0.002..=full + 0.002).contains(wait), "{waits:?}");
        }
        all.push(waits);
    }
    let firsts = all.iter().map(|waits| waits[0]);
    let (least, most) =
        firsts.fold((f64::MAX, 0.0_f64), |(least, most), wait| (least.min(wait), most.max(wait)));
    assert!(most - least > 0.2, "jitter spreads them: {least} to {most}");
}

#[test]
fn attempts_that_do_not_fit_into_one_execution_are_made_in_others() {
    let (waits, ended) = retries(2, 0);
    assert_eq!((waits.len(), ended.unwrap()), (3, Err(Error::new("not yet"))));
}

#[test]
fn a_panic_and_an_attempt_that_hangs_are_tried_again_as_an_err_is() {
    let (waits, ended) = retries(3, 0);
    assert_eq!((waits.len(), ended.unwrap()), (2, Ok(3)));
}

#[test]
fn an_err_that_is_final_is_not_tried_again() {
    let (waits, ended) = retries(4, 0);
    assert_eq!((waits.len(), ended.unwrap()), (1, Err(Error::new("not yet"))));
}

#[test]
fn a_call_that_panics_in_every_attempt_fails_at_once() {
    let (waits, ended) = retries(5, 0);
    assert!(
        waits.len() == 3
            && [120.0, 180.0, 180.0].iter().zip(&waits).all(|(due, wait)| (due - wait).abs() < 0.01),
        "{waits:?}"
    );
    let Err(EmbeddedError::Run(RunError::Failed(failure))) = ended else { panic!("{ended:?}") };
    assert_eq!(failure.to_string(), "patient failed after 4 attempts: patient panicked: attempt 4");
}

#[test]
fn attempts_that_failed_count_in_the_next_execution_too() {
    let (waits, ended) = retries(6, 0);
    let Err(EmbeddedError::Run(RunError::Failed(failure))) = ended else { panic!("{ended:?}") };
    assert_eq!((waits.len() + 1, failure.attempts), (2, 2), "it would begin once more: {failure}");
}

#[test]
fn a_cancelled_call_is_not_tried_again() {
    ATTEMPTS.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<retried::Retried>();
        let client = clouds.client();
        let run = client.start("key", 0).await.unwrap();
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(client.cancel(&run).await.unwrap(), Status::Cancelled);
        clouds.clouds().idle().await;
    });
    assert_eq!(attempts(), 2, "at 0 s and at 1 s, and not at 3 s");
}
