//! A workflow that waits for a time, for two answers, and for a third answer that never comes.

use jointlambda::prelude::*;

/// The answers that the workflow got.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answered {
    /// Answer to the first ticket.
    pub first: u64,
    /// Answer to the second ticket.
    pub second: u64,
    /// The answer to the third ticket, if it came in time.
    pub third: Option<u64>,
}

macro_rules! waits {
    ($on:ident, $($cloud:ident: $provider:ident $region:tt),+) => {
        use std::time::Duration;

        use jointlambda::prelude::*;

        use super::Answered;
        use crate::executions::note;

        jointlambda::workflow! {
            $(const $cloud: Cloud = Cloud::$provider($region);)+

            /// Sleeps, and asks three times.
            #[workflow(callbacks = public)]
            pub async fn waits(patience_s: u64) -> Answered {
                // After this call, a function begins the sleep, not the client.
                let patience_s = begin(patience_s).await;
                sleep("4s").precise().await;
                let (ticket, answer) = callback::<u64>();
                tell("first".to_owned(), ticket).await;
                let first = answer.await;
                let (ticket, answer) = callback::<u64>();
                tell("second".to_owned(), ticket).await;
                let second = answer.await;
                let (ticket, answer) = callback::<u64>();
                tell("third".to_owned(), ticket).await;
                let third = match answer.within(Duration::from_secs(patience_s)).await {
                    Ok(third) => Some(third),
                    Err(TimedOut) => None,
                };
                Answered { first, second, third }
            }

            #[function(on = $on, memory = 256, timeout = "20s")]
            async fn begin(patience_s: u64) -> u64 { patience_s }

            #[function(on = $on, memory = 256, timeout = "20s")]
            async fn tell(whom: String, ticket: Ticket) { note(format_args!("{whom}: {ticket}")); }
        }
    };
}

pub mod aws {
    //! The workflow on AWS.

    waits!(AWS, AWS: aws "us-east-1");
}

pub mod aliyun {
    //! The workflow on Alibaba Cloud.

    waits!(ALI, ALI: aliyun "cn-hongkong");
}

pub mod both {
    //! The workflow with its rows on AWS and its functions on Alibaba Cloud.

    waits!(ALI, AWS: aws "ap-northeast-1", ALI: aliyun "ap-northeast-1");
}
