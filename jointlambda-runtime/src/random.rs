//! Random numbers for ids and jitter. They are not for secrets.
//!
//! The global generator of `fastrand` would repeat ids: a user's function may seed it, and otherwise its seed is the
//! clock, which processes that start together share.

use std::{
    cell::RefCell,
    hash::{BuildHasher as _, RandomState},
};

use fastrand::Rng;

thread_local! {
    static SOURCE: RefCell<Rng> = RefCell::new(Rng::with_seed(unseeded()));
}

/// A new generator.
pub fn rng() -> Rng {
    SOURCE.with_borrow_mut(Rng::fork)
}

/// Makes [`rng`] repeatable on this thread, for simulations.
pub fn seed(seed: u64) {
    SOURCE.set(Rng::with_seed(seed));
}

/// A number that does not depend on [`seed`]. `RandomState` has its keys from the OS.
pub fn unseeded() -> u64 {
    RandomState::new().hash_one(())
}
