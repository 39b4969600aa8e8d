//! The checks of the measurements must notice what no outage or kill can cause.

use std::time::Duration;

use jointlambda_cloud_tests::{
    failover::{Down, Figures, tries},
    kills,
};

fn fault_free(how: Down) -> Figures {
    let (length, open) = (Duration::from_secs(10), ["run-1".to_owned()].into());
    Figures { how, length, open, asked: Some(0), callers: 1, ..Figures::default() }
}

fn began(figures: &mut Figures, calls: &[(&str, u64)]) -> Option<String> {
    figures.twice = calls.iter().map(|(call, count)| ((*call).to_owned(), *count)).collect();
    figures.check().err()
}

#[test]
fn a_process_asks_a_cloud_that_is_down_now_and_then() {
    let seconds = Duration::from_secs;
    assert_eq!([0, 1, 2, 6, 10, 20, 40].map(|s| tries(Down::Answers, seconds(s))), [3, 3, 4, 5, 5, 6, 8]);
    assert_eq!(tries(Down::Stalls, seconds(10)), 3);
}

#[test]
fn whatever_an_outage_cannot_cause_is_said() {
    let all = [Down::Answers, Down::Refuses, Down::Stalls];
    for how in all {
        assert_eq!(fault_free(how).check(), Ok(()));
        let wrong = Figures { wrong: vec!["run 3: it did not end".to_owned()], ..fault_free(how) };
        assert_eq!(wrong.check(), Err("1 runs went wrong, such as run 3: it did not end".to_owned()));
        let never = Figures { never: vec!["run-3 add 0".to_owned()], ..fault_free(how) };
        assert_eq!(never.check(), Err("1 calls never ran, such as run-3 add 0".to_owned()));
        let here = began(&mut Figures { asked: Some(3), ..fault_free(how) }, &[("run-1 here 1", 2)]);
        let cannot = "a call began 2 times, which this outage cannot cause: run-1 here 1";
        assert_eq!(here.as_deref(), Some(cannot));
        assert!(began(&mut fault_free(how), &[("run-1 there 0", 3)]).is_some());
    }
    let mut late = Figures { asked: Some(1), ..fault_free(Down::Stalls) };
    assert_eq!(began(&mut late, &[("run-7 there 0", 2)]), None);
    let two = [("run-7 there 0", 2), ("run-8 there 0", 2)];
    assert_eq!(began(&mut late, &two), Some("2 calls began twice, and 1 at most may".to_owned()));
    assert_eq!(began(&mut fault_free(Down::Refuses), &[("run-1 there 0", 2)]), None);
    assert!(began(&mut fault_free(Down::Refuses), &[("run-7 there 0", 2)]).is_some(), "it was not open");
    assert!(began(&mut fault_free(Down::Answers), &[("run-1 there 0", 2)]).is_some(), "it was refused");
}

#[test]
fn a_cloud_that_is_down_and_is_asked_by_every_call_is_noticed() {
    let asked = |asked| Figures { asked: Some(asked), callers: 2, ..fault_free(Down::Answers) }.check();
    assert_eq!(asked(10), Ok(()));
    let said = "11 invocations reached the cloud that was down, and 2 processes try it 10 times at most";
    assert_eq!(asked(11), Err(said.to_owned()));
}

#[test]
fn whatever_kills_cannot_cause_is_said() {
    let fault_free = || kills::Figures {
        runs: 2,
        killed: [1, 0],
        calls: 26,
        executions: 31,
        decided: 28,
        ..Default::default()
    };
    assert_eq!(fault_free().check(), Ok(()));
    let wrong = kills::Figures { wrong: vec!["run-1: no".to_owned()], ..fault_free() };
    assert_eq!(wrong.check(), Err("1 runs went wrong, such as run-1: no".to_owned()));
    assert_eq!(kills::Figures { never: 1, ..fault_free() }.check(), Err("1 calls never ran".to_owned()));
    let decided = kills::Figures { decided: 29, ..fault_free() }.check();
    assert_eq!(decided, Err("29 instances are decided, and not 28".to_owned()));
    let more = kills::Figures { executions: 32, ..fault_free() }.check();
    assert_eq!(more, Err("functions began 6 times more, and 5 at most may for 1 kills".to_owned()));
}
