//! An event is lost, and so is the copy that was handling it. The sweep then decides the next call in the
//! copy's place. No event for that call was ever sent, so the sweep must send one at once, not only after the
//! time for sending it *again*.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures_util::FutureExt;
use jointlambda::Workflow;
use jointlambda_local::{Profile, virtual_time};
use jointlambda_runtime::{Fault, Runtime, backend::Handler};
use jointlambda_testkit::{
    fault::{Action, Faults, Operation, Schedule},
    layer::{self, Received},
};
use tokio::time::Instant;

use super::{MINUTE, World, roomy, wide::Wide};
use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_trials::unfused;

/// Fan-ins with their own row, before a function whose deliveries may take most of an hour.
mod decided {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn decided(n: u64) -> u64 {
            let (a, b) = join!(short(n), short(n + 1));
            let none = fan_out(0..a / 10, async |x| short(x).await).await;
            let some = fan_out(0..b % 3, async |x| long(x).await).await;
            none.len() as u64 + some.iter().sum::<u64>()
        }

        #[function(on = AWS)]
        async fn short(x: u64) -> u64 { x }

        #[function(on = AWS, timeout = "15m")]
        async fn long(x: u64) -> u64 { x + 1 }
    }
}

/// A fan-in without its own row before such a function, and branches that may continue after their first
/// call.
mod bare {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn bare(n: u64) -> u64 {
            let all = fan_out(0..n, async |x| {
                let y = short(x).await;
                if y > 100 { short(y).await } else { y }
            })
            .await;
            long(all).await
        }

        #[function(on = AWS)]
        async fn short(x: u64) -> u64 { x }

        #[function(on = AWS, timeout = "15m")]
        async fn long(all: Vec<u64>) -> u64 { all.len() as u64 }
    }
}

/// A run that begins with such a function.
mod first {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn first(x: u64) -> u64 { long(x).await }

        #[function(on = AWS, timeout = "15m")]
        async fn long(x: u64) -> u64 { x }
    }
}

/// Each branch has two calls. Its first call ends a millisecond later than that of the previous branch.
mod staggered {
    use std::time::Duration;

    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn staggered(n: u64) -> u64 {
            let all = fan_out(0..n, async |x| {
                let y = slow(x).await;
                quick(y).await
            })
            .await;
            all.len() as u64
        }

        #[function(on = AWS, timeout = "3m")]
        async fn slow(x: u64) -> u64 {
            tokio::time::sleep(Duration::from_millis(70_000 + x)).await;
            x
        }

        #[function(on = AWS)]
        async fn quick(x: u64) -> u64 {
            super::super::begun();
            x
        }
    }
}

/// A platform that takes a crash for an answer, and never delivers that event again.
async fn forget_crashes(event: Received, handler: Arc<dyn Handler>) -> Result<(), Fault> {
    AssertUnwindSafe(event.pass_to(handler)).catch_unwind().await.unwrap_or(Ok(()))
}

/// A deployment with no part replaced, and without fusion.
struct Unchanged;

impl Parts for Unchanged {}

/// Runs `W` with a crash at an operation. Returns its operations, and how long it took.
fn run_of<W: Workflow<Output: PartialEq + std::fmt::Debug>>(
    input: W::Input,
    expected: &W::Output,
    schedule: &Schedule,
) -> (Vec<Operation>, Duration) {
    virtual_time(0, async {
        let harness =
            Harness::<W>::of(&Unchanged, Faults::new(schedule), unfused::options(), |_| ()).unwrap();
        let Harness { faults, clouds, handlers, options, observer: client, .. } = &harness;
        // A crash unwinds outside of `Parts::handler`, so this layer goes around the whole handler.
        clouds.serve(0, layer::before(handlers[0].clone(), forget_crashes));
        // Only functions crash here, so the schedule must not count operations of the client or the sweeper.
        let sweeper = Runtime::new::<W>(clouds.backends_from(0), options.clone());
        let run = client.start("key", input).await.unwrap();
        let began = Instant::now();
        let sweeping = async {
            loop {
                tokio::time::sleep(MINUTE).await;
                sweeper.sweep(10).await.unwrap();
            }
        };
        let output = tokio::select! {
            biased;
            result = client.result(&run) => result.unwrap(),
            () = sweeping => unreachable!(),
        };
        assert_eq!(output, *expected, "{schedule}");
        (faults.log(), began.elapsed())
    })
}

#[test]
fn a_run_whose_client_died_goes_on_as_soon_as_it_is_started_again() {
    virtual_time(0, async {
        let world = World::<first::First>::new(roomy::<first::First>(), &unfused::options());
        world.outages.lose_next("long", 1);
        world.client.start("key", 3).await.unwrap();
        for _ in 0..5 {
            tokio::time::sleep(MINUTE).await;
            world.sweeper.sweep(10).await.unwrap();
        }
        let run = world.client.start("key", 3).await.unwrap();
        let (result, took) = world.follow(&run).await;
        assert_eq!(result.unwrap(), 3);
        assert!(took < MINUTE, "{took:?}");
    });
}

#[test]
fn a_run_that_is_started_time_and_again_begins_its_calls_once_more() {
    super::BEGUN.set(0);
    virtual_time(0, async {
        let world = World::<Wide>::new(roomy::<Wide>(), &unfused::options());
        for _ in 0..30 {
            world.client.start("key", 3).await.unwrap();
            tokio::time::sleep(MINUTE / 4).await;
            world.sweeper.sweep(10).await.unwrap();
        }
        let run = world.client.run_id("key");
        assert_eq!(world.follow(&run).await.0.unwrap(), 5);
    });
    assert_eq!(super::BEGUN.get(), 2);
}

#[test]
fn a_sweep_leaves_alone_what_is_committed_while_it_looks() {
    super::BEGUN.set(0);
    let n = 3_000;
    virtual_time(0, async {
        let mut config = roomy::<staggered::Staggered>();
        config.profile = Profile::TOKYO;
        let world = World::<staggered::Staggered>::new(config, &unfused::options());
        let run = world.client.start("key", n).await.unwrap();
        let sweeping = async {
            loop {
                tokio::time::sleep(MINUTE / 60).await;
                world.sweeper.sweep(10).await.unwrap();
            }
        };
        tokio::select! {
            biased;
            result = world.client.result(&run) => assert_eq!(result.unwrap(), n),
            () = sweeping => unreachable!(),
        }
        world.clouds.idle().await;
    });
    assert_eq!(super::BEGUN.get(), n);
}

/// Crashes a copy at each operation of a run, until the operation that may have sent the long function. That
/// is the last operation of the kind `last` before the `long`-th function begins.
fn is_sent_at_once<W: Workflow<Input = u64, Output = u64>>(input: u64, last: Operation, long: usize) {
    let expected = virtual_time(0, W::plain(input));
    let (fault_free, _) = run_of::<W>(input, &expected, &Schedule::default());
    let begins = fault_free.iter().enumerate().filter(|(_, one)| **one == Operation::Begin);
    let begins: Vec<_> = begins.map(|(number, _)| number).collect();
    // After this operation, the sweep waits for the platform's deliveries.
    let last = fault_free[..begins[long]].iter().rposition(|one| *one == last).unwrap();
    let mut tried = 0;
    for (number, &operation) in fault_free.iter().enumerate().take(last + 1).skip(begins[0]) {
        for action in [Action::CrashBefore, Action::CrashAfter] {
            if !action.applies_to(operation) || (number, action) == (last, Action::CrashAfter) {
                continue;
            }
            let schedule = Schedule(vec![(number as u64, action)]);
            let (_, took) = run_of::<W>(input, &expected, &schedule);
            assert!(took <= 4 * MINUTE, "{schedule} ({operation:?}): {took:?}");
            tried += 1;
        }
    }
    assert!(tried > 10, "{tried}");
}

#[test]
fn what_a_sweep_decides_is_sent_by_it_however_long_the_function_that_follows() {
    is_sent_at_once::<decided::Decided>(1, Operation::Create, 2);
    is_sent_at_once::<bare::Bare>(3, Operation::Arrive, 3);
}
