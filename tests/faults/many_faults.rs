//! Pairs of faults, and many random faults, in small workflows with every construct.
//!
//! After each schedule, no consumer may have seen another outcome than that of the direct call, and no row may exist that a run
//! without faults does not make.

use jointlambda_trials::{plain::Plain, search::Search};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A different number for each execution. So two copies of a function never return the same, and neither does
/// glue that runs twice. A test notices if something trusts the wrong copy.
pub(crate) fn nonce() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Relaxed)
}

pub(crate) mod chain {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn chain(x: u64) -> u64 {
            let (y, drawn) = there(x).await;
            here(y, drawn, super::nonce()).await
        }

        #[function(on = ALI, failover = [AWS])]
        async fn there(x: u64) -> (u64, u64) {
            (x + 1, super::nonce())
        }

        #[function(on = AWS)]
        async fn here(x: u64, _drawn: u64, _salt: u64) -> u64 {
            x * 2
        }
    }
}

pub(crate) mod fan {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn fan(list: Vec<u64>) -> u64 {
            let all = fan_out(list, async |x| {
                if x > 1 { there(x).await } else { (x, super::nonce()) }
            })
            .await;
            let sum = all.iter().map(|(x, _)| x).sum::<u64>();
            here(sum, all[0].1, super::nonce()).await
        }

        #[function(on = ALI, failover = [AWS])]
        async fn there(x: u64) -> (u64, u64) {
            (x + 1, super::nonce())
        }

        #[function(on = AWS)]
        async fn here(x: u64, _drawn: u64, _salt: u64) -> u64 {
            x * 2
        }
    }
}

pub(crate) mod turns {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn turns(n: u64) -> Result<u64> {
            let mut x = 1;
            for i in 0..n {
                let drawn = super::nonce();
                let ((a, seen), b) = join!(there(x), async { here(x + i, drawn, super::nonce()).await.unwrap_or(7) });
                x = there(a + b + seen - seen).await.0;
            }
            here(x, 0, super::nonce()).await
        }

        #[function(on = ALI, failover = [AWS])]
        async fn there(x: u64) -> (u64, u64) {
            (x + 1, super::nonce())
        }

        #[function(on = AWS)]
        async fn here(x: u64, _drawn: u64, _salt: u64) -> Result<u64> {
            if x.is_multiple_of(3) { Err(Error::new("three")) } else { Ok(x * 2) }
        }
    }
}

#[test]
fn a_chain_survives_pairs_of_faults() {
    Search::new(Plain::of::<chain::Chain>(3)).pairs(1).run();
}

#[test]
fn a_map_survives_pairs_of_faults() {
    Search::new(Plain::of::<fan::Fan>(vec![2, 1, 5])).pairs(1).run();
}

#[test]
fn a_loop_of_joins_survives_pairs_of_faults() {
    Search::new(Plain::of::<turns::Turns>(1)).pairs(1).run();
}

#[test]
fn a_chain_survives_many_faults_at_random() {
    Search::new(Plain::of::<chain::Chain>(3)).random(at_random()).run();
}

#[test]
fn a_map_survives_many_faults_at_random() {
    Search::new(Plain::of::<fan::Fan>(vec![2, 1, 5])).random(at_random()).run();
}

#[test]
fn a_loop_of_joins_survives_many_faults_at_random() {
    Search::new(Plain::of::<turns::Turns>(2)).random(at_random()).run();
}

/// How many random schedules each workflow gets: `JOINTLAMBDA_SCHEDULES`, or by default enough for over
/// 100,000 in all tests together.
pub(crate) fn at_random() -> usize {
    jointlambda_trials::sampling::random_count(10_000)
}
