//! Several workflows in one module share its functions.

use jointlambda::{Embedded, Workflow};
use jointlambda_local::virtual_time;

#[jointlambda::workflow_mod]
mod both {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");
    const ALI: Cloud = Cloud::aliyun("ap-northeast-1");

    #[workflow]
    pub(crate) async fn order(x: u64) -> u64 {
        double(x).await
    }

    #[workflow]
    pub(crate) async fn refund(x: u64) -> u64 {
        twice(negate(x).await).await
    }

    async fn twice(x: u64) -> u64 {
        double(double(x).await).await
    }

    #[function(on = ALI)]
    async fn negate(x: u64) -> u64 {
        100 - x
    }

    #[function(on = AWS)]
    async fn double(x: u64) -> u64 {
        2 * x
    }
}

#[jointlambda::workflow_mod]
mod alone {
    use jointlambda::prelude::*;

    const AWS: Cloud = Cloud::aws("ap-northeast-1");

    #[workflow]
    pub(crate) async fn order(x: u64) -> u64 {
        double(x).await
    }

    #[function(on = AWS)]
    async fn double(x: u64) -> u64 {
        2 * x
    }
}

#[test]
fn each_workflow_of_a_module_runs_with_the_functions_that_it_calls() {
    virtual_time(0, async {
        assert_eq!(Embedded::<both::Order>::in_memory().run("key", 7).await.unwrap(), 14);
        assert_eq!(Embedded::<both::Refund>::in_memory().run("key", 7).await.unwrap(), 372);
    });
}

#[test]
fn another_workflow_in_the_module_changes_no_definition() {
    assert_eq!(both::Order::definition().hash, alone::Order::definition().hash);
}
