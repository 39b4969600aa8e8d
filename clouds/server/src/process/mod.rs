//! What all clients and workers of a process share.

pub(crate) mod capacity;
pub(crate) mod database;
pub(crate) mod group;
pub(crate) mod held;
pub(crate) mod inbox;
pub(crate) mod limits;
pub(crate) mod reads;
pub(crate) mod uncommitted;
pub(crate) mod waiters;
pub(crate) mod watches;

/// Set in a process that workers have started for one event, to their identity: see `workers/isolated.rs`.
pub(crate) const CHILD_VARIABLE: &str = "JOINTLAMBDA_ALONE";

pub(crate) fn is_child() -> bool {
    std::env::var_os(CHILD_VARIABLE).is_some()
}
