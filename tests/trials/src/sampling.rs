//! The seeds and the samples of tests that try many cases.

use std::{env, sync::LazyLock, thread};

use jointlambda_test_support::{number, seed};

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

/// A generator that follows the seed of all tests, the name of this test, and `name`.
pub(crate) fn random_for(name: &str) -> fastrand::Rng {
    let test = thread::current();
    let bytes = test.name().unwrap_or_default().bytes().chain(name.bytes());
    random(bytes.fold(0, |own, byte| own.wrapping_mul(31).wrapping_add(byte.into())))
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
        random_for(name).shuffle(&mut all);
        all.truncate(count);
    }
    all
}

/// How many random schedules a workflow gets: `JOINTLAMBDA_SCHEDULES`, or `usual`.
pub fn random_count(usual: usize) -> usize {
    number("JOINTLAMBDA_SCHEDULES").map_or(usual, |count| count as usize)
}

/// The `stride` for tests that try only some schedules. If `JOINTLAMBDA_SCHEDULES` asks for a longer test,
/// all are tried.
pub fn stride(usual: usize) -> usize {
    if env::var_os("JOINTLAMBDA_SCHEDULES").is_some() { 1 } else { usual }
}
