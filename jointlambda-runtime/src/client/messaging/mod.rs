//! Talks to open runs: signals, messages, replies, series and streams.

pub(crate) mod ask;
pub(super) mod bookmark;
pub(super) mod follow;
mod followed;
mod search;
pub(super) mod send;
pub(super) mod series;
pub(super) mod signal;
