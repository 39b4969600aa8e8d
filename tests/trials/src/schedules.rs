//! Chooses schedules of faults: every single fault, pairs, and random ones.

use std::{collections::HashMap, env, hash::Hash, sync::LazyLock};

use jointlambda_test_support::{number, seed};
use jointlambda_testkit::fault::{Action, Operation, Schedule};

use crate::faulty::DELIVERIES;

/// The share of the schedules that are tried: one in `JOINTLAMBDA_SAMPLE`, or all.
fn one_in() -> usize {
    static ONE_IN: LazyLock<usize> =
        LazyLock::new(|| number("JOINTLAMBDA_SAMPLE").unwrap_or(1).max(1) as usize);
    *ONE_IN
}

/// A generator that follows the seed of all tests. `own` tells its users apart.
pub fn random(own: u64) -> fastrand::Rng {
    fastrand::Rng::with_seed(own ^ seed().wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

/// The sample of `all`, with at least one. The seed and `name` decide which.
pub fn sample<T>(name: &str, all: impl IntoIterator<Item = T>) -> Vec<T> {
    some_of(name, all, |all| all.div_ceil(one_in()))
}

/// As many of `all` as `count` makes of their number.
pub(crate) fn some_of<T>(
    name: &str,
    all: impl IntoIterator<Item = T>,
    count: impl Fn(usize) -> usize,
) -> Vec<T> {
    let mut all: Vec<T> = all.into_iter().collect();
    let count = count(all.len());
    if count < all.len() {
        random(name.bytes().fold(0, |own, byte| own.wrapping_mul(31).wrapping_add(byte.into())))
            .shuffle(&mut all);
        all.truncate(count);
    }
    all
}

/// Whether the case with this number is tried: every `stride`-th is, if it is in the sample.
pub fn is_tried(case: usize, stride: usize) -> bool {
    case.is_multiple_of(stride) && random(case as u64).usize(..one_in()) == 0
}

/// How many random schedules a workflow gets: `JOINTLAMBDA_SCHEDULES`, or `usual`.
pub fn random_count(usual: usize) -> usize {
    number("JOINTLAMBDA_SCHEDULES").map_or(usual, |count| count as usize)
}

/// The first schedule of each kind, and every `stride`-th after it.
pub fn every_of_each_kind<K: Hash + Eq>(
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
pub fn singles(operations: &[Operation], from: u64) -> Vec<Schedule> {
    let numbered = (0..).zip(operations).skip(from as usize);
    numbered
        .flat_map(|(number, &operation)| {
            Action::at(operation).into_iter().map(move |action| Schedule(vec![(number, action)]))
        })
        .collect()
}

/// The results of pairs of faults.
pub struct Pairs {
    /// What went wrong.
    pub failures: Vec<String>,
    /// How many pairs there are.
    pub there: usize,
    /// How many pairs were tried.
    pub tried: usize,
}

/// The `stride` for tests that try only some schedules. If `JOINTLAMBDA_SCHEDULES` asks for a longer test,
/// all are tried.
pub fn stride(usual: usize) -> usize {
    if env::var_os("JOINTLAMBDA_SCHEDULES").is_some() { 1 } else { usual }
}

/// Tries every single fault from operation `from` on, and every `stride`-th pair of such a fault with a later
/// one. `fault_free` has the operations of the run without faults. `attempt` runs a schedule, and returns the
/// operations under it.
pub fn pairs_from(
    fault_free: &[Operation],
    from: u64,
    stride: usize,
    attempt: impl Fn(&Schedule) -> Result<Vec<Operation>, String>,
) -> Pairs {
    let (mut failures, mut turn, mut tried) = (Vec::new(), 0, 0);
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
            if is_tried(turn, stride) {
                tried += 1;
                failures.extend(attempt(&Schedule(vec![(number, action), second.0[0]])).err());
            }
        }
    }
    Pairs { failures, there: turn, tried }
}

/// Draws two to five random faults, from operation `from` on. `fault_free` has the operations of the run without
/// faults.
pub fn drawn(random: &mut fastrand::Rng, fault_free: &[Operation], from: u64) -> Schedule {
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
pub fn drawn_survivable(random: &mut fastrand::Rng, fault_free: &[Operation], from: u64) -> Schedule {
    loop {
        let schedule = drawn(random, fault_free, from);
        if crashes(&schedule) < DELIVERIES {
            return schedule;
        }
    }
}

/// How many of its faults are crashes.
pub fn crashes(schedule: &Schedule) -> usize {
    let crash = |action: &Action| matches!(action, Action::CrashBefore | Action::CrashAfter);
    schedule.0.iter().filter(|(_, action)| crash(action)).count()
}
