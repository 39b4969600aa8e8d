//! Events that come again. The platform may deliver an event many times, so each delivery must cost little.

use jointlambda::Workflow;
use jointlambda_local::virtual_time;
use jointlambda_testing::harness::Harness;
use jointlambda_testkit::fault::{Action, Operation, Schedule};
use jointlambda_trials::trial::Sound;

mod lists {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// One event starts and ends all branches of ten fan-outs, as these call nothing.
        #[workflow]
        pub(crate) async fn lists(x: u64) -> u64 {
            let mut sum = double(x).await;
            for _ in 0..10 {
                sum += fan_out(vec![1, 2], async |one| one).await.iter().sum::<u64>();
            }
            sum
        }

        #[function]
        async fn double(x: u64) -> u64 { 2 * x }
    }
}

/// The operations of a run under these faults.
fn operations<W: Workflow<Input = u64>>(faults: Vec<(u64, Action)>) -> Vec<Operation> {
    virtual_time(0, async {
        let harness = Harness::<W>::new(&Sound { sweeps: true }, &Schedule(faults)).unwrap();
        let run = harness.start("key", &1).await.unwrap();
        harness.end_of(&run).await.unwrap().unwrap();
        harness.drain_events().await;
        harness.faults.log()
    })
}

/// Each branch finds its fan-in complete then. If each of them continued from there, ten fan-outs of two branches would end a
/// thousand times.
#[test]
fn a_repeated_event_continues_once_from_each_fan_in() {
    let once = operations::<lists::Lists>(Vec::new());
    let answer =
        once.iter().position(|operation| *operation == Operation::Answer).expect("an event is answered");
    let twice = operations::<lists::Lists>(vec![(answer as u64, Action::CrashBefore)]);
    assert!(twice.len() > once.len(), "the event comes again");
    assert!(twice.len() <= 3 * once.len(), "{} operations, and {} without a fault", twice.len(), once.len());
}
