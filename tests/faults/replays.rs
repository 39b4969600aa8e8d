//! The search reports what fails, and what it has printed can be replayed.

use std::panic::{AssertUnwindSafe, catch_unwind};

use jointlambda_runtime::Cause;
use jointlambda_testkit::fault::{Action, Operation, Schedule};
use jointlambda_trials::{
    plain::Plain,
    search::{Replay, Search, from_fn},
    trial::{DELIVERIES, Trial},
};

use crate::{
    given_up::any_event,
    many_faults::{chain::Chain, fan::Fan},
};

#[test]
fn what_is_printed_reads_back() {
    for text in [
        "chain",
        "cancel:chain@7",
        "chain 12:CrashAfter 30:Delay(40ms)",
        "cancel:chain@7 12:Drop",
        "redrive:chain@40ms 12:Drop 13:HoldAfter",
        "chain event1:GivenUpAfterForSurroundings@18",
        "redrive:chain@40ms event0:GivenUpAfterForCall@18 20:Drop",
    ] {
        assert_eq!(text.parse::<Replay>().unwrap().to_string(), text);
    }
    for text in ["", "chain@x 1:Drop", "chain 1", "chain@1s", "chain@7*2", "chain event1@x"] {
        assert!(text.parse::<Replay>().is_err(), "{text}");
    }
}

#[test]
fn a_search_fails_with_the_pair_that_breaks_a_promise() {
    let run = |schedule: &Schedule| {
        assert!(schedule.to_string() != "0:Refuse 2:Drop", "it broke");
        // Only a fault makes the third operation.
        let operations = vec![Operation::Invoke; 2 + schedule.0.len()];
        Trial { operations, happened: schedule.0.len(), ..Trial::default() }
    };
    let search = || Search::new(from_fn("frail", &run)).unsampled();
    search().singles().run();

    let panic = catch_unwind(AssertUnwindSafe(|| search().pairs(1).run())).unwrap_err();
    let failures: Vec<_> = panic.downcast_ref::<String>().unwrap().lines().skip(1).collect();
    assert_eq!(failures, ["frail 0:Refuse 2:Drop: it broke"]);
}

#[test]
#[should_panic = "no fault has happened"]
fn a_search_that_tries_no_fault_fails() {
    Search::new(Plain::of::<Chain>(3)).only(|_, _| false).singles().run();
}

#[test]
fn a_replay_passes_over_a_shorter_run_of_the_same_workflow() {
    let replay = "fan 900:CrashAfter".parse().unwrap();
    assert_eq!(Search::new(Plain::of::<Fan>(vec![2])).replay(&replay).unwrap().happened, 0);
}

#[test]
fn a_printed_schedule_is_the_same_run_again() {
    let search = Search::new(Plain::of::<Fan>(vec![2, 1, 5]));
    let replay = "fan 3:CrashAfter 9:Duplicate(40ms) 14:HoldBefore".parse().unwrap();

    let first = search.replay(&replay).unwrap();
    assert_eq!(first.happened, 3);
    assert_ne!(first.operations, search.fault_free().operations);
    assert_eq!(search.replay(&replay).unwrap().operations, first.operations);
}

#[test]
fn an_incident_is_replayed_by_the_search_that_has_it() {
    let replay = "chain event0:GivenUpBeforeForCall@0".parse().unwrap();
    let search = |cause| Search::new(Plain::of::<Chain>(3)).incidents(any_event(cause));

    assert_eq!(search(Cause::Call).replay(&replay).unwrap().failures.len(), 1);
    assert!(search(Cause::Surroundings).replay(&replay).is_none());
}

#[test]
fn a_run_fails_once_its_faults_have_used_up_the_deliveries_and_says_so() {
    let search = Search::new(Plain::of::<Chain>(3));
    let begins = |operations: &[Operation], nth: usize| {
        let numbered = (0..).zip(operations).filter(|(_, one)| **one == Operation::Begin);
        numbered.map(|(number, _)| number).nth(nth).unwrap()
    };
    let mut schedule = Schedule::default();
    let failures = loop {
        let trial = search.replay(&format!("chain {schedule}").parse().unwrap()).unwrap();
        let delivery = schedule.0.len();
        assert!(delivery < 8, "{schedule}: it never fails");
        if !trial.failures.is_empty() {
            break trial.failures;
        }
        schedule.0.push((begins(&trial.operations, delivery), Action::CrashBefore));
    };
    assert!(schedule.0.len() >= DELIVERIES, "{schedule}");
    assert_eq!((&*failures[0].at, failures[0].attempts), ("there", schedule.0.len() as u32));
}
