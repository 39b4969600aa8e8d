//! The errors of a client, and what to do about them.

use thiserror::Error;

use super::{OtherDeployment, ParentRun, StartError, Status};
use crate::{
    error::Fault,
    id::RunId,
    wire::{envelope::Failure, ticket::NoTicket},
};

/// The reason why a run has no result.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RunError {
    /// The run has failed.
    #[error("{0}")]
    Failed(Failure),
    /// The run was cancelled.
    #[error("the run was cancelled")]
    Cancelled,
    /// The run was not cancelled, because a move of it is unfinished.
    #[error("the run is migrating to another version: finish that with `upgrade`, and try again")]
    Moving,
    /// The run was not cancelled, because it has begun to start its successor, and no worker has finished that.
    #[error("the run is handing over to its successor: start a worker, and try again")]
    HandingOver,
    /// It is too late to skip the run's cleanup.
    #[error("the cleanup of the run has started, with the key `{key}`: to stop it, cancel that run")]
    CleanupHasStarted {
        /// The key of the cleanup run.
        key: String,
    },
    /// The start of [`Client::run`](super::Client::run) has failed.
    #[error(transparent)]
    NotStarted(#[from] StartError),
    /// There is no such run.
    #[error("there is no run {0}")]
    NoSuchRun(RunId),
    /// The run belongs to another deployment, whose rows this client cannot find.
    #[error(transparent)]
    OtherDeployment(#[from] OtherDeployment),
    /// The stores failed.
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// The reason why a run was not purged.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum PurgeError {
    /// The run has not ended.
    ///
    /// An invocation of one of its functions may still arrive, and without the run state that function would run again. Cancel
    /// the run, and wait a day.
    #[error("the run {0}: only a run that has ended can be purged, so cancel it first")]
    NotEnded(Status),
    /// The run has failed, and one of its descendants has not ended.
    #[error(
        "its child, the run `{key}` of `{workflow}`, has not ended: cancel the parent first, which stops its children"
    )]
    ChildIsOpen {
        /// The child's workflow.
        workflow: &'static str,
        /// Its key.
        key: String,
    },
    /// The run's cleanup has not started, or has not ended.
    #[error(
        "its cleanup, the run `{key}` of `{workflow}`, has not ended: wait for that, or skip or cancel it"
    )]
    CleanupIsOpen {
        /// The workflow that cleans up.
        workflow: String,
        /// The key of the cleanup run.
        key: String,
    },
    /// An event of the run may still be delivered. After a purge its function would run again.
    #[error("the last events of the run may still be delivered: purge it in {minutes} minutes")]
    TooEarly {
        /// How long to wait, in minutes.
        minutes: u64,
    },
    /// The run belongs to another deployment.
    #[error(transparent)]
    OtherDeployment(#[from] OtherDeployment),
    /// There is no such run.
    #[error("there is no run {0}")]
    NoSuchRun(RunId),
    /// The run is a child, and its parent still exists.
    #[error("the run is a child of {0}: purge that one")]
    IsChild(ParentRun),
    /// The stores failed. It is safe to purge the run again.
    #[error(transparent)]
    Fault(#[from] Fault),
}

/// The reason why an answer does not count. Nothing was changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SignalError {
    /// The text is not a ticket of this workflow.
    #[error(transparent)]
    NoTicket(#[from] NoTicket),
    /// The run waits for an answer of another type.
    #[error(
        "the ticket is for a signal of another type: send the type that `callback` names, with the version of the workflow that made the ticket"
    )]
    OtherType,
    /// The JSON does not fit the type of the answer.
    #[error("the signal does not have the type that the workflow waits for: {why}")]
    NotOfItsType {
        /// The error of serde.
        why: String,
    },
    /// The answer does not fit into the row that holds all answers of its wait.
    #[error(
        "the signal has {bytes} bytes, over the limit of {limit}: store the data elsewhere, and send its URL"
    )]
    TooLarge {
        /// The size of the answer.
        bytes: usize,
        /// The limit: 48 KB, divided by the number of tickets that were made together.
        limit: usize,
    },
    /// The run does not exist, or no longer.
    #[error("no run waits for this signal: it was purged, has expired, or is in another store")]
    NoSuchRun,
    /// The run has ended, or is being cancelled.
    #[error("the run {0}: only an open run accepts a signal, so redrive it first if it has failed")]
    Ended(Status),
    /// Another answer was given before.
    #[error("this ticket already has another signal, and the first one counts")]
    Answered,
    /// The time for the answer is over, or the run is past its deadline.
    #[error("the signal comes too late: the wait has timed out")]
    TooLate,
    /// The stores failed. It is safe to answer again.
    #[error(transparent)]
    Fault(#[from] Fault),
}
