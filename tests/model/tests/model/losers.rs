//! The losers of nested races stop, and each wrong version of that is found.

use jointlambda_model::{losers::*, suite};

#[test]
fn losers_stop() {
    let report = suite::losers().check();
    println!("{report}");
    assert!(report.violated.is_empty(), "{report}");
    assert!([STOPPED_FROM_OUTSIDE, CANCELLED].iter().all(|case| report.shown.contains(case)), "{report}");
}

#[test]
fn each_mutant_is_found() {
    for (wrong, property) in [
        (Mutation::CallReadsOneRace, NO_LATE_CALL),
        (Mutation::WaitEnlistsInOneRace, NO_TIMER_LEFT),
        (Mutation::WaitReadsFirst, NO_TIMER_LEFT),
        (Mutation::ListIsReadFirst, NO_TIMER_LEFT),
        (Mutation::WinnerReadsItsRace, WINNER_CONTINUES),
    ] {
        let report = Losers { faults: 0, mutation: Some(wrong) }.hunt(property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}
