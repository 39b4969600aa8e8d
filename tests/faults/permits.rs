//! Limits under every single fault, and on a quorum: executions never overlap, and no waiter is forgotten.

use std::{cell::Cell, time::Duration};

use jointlambda::testing::every_fault;
use jointlambda_local::{CloudConfig, Config, LocalClouds, virtual_time};
use jointlambda_quorum::Quorum;
use jointlambda_trials::{limits::keeps_limits, on_table::with_table};

thread_local! {
    /// How many executions are inside the function, and the most that have been.
    static INSIDE: Cell<(u32, u32)> = const { Cell::new((0, 0)) };
}

/// An execution, also one that a crash drops.
struct Inside;

impl Drop for Inside {
    fn drop(&mut self) {
        INSIDE.with(|inside| inside.update(|(now, most)| (now - 1, most)));
    }
}

/// Returns the most executions that have overlapped on this thread.
async fn work() -> u32 {
    INSIDE.with(|inside| inside.update(|(now, most)| (now + 1, most.max(now + 1))));
    let _inside = Inside;
    tokio::time::sleep(Duration::from_secs(5)).await;
    INSIDE.get().1
}

#[jointlambda::workflow_mod]
mod workflow {
    use jointlambda::{Limit, prelude::*};

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");
    const ONE: Limit = Limit::named("one").at_once(1).rate(6, "1m").burst(2);

    #[workflow]
    pub(super) async fn queued() -> Vec<u32> {
        fan_out(0..3_u32, async |_| alone().await).await
    }

    #[function(on = ALI, failover = [AWS], limit = ONE)]
    async fn alone() -> u32 {
        super::work().await
    }
}

#[test]
fn executions_never_overlap_and_all_calls_end() {
    every_fault::<workflow::Queued>((), |result| assert_eq!(result.unwrap(), [1, 1, 1]));
}

#[test]
fn a_quorum_keeps_the_contract() {
    virtual_time(0, async {
        let stores = LocalClouds::new(Config::of(["A", "B", "C"].map(CloudConfig::aws))).unwrap();
        let quorum = Quorum::new("quorum", stores.backends().try_into().unwrap(), None);
        quorum.init().await.unwrap();
        let (_clouds, client) = with_table(|_| quorum.behind(&stores.backends()).remove(0).table);
        keeps_limits(&client).await;
    });
}
