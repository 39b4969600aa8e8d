//! Calls that share a process, one after another or in a chunk. Their runs are cancelled, fail and are
//! redriven, or the platform gives up on an event.

use std::time::Duration;

use jointlambda_runtime::Cause;
use jointlambda_trials::{
    faulty::{survive_pairs, survive_random},
    schedules::stride,
    unfused::with_fusion,
};

use crate::{
    cancelling::{is_cancelled_anywhere, is_cancelled_while_its_platform_gives_up},
    fused::line::Line,
    given_up::is_given_up,
    many_faults::{at_random, chain::Chain},
    redriving::{
        goes_on_whatever_happens, goes_on_while_its_platform_gives_up,
        shapes::{branches::Branches, chunk::Chunk, errs::Errs, row::Row},
    },
};

mod chunked {
    use jointlambda::prelude::*;

    use crate::many_faults::nonce;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// Two events carry the branches. One branch continues alone, and two functions see all results.
        #[workflow]
        pub(crate) async fn chunked(n: u64) -> (u64, bool) {
            let all = fan_out(0..n, async |x| {
                let drawn = draw(x).await;
                if x == 1 { see(drawn).await } else { drawn }
            })
            .chunks(2)
            .await;
            let first = sum(all.clone()).await;
            (first.0, first == sum(all).await)
        }

        #[function(on = ALI, failover = [AWS])]
        async fn draw(x: u64) -> (u64, u64) { (x + 1, nonce()) }

        #[function(on = AWS)]
        async fn see(drawn: (u64, u64)) -> (u64, u64) { drawn }

        #[function(on = AWS)]
        async fn sum(all: Vec<(u64, u64)>) -> (u64, Vec<u64>) {
            (all.iter().map(|(x, _)| x).sum(), all.iter().map(|(_, drawn)| *drawn).collect())
        }
    }
}
use chunked::Chunked;

#[test]
fn a_run_is_cancelled_anywhere() {
    with_fusion(|| {
        is_cancelled_anywhere::<Chain>(3, 1);
        is_cancelled_anywhere::<Line>(1, stride(5));
    });
    is_cancelled_anywhere::<Chunked>(3, stride(2));
}

#[test]
fn a_run_is_cancelled_while_its_platform_gives_up() {
    with_fusion(|| is_cancelled_while_its_platform_gives_up::<Chain>(3));
    is_cancelled_while_its_platform_gives_up::<Chunked>(3);
}

#[test]
fn what_a_platform_gives_up_fails_a_run_once_or_not_at_all() {
    for cause in [Cause::Call, Cause::Surroundings] {
        with_fusion(|| is_given_up::<Line>(&1, cause));
        is_given_up::<Chunked>(&3, cause);
    }
}

#[test]
fn a_redriven_run_goes_on_from_what_was_committed() {
    with_fusion(|| {
        for after_ms in [0, 100] {
            let after = Duration::from_millis(after_ms);
            goes_on_whatever_happens::<Row>(3, after, 1);
            goes_on_whatever_happens::<Errs>(2, after, 1);
            goes_on_whatever_happens::<Branches>((3, 2), after, 1);
        }
    });
    for after_ms in [0, 100, 450] {
        goes_on_whatever_happens::<Chunk>(4, Duration::from_millis(after_ms), 1);
    }
}

#[test]
fn a_platform_that_gives_up_on_what_was_left_changes_nothing() {
    let moments = || (0..600).step_by(100).map(Duration::from_millis);
    with_fusion(|| goes_on_while_its_platform_gives_up::<Branches>((2, 1), moments()));
    goes_on_while_its_platform_gives_up::<Chunk>(4, moments());
}

#[test]
fn chunks_survive_pairs_of_faults_and_many_at_random() {
    survive_pairs::<Chunked>(3, stride(11));
    survive_random::<Chunked>(4, at_random() / 10, 21);
}
