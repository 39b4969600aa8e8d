//! Streams and series keep their promises, and each wrong version of them is found.

use jointlambda_model::{scripts::Scripts, series, streams, suite};

#[test]
fn streams_and_series_hold() {
    for report in suite::streams().chain(suite::series()) {
        println!("{report}");
        let is_shown = report.shown == [streams::OLDER_WINS] || report.shown == [series::PASSED];
        assert!(report.violated.is_empty() && is_shown, "{report}");
    }
}

#[test]
fn each_mutant_of_streams_is_found() {
    use streams::{Mutation::*, *};
    for (wrong, resumes, property) in [
        (NoRowForCall, false, TEXT_OF_VALUE),
        (NeverHidden, false, NEVER_MIXED),
        (IgnoresOtherEnd, false, TEXT_OF_VALUE),
        (EndReplacesNothing, false, TEXT_OF_VALUE),
        (CommitsBeforeEnd, false, TEXT_OF_VALUE),
        (CheckpointBeforeBegin, true, NEVER_MIXED),
    ] {
        let report = Streams { executions: 2, resumes, mutation: Some(wrong) }.hunt(0, property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}

#[test]
fn each_mutant_of_series_is_found() {
    use series::{Fate::*, Mutation::*, *};
    for (wrong, fate, property) in [
        (NoRowForId, Returns, STORED_ONCE),
        (LeavesWithoutClosing, IsCancelled, STORED_ONCE),
        (DoesNotWait, HandsOver, STATE_KEPT),
        (CellBeforeSuccessor, HandsOver, STATE_KEPT),
        (ClosesBeforeCell, IsRedriven, SENDERS_END),
        (IgnoresRedrive, IsRedriven, SENDERS_END),
    ] {
        let report = Series { senders: &[0, 0], fate, mutation: Some(wrong) }.hunt(1, property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}
