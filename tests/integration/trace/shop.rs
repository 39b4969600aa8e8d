//! The workflows to trace: one with everything that makes a span, and a wide one.

/// A text that must not appear in any trace.
pub(crate) const SECRET: &str = "open sesame";

pub(crate) mod orders {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow]
        pub(crate) async fn shop(orders: Vec<u64>, secret: String) -> Result<u64> {
            let mut left = open(secret).await;
            while left > 1 {
                left = count(left).await;
            }
            let prices = fan_out(orders, async |order| {
                let (price, tax) = join!(price(order), tax(order));
                count(price + tax).await
            })
            .await;
            let first = race!(pay(1), pay(prices.len() as u64))?;
            sleep("1s").await;
            let sure = catch(breaks(first)).await.unwrap_or(1);
            pay(sure + 1).await
        }

        #[function(on = AWS, failover = [ALI])]
        async fn open(secret: String) -> u64 { secret.len() as u64 / 3 }

        #[function(on = ALI)]
        async fn count(left: u64) -> u64 {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            left - 1
        }

        #[function(on = AWS)]
        async fn price(order: u64) -> u64 {
            assert_ne!(order, 13, "there is no such order");
            order
        }

        #[function(on = ALI)]
        async fn tax(order: u64) -> u64 { order / 2 }

        #[function(on = AWS)]
        async fn pay(x: u64) -> Result<u64> {
            tokio::time::sleep(std::time::Duration::from_secs(x)).await;
            if x > 0 { Ok(x) } else { Err(Error::new("nothing to pay")) }
        }

        #[function(on = ALI)]
        async fn breaks(x: u64) -> u64 { panic!("{x} is too much") }
    }
}

pub(crate) mod wide {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

        #[workflow(max_branches = 10000)]
        pub(crate) async fn wide(branches: u64) -> usize {
            fan_out(0..branches, async |x| double(x).await).await.len()
        }

        #[function(on = ALI)]
        async fn double(x: u64) -> u64 { 2 * x }
    }
}
