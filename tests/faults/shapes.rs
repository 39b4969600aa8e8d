//! Each shape under faults. As it is written, it gets every single fault. In other deployments it gets some of each kind.

use jointlambda_shapes::test_shapes;
use jointlambda_trials::{
    agree::compare,
    deployments::{Elsewhere, Fused, on_workers},
    losses::survive_the_loss_of_other_clouds,
    plain::Plain,
    quorum::survive_some_outages,
    search::{Search, Share},
};

test_shapes!(agree in virtual time: |runs| compare(&runs));

test_shapes!(survive_every_single_fault in virtual time: |runs| {
    // In a long run, the few may be at any operation.
    Search::new(Plain(runs)).some_singles(Share::ByLength).some_singles(Share::Few(5)).unsampled().run();
});

test_shapes!(survive_faults_with_fusion in virtual time: |runs| {
    let search = Search::new(Plain(runs)).on(&|| Box::new(Fused { sweeps: true }));
    if search.fault_free().fused > 0 {
        search.some_singles(Share::About(100)).run();
    }
});

test_shapes!(survive_faults_where_a_plan_has_them in virtual time: |runs| {
    Search::new(Plain(runs)).on(&|| Box::new(Elsewhere)).some_singles(Share::About(30)).run();
});

test_shapes!(survive_faults_on_workers in virtual time: |runs| {
    on_workers(8, || Search::new(Plain(runs)).some_singles(Share::About(100)).run());
});

test_shapes!(survive_outages_on_a_quorum in virtual time: |runs| survive_some_outages(&runs));

test_shapes!(survive_the_loss_of_a_cloud_with_the_state_at_home in virtual time: survive_the_loss_of_other_clouds);
