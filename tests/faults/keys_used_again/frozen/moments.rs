//! Chooses the operations of the first run at which a copy is frozen, and those of the second run at which it
//! continues.

use std::time::Duration;

use jointlambda_testkit::fault::Action;
use jointlambda_trials::{
    sampling::stride,
    search::{Case, Fault, Moment, Search, Share, any_fault},
    trial::Trial,
};

use super::{super::HOUR, GONE, Reuse, Twice};
use crate::{
    cancelling::shapes::{member::Member, race::Race},
    many_faults::{at_random, chain::Chain, fan::Fan},
    redriving::shapes,
};

/// Some rows of the first run still exist. Its run row is among them, and is replaced.
const REPLACED: Reuse = Reuse {
    key: "replaced",
    redriven: None,
    cancelled: false,
    retention: HOUR,
    lag: Duration::from_secs(10 * 24 * 3600),
    after: Duration::from_secs(3 * 24 * 3600),
};
/// The run row is gone, but other rows still exist.
const IN_PARTS: Reuse = Reuse { key: "key", ..REPLACED };

/// The faults of the first run, after those of the case.
fn faults_of_first(case: &Case, trial: &Trial) -> impl Iterator<Item = Fault> {
    let numbers = case.first_free()..trial.from;
    trial.faults().filter(move |fault| numbers.contains(&fault.number))
}

/// Loses any event of the first run, so that a sweep has work.
fn lose(case: &Case, trial: &Trial) -> Vec<Case> {
    faults_of_first(case, trial)
        .filter(|fault| fault.action == Action::Drop)
        .map(|fault| case.with(fault))
        .collect()
}

/// Freezes a process of the first run, before or after any operation.
pub(crate) fn freeze(case: &Case, trial: &Trial) -> Vec<Case> {
    let freezes = |fault: &Fault| match fault.action {
        // A canceller that has not read a row yet knows only the key. So it may cancel the later run.
        Action::HoldBefore => Some(fault.number) != trial.cancelled_at,
        action => action == Action::HoldAfter,
    };
    faults_of_first(case, trial).filter(freezes).map(|fault| case.with(fault)).collect()
}

/// Lets the frozen process continue at any operation of the second run.
pub(crate) fn thaw(case: &Case, trial: &Trial) -> Vec<Case> {
    let of_second = trial.from..trial.operations.len() as u64;
    of_second.map(|at| Case { moment: Moment::Begun(at), ..case.clone() }).collect()
}

fn survives(scenario: Twice, stride: usize) {
    Search::new(scenario).steps(&[freeze, thaw], Share::OneIn(stride)).run();
}

#[test]
fn a_copy_of_an_earlier_run_decides_nothing_in_a_chain() {
    for reuse in [GONE, REPLACED, IN_PARTS] {
        survives(Twice::new::<Chain>(reuse, [3, 4]), 1);
    }
}

#[test]
fn a_copy_of_an_earlier_run_decides_nothing_in_a_map() {
    for reuse in [GONE, REPLACED] {
        survives(Twice::new::<Fan>(reuse, [vec![2, 1, 5], vec![4, 7]]), stride(5));
    }
}

#[test]
fn a_copy_of_an_earlier_run_decides_nothing_in_one_that_is_redriven() {
    for reuse in [GONE, REPLACED] {
        let reuse = Reuse { redriven: Some([Duration::ZERO; 2]), ..reuse };
        survives(Twice::new::<shapes::chain::Chain>(reuse, [3, 4]), stride(7));
    }
}

#[test]
fn a_copy_of_an_earlier_run_decides_nothing_beside_another_fault() {
    let search = |scenario| {
        Search::new(scenario).random_steps(&[freeze, any_fault, thaw], at_random().div_ceil(140)).run()
    };
    search(Twice::new::<Chain>(GONE, [3, 4]));
    search(Twice::new::<Fan>(REPLACED, [vec![2, 1, 5], vec![4, 7]]));
    let reuse = Reuse { redriven: Some([Duration::ZERO; 2]), ..GONE };
    search(Twice::new::<shapes::chain::Chain>(reuse, [3, 4]));
}

#[test]
fn a_copy_of_an_earlier_run_decides_nothing_in_a_race_or_a_batch() {
    survives(Twice::new::<Race>(GONE, [3, 4]), stride(23));
    survives(Twice::new::<Member>(GONE, [3, 4]), stride(17));
    let reuse = Reuse { redriven: Some([Duration::ZERO; 2]), ..REPLACED };
    survives(Twice::new::<shapes::together::Together>(reuse, [3, 4]), stride(61));
}

#[test]
fn a_canceller_of_an_earlier_run_cancels_nothing_of_the_later_one() {
    for reuse in [GONE, REPLACED] {
        let reuse = Reuse { cancelled: true, ..reuse };
        survives(Twice::new::<Chain>(reuse, [3, 4]), 1);
        survives(Twice::new::<Fan>(reuse, [vec![2, 1, 5], vec![4, 7]]), stride(11));
    }
}

fn survives_a_loss(scenario: Twice, stride: usize) {
    Search::new(scenario).steps(&[lose, freeze, thaw], Share::OneIn(stride)).run();
}

#[test]
fn a_sweep_of_an_earlier_run_decides_nothing_in_the_later_one() {
    for reuse in [GONE, REPLACED] {
        survives_a_loss(Twice::new::<Chain>(reuse, [3, 4]), stride(3));
        let reuse = Reuse { cancelled: true, ..reuse };
        survives_a_loss(Twice::new::<Chain>(reuse, [3, 4]), stride(3));
        survives_a_loss(Twice::new::<Fan>(reuse, [vec![2, 1, 5], vec![4, 7]]), stride(17));
        let reuse = Reuse { cancelled: false, redriven: Some([Duration::ZERO; 2]), ..reuse };
        survives_a_loss(Twice::new::<shapes::chain::Chain>(reuse, [3, 4]), stride(97));
    }
}
