//! Branches in chunks. One fails while others still run.

use jointlambda::prelude::*;

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    pub(crate) async fn chunk(n: u64) -> u64 {
        let all = fan_out(0..n, async |x| flaky(x).await).chunks(2).await;
        last(all).await
    }

    #[function]
    async fn flaky(x: u64) -> (u64, u64) {
        let nonce = super::called("flaky", x);
        tokio::time::sleep(std::time::Duration::from_millis(x * 200)).await;
        if x == 1 {
            super::may_fail("flaky");
        }
        (x, nonce)
    }

    #[function]
    async fn last(all: Vec<(u64, u64)>) -> u64 {
        all.iter().for_each(|(x, seen)| super::saw(*x, *seen));
        all.iter().map(|(x, _)| x).sum()
    }
}
