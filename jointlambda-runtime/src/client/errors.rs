//! The errors of a client, and what to do about them.

use thiserror::Error;

use super::{MAX_REDRIVES, ParentRun, StartError, Status};
use crate::{
    error::Fault,
    id::{DeploymentId, RunId},
    wire::{envelope::Failure, ticket::NoTicket},
};

/// The run belongs to another deployment of the workflow, and this one cannot judge it.
#[derive(Debug, Error)]
#[error("the run is {}", .theirs.instead_of(*.ours, "use that one"))]
#[non_exhaustive]
pub struct OtherDeployment {
    /// The deployment of the run.
    pub theirs: DeploymentId,
    /// The deployment of this client.
    pub ours: DeploymentId,
}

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
    #[error("the run is moving to another definition: finish that with `upgrade`, and try again")]
    Moving,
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
    /// The run belongs to another deployment, which alone can read more than the result.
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

/// The reason why a run was not redriven.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RedriveError {
    /// The run is open without a failed branch, or has returned a value.
    #[error(
        "the run {0}: only one that has failed, has returned an `Err` or was cancelled can be redriven, or one with a failed branch"
    )]
    NotFailed(Status),
    /// A branch of the open run has failed, and another one is in a call. Nothing was redriven.
    #[error("another branch of the run is in a call: redrive it again when all others wait or have ended")]
    Busy,
    /// The functions that it called last returned no `Err`, so calling them again would change nothing.
    #[error(
        "the `Err` of the run came from the workflow's own code, and not from a function that could be called again: start another run with a new key"
    )]
    OwnErr,
    /// The run's workflow adds compensations. It would continue as if nothing had been undone.
    #[error(
        "a run with compensations is never redriven, because a cleanup undoes what it would build on: start another run with a new key"
    )]
    HasCompensations,
    /// The run had values in object stores, and a release up to a99bd8b has deleted them when it cancelled the run.
    #[error("cannot redrive: cancelling deleted the run's data: start another run with a new key")]
    Gone,
    /// The run belongs to another deployment.
    #[error(transparent)]
    OtherDeployment(#[from] OtherDeployment),
    /// Rows of the run expire soon, or some may be gone. A redrive would lose its key, or repeat committed calls.
    #[error("cannot redrive: the run's rows expire soon, or have begun to: start another with a new key")]
    TooLate,
    /// The run has been redriven as often as is allowed.
    #[error("the run has failed again after {MAX_REDRIVES} redrives: start another with a new key")]
    TooOften,
    /// There is no such run.
    #[error("there is no run {0}")]
    NoSuchRun(RunId),
    /// The run is a child. Its parent would not wait for the new run.
    #[error("the run is a child of {0}: redrive that one")]
    IsChild(ParentRun),
    /// The run cannot continue on this definition. Nothing was changed.
    #[error("cannot upgrade the run: {0}")]
    Refused(String),
    /// A child run cannot be redriven.
    #[error("failed to redrive the child run `{key}` of `{workflow}`: {why}")]
    Child {
        /// The child's workflow.
        workflow: &'static str,
        /// Its key.
        key: String,
        /// The reason.
        why: Box<RedriveError>,
    },
    /// The stores or functions failed. It is safe to redrive the run again.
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
