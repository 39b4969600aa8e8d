//! Functions that run at most once for each call. If the outcome is lost, the workflow gets the error that
//! the call was interrupted.

use std::{
    cell::{Cell, RefCell},
    sync::Arc,
    time::Duration,
};

use jointlambda::{EmbeddedError, RunError, Workflow};
use jointlambda_local::virtual_time;
use jointlambda_testing::harness::deploy;
use jointlambda_testkit::fault::{Outages, Schedule, TableState};
use jointlambda_trials::{
    search::{Search, from_fn},
    trial::{attempt, sound},
    unfused,
};

thread_local! {
    /// How often a card was charged.
    static CHARGED: Cell<u32> = const { Cell::new(0) };
    /// The tables that go down at the next charge.
    static OUTAGE: RefCell<Option<Arc<Outages>>> = const { RefCell::new(None) };
}

fn charged() {
    CHARGED.set(CHARGED.get() + 1);
    if let Some(outages) = OUTAGE.take() {
        (0..2).for_each(|cloud| outages.set_table(cloud, TableState::Down));
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(30)).await;
            (0..2).for_each(|cloud| outages.set_table(cloud, TableState::Fine));
        });
    }
}

mod shop {
    use super::charged;
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn sell(price: u64) -> String {
            match catch(charge(price)).await {
                Ok(receipt) => format!("receipt {receipt}"),
                Err(why) => look_into(why.to_string()).await,
            }
        }

        /// The payment provider supports no idempotency keys.
        #[function(on = ALI, failover = [AWS], at_most_once)]
        async fn charge(price: u64) -> u64 {
            charged();
            price
        }

        #[function(on = AWS)]
        async fn look_into(why: String) -> String { format!("to be looked into: {why}") }
    }
}

#[test]
fn a_function_runs_at_most_once_under_every_single_fault() {
    let accepts = |_: usize, output: &String| {
        let why = output.strip_prefix("to be looked into: charge was ");
        output == "receipt 5"
            || matches!(why, Some("interrupted, and runs at most once" | "still running after 60000 ms"))
    };
    let attempt = |schedule: &Schedule| {
        CHARGED.set(0);
        let trial = attempt::<shop::Sell>(&sound, &[5], &accepts, schedule);
        let trial = trial.unwrap_or_else(|why| panic!("{schedule}: {why}"));
        assert!(CHARGED.get() <= 1, "{schedule}: charged {} times", CHARGED.get());
        assert!(trial.failures.is_empty(), "{schedule}: {:?}", trial.failures);
        trial
    };
    attempt(&Schedule::default());
    assert_eq!(CHARGED.get(), 1);
    Search::new(from_fn("sell", &attempt)).singles().unsampled().run();
}

mod burning {
    use super::CHARGED;
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn burn(seconds: u64) -> u64 { burns(seconds).await }

        #[function(timeout = "10s", at_most_once)]
        async fn burns(seconds: u64) -> u64 {
            CHARGED.set(CHARGED.get() + 1);
            tokio::time::sleep(std::time::Duration::from_secs(seconds)).await;
            panic!("it burns")
        }
    }
}

#[test]
fn its_own_failure_is_told_at_once_and_not_tried_again() {
    for (seconds, why) in [(1, "burns panicked: it burns"), (60, "burns was still running after 10000 ms")] {
        CHARGED.set(0);
        virtual_time(0, async {
            let began = tokio::time::Instant::now();
            let ended = unfused::in_memory::<burning::Burn>().run("key", seconds).await;
            let Err(EmbeddedError::Run(RunError::Failed(failure))) = ended else { panic!("{ended:?}") };
            assert_eq!((&*failure.cause, failure.attempts, CHARGED.get()), (why, 1, 1));
            assert!(began.elapsed() < Duration::from_secs(12));
        });
    }
}

mod broken_after {
    use super::CHARGED;
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn after(x: u64) -> u64 {
            let paid = catch(pay(x)).await;
            assert!(paid.is_err(), "it is {paid:?}");
            pay(x).await
        }

        #[function(at_most_once)]
        async fn pay(x: u64) -> u64 {
            CHARGED.set(CHARGED.get() + 1);
            x
        }
    }
}

#[test]
fn broken_code_after_it_is_no_failure_of_its_own() {
    CHARGED.set(0);
    let ended = virtual_time(0, async { unfused::in_memory::<broken_after::After>().run("key", 7).await });
    let Err(EmbeddedError::Run(RunError::Failed(failure))) = ended else { panic!("{ended:?}") };
    assert_eq!((&*failure.cause, CHARGED.get()), ("the code after pay panicked: it is Ok(7)", 1));
}

mod last {
    use super::charged;
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn pay(price: u64) -> String { charge(price).await }

        #[function(on = ALI, failover = [AWS], at_most_once)]
        async fn charge(price: u64) -> String {
            charged();
            format!("receipt {price}")
        }
    }
}

fn keeps_its_outcome<W: Workflow<Input = u64, Output = String>>() {
    CHARGED.set(0);
    let outages = Arc::<Outages>::default();
    OUTAGE.set(Some(outages.clone()));
    virtual_time(0, async {
        let clouds = unfused::in_memory::<W>();
        deploy::<W>(clouds.clouds(), &unfused::options(), |backends| outages.around(backends));
        assert_eq!(clouds.run("key", 5).await.unwrap(), "receipt 5");
    });
    assert_eq!(CHARGED.get(), 1);
}

#[test]
fn its_outcome_is_kept_through_an_outage_of_the_tables() {
    keeps_its_outcome::<shop::Sell>();
    // No call follows that would have its own row.
    keeps_its_outcome::<last::Pay>();
}
