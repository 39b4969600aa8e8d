//! The content of rows other than run rows: the outcome of an instance, the output of a branch, and the beginning of a call.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    definition::NodeIndex,
    time::Timestamp,
    wire::{
        envelope::{CloudSet, Continuation, Ending, Stamp, Value},
        stamp::Inside,
        summary::Summary,
    },
};

/// The body of an instance's row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum StepRow {
    /// The continuation, in place.
    #[serde(rename = "n")]
    Next {
        /// What follows.
        continuation: Continuation,
        /// The clouds that hold objects of the run.
        objects: CloudSet,
        /// The stamp of the copy that committed it.
        stamp: Stamp,
        /// The calls that ran as one instance, if there were several. An empty list takes no room.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        line: Vec<Inside>,
    },
    /// The continuation is stored elsewhere.
    #[serde(rename = "s")]
    Stored {
        /// The encoded continuation.
        value: Value,
        /// The content without its values.
        summary: Summary,
        /// The clouds that hold objects of the run.
        objects: CloudSet,
        /// The stamp of the copy that committed it.
        stamp: Stamp,
        /// As in `Next`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        line: Vec<Inside>,
    },
    /// The instance ended without a continuation: it failed for good, or was cancelled.
    #[serde(rename = "e")]
    Ended(Ending),
}

/// The row of a branch's output. It names the branch, so that branches with equal outputs have separate rows.
/// Otherwise a thousand branches could write one row at the same moment.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Output {
    /// The fan-in where the branch ends.
    pub(crate) join: NodeIndex,
    /// The branch indexes and loop counters, including the branch's own index.
    pub(crate) path: Vec<u32>,
    /// The encoded value.
    pub(crate) value: Bytes,
}

/// The row that says that an execution has begun an `at_most_once` call.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Begun {
    /// A random id of that execution.
    pub(crate) by: u64,
    pub(crate) at: Timestamp,
    /// When it must have ended.
    pub(crate) until: Timestamp,
}
