//! Chooses the cases that a test tries, if all of them would take too long.

use std::collections::HashMap;

use jointlambda_testkit::fault::{Action, Operation};

use crate::sampling::{some_of, stride};

/// For runs with more than so many operations, the stride. It is a prime, so that all operations of a branch have their turn.
const LONG: (usize, usize) = (250, 11);
/// The same for runs whose single faults would take hours.
const LONGEST: (usize, usize) = (2000, 101);

/// The last fault of a case, without its number.
pub(super) type Kind = Option<(Operation, Action)>;

/// How many cases are tried. Except for [`Few`](Share::Few), each fault is tried at each kind of operation.
#[derive(Clone, Copy, Debug)]
pub enum Share {
    /// One in so many.
    OneIn(usize),
    /// About so many.
    About(usize),
    /// All, unless the run is long. Each construct also has a short run.
    ByLength,
    /// Exactly so many, which the seed chooses.
    Few(usize),
}

impl Share {
    /// Takes the share of `all`. The run without faults has so many `operations`.
    pub(super) fn take<T>(self, name: &str, operations: usize, all: Vec<(Kind, T)>) -> Vec<T> {
        let stride = match self {
            Share::Few(count) => return some_of(name, all.into_iter().map(|(_, case)| case), |_| count),
            Share::OneIn(stride) => stride,
            Share::About(count) => stride(all.len().div_ceil(count)),
            Share::ByLength if operations > LONGEST.0 => LONGEST.1,
            Share::ByLength if operations > LONG.0 => stride(LONG.1),
            Share::ByLength => 1,
        };

        let mut seen = HashMap::<Kind, usize>::new();
        let mut taken = Vec::new();
        for (kind, case) in all {
            let earlier = seen.entry(kind).or_default();
            if earlier.is_multiple_of(stride) {
                taken.push(case);
            }
            *earlier += 1;
        }
        taken
    }
}
