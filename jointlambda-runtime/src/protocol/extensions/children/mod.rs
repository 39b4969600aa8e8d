//! Child runs.

pub(crate) mod keys;
