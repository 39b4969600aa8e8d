//! A quorum behaves like one table, and every mutation is found.

use std::io::Write;

use jointlambda_model::{
    quorum::{INDEXED, LINEARIZABLE, MOVED, Mutation, Quorum, Request::*},
    suite,
};

#[test]
fn three_stores_are_one_table() {
    for check in suite::quorums(false) {
        let report = check.check();
        writeln!(std::io::stderr(), "{report}").expect("stderr takes all writes");
        assert!(report.violated.is_empty() && report.shown == [MOVED], "{report}");
    }
}

#[test]
fn every_mutation_is_found() {
    let creates = || Quorum::of(&[Create, Create], 2);
    let after_start = |requests, suspicions| Quorum { sequential: 1, ..Quorum::of(requests, suspicions) };
    let expiring = |requests, suspicions| Quorum { ticks: 2, ..after_start(requests, suspicions) };
    for (wrong, check, property) in [
        (Mutation::IgnoreSealAtHead, Quorum::of(&[Create, Read], 1), LINEARIZABLE),
        (Mutation::BeginUnsealed, Quorum::of(&[Create, Read], 1), LINEARIZABLE),
        (Mutation::DropLaterState, creates(), LINEARIZABLE),
        (Mutation::ReadBeforeSeal, Quorum::of(&[Arrive(0), Arrive(1)], 1), LINEARIZABLE),
        (Mutation::CountBaseAtSealedTail, creates(), LINEARIZABLE),
        (Mutation::ArriveUnfenced, Quorum::of(&[Arrive(0), Arrive(1)], 1), LINEARIZABLE),
        (Mutation::CopyFromSealedHead, after_start(&[Start, Mark(0), Mark(1)], 1), LINEARIZABLE),
        (Mutation::ReadPastOpenSlot, Quorum::of(&[Create, ArriveIfOpen(0), Read], 0), LINEARIZABLE),
        (Mutation::CountEarlierRun, expiring(&[Start, Start], 1), LINEARIZABLE),
        (Mutation::LeaveSealsUnrenewed, Quorum { ticks: 2, ..Quorum::of(&[Start, Start], 2) }, LINEARIZABLE),
        (Mutation::RetireEarly, Quorum { sweeps: true, ..Quorum::of(&[Create, Read], 1) }, INDEXED),
        (Mutation::SkipIdentity, Quorum { wipes: true, ..Quorum::of(&[Create, Read], 0) }, LINEARIZABLE),
        (Mutation::KeepRejectedStart, expiring(&[Start, Start], 1), LINEARIZABLE),
        (Mutation::PurgeDeletes, after_start(&[Start, Purge, Read], 1), LINEARIZABLE),
    ] {
        let sound = check.clone().check();
        assert!(sound.violated.is_empty(), "{sound}");
        let report = Quorum { mutation: Some(wrong), ..check }.hunt(property);
        assert!(report.violates(property), "{wrong:?} does not violate: {property}");
    }
}
