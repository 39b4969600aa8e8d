//! The content of a run row.

use serde::{Deserialize, Serialize};

use crate::{
    id::{DeploymentId, Digest, RunId},
    time::Timestamp,
    wire::{
        envelope::{CloudSet, Term, Value},
        summary::Summary,
    },
};

/// The slot with the end of the run.
pub(crate) const END: u32 = 0;
/// The slot that marks the run as being cancelled.
pub(crate) const CANCEL: u32 = 1;
/// The slot with the link to the run that continues this one after a redrive.
pub(crate) const REDRIVEN: u32 = 2;
/// The slot that is filled once a client has started the run again, and sent its open calls.
pub(crate) const SENT_AGAIN: u32 = 3;

/// The body of a run row.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RunRecord {
    /// The first field, so that every version can read which deployment the row belongs to.
    pub(crate) deployment: DeploymentId,
    pub(crate) key: String,
    pub(crate) input: Digest,
    pub(crate) term: Term,
    /// When the first of the rows expires through which the key leads to this run.
    pub(crate) kept_until: Timestamp,
    pub(crate) objects: CloudSet,
    pub(crate) first: Value,
    /// The content of `first` without its values, if `first` is stored elsewhere.
    pub(crate) summary: Option<Summary>,
}

/// The link from a run to the run that continues it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Link {
    pub(crate) run: RunId,
    /// The start time, which identifies the new run's incarnation, unless its row belongs to another one.
    pub(crate) started_at: Timestamp,
}
