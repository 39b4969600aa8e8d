//! Workflows that fail until their cause is repaired. Their functions return something else for each call.

pub(crate) mod chunk;
pub(crate) mod row;

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
};

thread_local! {
    /// Whether some functions fail. Virtual time runs on one thread.
    pub(crate) static BROKEN: Cell<bool> = const { Cell::new(false) };
    /// The calls of functions, in order. Each has its argument and a unique number.
    pub(super) static CALLS: RefCell<Vec<(&'static str, u64, u64)>> = const { RefCell::new(Vec::new()) };
}

/// Records a call. Returns its unique number.
fn called(function: &'static str, x: u64) -> u64 {
    CALLS.with_borrow_mut(|calls| {
        let nonce = calls.len() as u64;
        calls.push((function, x, nonce));
        nonce
    })
}

fn may_fail(what: &str) {
    assert!(!BROKEN.get(), "{what} is broken");
}

pub(crate) mod chain {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn chain(x: u64) -> u64 {
            let (y, text) = before(x).await;
            let z = flaky(y, text).await;
            after(z).await
        }

        #[function(on = ALI, failover = [AWS])]
        async fn before(x: u64) -> (u64, String) {
            super::called("before", x);
            (x + 1, "x".repeat(3_000 * x as usize))
        }

        #[function(on = AWS)]
        async fn flaky(x: u64, text: String) -> u64 {
            super::called("flaky", x);
            super::may_fail("flaky");
            x * 2 + text.len() as u64
        }

        #[function(on = ALI)]
        async fn after(x: u64) -> u64 {
            super::called("after", x);
            x + 3
        }
    }
}

/// Consecutive `pure` calls, one of which fails, and a call after them.
pub(crate) mod line {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn line(x: u64) -> u64 { after(flaky(before(x).await).await).await }

        #[function(pure)]
        async fn before(x: u64) -> u64 {
            super::called("before", x);
            x + 1
        }

        #[function(pure)]
        async fn flaky(x: u64) -> u64 {
            super::called("flaky", x);
            super::may_fail("flaky");
            x * 2
        }

        #[function]
        async fn after(x: u64) -> u64 {
            super::called("after", x);
            x + 3
        }
    }
}

pub(crate) mod branches {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// A branch fails while others still run. In the next turns, the last branch fails.
        #[workflow]
        pub(crate) async fn branches(input: (u64, u64)) -> u64 {
            let (n, turns) = input;
            let mut sum = 0;
            for turn in 0..turns {
                let all = fan_out(0..n, async |x| {
                    let (y, seen) = slow(x + 10 * turn).await;
                    if x == 0 { flaky(y, seen).await } else { sink(y, seen).await }
                })
                .await;
                sum += all.iter().sum::<u64>();
            }
            last(sum).await
        }

        #[function(on = ALI, failover = [AWS])]
        async fn slow(x: u64) -> (u64, u64) {
            let nonce = super::called("slow", x);
            tokio::time::sleep(std::time::Duration::from_millis(x % 10 * 400)).await;
            (x, nonce)
        }

        #[function(on = AWS)]
        async fn flaky(x: u64, seen: u64) -> u64 {
            super::called("flaky", x);
            super::may_fail("flaky");
            super::saw(x, seen);
            x + 1
        }

        #[function(on = AWS)]
        async fn sink(x: u64, seen: u64) -> u64 {
            super::saw(x, seen);
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            x + 1
        }

        #[function(on = AWS)]
        async fn last(x: u64) -> u64 {
            super::called("last", x);
            x
        }
    }
}

pub(crate) mod glue {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// The code after a fan-in fails, and so does the code after a function.
        #[workflow]
        pub(crate) async fn glue(x: u64) -> u64 {
            let all = fan_out(0..x, async |x| step(x).await).await;
            super::may_fail("the glue");
            let sum = step(all.iter().sum::<u64>()).await;
            let (a, b) = join!(step(sum), async { step(step(sum).await).await });
            a * b
        }

        #[function(on = ALI, failover = [AWS])]
        async fn step(x: u64) -> u64 {
            super::called("step", x);
            x + 1
        }
    }
}

pub(crate) mod together {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// A `first_ok` whose branches use a batch. Some members and some branches fail.
        #[workflow]
        pub(crate) async fn together(n: u64) -> Result<u64> {
            let won = first_ok(2, 0..n, async |x| {
                let (y, seen) = gathered(x).await;
                if x == 0 { flaky(y, seen).await } else { sink(y, seen).await }
            })
            .await?;
            let (last, seen) = gathered(won.len() as u64 * 100).await;
            flaky(last, seen).await
        }

        #[function(on = ALI, failover = [AWS], batch(size = 2, wait = "300ms"), timeout = "60s")]
        async fn gathered(items: Vec<u64>) -> Vec<(u64, u64)> {
            items.into_iter().map(|x| (x, super::called("gathered", x))).collect()
        }

        #[function(on = AWS)]
        async fn flaky(x: u64, seen: u64) -> Result<u64> {
            super::may_fail("flaky");
            super::saw(x, seen);
            Ok(x)
        }

        #[function(on = AWS)]
        async fn sink(x: u64, seen: u64) -> Result<u64> {
            super::saw(x, seen);
            tokio::time::sleep(std::time::Duration::from_millis(x * 50)).await;
            Ok(x)
        }
    }
}

pub(crate) mod inner {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// Part of a branch fails, so the branch has arrived while its other parts still run.
        #[workflow]
        pub(crate) async fn inner(n: u64) -> Result<u64> {
            let won = first_ok(2, 0..n, async |x| {
                let all = fan_out(0..2, async |y| {
                    let (z, seen) = slow(2 * x + y).await;
                    if z == 0 { flaky(z, seen).await } else { sink(z, seen).await }
                })
                .await;
                Ok::<u64, Error>(all.iter().sum::<u64>())
            })
            .await?;
            Ok(last(won.iter().sum::<u64>()).await)
        }

        #[function(on = ALI, failover = [AWS])]
        async fn slow(x: u64) -> (u64, u64) {
            let nonce = super::called("slow", x);
            tokio::time::sleep(std::time::Duration::from_millis(x * 150)).await;
            (x, nonce)
        }

        #[function(on = AWS)]
        async fn flaky(x: u64, seen: u64) -> u64 {
            super::may_fail("flaky");
            super::saw(x, seen);
            x + 1
        }

        #[function(on = AWS)]
        async fn sink(x: u64, seen: u64) -> u64 {
            super::saw(x, seen);
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            x + 1
        }

        #[function(on = AWS)]
        async fn last(x: u64) -> u64 { x }
    }
}

pub(crate) mod gather {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// The fan-out is the end of the run. One branch fails while another still runs.
        #[workflow]
        pub(crate) async fn gather(n: u64) -> Vec<u64> {
            fan_out(0..n, async |x| {
                let (y, seen) = slow(x).await;
                if x == 0 { flaky(y, seen).await } else { sink(y, seen).await }
            })
            .await
        }

        #[function(on = ALI, failover = [AWS])]
        async fn slow(x: u64) -> (u64, u64) {
            let nonce = super::called("slow", x);
            tokio::time::sleep(std::time::Duration::from_secs(4 * x)).await;
            (x, nonce)
        }

        #[function(on = AWS)]
        async fn flaky(x: u64, seen: u64) -> u64 {
            super::may_fail("flaky");
            super::saw(x, seen);
            x + 1
        }

        #[function(on = AWS)]
        async fn sink(x: u64, seen: u64) -> u64 {
            super::saw(x, seen);
            x + 1
        }
    }
}

pub(crate) mod apart {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// One of two branches fails, while the other has two more calls to make.
        #[workflow]
        pub(crate) async fn apart(x: u64) -> u64 {
            let (a, b) = join!(flaky(x), async {
                let (y, seen) = slow(x + 1).await;
                sink(y, seen).await
            });
            a + b
        }

        #[function(on = ALI, failover = [AWS])]
        async fn slow(x: u64) -> (u64, u64) {
            let nonce = super::called("slow", x);
            tokio::time::sleep(std::time::Duration::from_secs(5)).await;
            (x, nonce)
        }

        #[function(on = AWS)]
        async fn flaky(x: u64) -> u64 {
            super::may_fail("flaky");
            x * 2
        }

        #[function(on = ALI)]
        async fn sink(x: u64, seen: u64) -> u64 {
            super::saw(x, seen);
            x + 1
        }
    }
}

pub(crate) mod both {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// Both branches fail, the second one later. Its platform gives up on it while the run is being
        /// redriven because of the first one.
        #[workflow]
        pub(crate) async fn both(x: u64) -> u64 {
            let (a, b) = join!(flaky(x), async { flaky(after(x).await).await });
            a + b
        }

        #[function(on = ALI, failover = [AWS])]
        async fn after(x: u64) -> u64 {
            tokio::time::sleep(std::time::Duration::from_millis(60)).await;
            x + 1
        }

        #[function(on = AWS)]
        async fn flaky(x: u64) -> u64 {
            super::may_fail("flaky");
            x * 2
        }
    }
}

pub(crate) mod errs {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        /// Functions return an `Err`, in nested branches and at the end.
        #[workflow]
        pub(crate) async fn errs(n: u64) -> Result<u64> {
            let text = much(n).await;
            let sums = try_fan_out(0..n, async |x| {
                let all = try_fan_out(0..2, async |y| {
                    let (z, seen) = step(2 * x + y, text.clone()).await;
                    check(z, seen).await
                })
                .await?;
                Ok::<_, Error>(all.iter().sum::<u64>())
            })
            .await?;
            check(sums.iter().sum(), 0).await
        }

        #[function(on = AWS)]
        async fn much(n: u64) -> String {
            super::called("much", n);
            "x".repeat(50_000)
        }

        #[function(on = ALI, failover = [AWS])]
        async fn step(x: u64, text: String) -> (u64, u64) {
            let nonce = super::called("step", x);
            (x + text.len() as u64, nonce)
        }

        #[function(on = AWS)]
        async fn check(x: u64, seen: u64) -> Result<u64> {
            super::called("check", x);
            if super::BROKEN.get() && x % 2 == 1 {
                return Err(Error::new("odd"));
            }
            super::saw(x, seen);
            Ok(x + 1)
        }
    }
}

pub(crate) mod last {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        /// The last function returns an `Err`, or the code after it creates one.
        #[workflow]
        pub(crate) async fn last(x: u64) -> Result<u64> {
            let y = before(x).await;
            if y > 9 { Err(Error::new("too much"))? }
            check(y).await
        }

        #[function(on = AWS)]
        async fn before(x: u64) -> u64 {
            super::called("before", x);
            x + 1
        }

        #[function(on = AWS)]
        async fn check(x: u64) -> Result<u64> {
            super::called("check", x);
            if super::BROKEN.get() { Err(Error::new("no")) } else { Ok(x) }
        }
    }
}

thread_local! {
    /// The unique numbers that were seen for each value.
    pub(super) static SEEN: RefCell<BTreeMap<u64, BTreeSet<u64>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Records that a function saw `nonce` for the value `x`.
fn saw(x: u64, nonce: u64) {
    SEEN.with_borrow_mut(|seen| seen.entry(x).or_default().insert(nonce));
}

pub(crate) mod slow {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn slow(n: u64) -> u64 {
            let mut x = flaky(0).await;
            for _ in 0..n {
                x = hour(x).await;
            }
            x
        }

        #[function(on = AWS)]
        async fn flaky(x: u64) -> u64 {
            super::may_fail("flaky");
            x
        }

        #[function(on = AWS, timeout = "900s")]
        async fn hour(x: u64) -> u64 {
            super::called("hour", x);
            tokio::time::sleep(std::time::Duration::from_secs(600)).await;
            x + 1
        }
    }
}
