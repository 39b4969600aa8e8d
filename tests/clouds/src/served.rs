//! A workflow with a schedule and an HTTP API.

macro_rules! served {
    ($name:ident $cloud:ident $region:tt) => {
        /// The workflow on this cloud.
        pub mod $name {
            use jointlambda::{Tick, Topic, prelude::*};

            jointlambda::workflow! {
                const $cloud: Cloud = Cloud::$name($region);
                #[topic]
                const WORDS: Topic<String> = Topic::named("words");

                /// Returns its first message, with the time.
                #[workflow(http, schedule(every = "1m"))]
                pub async fn served(tick: Tick) -> String {
                    let mut words = WORDS.open();
                    let word = words.next().await;
                    stamp(word, tick).await
                }

                #[function(memory = 256, timeout = "20s")]
                async fn stamp(word: String, tick: Tick) -> String { format!("{word}@{tick}") }
            }
        }
    };
}

served!(aws AWS "us-east-1");
served!(aliyun ALI "cn-hongkong");
