//! Each shape against its direct call. The suite `faults` tries all of their faults.

use jointlambda_shapes::test_shapes;
use jointlambda_trials::{agree::compare, faulty::Subject};

test_shapes!(agree in virtual time: |runs| compare(&runs));
test_shapes!(survive_a_few_faults in virtual time: |runs| Subject::new(runs).survive_a_few(5));
