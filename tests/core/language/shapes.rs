//! Each shape against its direct call, without a fault and with one. The suite `faults` tries all faults, and more deployments.

use jointlambda_shapes::test_shapes;
use jointlambda_trials::{
    plain::Plain,
    search::{Search, Share},
};

test_shapes!(agree in virtual time: |runs| {
    Search::new(Plain(runs)).some_singles(Share::Few(1)).run();
});
