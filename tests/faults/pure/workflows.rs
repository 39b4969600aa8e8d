//! Workflows with `pure` calls, for tests that look at more than their results.

/// Ten calls, one after the other.
pub(super) mod ten {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("us-east-1");

        #[workflow]
        pub(crate) async fn ten(x: u64) -> u64 {
            let x = step(step(step(step(step(x).await).await).await).await).await;
            step(step(step(step(step(x).await).await).await).await).await
        }

        #[function(pure)]
        async fn step(x: u64) -> u64 { x + 1 }
    }
}

/// `pure` calls, a call with an effect, `pure` calls in each branch, and more of them.
pub(super) mod mixed {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn mixed(x: u64) -> u64 {
            let y = store(next(next(x).await).await).await;
            let all = fan_out(0..1, async |z| twice(next(y + z).await).await).await;
            twice(next(all.iter().sum::<u64>()).await).await
        }

        #[function(on = AWS, pure, timeout = "10s")]
        async fn next(x: u64) -> u64 { x + 1 }

        #[function(on = AWS, pure, timeout = "30s", memory = 1024)]
        async fn twice(x: u64) -> u64 { 2 * x }

        #[function(on = ALI)]
        async fn store(x: u64) -> u64 { x }
    }
}

/// Two copies of these calls never return the same, so a test notices if something trusts the wrong one.
pub(super) mod drawn {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn drawn(x: u64) -> u64 {
            let (y, one) = draw(x).await;
            let (z, other) = draw(y).await;
            let (a, b) = join!(look(z, one, other), look(z, one, other));
            draw(draw(a + b).await.0).await.0
        }

        #[function(on = ALI, failover = [AWS], pure)]
        async fn draw(x: u64) -> (u64, u64) { (x + 1, crate::many_faults::nonce()) }

        #[function(on = AWS)]
        async fn look(x: u64, _one: u64, _other: u64) -> u64 { x }
    }
}

/// A function that fails twice before it returns.
pub(super) mod tried {
    use std::sync::Mutex;

    use jointlambda::{call, prelude::*};

    /// The calls, each with its attempt and its id.
    pub(crate) static CALLS: Mutex<Vec<(String, String)>> = Mutex::new(Vec::new());

    fn called(name: &str, x: u64) {
        let what = format!("{name} {x} at {}", call().attempt());
        CALLS.lock().unwrap().push((what, call().id().to_owned()));
    }

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn tried(x: u64) -> Result<u64> { second(first(x).await).await }

        #[function(pure)]
        async fn first(x: u64) -> u64 {
            called("first", x);
            x + 1
        }

        #[function(pure, retry(attempts = 3, backoff = "1s"))]
        async fn second(x: u64) -> Result<u64> {
            called("second", x);
            if call().attempt() == 3 { Ok(x + 1) } else { Err(Error::new("not yet")) }
        }
    }
}

/// A function that is marked `pure`, but has an effect.
pub(super) mod wrong {
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use jointlambda::prelude::*;

    static COUNT: AtomicU64 = AtomicU64::new(0);

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");

        #[workflow]
        pub(crate) async fn wrong(x: u64) -> u64 { count(same(x).await).await }

        #[function(pure)]
        async fn same(x: u64) -> u64 { x }

        #[function(pure)]
        async fn count(x: u64) -> u64 { x + COUNT.fetch_add(1, Relaxed) }
    }
}
