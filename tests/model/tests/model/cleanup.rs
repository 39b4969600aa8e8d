//! A cleanup keeps its promises, and each wrong version of it is found.

use jointlambda_model::{
    cleanup::{Mutation::*, *},
    scripts::Scripts as _,
    suite,
};

#[test]
fn a_cleanup_holds() {
    for report in suite::cleanup() {
        println!("{report}");
        assert!(report.violated.is_empty() && report.shown == [LATE_EFFECT], "{report}");
    }
}

#[test]
fn each_mutant_of_a_cleanup_is_found() {
    for (wrong, property) in [
        (NoReadBeforeCall, NOT_OVERTAKEN),
        (NoWait, NOT_OVERTAKEN),
        (TimeBeforeEnd, NOT_OVERTAKEN),
        (LogBeforeEnd, ALL_UNDONE),
        (CompensationAfterCall, ALL_UNDONE),
        (NoDecision, ONE_OR_SKIPPED),
        (LateValueTakesTimer, ONE_OR_SKIPPED),
    ] {
        let report =
            Cleanup { executions: &[0], sweepers: 1, skips: wrong == NoDecision, mutation: Some(wrong) }
                .hunt(0, property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}
