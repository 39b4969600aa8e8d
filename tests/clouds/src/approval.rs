//! A workflow that waits for an answer, and then for a time. It continues with each kind of event: a single
//! call, a chunk and a batch.

macro_rules! approval {
    ($cloud:ident, $provider:ident, $region:tt) => {
        use std::time::Duration;

        use jointlambda::prelude::*;

        use crate::executions::note;

        jointlambda::workflow! {
            const $cloud: Cloud = Cloud::$provider($region);

            /// Adds up the squares of all numbers below the answer.
            #[workflow]
            pub async fn approval(name: String, sleep_s: u64) -> u64 {
                let (ticket, answer) = callback::<u64>();
                ask(name, ticket).await;
                let answer = answer.await;
                sleep(Duration::from_secs(sleep_s)).await;
                let squares = fan_out(0..answer, async |x| square(x).await).chunks(2).await;
                total(squares).await
            }

            #[function(on = $cloud, memory = 256, timeout = "20s")]
            async fn ask(name: String, ticket: Ticket) { note(format_args!("{name}: {ticket}")); }

            #[function(on = $cloud, memory = 256, timeout = "20s")]
            async fn square(x: u64) -> u64 {
                note("square");
                x * x
            }

            #[function(on = $cloud, memory = 256, timeout = "20s", batch(size = 8, wait = "100ms"))]
            async fn total(items: Vec<Vec<u64>>) -> Vec<u64> {
                note("total");
                items.into_iter().map(|squares| squares.into_iter().sum()).collect()
            }
        }
    };
}

pub mod aws {
    //! The workflow on AWS.

    approval!(AWS, aws, "us-east-1");
}

pub mod aliyun {
    //! The workflow on Alibaba Cloud.

    approval!(ALI, aliyun, "cn-hongkong");
}
