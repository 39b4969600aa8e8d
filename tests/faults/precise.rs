//! Precise waits end on time, not at the next sweep.

use std::cell::Cell;

use jointlambda::Workflow;
use jointlambda_local::virtual_time;
use jointlambda_testkit::fault::Schedule;
use jointlambda_trials::{
    search::{Search, from_fn},
    trial::{attempt, sound},
    unfused,
};
use tokio::time::Instant;

thread_local! {
    /// When the function after the wait began. Virtual time runs on one thread.
    static WOKEN: Cell<Option<Instant>> = const { Cell::new(None) };
}

macro_rules! nap {
    ($provider:ident) => {
        use std::time::Duration;

        use jointlambda::prelude::*;

        jointlambda::workflow! {
            const HOME: Cloud = Cloud::$provider("ap-northeast-1");

            #[workflow]
            pub(crate) async fn nap(seconds: u64) -> u64 {
                let seconds = lie_down(seconds).await;
                sleep(Duration::from_secs(seconds)).precise().await;
                get_up(seconds).await
            }

            #[function]
            async fn lie_down(seconds: u64) -> u64 { seconds }

            #[function]
            async fn get_up(seconds: u64) -> u64 {
                super::WOKEN.set(Some(tokio::time::Instant::now()));
                seconds
            }
        }
    };
}

mod aws {
    nap!(aws);
}

mod aliyun {
    nap!(aliyun);
}

/// Returns by how many seconds a wait was late. Sweeps come every 30 seconds.
fn late<W: Workflow<Input = u64, Output = u64>>(seconds: u64) -> f64 {
    virtual_time(0, async {
        let began = Instant::now();
        assert_eq!(unfused::in_memory::<W>().run("key", seconds).await.unwrap(), seconds);
        (WOKEN.take().unwrap() - began).as_secs_f64() - seconds as f64
    })
}

/// Some waits are longer than the platform's longest delay. For these, a sweep sends the event for the last
/// part.
#[test]
fn a_precise_wait_ends_at_its_time() {
    for seconds in [10, 800, 1_000, 3_610, 8_000] {
        let late = [late::<aws::Nap>(seconds), late::<aliyun::Nap>(seconds)];
        assert!(late.iter().all(|late| (-0.01..1.5).contains(late)), "{seconds} s: {late:?} s late");
    }
}

/// The event may be lost, or come twice.
#[test]
fn a_precise_wait_ends_after_every_single_fault() {
    ends_after_every_single_fault::<aws::Nap>();
    ends_after_every_single_fault::<aliyun::Nap>();
}

fn ends_after_every_single_fault<W: Workflow<Input = u64, Output = u64>>() {
    const SECONDS: u64 = 10;
    let nap = |schedule: &Schedule| {
        let trial = attempt::<W>(&sound, &[SECONDS], &|_, output| *output == SECONDS, schedule);
        let trial = trial.unwrap_or_else(|why| panic!("{schedule}: {why}"));
        assert!(trial.failures.is_empty(), "{schedule}: {:?}", trial.failures);
        trial
    };
    Search::new(from_fn("nap", &nap)).singles().unsampled().run();
}
