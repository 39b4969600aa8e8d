//! A schedule that a test has printed can be replayed.

use jointlambda_testkit::fault::{Action, Operation, Schedule};
use jointlambda_trials::{
    faulty::{DELIVERIES, Subject},
    replay::Replay,
    trial::Runs,
};

#[test]
fn what_is_printed_reads_back() {
    for text in [
        "chain",
        "chain@7",
        "chain 12:CrashAfter 30:Delay(40ms)",
        "chain@7 12:Drop",
        "chain@40ms 12:Drop 13:HoldAfter",
        "chain@0ms*2 12:Drop",
        "chain@7 event1:GivenUpBefore@18",
        "chain event1:GivenUpAfterForSurroundings@18",
        "chain@40ms event0:GivenUpAfter@18 20:Drop",
    ] {
        assert_eq!(text.parse::<Replay>().unwrap().to_string(), text);
    }
    for text in ["", "chain@x 1:Drop", "chain 1", "chain@1s", "chain@7*2", "chain event1:Drop@3"] {
        assert!(text.parse::<Replay>().is_err(), "{text}");
    }
}

#[test]
fn a_printed_schedule_is_the_same_run_again() {
    let subject = Subject::new(Runs::of::<crate::many_faults::fan::Fan>(vec![vec![2, 1, 5]]));
    let schedule = "3:CrashAfter 9:Duplicate(40ms) 14:HoldBefore".parse::<Schedule>().unwrap();
    let printed = subject.named(&schedule).to_string();
    let first = subject.attempt(&schedule).unwrap();
    assert_eq!(first.happened, schedule.0.len());
    assert_ne!(first.operations, subject.fault_free);
    let again = printed.parse::<Replay>().unwrap();
    assert_eq!(again.workflow, "fan");
    assert_eq!(subject.attempt(&again.schedule).unwrap().operations, first.operations);
}

#[test]
fn a_run_fails_once_its_faults_have_used_up_the_deliveries_and_says_so() {
    let subject = Subject::new(Runs::of::<crate::many_faults::chain::Chain>(vec![3]));
    let begins = |operations: &[Operation], nth: usize| {
        let numbered = (0..).zip(operations).filter(|(_, one)| **one == Operation::Begin);
        numbered.map(|(number, _)| number).nth(nth).unwrap()
    };
    let mut schedule = Schedule::default();
    let failures = loop {
        let trial = subject.attempt(&schedule).unwrap();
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
