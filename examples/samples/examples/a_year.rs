//! A benchmark of the test kit: a year of monthly sleeps under every fault. It prints how long that takes.

use std::time::Instant;

use jointlambda::testing::every_fault;

#[jointlambda::workflow_mod]
mod billing {
    use jointlambda::prelude::*;

    const HOME: Cloud = Cloud::server("home");

    #[workflow(deadline = "400d")]
    pub async fn year() -> u64 {
        let mut total = 0;
        for month in 1..=12 {
            sleep("30 days").await;
            total += charge(month).await;
        }
        total
    }

    #[function]
    async fn charge(month: u64) -> u64 {
        month
    }
}

fn main() {
    let began = Instant::now();
    let faults = every_fault::<billing::Year>((), |ended| assert_eq!(ended.unwrap(), 78));
    println!("{faults} faults in {:.1?}", began.elapsed());
}
