//! The workflows that this release adds to the golden runs. Their hashes are in the rows, so their source must not
//! change. Each returns for each of its calls whether it ran before the golden runs were written.

use super::stages::{EXECUTIONS, IS_BEFORE};

fn execute() -> bool {
    EXECUTIONS.set(EXECUTIONS.get() + 1);
    IS_BEFORE.get()
}

macro_rules! plan {
    ($name:ident, $number:ty, $provider:ident, $region:tt) => {
        /// One definition of `plan`. Its lock file is in the archive.
        #[jointlambda::workflow_mod]
        pub mod $name {
            use jointlambda::{Topic, prelude::*};

            const HOME: Cloud = Cloud::$provider($region);

            #[topic]
            const NUMBERS: Topic<u8> = Topic::named("numbers");

            /// Makes a call before, between and after two messages.
            #[workflow(lock = "empty.lock")]
            pub async fn plan() -> Vec<bool> {
                let mut numbers = NUMBERS.open();
                let mut calls = vec![mark(0).await];
                let first: $number = numbers.next().await.into();
                calls.push(mark(first.into()).await);
                let second = numbers.next().await;
                calls.push(mark(u64::from(first) + u64::from(second)).await);
                calls
            }

            #[function]
            async fn mark(_number: u64) -> bool {
                super::execute()
            }
        }
    };
}

macro_rules! workflows {
    ($provider:ident, $region:tt) => {
        /// The workflows on one provider.
        pub mod $provider {
            use super::execute;

            plan!(first, u16, $provider, $region);
            plan!(second, u32, $provider, $region);

            /// Children, messages and a schedule.
            #[jointlambda::workflow_mod]
            pub mod shop {
                use jointlambda::{Tick, Topic, child, prelude::*};

                const HOME: Cloud = Cloud::$provider($region);

                #[topic]
                const NUMBERS: Topic<u8> = Topic::named("numbers");

                /// Awaits a child for each message before the message 0, and then makes a call.
                #[workflow(show(calls))]
                pub async fn order() -> Vec<bool> {
                    let mut numbers = NUMBERS.open();
                    let mut calls = Vec::<bool>::new();
                    while let number @ 1.. = numbers.next().await {
                        let more = child::<Part>(number).await;
                        calls.extend(more);
                    }
                    calls.push(mark(0).await);
                    calls
                }

                /// Makes two calls.
                #[workflow(child)]
                pub async fn part(number: u8) -> Vec<bool> {
                    let first = mark(number).await;
                    let second = mark(number).await;
                    vec![first, second]
                }

                /// Makes a call before and after a message.
                #[workflow(schedule(every = "6h", overlap = allow))]
                pub async fn periodic(_tick: Tick) -> Vec<bool> {
                    let mut numbers = NUMBERS.open();
                    let first = mark(0).await;
                    let number = numbers.next().await;
                    let second = mark(number).await;
                    vec![first, second]
                }

                #[function]
                async fn mark(_number: u8) -> bool {
                    super::execute()
                }
            }
        }
    };
}

workflows!(aws, "us-east-1");
workflows!(aliyun, "cn-hongkong");
