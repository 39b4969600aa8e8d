//! Workflows whose calls all fail over, for releases during an outage and on a quorum.

macro_rules! release {
    ($name:ident, [$($of_file:tt)*], [$($of_report:tt)*]) => {
        /// A release.
        pub mod $name {
            use jointlambda::{Tick, prelude::*};

            jointlambda::workflow! {
                const AWS: Cloud = Cloud::aws("ap-northeast-1");
                const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

                /// Returns the cloud on which its call has run.
                #[workflow(home = AWS $($of_file)*)]
                pub async fn file(_letter: String) -> String {
                    place().await
                }

                /// Has its first tick in 2070.
                #[workflow(home = AWS $($of_report)*)]
                pub async fn report(_tick: Tick) -> String {
                    place().await
                }

                #[function(on = ALI, failover = [AWS], memory = 256, timeout = "15s")]
                async fn place() -> String {
                    super::cloud()
                }
            }

            jointlambda::app!(pub Office = [File, Report]);
        }
    };
}

release!(open, [, events], [, schedule(every = "36525d")]);
release!(closed, [, version = "2"], [, version = "2"]);

/// A workflow on three clouds.
pub mod trio {
    use jointlambda::prelude::*;

    jointlambda::workflow! {
        const AWS: Cloud = Cloud::aws("ap-northeast-1");
        const ALI: Cloud = Cloud::aliyun("ap-northeast-1");
        const WEST: Cloud = Cloud::aws("us-west-2");

        /// Returns the clouds on which its two calls have run.
        #[workflow(home = AWS)]
        pub async fn trio() -> String {
            let one = first().await;
            let other = second().await;
            format!("{one} and {other}")
        }

        #[function(on = AWS, failover = [ALI, WEST], memory = 256, timeout = "15s")]
        async fn first() -> String {
            super::cloud()
        }

        #[function(on = ALI, failover = [WEST, AWS], memory = 256, timeout = "15s")]
        async fn second() -> String {
            super::cloud()
        }
    }
}

fn cloud() -> String {
    std::env::var("JOINTLAMBDA_CLOUD").unwrap_or_default()
}
