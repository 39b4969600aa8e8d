//! An open run follows an edit of its workflow. The suite `faults` has all kinds of edits, and their faults.

use jointlambda::runs::Upgraded;
use jointlambda_runtime::untyped::AnyWorkflow;
use jointlambda_trials::releases::{World, check, effects, releases};

macro_rules! version {
    ($name:ident $body:tt) => {
        #[jointlambda::workflow_mod]
        mod $name {
            use jointlambda::prelude::*;

            const HOME: Cloud = Cloud::server("home");

            #[workflow(lock = "empty.lock")]
            pub(super) async fn order() -> String $body

            #[function]
            async fn note(text: &str) -> String {
                jointlambda_trials::releases::effect(text);
                text.to_owned()
            }
        }
    };
}

version!(first {
    let receipt = note("charged").await;
    sleep("10m").await;
    receipt
});

version!(edited {
    let receipt = note("charged").await;
    sleep("10m").await;
    let parcel = note("shipped").await;
    format!("{receipt} and {parcel}")
});

#[test]
fn a_waiting_run_takes_the_new_step_and_repeats_none() {
    let releases = releases([AnyWorkflow::of::<first::Order>(), AnyWorkflow::of::<edited::Order>()]);
    assert_eq!(check(releases[1]), "");

    World::run(&releases, async |world| {
        world.start(0, ()).await;
        assert_eq!(world.upgrade(1).await, Upgraded::Moved);
        assert_eq!(world.result().await, "charged and shipped");
        assert_eq!(effects(), ["charged", "shipped"]);
    });
}
