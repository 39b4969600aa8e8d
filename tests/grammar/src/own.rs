//! Items of a user that have the names of the language's constructs, and nothing to do with them.

#![expect(missing_docs, reason = "each item only changes a number")]

pub fn try_join_all(numbers: impl Iterator<Item = u64>) -> u64 {
    numbers.sum()
}

pub fn join_all(numbers: impl Iterator<Item = u64>) -> u64 {
    numbers.product()
}

macro_rules! functions {
    ($($name:ident)+) => {$(
        pub fn $name(number: u64) -> u64 {
            number + stringify!($name).len() as u64
        }
    )+};
}

functions!(callback catch child fan_out first_ok sleep sleep_until);

pub struct Own(pub u64);

macro_rules! methods {
    ($($name:ident($($more:ident)?))+) => {
        impl Own {$(
            #[must_use]
            pub fn $name(self $(, $more: u64)?) -> Self {
                Own(2 * self.0 $(+ $more)?)
            }
        )+}
    };
}

methods!(at_most(more) buffer_unordered(more) collect() fail_fast() map(more) next() within(more));

#[macro_export]
macro_rules! larger {
    ($one:expr, $other:expr) => {
        u64::max($one, $other)
    };
}

#[macro_export]
macro_rules! field {
    ($field:tt from $row:expr) => {
        $row.$field
    };
}

pub use crate::{field as select, larger as join, larger as race, larger as try_join};
