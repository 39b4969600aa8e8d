//! Waits end once and are never lost, and every mutation is found.

use std::{collections::BTreeSet, io::Write};

use jointlambda_model::{
    Bounds, suite,
    waits::{
        ANSWERED, ANSWERED_AGAIN, ANSWERED_FIRST, BROUGHT, CANCELLED, COMMIT_FIRST, ENDS, EXECUTIONS,
        LEADS_ON, LEAVES, Mutation, NOT_EARLY, ONE_OUTCOME, OWN_CODE, RESTS, TAKEN, TIMED_OUT, Waits,
    },
};

#[test]
fn waits_that_are_answered_and_time_out() {
    assert_eq!(all_hold(suite::waits()), BTreeSet::from([ANSWERED, ANSWERED_FIRST, CANCELLED, TIMED_OUT]));
}

#[test]
fn waits_of_runs_that_are_redriven() {
    let shown = all_hold(suite::redriven_waits());
    let all = [ANSWERED, ANSWERED_AGAIN, ANSWERED_FIRST, BROUGHT, CANCELLED, TIMED_OUT];
    assert_eq!(shown, BTreeSet::from(all));
}

/// Checks that all checks hold. Returns the examples that they showed.
fn all_hold(checks: Vec<Waits>) -> BTreeSet<&'static str> {
    let mut shown = BTreeSet::new();
    for check in checks {
        let report = check.check();
        writeln!(std::io::stderr(), "{report}").expect("stderr takes all writes");
        assert!(report.violated.is_empty(), "{report}");
        shown.extend(report.shown);
    }
    shown
}

/// Checks that `waits` hold, and that with `wrong` they violate `property`.
fn found(waits: Waits, wrong: Mutation, property: &'static str) {
    let sound = waits.clone().check();
    assert!(sound.violated.is_empty(), "{sound}");
    let report = Waits { mutation: Some(wrong), ..waits }.hunt(property);
    println!("{report}");
    assert!(report.violates(property), "{wrong:?} does not violate: {property}\n{report}");
}

fn none() -> Bounds {
    Bounds::default()
}

/// One client answers.
fn one(bounds: Bounds) -> Waits {
    Waits { clients: 1, ..Waits::new(bounds) }
}

#[test]
fn a_client_trusts_the_run_and_the_run_the_client() {
    found(one(Bounds { sweeps: 1, ..none() }), Mutation::EachTrustsTheOther, ENDS);
}

#[test]
fn a_client_that_came_first_answers_a_wait_that_began_since() {
    found(one(Bounds { crashes: 1, sweeps: 1, ..none() }), Mutation::AnswersUnasked, ENDS);
}

#[test]
fn an_answer_comes_before_a_sweep_knows_of_it() {
    found(one(Bounds { crashes: 1, ..none() }), Mutation::AnnouncedAfterwards, ENDS);
}

#[test]
fn the_time_out_has_a_slot_of_its_own() {
    found(one(none()), Mutation::TimerInASlotOfItsOwn, TAKEN);
}

#[test]
fn a_wake_comes_before_its_commit() {
    found(one(none()), Mutation::WakeBeforeCommit, COMMIT_FIRST);
    found(one(none()), Mutation::WakeBeforeCommit, ONE_OUTCOME);
}

#[test]
fn an_answer_takes_the_wait_out_of_the_index() {
    found(one(Bounds { crashes: 1, ..none() }), Mutation::AnswersLeaveTheIndex, ENDS);
}

#[test]
fn a_wait_is_due_from_the_start() {
    found(one(none()), Mutation::CreatedAsDue, RESTS);
}

#[test]
fn a_wait_leaves_the_index_before_the_next_look_is_moved() {
    found(one(Bounds { crashes: 1, drops: 1, ..none() }), Mutation::OutBeforeTheNextLook, ENDS);
}

#[test]
fn a_client_of_another_version_goes_on() {
    found(Waits { foreign: true, ..Waits::new(none()) }, Mutation::ForeignCode, OWN_CODE);
}

#[test]
fn the_latest_time_counts() {
    found(one(Bounds { sweeps: 1, ..none() }), Mutation::LatestCounts, NOT_EARLY);
}

#[test]
fn the_second_to_commit_wakes_too() {
    found(one(none()), Mutation::SecondWakesToo, EXECUTIONS);
}

/// A client may have announced an answer.
#[test]
fn a_sweep_puts_a_wait_back_to_its_time() {
    found(one(Bounds { crashes: 1, sweeps: 1, ..none() }), Mutation::PutBack, ENDS);
}

/// Another actor may have continued the run in the meantime, and its event may be lost.
#[test]
fn a_run_that_waits_is_put_off_blindly() {
    found(one(Bounds { drops: 1, ..none() }), Mutation::PutOffBlindly, ENDS);
}

#[test]
fn waits_of_ended_runs_are_left() {
    found(one(none().and_cancel()), Mutation::EndedAreLeft, LEAVES);
}

#[test]
fn a_ticket_leads_to_the_run_in_which_it_was_made() {
    found(one(none().and_redrive(1)), Mutation::LinkNotFollowed, LEADS_ON);
}

#[test]
fn a_client_does_not_look_whether_the_run_was_redriven() {
    found(one(Bounds { sweeps: 1, ..none() }.and_redrive(1)), Mutation::FoundOnce, TAKEN);
}

#[test]
fn a_redriven_run_leaves_early_answers() {
    found(one(none().and_redrive(1)), Mutation::EarlyAnswersAreLeft, TAKEN);
}

/// This is a sweep that read the first run before it failed.
#[test]
fn an_old_copy_fills_the_row_of_the_run_that_goes_on() {
    found(one(Bounds { sweeps: 1, ..none() }.and_redrive(1)), Mutation::OldCopiesArrive, TAKEN);
}

#[test]
fn a_redrive_leaves_the_wait_of_the_first_run_open() {
    found(one(none().and_redrive(1)), Mutation::RedrivenUnclosed, TAKEN);
}
