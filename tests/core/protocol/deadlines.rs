//! `#[workflow(deadline)]`, and values that live as long as their run.

use std::time::Duration;

use jointlambda::{Embedded, Options, Workflow};
use jointlambda_local::virtual_time;
use jointlambda_testing::Conditions;

#[jointlambda::workflow_mod]
mod long {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow(deadline = "100d")]
    pub(crate) async fn holds() -> usize {
        let large = make().await;
        sleep("60 days").await;
        large.len()
    }

    #[function]
    async fn make() -> String {
        "x".repeat(2_000_000)
    }
}

#[jointlambda::workflow_mod]
mod usual {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(crate) async fn holds() -> usize {
        let large = make().await;
        sleep("60 days").await;
        large.len()
    }

    #[function]
    async fn make() -> String {
        "x".repeat(2_000_000)
    }
}

#[test]
fn the_deadline_is_outside_the_hash_and_options_override_it() {
    assert_eq!(long::Holds::definition().hash, usual::Holds::definition().hash);
    assert_eq!(jointlambda_testing::run::<long::Holds>(()).unwrap(), 2_000_000);
    assert!(Conditions::default().deadline("7 days").run::<long::Holds>(()).is_err());
    assert!(Conditions::default().deadline("9 weeks").run::<usual::Holds>(()).is_ok());
}

#[test]
fn an_object_lives_as_long_as_its_run_whatever_the_store_is_opened_with() {
    use jointlambda::Client;
    virtual_time(0, async {
        let clouds = Embedded::<usual::Holds>::in_memory();
        let options = Options::default().deadline(Duration::from_hours(100 * 24));
        let client = Client::<usual::Holds>::new(clouds.clouds().backends_for_client(), options);
        client.start("long", ()).await.unwrap();
        for (days, objects) in [(50, 1), (100, 0)] {
            tokio::time::sleep(Duration::from_hours(days * 24)).await;
            clouds.clouds().sweep_expired().await.unwrap();
            assert_eq!(clouds.clouds().holdings().unwrap().objects, objects);
        }
    });
}
