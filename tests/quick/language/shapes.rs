//! Each shape against its direct call. The suite `faults` tries all of their faults.

use jointlambda_shapes::test_shapes;
use jointlambda_trials::{
    agree::compare,
    plain::Plain,
    search::{Search, Share},
};

test_shapes!(agree in virtual time: |runs| compare(&runs));
test_shapes!(survive_a_few_faults in virtual time: |runs| {
    Search::new(Plain(runs)).some_singles(Share::Few(5)).unsampled().run();
});
