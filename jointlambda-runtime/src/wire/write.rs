//! What a run writes for others once the state that led to it is committed.
//!
//! The glue commits a wait of no time, with a [`Write`] as one of its variables. The process that continues from that wait makes the
//! write first. So a crash only delays it, and a move or a redrive carries it along.
//!
//! `reply` and `add_compensation` work this way, so only a committed reply or compensation is ever written.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::id::Digest;

/// A write that a run has committed to.
#[derive(Serialize, Deserialize)]
pub(crate) enum Write {
    /// The reply to the message at a position of a topic.
    #[serde(rename = "r")]
    Reply { topic: String, position: u32, value: Bytes },
    #[serde(rename = "c")]
    Compensation { id: Digest, value: Bytes },
}
