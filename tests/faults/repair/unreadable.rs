//! Parts of a run cannot be read or reached for a long time. The rest is repaired as usual, and the run ends
//! at its deadline.

use std::time::Duration;

use jointlambda::{Options, RunError, Status, Workflow};
use jointlambda_runtime::{
    backend::{Backend, Row, StoreError},
    id::RowKey,
};
use jointlambda_testkit::{
    fault::{FunctionsState, TableState},
    layer::{self, Layer},
};
use tokio::time::Instant;

use self::three::Three;
use super::{MINUTE, World, apart::Apart, backlog::Backlog, roomy, virtual_time, wide::Wide};
use jointlambda_trials::unfused;

const BRANCHES: u64 = 64;
/// The branches whose first row is on the cloud with the table that is down.
const THERE: u64 = BRANCHES / 8;

fn options() -> Options {
    let mut options = unfused::options();
    options.deadline = 120 * MINUTE;
    options
}

#[test]
fn a_table_that_is_down_for_a_day_makes_no_call_on_another_impatient() {
    virtual_time(0, async {
        let world = World::<Apart>::new(roomy::<Apart>(), &unfused::options());
        world.outages.set_table(1, TableState::Down);
        // Every event on the other cloud is lost.
        world.outages.lose_next("here", u64::MAX);
        world.client.start("key", BRANCHES).await.unwrap();
        for _ in 0..24 * 60 {
            tokio::time::sleep(MINUTE).await;
            world.sweeper.sweep(10).await.unwrap();
        }
        let (calls, sent) = (BRANCHES - THERE, world.outages.accepted("here"));
        // A minute, doubled eleven times, is more than a day.
        assert!((calls * 5..calls * 12).contains(&sent), "{calls} calls were sent {sent} times in a day");
    });
}

#[test]
fn a_cancelled_run_ends_at_its_deadline_if_a_part_of_it_cannot_be_read() {
    virtual_time(0, async {
        let world = World::<Apart>::new(roomy::<Apart>(), &options());
        world.outages.set_table(1, TableState::Down);
        world.outages.lose_next("here", u64::MAX);
        let run = world.client.start("key", BRANCHES).await.unwrap();
        let cancelled = world.client.cancel(&run).await;
        assert!(matches!(cancelled, Err(RunError::Fault(_))), "{cancelled:?}");
        let began = Instant::now();
        while world.client.status(&run).await.unwrap() != Status::Cancelled {
            tokio::time::sleep(MINUTE).await;
            world.sweeper.sweep(10).await.unwrap();
            assert!(began.elapsed() < 180 * MINUTE, "it never ends");
        }
        assert!(began.elapsed() > 115 * MINUTE, "what cannot be read is waited for");
    });
}

#[test]
fn a_run_fails_at_its_deadline_if_a_table_never_answers() {
    virtual_time(0, async {
        let world = World::<Apart>::new(roomy::<Apart>(), &options());
        world.outages.set_table(1, TableState::Down);
        world.outages.lose_next("here", u64::MAX);
        let run = world.client.start("key", BRANCHES).await.unwrap();
        tokio::time::sleep(121 * MINUTE).await;
        world.outages.set_table(1, TableState::Hangs);
        let began = Instant::now();
        let swept = world.sweeper.sweep(10).await.unwrap();
        assert_eq!(swept.overdue, 1);
        assert!(began.elapsed() < MINUTE, "{:?}", began.elapsed());
        let result = world.client.result(&run).await;
        assert!(matches!(result, Err(RunError::Failed(_))), "{result:?}");
    });
}

#[test]
fn the_failure_of_a_late_run_names_the_call_that_was_lost_and_sends_nothing() {
    virtual_time(0, async {
        let world = World::<Wide>::new(roomy::<Wide>(), &options());
        world.outages.lose_next("fold", u64::MAX);
        let run = world.client.start("key", 200).await.unwrap();
        tokio::time::sleep(121 * MINUTE).await;
        let before = (world.outages.accepted("fold"), world.clouds.meter());
        assert_eq!(world.sweeper.sweep(10).await.unwrap().overdue, 1);
        let used = world.clouds.meter().since(&before.1).total().unwrap();
        assert_eq!((world.outages.accepted("fold"), used.table_creates), (before.0, 0));
        let Err(RunError::Failed(failure)) = world.client.result(&run).await else { panic!("it failed") };
        assert_eq!(failure.at, "fold", "{failure}");
    });
}

#[test]
fn a_sweep_ends_in_its_time_however_slowly_calls_are_taken() {
    virtual_time(0, async {
        let world = World::<Backlog>::new(roomy::<Backlog>(), &unfused::options());
        let calls = 30_000;
        world.outages.lose_next("slow", u64::MAX);
        let run = world.client.start("key", calls).await.unwrap();
        tokio::time::sleep(2 * MINUTE).await;
        let before = world.outages.accepted("slow");
        world.outages.set_functions(0, FunctionsState::Slow(Duration::from_secs(2)));
        let began = Instant::now();
        let swept = world.sweeper.sweep_for(4 * MINUTE).await.unwrap();
        assert!(began.elapsed() < 4 * MINUTE, "{:?}", began.elapsed());
        let sent = world.outages.accepted("slow") - before;
        assert!(swept.invoked > 0 && sent == swept.invoked as u64 && sent < calls, "{sent}, {swept:?}");
        // The run continues when the functions accept events again.
        world.outages.set_functions(0, FunctionsState::Fine);
        world.outages.lose_next("slow", 0);
        assert_eq!(world.follow(&run).await.0.unwrap(), calls);
    });
}

#[test]
fn a_part_that_can_be_read_again_is_gone_on_from() {
    virtual_time(0, async {
        let world = World::<Apart>::new(roomy::<Apart>(), &unfused::options());
        world.outages.set_table(1, TableState::Down);
        let run = world.client.start("key", BRANCHES).await.unwrap();
        for _ in 0..90 {
            tokio::time::sleep(MINUTE).await;
            world.sweeper.sweep(10).await.unwrap();
        }
        world.outages.set_table(1, TableState::Fine);
        let (result, took) = world.follow(&run).await;
        assert_eq!(result.unwrap(), Apart::plain(BRANCHES).await);
        // A quarter of the run's age, and the time until the next sweep.
        assert!(took <= Duration::from_secs(30 * 60), "{took:?}");
    });
}

mod three {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// Three simultaneous fan-outs that have no result for a long time.
        #[workflow]
        pub(crate) async fn three(n: u64) -> u64 {
            let (a, b, c) = join!(
                fan_out(0..n, async |x| if x == 7 { once(x).await } else { stuck(x).await }),
                fan_out(0..n, async |x| stuck(x).await),
                fan_out(0..n, async |x| stuck(x).await),
            );
            (a.len() + b.len() + c.len()) as u64
        }

        #[function(on = AWS)]
        async fn once(x: u64) -> u64 { x }

        #[function(on = AWS)]
        async fn stuck(x: u64) -> u64 { x }
    }
}

/// A table that takes a second for each read.
struct Slow;

impl Layer for Slow {
    async fn read(&self, beneath: &Backend, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        tokio::time::sleep(Duration::from_secs(1)).await;
        layer::read(beneath, keys).await
    }
}

#[test]
fn every_part_has_its_turn_where_a_sweep_can_look_at_half_of_them() {
    let slow = |backends| layer::over_all(backends, |_| Slow);
    virtual_time(0, async {
        let world = World::<Three>::swept_by(roomy::<Three>(), &unfused::options(), &slow);
        world.outages.lose_next("stuck", u64::MAX);
        world.outages.lose_next("once", 1);
        world.client.start("key", 400).await.unwrap();
        let (mut sweeps, began) = (0, Instant::now());
        while world.outages.accepted("once") < 2 {
            tokio::time::sleep(MINUTE).await;
            world.sweeper.sweep_for(Duration::from_secs(40)).await.unwrap();
            sweeps += 1;
            assert!(began.elapsed() < Duration::from_secs(24 * 3_600), "not found by {sweeps} sweeps");
        }
    });
}
