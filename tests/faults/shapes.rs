//! Each shape under faults. As it is written, it gets every single fault. In other deployments it gets some of each kind.

use jointlambda_shapes::test_shapes;
use jointlambda_trials::{
    deployments::{Elsewhere, Fused, on_workers},
    faulty::Subject,
    quorum::survive_some_outages,
};

test_shapes!(survive_every_single_fault in virtual time: |runs| Subject::new(runs).survive_every_single_fault());

test_shapes!(survive_faults_with_fusion in virtual time: |runs| {
    let subject = Subject::of_parts(&|| Box::new(Fused { sweeps: true }), runs);
    if subject.fused > 0 {
        subject.survive_about(100);
    }
});

test_shapes!(survive_faults_where_a_plan_has_them in virtual time: |runs| {
    Subject::of_parts(&|| Box::new(Elsewhere), runs).survive_about(30);
});

test_shapes!(survive_faults_on_workers in virtual time: |runs| {
    on_workers(8, || Subject::new(runs).survive_about(100));
});

test_shapes!(survive_outages_on_a_quorum in virtual time: |runs| survive_some_outages(&runs));
