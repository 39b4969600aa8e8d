//! A key of a limit admits one execution at a time and forgets no waiter, and each wrong version of that is found.

use jointlambda_model::{
    permits::{Mutation::*, *},
    scripts::Scripts,
    suite,
};

#[test]
fn executions_never_overlap_and_every_call_ends() {
    let mut shown = Vec::new();
    for report in suite::permits() {
        println!("{report}");
        assert!(report.violated.is_empty(), "{report}");
        shown.extend(report.shown);
    }
    assert!(
        [SECOND_READ_FINDS, DECLINED, ADMITTED_BY_ANOTHER].iter().all(|case| shown.contains(case)),
        "{shown:?}"
    );
}

#[test]
fn each_mutant_is_found() {
    let (three, duplicate): (&[u8], &[u8]) = (&[0, 1, 2], &[0, 0, 1]);
    for (wrong, calls, crashes, property) in [
        (NoVersion, three, 0, ONE_AT_ONCE),
        (DuplicateShares, duplicate, 0, ONE_AT_ONCE),
        (OutlivesLease, three, 0, ONE_AT_ONCE),
        (WaiterIsSilent, three, 0, NONE_FORGOTTEN),
        (NoSecondRead, three, 0, NONE_FORGOTTEN),
        (NoDecline, duplicate, 0, NONE_FORGOTTEN),
        (NoLapse, &[0, 1], 1, NONE_FORGOTTEN),
        (ServedIsAdmitted, three, 0, ONE_AT_ONCE),
        (PosterLeaves, three, 0, NONE_FORGOTTEN),
        (AppliedTwice, three, 0, NONE_FORGOTTEN),
    ] {
        let report = Permits { calls, posts: 2, mutation: Some(wrong) }.hunt(crashes, property);
        assert!(report.violates(property), "{wrong:?}: {report}");
    }
}
