//! Calls whose next attempt does not fit into the same execution. Nothing runs until the next attempt is due.

use std::{cell::RefCell, time::Duration};

use jointlambda::{Client, Embedded, EmbeddedError, Error, Result, RunError, Status, Workflow};
use jointlambda_local::{LocalClouds, Profile, virtual_time};
use jointlambda_runtime::Runtime;
use jointlambda_testing::harness::deploy;
use jointlambda_testkit::fault::{Action, Operation, Schedule};
use jointlambda_trials::{
    search::{Fault, Search, from_fn},
    trial::{Trial, attempt, sound},
    unfused,
};
use tokio::time::Instant;

const MINUTE: Duration = Duration::from_secs(60);

thread_local! {
    /// When each attempt began.
    static BEGUN: RefCell<Vec<Instant>> = const { RefCell::new(Vec::new()) };
}

/// Asks a service that is down until it is asked for the `up`-th time. With 0, the service breaks three
/// times.
fn ask(up: u64) -> Result<u64> {
    let asked = BEGUN.with_borrow_mut(|begun| {
        begun.push(Instant::now());
        begun.len() as u64
    });
    match up {
        0 if asked <= 3 => panic!("no answer"),
        _ if asked < up => Err(Error::new("it is down")),
        _ => Ok(up),
    }
}

mod service {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn order(up: u64) -> Result<u64> {
            let placed = place(up).await?;
            Ok(keep(placed).await)
        }

        #[function(on = ALI, failover = [AWS], retry(attempts = 3, backoff = "2m", longest = "3m"))]
        async fn place(up: u64) -> Result<u64> { super::ask(up) }

        #[function(on = AWS)]
        async fn keep(placed: u64) -> u64 { placed }
    }
}

/// The same call after another one that runs with it as one instance. No execution lasts until the next
/// attempt, so both run again.
mod line {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn pure(up: u64) -> Result<u64> {
            let up = same(up).await;
            Ok(same(place(up).await?).await)
        }

        #[function(pure)]
        async fn same(up: u64) -> u64 { up }

        #[function(pure, retry(attempts = 3, backoff = "2m", longest = "3m"))]
        async fn place(up: u64) -> Result<u64> { super::ask(up) }
    }
}

/// The time between the attempts, in seconds.
fn waits() -> Vec<f64> {
    let begun = BEGUN.take();
    begun.windows(2).map(|pair| (pair[1] - pair[0]).as_secs_f64()).collect()
}

#[test]
fn a_long_wait_is_no_execution() {
    BEGUN.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<service::Order>();
        assert_eq!(clouds.run("key", 3).await.unwrap(), Ok(3));
        clouds.clouds().idle().await;
        let usage = clouds.clouds().meter().total().unwrap();
        assert!(usage.gb_seconds() < 1.0, "{} GB-seconds", usage.gb_seconds());
        assert_eq!((usage.deliveries, usage.failures), (4, 0));
    });
    let waits = waits();
    let mut late = waits.iter().zip([120.0, 180.0]).map(|(wait, due)| wait - due);
    assert!(waits.len() == 2 && late.all(|late| (-0.002..60.0).contains(&late)), "{waits:?}");
}

/// Runs a workflow that places an order, under a schedule. It must return `ends`. It must ask the service
/// until it is `up`, or three times, unless the fault explains another number.
fn order<W>(up: u64, ends: &Result<u64>, schedule: &Schedule) -> Trial
where
    W: Workflow<Input = u64, Output = Result<u64>>,
{
    BEGUN.take();
    let accepts = |_: usize, output: &Result<u64>| output == ends;
    let trial = attempt::<W>(&sound, &[up], &accepts, schedule);
    let trial = trial.unwrap_or_else(|why| panic!("{schedule}: {why}"));
    assert!(trial.failures.is_empty(), "{schedule}: {:?}", trial.failures);
    let (begun, fault_free, more) = (BEGUN.take().len(), up.min(3) as usize, 2 * trial.happened);
    assert!((fault_free..=fault_free + more).contains(&begun), "{schedule}: begun {begun} times");
    trial
}

/// Whether the fault freezes an attempt until its timeout. Such an attempt has failed, and counts.
fn uses_up_an_attempt(fault: Fault) -> bool {
    fault.action == Action::HoldBefore && matches!(fault.operation, Operation::Begin | Operation::End)
}

fn go_on_after_every_single_fault<W>()
where
    W: Workflow<Input = u64, Output = Result<u64>>,
{
    for (up, ends) in [(3, Ok(3)), (9, Err(Error::new("it is down")))] {
        let order = |schedule: &Schedule| order::<W>(up, &ends, schedule);
        Search::new(from_fn("order", &order))
            .only(|_, fault| !uses_up_an_attempt(fault))
            .singles()
            .unsampled()
            .run();
    }
}

#[test]
fn attempts_go_on_after_every_single_fault() {
    go_on_after_every_single_fault::<service::Order>();
}

#[test]
fn attempts_in_a_line_go_on_after_every_single_fault() {
    go_on_after_every_single_fault::<line::Pure>();
}

#[test]
fn an_attempt_that_stands_still_is_one_of_the_three() {
    let order = |schedule: &Schedule| order::<service::Order>(2, &Ok(2), schedule);
    let search = Search::new(from_fn("order", &order)).only(|_, fault| uses_up_an_attempt(fault));
    if let Some(tally) = search.singles().unsampled().run() {
        assert_eq!(tally.tried, 6, "two attempts and the next function begin and end");
    }
}

#[test]
fn two_copies_that_fail_are_followed_by_one_wait() {
    BEGUN.take();
    virtual_time(0, async {
        let mut config = Embedded::<service::Order>::config();
        config.clouds.iter_mut().for_each(|cloud| cloud.duplicate_percent = 100);
        let clouds = Embedded::<service::Order>::new(config, unfused::options()).unwrap();
        assert_eq!(clouds.run("key", 9).await.unwrap(), Err(Error::new("it is down")));
        clouds.clouds().idle().await;
    });
    let begun = BEGUN.take().len();
    assert!((3..=4).contains(&begun), "each of two events comes twice, and begins {begun} executions");
}

#[test]
fn two_sweeps_at_once_make_one_attempt() {
    BEGUN.take();
    virtual_time(0, async {
        let mut config = Embedded::<service::Order>::config();
        config.profile = Profile::TOKYO;
        let (clouds, options) = (LocalClouds::new(config).unwrap(), unfused::options());
        deploy::<service::Order>(&clouds, &options, |backends| backends);
        let sweeper = || Runtime::new::<service::Order>(clouds.backends_from(0), options.clone());
        let (one, other) = (sweeper(), sweeper());
        let client = Client::<service::Order>::new(clouds.backends_for_client(), options.clone());
        let run = client.start("key", 9).await.unwrap();
        let sweeping = async {
            loop {
                tokio::time::sleep(MINUTE).await;
                let swept = tokio::join!(one.sweep(10), other.sweep(10));
                swept.0.and(swept.1).unwrap();
            }
        };
        tokio::select! {
            biased;
            ended = client.result(&run) => assert_eq!(ended.unwrap(), Err(Error::new("it is down"))),
            () = sweeping => unreachable!(),
        }
    });
    let waits = waits();
    assert!(waits.len() == 2 && waits.iter().all(|wait| *wait > 119.0), "{waits:?}");
}

#[test]
fn a_call_that_breaks_in_every_attempt_fails_and_begins_anew_in_a_redriven_run() {
    BEGUN.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<service::Order>();
        let ended = clouds.run("key", 0).await;
        let Err(EmbeddedError::Run(RunError::Failed(failure))) = ended else { panic!("{ended:?}") };
        assert_eq!(failure.to_string(), "place failed after 3 attempts: place panicked: no answer");
        assert_eq!(clouds.redrive("key").await.unwrap(), Ok(0));
    });
    assert_eq!(BEGUN.take().len(), 4);
}

#[test]
fn a_cancelled_run_makes_no_further_attempt() {
    BEGUN.take();
    virtual_time(0, async {
        let clouds = unfused::in_memory::<service::Order>();
        let run = clouds.client().start("key", 9).await.unwrap();
        tokio::time::sleep(MINUTE).await;
        assert_eq!(clouds.client().cancel(&run).await.unwrap(), Status::Cancelled);
        tokio::select! {
            biased;
            () = tokio::time::sleep(60 * MINUTE) => {}
            never = clouds.sweep_every(MINUTE) => match never {},
        }
    });
    assert_eq!(BEGUN.take().len(), 1);
}

#[test]
fn the_last_err_is_the_outcome_when_the_run_ends_before_the_next_attempt() {
    BEGUN.take();
    virtual_time(0, async {
        let options = unfused::options().deadline(MINUTE);
        let clouds = Embedded::<service::Order>::new(Embedded::<service::Order>::config(), options).unwrap();
        assert_eq!(clouds.run("key", 3).await.unwrap(), Err(Error::new("it is down")));
    });
    assert_eq!(BEGUN.take().len(), 1);
}

mod slower {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// The run does not wait for the second branch, and continues.
        #[workflow]
        pub(crate) async fn fastest(up: u64) -> Result<u64> {
            let one = race!(place(up), other(up))?;
            Ok(long(one).await)
        }

        #[function(retry(attempts = 3, backoff = "2m"))]
        async fn place(up: u64) -> Result<u64> { super::ask(up) }

        #[function]
        async fn other(up: u64) -> Result<u64> { Ok(up) }

        #[function(timeout = "15m")]
        async fn long(x: u64) -> u64 {
            tokio::time::sleep(10 * super::MINUTE).await;
            x
        }
    }
}

#[test]
fn a_branch_that_is_late_makes_no_further_attempt() {
    BEGUN.take();
    virtual_time(0, async {
        assert_eq!(unfused::in_memory::<slower::Fastest>().run("key", 9).await.unwrap(), Ok(9));
    });
    assert_eq!(BEGUN.take().len(), 1);
}

mod heavy {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn deliver(text: String) -> Result<u64> { place(text).await }

        #[function(retry(attempts = 3, backoff = "2m"))]
        async fn place(text: String) -> Result<u64> { super::ask(2).map(|_| text.len() as u64) }
    }
}

#[test]
fn what_is_too_large_for_a_row_is_kept_until_the_next_attempt_and_no_longer() {
    const LENGTH: usize = 50_000;
    let deliver = |schedule: &Schedule| {
        BEGUN.take();
        let accepts = |_: usize, output: &Result<u64>| *output == Ok(LENGTH as u64);
        let trial = attempt::<heavy::Deliver>(&sound, &["x".repeat(LENGTH)], &accepts, schedule);
        trial.unwrap_or_else(|why| panic!("{schedule}: {why}"))
    };
    let of_objects = [Operation::Put, Operation::GetObject, Operation::DeleteRun];
    let search =
        Search::new(from_fn("deliver", &deliver)).only(|_, fault| of_objects.contains(&fault.operation));
    search.singles().unsampled().run();
}
