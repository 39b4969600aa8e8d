//! A workflow with a stream and an HTTP API.

/// What it streams.
pub const WORDS: [&str; 6] = ["each ", "word ", "is ", "shown ", "once, ", "一次"];

macro_rules! served {
    ($name:ident $cloud:ident $region:tt) => {
        /// The workflow on this cloud.
        pub mod $name {
            use std::time::Duration;

            use jointlambda::{Stream, prelude::*};

            jointlambda::workflow! {
                const $cloud: Cloud = Cloud::$name($region);
                #[stream]
                const TEXT: Stream<String> = Stream::named("text");

                /// Streams its words, slowly enough for several responses.
                #[workflow(http)]
                pub async fn served() {
                    say().await;
                }

                #[function(memory = 256)]
                async fn say() {
                    let said = TEXT.write(async |out| {
                        for word in super::WORDS {
                            out.emit(word.to_owned());
                            tokio::time::sleep(Duration::from_millis(700)).await;
                        }
                        Ok::<_, ()>(())
                    });
                    said.await.expect("it has no error");
                }
            }
        }
    };
}

served!(aws AWS "us-east-1");
served!(aliyun ALI "cn-hongkong");
