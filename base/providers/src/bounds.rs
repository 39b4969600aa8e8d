//! Bounds of the protocol that the macros check too.

/// How many slots one row has: for the branches of a fan-in, or for the members of a batch.
pub const SLOTS: u32 = 128;
