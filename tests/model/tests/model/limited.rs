//! A limit on branches is kept, each branch is started, and every mutation is found.

use std::{collections::BTreeSet, io::Write};

use jointlambda_model::{
    Bounds,
    limited::{AT_MOST, ENDS, EXECUTIONS, FOUND, FULL, Limited, Mutation},
    suite,
};

#[test]
fn branches_that_start_when_others_arrive() {
    let mut shown = BTreeSet::new();
    for check in suite::limited() {
        let report = check.check();
        writeln!(std::io::stderr(), "{report}").expect("stderr takes all writes");
        assert!(report.violated.is_empty(), "{report}");
        shown.extend(report.shown);
    }
    assert_eq!(shown, BTreeSet::from([FOUND, FULL]));
}

/// Checks that `limited` holds, and that with `wrong` it violates `property`.
fn found(limited: Limited, wrong: Mutation, property: &'static str) {
    let sound = limited.clone().check();
    assert!(sound.violated.is_empty(), "{sound}");
    let report = Limited { mutation: Some(wrong), ..limited }.hunt(property);
    println!("{report}");
    assert!(report.violates(property), "{wrong:?} does not violate: {property}\n{report}");
}

fn none() -> Bounds {
    Bounds::default()
}

#[test]
fn the_number_of_an_arrival_is_read_later() {
    found(Limited::new(none()), Mutation::NumberReadLater, EXECUTIONS);
    found(Limited { sweeper: false, ..Limited::new(none()) }, Mutation::NumberReadLater, ENDS);
}

#[test]
fn a_sweep_takes_branches_for_lost_that_are_not_started() {
    found(Limited::new(Bounds { sweeps: 1, ..none() }), Mutation::UnstartedAreLost, AT_MOST);
}

#[test]
fn an_arrival_that_is_repeated_starts_another_branch() {
    found(Limited::new(Bounds { duplicates: 1, ..none() }), Mutation::RepeatedStartsAnother, AT_MOST);
    // If the answer was lost, the branch with that number is skipped.
    let alone = Limited { sweeper: false, ..Limited::new(Bounds { unknowns: 1, ..none() }) };
    found(alone, Mutation::RepeatedStartsAnother, ENDS);
}

#[test]
fn a_process_goes_on_with_another_branch_before_its_own_has_arrived() {
    found(Limited::new(none()), Mutation::GoesOnUncounted, AT_MOST);
}
