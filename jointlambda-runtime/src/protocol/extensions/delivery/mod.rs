//! Other ways to deliver an event than a direct invocation: after a delay, from a row, or through the queue of a database.

pub(crate) mod delayed;
pub(crate) mod kept;
pub(crate) mod queued;
pub(crate) mod sweepers;
pub(crate) mod workers;
