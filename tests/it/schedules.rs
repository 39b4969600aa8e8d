//! Chooses schedules of faults: every single fault, pairs, and random ones.

use std::{collections::HashMap, env, hash::Hash};

use jointlambda_testkit::fault::{Action, Operation, Schedule};

use crate::faulty::DELIVERIES;

fn number(variable: &str) -> Option<usize> {
    env::var(variable).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{variable} is a number")))
}

/// About one in `JOINTLAMBDA_SAMPLE` of `all`, and at least one. `JOINTLAMBDA_SEED` and `name` decide which.
pub(crate) fn sample<T>(name: &str, all: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut all: Vec<T> = all.into_iter().collect();
    if let Some(one_in @ 2..) = number("JOINTLAMBDA_SAMPLE") {
        let seed = number("JOINTLAMBDA_SEED").unwrap_or(0) as u64;
        let seed = name.bytes().fold(seed, |seed, byte| seed.wrapping_mul(31).wrapping_add(byte.into()));
        fastrand::Rng::with_seed(seed).shuffle(&mut all);
        all.truncate(all.len().div_ceil(one_in));
    }
    all
}

/// How many random schedules a workflow gets: `JOINTLAMBDA_SCHEDULES`, or `usual`.
pub(crate) fn random_count(usual: usize) -> usize {
    number("JOINTLAMBDA_SCHEDULES").unwrap_or(usual)
}

/// The first schedule of each kind, and every `stride`-th after it.
pub(crate) fn every_of_each_kind<K: Hash + Eq>(
    stride: usize,
    all: &[Schedule],
    of_kind: impl Fn(&Schedule) -> K,
) -> impl Iterator<Item = &Schedule> {
    let mut seen = HashMap::<K, usize>::new();
    all.iter().filter(move |schedule| {
        let before = seen.entry(of_kind(schedule)).or_default();
        *before += 1;
        (*before - 1).is_multiple_of(stride)
    })
}

/// Every fault at every operation, beginning with operation `from`.
pub(crate) fn singles(operations: &[Operation], from: u64) -> Vec<Schedule> {
    let numbered = (0..).zip(operations).skip(from as usize);
    numbered
        .flat_map(|(number, &operation)| {
            Action::at(operation).into_iter().map(move |action| Schedule(vec![(number, action)]))
        })
        .collect()
}

/// The results of pairs of faults.
pub(crate) struct Pairs {
    pub(crate) failures: Vec<String>,
    /// How many pairs there are.
    pub(crate) there: usize,
    /// How many pairs were tried.
    pub(crate) tried: usize,
}

/// The `stride` for tests that try only some schedules. If `JOINTLAMBDA_SCHEDULES` asks for a longer test,
/// all are tried.
pub(crate) fn stride(usual: usize) -> usize {
    if env::var_os("JOINTLAMBDA_SCHEDULES").is_some() { 1 } else { usual }
}

/// Tries every single fault from operation `from` on, and every `stride`-th pair of such a fault with a later
/// one. `fault_free` has the operations of the run without faults. `attempt` runs a schedule, and returns the
/// operations under it.
pub(crate) fn pairs_from(
    fault_free: &[Operation],
    from: u64,
    stride: usize,
    attempt: impl Fn(&Schedule) -> Result<Vec<Operation>, String>,
) -> Pairs {
    let (mut failures, mut turn) = (Vec::new(), 0);
    for first in singles(fault_free, from) {
        let (number, action) = first.0[0];
        let operations = match attempt(&first) {
            Ok(operations) => operations,
            Err(why) => {
                failures.push(why);
                continue;
            }
        };
        for second in singles(&operations, number + 1) {
            turn += 1;
            if turn % stride == 0 {
                failures.extend(attempt(&Schedule(vec![(number, action), second.0[0]])).err());
            }
        }
    }
    Pairs { failures, there: turn, tried: turn / stride }
}

/// Draws two to five random faults, from operation `from` on. `fault_free` has the operations of the run without
/// faults.
pub(crate) fn drawn(random: &mut fastrand::Rng, fault_free: &[Operation], from: u64) -> Schedule {
    let left = (fault_free.len() as u64 - from).max(1);
    let mut schedule = Schedule::default();
    for _ in 0..random.u32(2..=5) {
        let number = from + random.u64(0..left * 2);
        // After the first fault, the operations may differ, but most are the same.
        let operation = fault_free.get(number as usize).copied().unwrap_or(Operation::Invoke);
        let actions = Action::at(operation);
        schedule.0.push((number, actions[random.usize(0..actions.len())]));
    }
    schedule
}

/// Like [`drawn`], with too few crashes to make a platform give up on an event.
pub(crate) fn drawn_survivable(random: &mut fastrand::Rng, fault_free: &[Operation], from: u64) -> Schedule {
    loop {
        let schedule = drawn(random, fault_free, from);
        if crashes(&schedule) < DELIVERIES {
            return schedule;
        }
    }
}

pub(crate) fn crashes(schedule: &Schedule) -> usize {
    let crash = |action: &Action| matches!(action, Action::CrashBefore | Action::CrashAfter);
    schedule.0.iter().filter(|(_, action)| crash(action)).count()
}
