//! What a program tells `cargo jointlambda` about its lock file, and about the deadlines of its runs, from which the rules of its
//! stores follow.

use jointlambda::Workflow;
use jointlambda_deploy::describe_unplaced;
use jointlambda_runtime::{app::AnyApp, untyped::AnyWorkflow};

use self::workflows::{Approval, Locked, Parent, Quick};

#[jointlambda::workflow_mod]
mod workflows {
    use jointlambda::{child, prelude::*};

    const AWS: Cloud = Cloud::aws("us-east-1");

    #[workflow(lock = "empty.lock")]
    pub(super) async fn locked() {
        note().await
    }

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

#[test]
fn a_description_has_the_hashes_of_the_source_and_of_its_lock_file() {
    let hashes = |workflow: AnyWorkflow| {
        let described = describe_unplaced(&AnyApp::from(workflow), &[]).unwrap();
        assert_eq!(described.source_hash, Some(format!("{:016x}", workflow.definition.hash)));
        described.locked
    };

    assert_eq!(hashes(AnyWorkflow::of::<Quick>()), None);
    assert_eq!(hashes(AnyWorkflow::of::<Locked>()), Some(Vec::new()));
}
