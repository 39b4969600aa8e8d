//! A crate with strict lints: rustc must not complain about the generated code.
#![deny(warnings)]
#![deny(missing_docs, missing_debug_implementations, unreachable_pub, unused, unused_results)]
#![deny(unused_qualifications, let_underscore_drop, trivial_casts)]
#![deny(rust_2018_idioms, future_incompatible, nonstandard_style, single_use_lifetimes)]
#![forbid(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]
#![forbid(unsafe_code, unused_imports, unused_macros, unused_must_use)]
#![deny(clippy::all, clippy::pedantic, clippy::nursery)]

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Adds up.
    ///
    /// And more.
    #[workflow]
    async fn total(list: Vec<u32>) -> Result<Summary> {
        let mut sum = 0;
        let doubled = fan_out(list.clone(), async |x| {
            let x = double(x).await;
            let (x, more) = join!(double(x), async { x + 1 });
            if x > 3 { double(x + more).await } else { x }
        })
        .await;
        for x in doubled {
            sum += double(x).await;
            while sum > 1000 {
                sum = halve(sum).await?;
            }
        }
        let text = match list.len() {
            0 => "none".to_owned(),
            n => format!("{n}, {sum}"),
        };
        sleep("1s").await;
        let end = catch(double(sum)).within("1h").await.unwrap_or(sum);
        Ok(Summary { text, last: end })
    }

    /// What is found.
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Summary {
        text: String,
        last: u32,
    }

    /// Doubles.
    #[function(on = AWS, failover = [ALI])]
    async fn double(x: u32) -> u32 {
        2 * x
    }

    #[function(on = ALI)]
    async fn halve(x: u32) -> Result<u32> {
        Ok(x / 2)
    }
}

/// Functions for other modules.
#[expect(clippy::redundant_pub_crate, reason = "`unreachable_pub` asks for it")]
mod steps {
    use jointlambda::{Limit, prelude::*};

    const PER_CARD: Limit = Limit::named("card").at_once(1);

    #[function(retry(attempts = 2, unless = String::is_empty), limit = PER_CARD.of(card))]
    pub(super) async fn charge(card: &str, cents: u32) -> Result<u32, String> {
        tokio::task::yield_now().await;
        cents.checked_sub(1).ok_or_else(|| card.to_owned())
    }

    #[function]
    #[expect(unused_variables, reason = "only a longer name and a method contain `len`")]
    pub(super) async fn measure(len: u32, length: String) -> usize {
        length.len()
    }
}

#[jointlambda::workflow_mod]
#[expect(clippy::redundant_pub_crate, reason = "`unreachable_pub` asks for it")]
mod shop {
    use futures_util::future::try_join_all;
    use jointlambda::prelude::*;

    use super::steps::{self, charge};

    const HOME: Cloud = Cloud::server("home");

    #[workflow]
    pub(super) async fn order(card: String, prices: Vec<u32>) -> Result<usize, String> {
        let paid = try_join_all(prices.iter().map(|&cents| charge(&card, cents))).await?;
        sleep_until(now()).await;
        jointlambda::select! {
            () = sleep("1h"), if paid.is_empty() => {}
            () = sleep("2h") => {}
        }
        Ok(steps::measure(0, card).await + paid.len())
    }
}

fn main() {
    const fn used<W: jointlambda::Workflow>() {}
    used::<Total>();
    used::<shop::Order>();
    let summary = Summary { text: String::new(), last: 0 };
    drop((summary.text, summary.last));
}
