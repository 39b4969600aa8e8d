//! Branches of one event arrive once each, and every mutation is found.

use std::{collections::BTreeSet, io::Write};

use jointlambda_model::{
    Bounds,
    chunks::{APART, Chunks, EXECUTIONS, Mutation, ONCE, TOGETHER, WHEN_FULL},
    suite,
};

#[test]
fn branches_that_one_event_brings() {
    let mut shown = BTreeSet::new();
    for check in suite::chunks() {
        let report = check.check();
        writeln!(std::io::stderr(), "{report}").expect("stderr takes all writes");
        assert!(report.violated.is_empty(), "{report}");
        shown.extend(report.shown);
    }
    assert_eq!(shown, BTreeSet::from([APART, TOGETHER]));
}

/// Checks that `chunks` holds, and that with `wrong` it violates `property`.
fn found(chunks: Chunks, wrong: Mutation, property: &'static str) {
    let sound = chunks.clone().check();
    assert!(sound.violated.is_empty(), "{sound}");
    let report = Chunks { mutation: Some(wrong), ..chunks }.hunt(property);
    println!("{report}");
    assert!(report.violates(property), "{wrong:?} does not violate: {property}\n{report}");
}

#[test]
fn a_branch_that_was_sent_alone_arrives_before_the_others_of_its_event() {
    let swept = Chunks::new(Bounds { sweeps: 1, ..Bounds::default() });
    found(swept.clone(), Mutation::ConditionOnTheFirst, ONCE);
    found(swept, Mutation::ConditionOnTheFirst, WHEN_FULL);
}

#[test]
fn a_copy_that_finds_its_branches_there_goes_on_for_each() {
    let doubled = Chunks::new(Bounds { duplicates: 1, ..Bounds::default() });
    found(doubled, Mutation::OnceForEachBranch, EXECUTIONS);
}
