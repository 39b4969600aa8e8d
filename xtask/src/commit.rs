//! The choices that depend on the commit, so that each commit tries other cases and a failure can be repeated.
//!
//! The seed and the turn come from different digits of the commit's hash. If both came from one number, a suite
//! would meet only some seeds in its turns, and would never sample some of its cases.

use std::ops::Range;

use crate::{
    command::Command,
    suites::{Ci, SUITES, Suite},
};

const SEED_DIGITS: Range<usize> = 0..7;
const TURN_DIGITS: Range<usize> = 7..15;

/// A commit, by its hash in hexadecimal digits.
pub(crate) struct Commit(pub(crate) String);

impl Commit {
    /// The commit that is checked out. A downloaded archive has none, and its choices are those of the hash 0.
    pub(crate) fn head() -> Self {
        let hash = Command::new("git rev-parse HEAD").output();
        if hash.is_none() {
            eprintln!("warning: git names no commit here, so the seed is 0, and the turn is always the same");
        }
        Commit(hash.unwrap_or_default())
    }

    /// The seed of all random choices in the tests.
    pub(crate) fn seed(&self) -> u64 {
        self.number(SEED_DIGITS)
    }

    /// The slow suite that CI runs for this commit.
    pub(crate) fn turn(&self) -> &'static Suite {
        let in_turn: Vec<_> = SUITES.iter().filter(|suite| suite.ci == Ci::InTurn).collect();
        in_turn[self.number(TURN_DIGITS) as usize % in_turn.len()]
    }

    fn number(&self, digits: Range<usize>) -> u64 {
        self.0.get(digits).and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or(0)
    }
}
