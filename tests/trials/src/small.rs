//! Small workflows for testing every single fault. They are the same for each provider.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A different number for each execution, so that a test notices if two copies of a call both count.
pub fn nonce() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Relaxed)
}

macro_rules! shapes {
    ($provider:ident, $region:tt) => {
        pub mod chain {
            //! One function after another.

            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const HOME: Cloud = Cloud::$provider($region);

                /// Returns twice the next number, and whether the second function saw one outcome of the
                /// first.
                #[workflow]
                pub async fn chain(x: u64) -> (u64, bool) {
                    let (y, drawn) = first(x).await;
                    second(y, drawn, drawn).await
                }

                #[function(on = HOME)]
                async fn first(x: u64) -> (u64, u64) { (x + 1, crate::small::nonce()) }

                #[function(on = HOME)]
                async fn second(x: u64, drawn: u64, again: u64) -> (u64, bool) { (x * 2, drawn == again) }
            }
        }

        pub mod fan {
            //! A map. The glue after it never gives the same value twice.

            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const HOME: Cloud = Cloud::$provider($region);

                /// Returns twice the sum of the next numbers.
                #[workflow]
                pub async fn fan(list: Vec<u64>) -> u64 {
                    let all = fan_out(list, async |x| draw(x).await).await;
                    let sum = all.iter().map(|(x, _)| x).sum::<u64>();
                    last(sum, crate::small::nonce()).await
                }

                #[function(on = HOME)]
                async fn draw(x: u64) -> (u64, u64) { (x + 1, crate::small::nonce()) }

                #[function(on = HOME)]
                async fn last(x: u64, _salt: u64) -> u64 { x * 2 }
            }
        }

        pub mod turns {
            //! Branches that run one at a time.

            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const HOME: Cloud = Cloud::$provider($region);

                /// Returns twice the sum of the next numbers, and whether each branch had one outcome.
                #[workflow]
                pub async fn turns(list: Vec<u64>) -> (u64, bool) {
                    let all = fan_out(list, async |x| draw(x).await).at_most(1).await;
                    last(all.clone(), all).await
                }

                #[function(on = HOME)]
                async fn draw(x: u64) -> (u64, u64) { (x + 1, crate::small::nonce()) }

                #[function(on = HOME)]
                async fn last(all: Vec<(u64, u64)>, again: Vec<(u64, u64)>) -> (u64, bool) {
                    (all.iter().map(|(x, _)| 2 * x).sum(), all == again)
                }
            }
        }

        pub mod pick {
            //! The first answer of several. Two functions must get the same one.

            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const HOME: Cloud = Cloud::$provider($region);

                /// Returns whether both functions got the same answer.
                ///
                /// # Errors
                /// If there is none.
                #[workflow]
                pub async fn pick(list: Vec<u64>) -> Result<bool> {
                    let picked = first_ok(1, list, async |x| ask(x).await).await?;
                    let (a, b) = join!(see(picked.clone()), see(picked.clone()));
                    Ok(a == b && a == picked)
                }

                #[function(on = HOME)]
                async fn ask(x: u64) -> Result<(u64, u64)> {
                    if x == 0 {
                        return Err(Error::new("zero"));
                    }
                    Ok((x, crate::small::nonce()))
                }

                #[function(on = HOME)]
                async fn see(picked: Vec<(u64, u64)>) -> Vec<(u64, u64)> { picked }
            }
        }

        pub mod pause {
            //! A wait for an answer that never comes. It ends at its time limit.

            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const HOME: Cloud = Cloud::$provider($region);

                /// Returns twice the next number, whether the first function had one outcome, and whether an
                /// answer came.
                #[workflow]
                pub async fn pause(x: u64) -> (u64, bool, bool) {
                    let (ticket, answer) = callback::<u64>();
                    let (y, drawn) = ask(x, ticket).await;
                    let answered = answer.within("50s").await.is_ok();
                    double(y, drawn, drawn, answered).await
                }

                #[function(on = HOME)]
                async fn ask(x: u64, ticket: Ticket) -> (u64, u64) {
                    (x + u64::from(!ticket.as_str().is_empty()), crate::small::nonce())
                }

                #[function(on = HOME)]
                async fn double(x: u64, drawn: u64, again: u64, answered: bool) -> (u64, bool, bool) {
                    (x * 2, drawn == again, answered)
                }
            }
        }

        pub mod heavy {
            //! Values that are too large for a row or for an envelope.

            use jointlambda::prelude::*;

            jointlambda::workflow! {
                const HOME: Cloud = Cloud::$provider($region);

                /// Returns the length of a text, and whether the function that made the text had one outcome.
                #[workflow]
                pub async fn heavy(length: usize) -> (usize, bool) {
                    let (text, drawn) = fill(length).await;
                    measure(text, drawn, drawn).await
                }

                #[function(on = HOME)]
                async fn fill(length: usize) -> (String, u64) {
                    let drawn = crate::small::nonce();
                    // A different text each time, because objects are named by their content.
                    (format!("{drawn:020}{}", "x".repeat(length.saturating_sub(20))), drawn)
                }

                #[function(on = HOME)]
                async fn measure(text: String, drawn: u64, again: u64) -> (usize, bool) {
                    (text.len(), drawn == again && text.starts_with(&format!("{drawn:020}")))
                }
            }
        }
    };
}

pub mod aws {
    //! The workflows on AWS.

    shapes!(aws, "us-east-1");
}

pub mod aliyun {
    //! The workflows on Alibaba Cloud.

    shapes!(aliyun, "cn-hongkong");
}

pub mod server {
    //! The workflows on a server of your own.

    shapes!(server, "home");
}
