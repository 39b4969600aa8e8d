//! Children, messages and moves keep their promises, and each wrong version of them is found.

use jointlambda_model::{children, messages, moved_calls, moves, scripts::Scripts, suite, transactions};

#[test]
fn children_and_messages_hold() {
    let mut shown = Vec::new();
    for report in suite::children_and_messages() {
        println!("{report}");
        assert!(report.violated.is_empty(), "{report}");
        shown.extend(report.shown);
    }
    assert!(shown.contains(&children::BOTH_REDRIVEN) && shown.contains(&messages::REFUSED));
}

#[test]
fn each_mutant_of_children_is_found() {
    use children::{Event::*, Mutation::*, *};
    for (wrong, event, property) in [
        (LeavesIndexAtEnd, FailAndRedrive, PARENT_CONTINUES),
        (KeyOfCurrentIncarnation, FailAndRedrive, ONE_CHILD),
        (CancelsOnlyExisting, Cancel, NO_ORPHAN),
        (CancelsOnlyExisting, TimeOut, NO_ORPHAN),
        (IgnoresSeal, Cancel, NO_ORPHAN),
        (RedriveKeepsRun, FailAndRedrive, NO_STALE_END),
        (NotifiesFirstRun, FailAndRedrive, PARENT_CONTINUES),
        (ReportsOwnCancellation, CancelAndRedrive, NO_STALE_END),
    ] {
        let report = Children { event, mutation: Some(wrong) }.hunt(1, property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}

#[test]
fn each_mutant_of_messages_is_found() {
    use messages::{Mutation::*, *};
    for (wrong, property) in [
        (NoRowForId, STORED_ONCE),
        (PassesClosed, NONE_LOST),
        (NoSecondReadOfLink, RUN_CONTINUES),
        (OldestWaitCounts, RUN_CONTINUES),
        (ReadsBeforeRegistering, RUN_CONTINUES),
        (TimeoutConsumes, READ_IN_ORDER),
    ] {
        let report = Messages { mutation: Some(wrong) }.hunt(0, property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}

#[test]
fn moves_hold() {
    for report in suite::moves() {
        println!("{report}");
        assert!(report.violated.is_empty() && report.shown.contains(&moves::MOVED_LATER), "{report}");
    }
}

#[test]
fn each_mutant_of_moves_is_found() {
    use moves::{Beside::*, Mutation::*, *};
    for (wrong, beside, property) in [
        (WakerIgnoresFence, TwoSignals, ONE_CALL),
        (IgnoresLostFence, TwoSignals, ONE_CALL),
        (NoSweep, TwoSignals, NOT_STUCK),
        (NoFate, Cancel, CANCEL_HOLDS),
        (EndsFirst, Cancel, NEVER_SEEN_CANCELLED),
        (NoSecondRead, TwoSignals, SIGNAL_COUNTS),
        (BringsNoSignals, TwoSignals, SIGNAL_COUNTS),
    ] {
        let report = Moves { beside, mutation: Some(wrong) }.hunt(1, property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}

#[test]
fn moves_in_a_call_hold() {
    for report in suite::moved_calls() {
        println!("{report}");
        assert!(report.violated.is_empty() && report.shown.contains(&moved_calls::OVERTAKEN), "{report}");
    }
}

#[test]
fn each_mutant_of_moves_in_a_call_is_found() {
    use moved_calls::{Mutation::*, *};
    for (wrong, is_last, property) in [
        (NoFence, false, ONE_COMMIT),
        (CreatesBeforeEnd, true, ONE_COMMIT),
        (OwnBegunRow, false, BEGINS_ONCE),
        (BelievesEnd, true, NEVER_SEEN_CANCELLED),
        (SkipsEndedRun, true, NOT_STUCK),
    ] {
        let report = MovedCalls { is_last, mutation: Some(wrong) }.hunt(2, property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}

#[test]
fn no_transaction_commits_after_a_cancellation_and_each_mutant_is_found() {
    use transactions::{Mutation::*, *};
    let reports: Vec<_> = suite::transactions().collect();
    reports.iter().for_each(|report| assert!(report.violated.is_empty(), "{report}"));
    assert!(reports[0].shown.contains(&COMMITTED_FIRST));
    for (wrong, stays_frozen, property) in [
        (IgnoresMark, false, NO_LATE_COMMIT),
        (NoLock, false, NO_LATE_COMMIT),
        (NoTimeout, true, CANCEL_ENDS),
    ] {
        let report = Transactions { stays_frozen, mutation: Some(wrong) }.hunt(2, property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}
