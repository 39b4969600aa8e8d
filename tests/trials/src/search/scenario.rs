//! What a search tries.

use std::fmt;

use jointlambda_testing::harness::Parts;
use jointlambda_testkit::fault::Schedule;

use super::{Case, Moment};
use crate::trial::{DELIVERIES, Trial};

/// Runs, what an operator does to them, and the promises that must hold.
pub trait Scenario {
    /// Names it in a [`Replay`](super::Replay). It has no spaces.
    fn name(&self) -> String;

    /// The moments at which the operator can act.
    fn moments(&self) -> Vec<Moment> {
        vec![Moment::Never]
    }

    /// Runs once, and checks the promises. A panic counts as a violation, too.
    fn run(&self, parts: &dyn Parts, case: &Case) -> Result<Trial, Violation>;

    /// Checks a trial under a schedule against the one without faults.
    fn compare(&self, _schedule: &Schedule, _trial: &Trial, _fault_free: &Trial) -> Result<(), Violation> {
        Ok(())
    }

    /// Whether each trial has the same operations up to its first fault. Then a single fault must happen.
    fn is_deterministic(&self) -> bool {
        false
    }

    /// How many faults of a random schedule may be crashes. By default, they cannot use up the deliveries of an event.
    fn most_crashes(&self) -> usize {
        DELIVERIES - 1
    }
}

/// A promise that a trial has broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation(pub String);

impl From<String> for Violation {
    fn from(why: String) -> Self {
        Violation(why)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A scenario that makes its own deployment, and asserts its promises.
pub fn from_fn<'s>(name: &str, run: &'s dyn Fn(&Schedule) -> Trial) -> impl Scenario + use<'s> {
    FromFn { name: name.to_owned(), run }
}

struct FromFn<'s> {
    name: String,
    run: &'s dyn Fn(&Schedule) -> Trial,
}

impl Scenario for FromFn<'_> {
    fn name(&self) -> String {
        self.name.clone()
    }

    fn run(&self, _: &dyn Parts, case: &Case) -> Result<Trial, Violation> {
        Ok((self.run)(&case.schedule))
    }
}
