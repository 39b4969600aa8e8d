//! A parent that starts a child for each message. Their functions are on both clouds.

use jointlambda::{Topic, child, prelude::*};

jointlambda::workflow! {
    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    /// Lengths of texts. 0 ends the run.
    #[topic]
    pub const LENGTHS: Topic<usize> = Topic::named("lengths");

    /// Has its rows on AWS.
    #[workflow(show(total))]
    pub async fn parent() -> usize {
        let mut lengths = LENGTHS.open();
        let mut total = 0;
        while let length @ 1.. = lengths.next().await {
            total += child::<Writer>(double(length).await).await.len();
        }
        total
    }

    /// Its child.
    #[workflow(child)]
    pub async fn writer(length: usize) -> String {
        write(length).await
    }

    /// Has its rows on Alibaba Cloud, and is its own child.
    #[workflow(child, home = ALI, show(depth))]
    pub async fn nested(depth: u32) -> usize {
        let mut lengths = LENGTHS.open();
        match depth {
            0 => write(3).await.len(),
            _ => child::<Nested>(depth - 1).await + lengths.next().await,
        }
    }

    #[function(on = ALI, memory = 256, timeout = "20s")]
    async fn double(length: usize) -> usize {
        2 * length
    }

    #[function(on = AWS, failover = [ALI], memory = 256, timeout = "20s")]
    async fn write(length: usize) -> String {
        "x".repeat(length)
    }
}
