//! What a program tells `cargo jointlambda` about the deadlines of its runs. The rules of its stores follow from that.

use jointlambda::Workflow;
use jointlambda_deploy::describe_unplaced;
use jointlambda_runtime::{app::AnyApp, untyped::AnyWorkflow};

use self::workflows::{Approval, Parent, Quick};

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{child, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow]
    pub(super) async fn quick() {
        note().await
    }

    #[workflow]
    pub(super) async fn parent() {
        child::<Trial>(()).await
    }

    #[workflow(child)]
    pub(super) async fn trial() {
        sleep("14 days").await
    }

    #[workflow]
    pub(super) async fn approval() -> bool {
        let (_, answer) = callback::<bool>();
        answer.await
    }

    #[function]
    async fn note() {}
}

fn kept_days<W: Workflow>() -> u64 {
    describe_unplaced(&AnyApp::from(AnyWorkflow::of::<W>()), &[]).unwrap().retention_s / (24 * 3600)
}

#[test]
fn the_stores_keep_a_run_for_a_day_beyond_its_default_deadline() {
    assert_eq!([kept_days::<Quick>(), kept_days::<Parent>(), kept_days::<Approval>()], [8, 22, 366]);
}
