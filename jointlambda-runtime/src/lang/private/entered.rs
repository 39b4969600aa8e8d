//! The first statement of each `#[function]`: in a test it records the call, and runs a mock in its place.

#[cfg(feature = "testing")]
pub use crate::lang::rig::{Known, enter};

/// Expands to its statements only with the feature `testing`.
#[cfg(feature = "testing")]
#[doc(hidden)]
#[macro_export]
macro_rules! __in_tests {
    ($($statement:tt)*) => { $($statement)* };
}

/// Expands to its statements only with the feature `testing`.
#[cfg(not(feature = "testing"))]
#[doc(hidden)]
#[macro_export]
macro_rules! __in_tests {
    ($($statement:tt)*) => {};
}

pub use __in_tests as in_tests;
