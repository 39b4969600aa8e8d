//! What `#[function(limit = …)]` expands to: the limit, and what each call asks of it.

use std::{
    fmt::Display,
    panic::{AssertUnwindSafe, catch_unwind},
};

use crate::{
    definition::{
        FunctionIndex,
        limit::{Limit, MAX_AMOUNT, MAX_KEY_BYTES, MAX_PRIORITY},
    },
    error::{Fault, message_of},
};

/// A function with a limit.
pub struct Limited {
    /// The function.
    pub function: FunctionIndex,
    /// Its limit.
    pub limit: Limit,
    /// Evaluates the methods after the limit on the encoded arguments of a call.
    pub claim: fn(&[u8]) -> Result<Claim, Fault>,
}

/// What a call asks of its limit.
pub struct Claim {
    pub(crate) key: String,
    pub(crate) cost: f64,
    pub(crate) lane: String,
    pub(crate) priority: f64,
}

/// A number of any type.
#[diagnostic::on_unimplemented(
    message = "a cost or a priority is a number, and this is `{Self}`",
    label = "pass an integer or a float to `.cost(…)` or `.priority(…)`"
)]
pub trait Amount {
    /// The nearest `f64`.
    fn amount(&self) -> f64;
}

macro_rules! amounts {
    ($($number:ty)*) => {$(
        #[diagnostic::do_not_recommend]
        impl Amount for $number {
            fn amount(&self) -> f64 {
                *self as f64
            }
        }
    )*};
}

amounts!(u8 u16 u32 u64 usize i8 i16 i32 i64 isize f32);

#[diagnostic::do_not_recommend]
impl Amount for f64 {
    fn amount(&self) -> f64 {
        *self
    }
}

#[diagnostic::do_not_recommend]
impl<T: Amount> Amount for &T {
    fn amount(&self) -> f64 {
        T::amount(self)
    }
}

impl Claim {
    /// That of a limit without any method.
    pub const DEFAULT: Claim = Claim { key: String::new(), cost: 1.0, lane: String::new(), priority: 0.0 };

    /// Sets the key.
    #[must_use]
    pub fn of(self, key: impl Display) -> Self {
        Claim { key: key.to_string(), ..self }
    }

    /// Sets the cost.
    #[must_use]
    pub fn cost(self, cost: impl Amount) -> Self {
        Claim { cost: cost.amount(), ..self }
    }

    /// Sets the lane.
    #[must_use]
    pub fn lane(self, lane: impl Display) -> Self {
        Claim { lane: lane.to_string(), ..self }
    }

    /// Sets the priority.
    #[must_use]
    pub fn priority(self, priority: impl Amount) -> Self {
        Claim { priority: priority.amount(), ..self }
    }

    /// Which rule it breaks. This does not repeat the user's texts.
    fn mistake(&self) -> Option<String> {
        let Claim { key, cost, lane, priority } = self;
        let long = [("key", key), ("lane", lane)].into_iter().find(|(_, text)| text.len() > MAX_KEY_BYTES);
        if let Some((what, text)) = long {
            Some(format!("its {what} has {} bytes, and at most {MAX_KEY_BYTES} are allowed", text.len()))
        } else if !(0.0..=MAX_AMOUNT as f64).contains(cost) {
            Some(format!("its cost is {cost}, and must be from 0 to {MAX_AMOUNT}"))
        } else if !(0..=MAX_PRIORITY).any(|whole| f64::from(whole) == *priority) {
            Some(format!("its priority is {priority}, and must be a whole number from 0 to {MAX_PRIORITY}"))
        } else {
            None
        }
    }
}

impl Limited {
    /// What a call of the function `name` asks for.
    ///
    /// # Errors
    /// The claim is out of bounds, or the user's code has panicked. Either fails the call.
    pub(crate) fn claim_of(&self, name: &str, args: &[u8]) -> Result<Claim, Fault> {
        let refused = |why| {
            Fault::Bound(format!("a call of `{name}` cannot use the limit `{}`: {why}", self.limit.name()))
        };
        let claimed = catch_unwind(AssertUnwindSafe(|| (self.claim)(args)));
        let claim =
            claimed.map_err(|panic| refused(format!("its `limit` panicked: {}", message_of(&*panic))))?;
        let claim = claim.map_err(|fault| fault.of_call(name))?;
        claim.mistake().map_or(Ok(claim), |why| Err(refused(why)))
    }
}

/// Whether all limits with one name have the same numbers.
pub const fn limits_agree<const N: usize>(limits: [Limit; N]) -> bool {
    let mut pair = 0;
    while pair < N * N && !limits[pair / N].contradicts(&limits[pair % N]) {
        pair += 1;
    }
    pair == N * N
}
