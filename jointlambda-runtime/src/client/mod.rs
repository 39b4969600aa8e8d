//! The client: starts a run, reads its result, signals it, reports on it, cancels it and redrives it.

mod api;
mod bulk;
mod cancel;
mod children;
mod errors;
mod examine;
mod filter;
mod find;
mod inspect;
mod list;
mod locate;
mod overview;
mod purge;
mod redrive;
mod report;
mod result;
mod resume;
mod schedule;
mod send;
mod show;
mod signal;
mod start_in;
mod traced;
mod upgrade;

use std::{
    collections::HashSet,
    fmt,
    sync::{Arc, Mutex},
};

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

pub use self::{
    api::Client,
    bulk::Bulk,
    children::{ChildReport, ParentRun},
    errors::{OtherDeployment, PurgeError, RedriveError, RunError, SignalError},
    examine::Answers,
    filter::{Condition, Filter},
    inspect::Activity,
    list::{MAX_LISTED, RunList, RunSummary, Which},
    locate::Locate,
    overview::{ErrorGroup, Overview, Period, VersionLoad},
    report::{MAX_REPORTED, RunReport},
    schedule::{ScheduleChange, ScheduleError, ScheduleReport},
    send::SendError,
    show::{OpenFanOut, Shown},
    upgrade::{MAX_UPGRADED, RunUpgrade, UpgradeError, UpgradeMode, Upgraded},
};
use crate::{
    backend::{Row, Sql, Table},
    codec,
    dispatch::start,
    error::Fault,
    id::{Digest, RunId},
    lang::untyped::AnyInput,
    runtime::Runtime,
    store::rows::Rows,
    wire::{
        envelope::{Arrived, Ended, Failure},
        record::{CANCEL, END, RunRecord},
    },
};
pub use crate::{
    dispatch::start::{MAX_KEY_BYTES, StartError},
    store::runs::MAX_REDRIVES,
};

/// What a [`Client`] does, without the types of its workflow.
#[derive(Clone)]
struct Core {
    runtime: Runtime,
    /// Tables that hold run rows of earlier deployments, and none of this one.
    moved_from: Vec<Arc<dyn Table>>,

    /// Runs that lost their events with an earlier process, and whose calls this client has already sent again.
    sent_again: Arc<Mutex<HashSet<RunId>>>,
    /// Whether the client continues a run that it has answered.
    goes_on: bool,
    /// Whether a redrive takes runs of other definitions.
    upgrades: bool,
    /// The tags of the runs that it starts.
    tags: Vec<String>,
    /// Set if the stores may know the deployment under other names.
    locator: Option<Arc<locate::Locator>>,
}

/// When the run of a key was created.
#[derive(PartialEq)]
enum Started {
    Now,
    Before,
}

/// What a run is doing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Status {
    /// The run has started and not ended.
    Running,
    /// The run is being cancelled: its open parts are being stopped.
    Cancelling,
    /// The run has ended with a value.
    Returned,
    /// The workflow function has returned an `Err`.
    Err,
    /// The run has failed.
    Failed(Failure),
    /// The run was cancelled.
    Cancelled,
}

impl Status {
    /// Its name in JSON, such as `running`.
    pub fn name(&self) -> &'static str {
        match self {
            Status::Running => "running",
            Status::Cancelling => "cancelling",
            Status::Returned => "returned",
            Status::Err => "err",
            Status::Failed(_) => "failed",
            Status::Cancelled => "cancelled",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Status::Running => "is running",
            Status::Cancelling => "is being cancelled",
            Status::Returned => "has returned",
            Status::Err => "has returned an error",
            Status::Failed(_) => "has failed",
            Status::Cancelled => "was cancelled",
        })
    }
}

impl Core {
    fn run_id(&self, key: &str) -> RunId {
        RunId::derive(self.runtime.definition.name, key)
    }

    fn start<'a>(
        &'a self,
        key: &'a str,
        input: AnyInput,
    ) -> BoxFuture<'a, Result<(RunId, Started), StartError>> {
        self.start_within(None, key, input)
    }

    fn start_within<'a>(
        &'a self,
        transaction: Option<&'a dyn Sql>,
        key: &'a str,
        input: AnyInput,
    ) -> BoxFuture<'a, Result<(RunId, Started), StartError>> {
        Box::pin(async move {
            let (run, runtime) = (self.run_id(key), &self.runtime);
            start::check_key(key)?;
            start::check_tags(&self.tags)?;
            if let Some(OtherDeployment { theirs, ours }) = self.find_in_old_tables(&run).await? {
                return Err(StartError::OtherDeployment { key: key.to_owned(), theirs, ours });
            }
            let (encoded, input) = input.into_parts()?;
            let digest = Digest::of(&codec::canonical(&encoded));
            Ok(match start::start(runtime, key, input, (digest, &encoded), &self.tags, transaction).await? {
                None => (run, Started::Now),
                // Nobody else may see that run yet, so nothing is sent again.
                Some(row) if transaction.is_some() && record_of(&row)?.input == digest => {
                    (run, Started::Before)
                }
                Some(row) => {
                    (Box::pin(self.start_again(key, run, (digest, &encoded), row)).await?, Started::Before)
                }
            })
        })
    }

    fn status<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<Status, RunError>> {
        Box::pin(async move {
            self.check_moved::<RunError>(run).await?;
            self.status_here(run).await
        })
    }

    async fn status_here(&self, run: &RunId) -> Result<Status, RunError> {
        let (_, row, _) = self.latest(run).await?.ok_or_else(|| RunError::NoSuchRun(run.clone()))?;
        Ok(status_of(&row)?)
    }

    /// Returns the record of a run, or an error if the run belongs to another deployment.
    fn of_this_deployment(&self, record: RunRecord) -> Result<RunRecord, OtherDeployment> {
        let (theirs, ours) = (record.deployment, self.runtime.deployment);
        if theirs == ours { Ok(record) } else { Err(OtherDeployment { theirs, ours }) }
    }

    /// Refuses a run that is in a table of `moved_from`.
    async fn check_moved<E: From<OtherDeployment> + From<Fault>>(&self, run: &RunId) -> Result<(), E> {
        match self.find_in_old_tables(run).await? {
            Some(other) => Err(other.into()),
            None => Ok(()),
        }
    }

    /// The table with the run rows.
    fn rows(&self) -> Rows<'_> {
        self.runtime.home_rows()
    }

    /// The tables of `moved_from`.
    fn old_rows(&self) -> impl Iterator<Item = Rows<'_>> {
        self.moved_from.iter().map(|table| Rows::of(&self.runtime, &**table))
    }

    /// The deployment of a run that is in a table of `moved_from`.
    fn find_in_old_tables<'a>(
        &'a self,
        run: &'a RunId,
    ) -> BoxFuture<'a, Result<Option<OtherDeployment>, Fault>> {
        Box::pin(async move {
            for rows in self.old_rows() {
                let old = rows.unexpired_run(run).await;
                // A run of this table does not wait for an old one that is down.
                if old.is_err() && self.rows().unexpired_run(run).await?.is_some() {
                    return Ok(None);
                }
                if let Some(row) = old? {
                    let (theirs, ours) = (record_of(&row)?.deployment, self.runtime.deployment);
                    return Ok(Some(OtherDeployment { theirs, ours }));
                }
            }
            Ok(None)
        })
    }
}

fn record_of(row: &Row) -> Result<RunRecord, Fault> {
    codec::unpack_row(row.body.as_deref().unwrap_or_default(), "a run row")
}

fn ended(row: &Row) -> Result<Option<Arrived>, Fault> {
    row.slots.get(&END).map(|bytes| codec::unpack_row(bytes, "the end of a run")).transpose()
}

fn status_of(row: &Row) -> Result<Status, Fault> {
    Ok(match ended(row)?.map(|end| end.ended) {
        None if row.slots.contains_key(&CANCEL) => Status::Cancelling,
        None => Status::Running,
        Some(Ended::Returned(_)) => Status::Returned,
        Some(Ended::Err(_)) => Status::Err,
        Some(Ended::Failed(failure)) => Status::Failed(failure),
        Some(Ended::Cancelled) => Status::Cancelled,
    })
}
