//! What happens when a timer fires: a run continues after a wait, or a call is retried.

pub(crate) mod retry;
pub(crate) mod wait;
