//! Calls on one cloud. One of them fails.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    pub(crate) async fn row(x: u64) -> u64 {
        let y = step(step(x).await).await;
        let z = flaky(y).await;
        step(step(z).await).await
    }

    #[function]
    async fn step(x: u64) -> u64 {
        super::called("step", x);
        x + 1
    }

    #[function]
    async fn flaky(x: u64) -> u64 {
        super::called("flaky", x);
        super::may_fail("flaky");
        x * 2
    }
}
