//! Where values and arrivals are stored, by price. For tools that estimate the time and cost of runs.

use jointlambda_providers::{Prices, bounds::SLOTS};

use crate::store::payload::leaf_width;

pub use crate::store::payload::{fits_slot, row_bound};

/// How many of so many branches arrive in one row, each in a slot of its own, where so many of them arrive `together`, and each
/// takes `argument_len` bytes.
pub fn slots_in_row(prices: &Prices, branches: usize, together: u32, argument_len: usize) -> usize {
    leaf_width(prices, branches, together, argument_len).unwrap_or(SLOTS) as usize
}
