//! Many branches that add a compensation at the same moment.

use std::{cell::RefCell, time::Duration};

use jointlambda_testing::harness::{Harness, Parts};
use jointlambda_testkit::fault::Schedule;
use jointlambda_trials::releases::is_write;

thread_local! {
    static FREED: RefCell<Vec<u32>> = const { RefCell::new(Vec::new()) };
}

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{Aborted, add_compensation, prelude::*};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow(cleanup = Free)]
    pub(crate) async fn book(seats: u32) -> Result<(), ()> {
        fan_out(0..seats, async |seat| add_compensation::<Free>(find(seat).await).await).await;
        Err(())
    }

    #[workflow(child)]
    pub(crate) async fn free(aborted: Aborted<u32>) {
        give_back(aborted.compensations).await;
    }

    #[function(timeout = "10s")]
    async fn find(seat: u32) -> u32 {
        seat
    }

    #[function(timeout = "10s")]
    async fn give_back(mut seats: Vec<u32>) {
        seats.sort_unstable();
        super::FREED.set(seats);
    }
}

/// Requests take as long as in a real cloud.
struct Slow;
impl Parts for Slow {}

async fn writes_for_each_of(seats: u32) -> usize {
    let harness = Harness::<workflows::Book>::new(&Slow, &Schedule::default()).unwrap();
    let run = harness.client.start("trip", seats).await.unwrap();
    assert_eq!(harness.end_of(&run).await.unwrap().unwrap(), Err(()));
    let writes = harness.faults.log().iter().filter(|operation| is_write(operation)).count();

    for _ in 0..5 {
        tokio::time::sleep(Duration::from_mins(1)).await;
        harness.sweep().await;
    }
    assert_eq!(FREED.take(), Vec::from_iter(0..seats));
    writes / seats as usize
}

#[tokio::test(start_paused = true)]
async fn each_compensation_of_a_wide_fan_out_takes_few_writes() {
    let narrow = writes_for_each_of(16).await;
    let wide = writes_for_each_of(256).await;
    assert!(wide <= 2 * narrow, "{narrow} and {wide}");
}
