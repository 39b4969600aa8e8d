//! Starts runs, and waits for their results.

pub(super) mod detach;
pub(super) mod own_runs;
pub(super) mod result;
pub(super) mod resume;
pub(super) mod start_in;
