//! Calls that share a process, one after another or in a chunk. Their runs are cancelled, fail and are
//! redriven, or the platform gives up on an event.

use jointlambda_runtime::Cause;
use jointlambda_trials::{
    plain::Plain,
    sampling::stride,
    search::{Search, Share},
    unfused::with_fusion,
};

use crate::{
    cancelling::{Cancel, is_cancelled_while_its_platform_gives_up},
    fused::line::Line,
    given_up::is_given_up,
    many_faults::{at_random, chain::Chain},
    redriving::{
        Redrive, continues_while_its_platform_gives_up,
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
        Search::new(Cancel::new::<Chain>(3)).singles().run();
        Search::new(Cancel::new::<Line>(1)).some_singles(Share::OneIn(stride(5))).run();
    });
    Search::new(Cancel::new::<Chunked>(3)).some_singles(Share::OneIn(stride(2))).run();
}

#[test]
fn a_run_is_cancelled_while_its_platform_gives_up() {
    with_fusion(|| is_cancelled_while_its_platform_gives_up(Cancel::new::<Chain>(3)));
    is_cancelled_while_its_platform_gives_up(Cancel::new::<Chunked>(3));
}

#[test]
fn what_a_platform_gives_up_fails_a_run_once_or_not_at_all() {
    for cause in [Cause::Call, Cause::Surroundings] {
        with_fusion(|| is_given_up(Plain::of::<Line>(1), cause));
        is_given_up(Plain::of::<Chunked>(3), cause);
    }
}

#[test]
fn a_redriven_run_goes_on_from_what_was_committed() {
    with_fusion(|| {
        for scenario in [Redrive::new::<Row>(3), Redrive::new::<Errs>(2), Redrive::new::<Branches>((3, 2))] {
            Search::new(scenario.after_ms([0, 100])).singles().run();
        }
    });
    Search::new(Redrive::new::<Chunk>(4).after_ms([0, 100, 450])).singles().run();
}

#[test]
fn a_platform_that_gives_up_on_what_was_left_changes_nothing() {
    let moments = || (0..600).step_by(100);
    with_fusion(|| {
        continues_while_its_platform_gives_up(Redrive::new::<Branches>((2, 1)).after_ms(moments()))
    });
    continues_while_its_platform_gives_up(Redrive::new::<Chunk>(4).after_ms(moments()));
}

#[test]
fn chunks_survive_pairs_of_faults_and_many_at_random() {
    Search::new(Plain::of::<Chunked>(3)).pairs(stride(11)).run();
    Search::new(Plain::of::<Chunked>(4)).random(at_random() / 10).run();
}
