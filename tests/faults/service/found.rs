//! Short histories of faults that only thousands of seeds have found.

use crate::{
    app::Kind,
    driver::simulate,
    history::{
        History,
        Operation::{self, Kill, Outage, Quiet, Release, Sleep, Stop},
        Setup, Store,
        Verb::{self, Cancel, Inspect, Send, Start},
    },
};

fn request(verb: Verb, age: usize) -> Operation {
    Operation::Request { verb, run: 0, age }
}

/// The seeds only change the timing.
fn assert_keeps_promises(kind: Kind, operations: &[Operation]) {
    for seed in 0..20 {
        let setup = Setup {
            seed,
            store: Store::Database,
            has_lock_files: true,
            fuses_calls: false,
            stores_deltas: false,
            kinds: [&[kind], kind.children()].concat(),
            mutant: None,
        };
        let violations = simulate(&History { setup, operations: operations.to_vec() }).violations;
        assert!(violations.is_empty(), "seed {seed}: {violations:?}");
    }
}

/// The client that cancels lacks the parent's definition, so it cannot find the child.
#[test]
fn a_release_does_not_continue_the_child_of_a_run_that_was_cancelled_without_workers() {
    let start = [Stop, Release, request(Start, 0), Sleep { seconds: 8 }];
    let cancel = [Kill, Sleep { seconds: 70 }, request(Cancel, 1), Sleep { seconds: 250 }];
    assert_keeps_promises(Kind::Subscription, &[&start[..], &cancel, &[Release]].concat());
}

#[test]
fn an_earlier_release_says_that_it_cannot_list_the_calls_of_a_later_one() {
    let run = [Release, request(Start, 0), request(Send(1), 0), Sleep { seconds: 400 }];
    assert_keeps_promises(Kind::Tab, &[&run[..], &[request(Inspect, 1), request(Inspect, 0)]].concat());
}

#[test]
fn a_call_is_sent_again_soon_if_the_first_sweep_after_quiet_months_fails() {
    for seconds in 6..10 {
        let history = [request(Send(1), 0), Quiet { days: 100 }, Sleep { seconds }, Outage { seconds: 9 }];
        assert_keeps_promises(Kind::Talk, &history);
    }
}

/// The first sweep finds the call in the queue, and so does not send it.
#[test]
fn a_call_is_sent_again_soon_if_it_is_lost_after_quiet_months() {
    let messages = [8, 6, 5].map(|bit| request(Send(bit), 0));
    let gap = [Sleep { seconds: 8 }, Quiet { days: 100 }];

    for seconds in 20..30 {
        let outage = [Sleep { seconds }, Outage { seconds: 11 }];
        assert_keeps_promises(Kind::Talk, &[&messages[..], &gap, &outage].concat());
    }
}
