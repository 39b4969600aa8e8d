//! What happens to an actor after a step, and to an event whose delivery failed.

/// What happens to an actor after a step.
pub(crate) enum Fate {
    Alive,
    Done,
    /// The actor answers with an error.
    Error(Cause),
}

/// The cause of a failed delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The call itself: it panics, times out, or its process crashes.
    Own,
    /// A store or a cloud is down.
    World,
}
