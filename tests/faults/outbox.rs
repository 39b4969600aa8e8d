//! Stores that send the next calls in the step that creates a row, as a server does: under faults, and what that saves.

use jointlambda::Workflow;
use jointlambda_local::virtual_time;
use jointlambda_testing::harness::Harness;
use jointlambda_testkit::fault::{Operation, Schedule};
use jointlambda_trials::{plain::Plain, search::Search, trial::Sound};

use crate::many_faults::at_random;

mod served {
    //! Functions that return something else each time, so that a test notices if the wrong copy counts.

    use jointlambda::prelude::*;

    use crate::many_faults::nonce;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");
        const AWAY: Cloud = Cloud::aws("ap-northeast-1");

        /// A chain, a map, and two branches, one on another cloud.
        #[workflow]
        pub(crate) async fn served(list: Vec<u64>) -> u64 {
            let (x, drawn) = here(0, nonce()).await;
            let all = fan_out(list, async |y| {
                let (z, drawn) = here(x + y, drawn).await;
                last(z, drawn).await
            })
            .await;
            let (y, (z, drawn)) = join!(away(all.iter().sum::<u64>()), here(x, nonce()));
            last(y + z, drawn).await
        }

        #[function(on = HOME)]
        async fn here(x: u64, _drawn: u64) -> (u64, u64) { (x + 1, nonce()) }

        #[function(on = HOME)]
        async fn last(x: u64, _drawn: u64) -> u64 { x * 2 }

        #[function(on = AWAY)]
        async fn away(x: u64) -> u64 { x + 1 }
    }
}

mod mapped {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const HOME: Cloud = Cloud::server("home");

        /// The sum of the squares.
        #[workflow]
        pub(crate) async fn mapped(list: Vec<u64>) -> u64 {
            let length = length(list.clone()).await;
            let squares = fan_out(list, async |x| square(x).await).await;
            length + squares.iter().sum::<u64>()
        }

        #[function]
        async fn length(list: Vec<u64>) -> u64 { list.len() as u64 }

        #[function]
        async fn square(x: u64) -> u64 { x * x }
    }
}

#[test]
fn a_run_survives_every_single_fault() {
    Search::new(Plain::of::<served::Served>(vec![2, 5])).singles().run();
    Search::new(Plain::of::<mapped::Mapped>(vec![2, 5, 1])).singles().run();
}

#[test]
fn a_run_survives_pairs_of_faults() {
    Search::new(Plain::of::<served::Served>(vec![2])).pairs(41).run();
    Search::new(Plain::of::<mapped::Mapped>(vec![2, 5])).pairs(7).run();
}

#[test]
fn a_run_survives_many_faults_at_random() {
    Search::new(Plain::of::<served::Served>(vec![2, 5])).random(at_random() / 5).run();
    Search::new(Plain::of::<mapped::Mapped>(vec![2, 5, 1])).random(at_random() / 5).run();
}

/// How many requests for invocations a run makes.
fn invocations<W: Workflow>(input: W::Input) -> usize
where
    W::Input: Clone,
{
    virtual_time(0, async {
        let harness = Harness::<W>::new(&Sound { sweeps: true }, &Schedule::default()).unwrap();
        let run = harness.start("key", &input).await.unwrap();
        harness.end_of(&run).await.unwrap().unwrap();
        harness.faults.log().into_iter().filter(|operation| *operation == Operation::Invoke).count()
    })
}

#[test]
fn the_calls_of_a_map_need_no_requests_of_their_own() {
    assert_eq!(invocations::<mapped::Mapped>((0..100).collect()), 0);
    // Relays start a wider one, and these send each call by itself.
    assert!(invocations::<mapped::Mapped>((0..300).collect()) > 300);
}
