//! A call that ends at the very moment when its time limit is over.

use std::cell::Cell;

use jointlambda_testkit::fault::Schedule;
use jointlambda_trials::trial::{attempt, sound};

mod tie {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// Whether the call ended in time, as two functions see it.
        #[workflow]
        pub(crate) async fn tie(takes_ms: u64) -> (bool, bool) {
            let ended = catch(take(takes_ms)).within("20s").await;
            let first = tell(ended.is_ok()).await;
            (first, tell(ended.is_ok()).await)
        }

        #[function(on = ALI, failover = [AWS])]
        async fn take(ms: u64) { tokio::time::sleep(std::time::Duration::from_millis(ms)).await; }

        #[function(on = AWS)]
        async fn tell(in_time: bool) -> bool { in_time }
    }
}

#[test]
fn a_call_ends_in_time_or_not_and_all_see_the_same() {
    let (in_time, late) = (Cell::new(0), Cell::new(0));
    for takes_ms in (19_600..20_400).step_by(7) {
        let accepts = |_: usize, (first, second): &(bool, bool)| {
            let ended = if *first { &in_time } else { &late };
            ended.set(ended.get() + 1);
            first == second
        };
        let trial = attempt::<tie::Tie>(&sound, &[takes_ms], &accepts, &Schedule::default());
        let trial = trial.unwrap_or_else(|why| panic!("after {takes_ms} ms: {why}"));
        assert!(trial.failures.is_empty(), "after {takes_ms} ms: {:?}", trial.failures);
    }
    assert!(in_time.get() > 10 && late.get() > 10, "{in_time:?} in time, {late:?} late");
}
