//! Two releases of a workflow that sleeps. The second cannot read the plan of one run, which is then stranded.

use std::env;

use jointlambda::prelude::*;

/// The variable with the number of the release that a process is.
pub(crate) const RELEASE: &str = "SLEEPERS_RELEASE";

/// No run takes the new step.
const IS_AUDITED: bool = false;

/// The first release has a string for this, and one run has `Retired`.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Plan {
    Yearly,
}

pub(crate) fn is_second() -> bool {
    env::var(RELEASE).is_ok_and(|release| release == "2")
}

macro_rules! release {
    ($name:ident, $lock:tt, $plan:ty { $($step:tt)* }) => {
        #[jointlambda::workflow_mod]
        pub(crate) mod $name {
            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::server("home");

            #[workflow(lock = $lock, deadline = "365 days")]
            pub(crate) async fn sleeper(sleeps: bool, plan: $plan) {
                if super::IS_AUDITED { $($step)* }
                if sleeps {
                    sleep("300 days").await;
                }
                renew(plan).await;
            }

            #[function]
            async fn renew(_plan: $plan) {}
        }
    };
}

release!(first, "sleepers/first.lock", String {});
release!(second, "sleepers/second.lock", super::Plan { sleep("1s").await; });
