//! The client: starts a run, reads its result, signals it, reports on it, cancels it and redrives it.

mod errors;
mod examine;
mod list;
mod purge;
mod redrive;
mod report;
mod resume;
mod signal;
mod traced;

use std::{
    collections::HashSet,
    fmt,
    marker::PhantomData,
    sync::{Arc, Mutex},
    time::Duration,
};

use serde::{Deserialize, Serialize};

pub use self::{
    errors::{OtherDeployment, PurgeError, RedriveError, RunError, SignalError},
    examine::Answers,
    list::{MAX_LISTED, RunList, RunSummary, Which},
    redrive::MAX_REDRIVES,
    report::{MAX_REPORTED, RunReport},
};
pub use crate::dispatch::start::{MAX_KEY_BYTES, StartError};
use crate::{
    backend::{Backend, Row, Table},
    codec,
    commit::finish::Cleaner,
    dispatch::start,
    error::Fault,
    id::{Incarnation, RowKey, RunId},
    lang::{machine::Workflow, untyped::AnyInput},
    recovery::repair::Repair,
    runtime::{Options, Runtime, actor::Actor, clocks::ClocksApart},
    store::{
        payload::Values,
        rows::Rows,
        timers::{Timer, Timers},
    },
    time::Timestamp,
    wire::{
        envelope::{Arrived, Ended, Failure},
        record::{CANCEL, END, RunRecord},
    },
};

/// Starts runs of the workflow `W` and reads their results.
pub struct Client<W> {
    runtime: Runtime,
    /// Tables that hold run rows of earlier deployments, and none of this one.
    moved_from: Vec<Arc<dyn Table>>,
    /// Events that platforms accepted before this time are lost.
    events_lost_before: Timestamp,
    /// Runs from before that time whose calls this client has already sent again.
    sent_again: Arc<Mutex<HashSet<RunId>>>,
    /// Whether the client continues a run that it has answered.
    goes_on: bool,
    workflow: PhantomData<fn() -> W>,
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

impl<W: Workflow> Client<W> {
    /// A client for the clouds of a deployment. `clouds` are in the order of the definition.
    pub fn new(clouds: Vec<Backend>, options: Options) -> Self {
        let runtime = Runtime::new::<W>(clouds, options);
        Client {
            runtime,
            moved_from: Vec::new(),
            events_lost_before: 0,
            sent_again: Arc::default(),
            goes_on: true,
            workflow: PhantomData,
        }
    }

    /// Sets the `tables` that held run rows before, see `moved_from` in `jointlambda.toml`. The client reads
    /// each of them before it does anything with a key or a run. A run that it finds there belongs to another
    /// deployment, and is not started again.
    #[must_use]
    pub fn moved_from(self, tables: Vec<Arc<dyn Table>>) -> Self {
        Client { moved_from: tables, ..self }
    }

    /// Sets the `time` before which all accepted events are lost. Embedded clouds keep events in a process,
    /// which may have ended since. When such a run is started again, the client sends all its open calls.
    #[must_use]
    pub fn events_lost_before(self, time: Timestamp) -> Self {
        Client { events_lost_before: time, ..self }
    }

    /// The two tables whose clocks are furthest apart, if they differ by 10 s or more. Only tables that have
    /// answered this client count. Deadlines use the earliest time of all tables.
    pub fn clocks_apart(&self) -> Option<ClocksApart> {
        self.runtime.clocks_apart()
    }

    /// The run that `key` names.
    pub fn run_id(&self, key: &str) -> RunId {
        RunId::derive(W::definition().name, key)
    }

    /// Starts the run that `key` names, or finds it. The same key with the same input always names the same
    /// run. A run that stopped half-way continues: the first repeated start sends the open calls again,
    /// because the earlier client may have crashed before it sent them. After that, sweeps do this. (Inputs
    /// are compared as encoded, with maps in order. The order of a `HashSet` is not known, so use a
    /// `BTreeSet` if another process may resume the run.)
    ///
    /// # Errors
    /// [`StartError::OtherInput`] if the key names a run with another input. Nothing is changed.
    pub async fn start(&self, key: &str, input: W::Input) -> Result<RunId, StartError> {
        let (run, runtime) = (self.run_id(key), &self.runtime);
        start::check_key(key)?;
        if let Some(OtherDeployment { theirs, ours }) = self.find_in_old_tables(&run).await? {
            return Err(StartError::OtherDeployment { key: key.to_owned(), theirs, ours });
        }
        let (digest, input) = AnyInput::of(input).into_parts()?;
        match start::start(runtime, key, input, digest).await? {
            None => Ok(run),
            Some(row) => self.start_again(key, run, digest, row).await,
        }
    }

    /// Waits for the end of a run, and returns the workflow function's value. If the run was redriven, this
    /// waits for the run that continues it.
    ///
    /// # Errors
    /// [`RunError::Failed`] if the run failed: a function panicked, timed out or could not be invoked, on
    /// every attempt of its platform. An `Err` that the workflow function returns is a value, not a failure.
    /// [`RunError::Cancelled`] if the run was cancelled.
    pub async fn result(&self, run: &RunId) -> Result<W::Output, RunError> {
        self.check_moved::<RunError>(run).await?;
        loop {
            let (run, row, _) = self.latest(run).await?.ok_or_else(|| RunError::NoSuchRun(run.clone()))?;
            match ended(&row)?.map(|end| end.ended) {
                Some(Ended::Returned(value) | Ended::Err(value)) => {
                    let of = Incarnation::of(&run, row.inc.unwrap_or_default());
                    let bytes = Values::of(&self.runtime).fetch(&of, &value).await?;
                    return Ok(codec::decode(&bytes, "the result")?);
                }
                Some(Ended::Failed(failure)) => return Err(RunError::Failed(failure)),
                Some(Ended::Cancelled) => return Err(RunError::Cancelled),
                None => self.rows().changed(&RowKey::run(&run)).await,
            }
        }
    }

    /// Like [`result`](Self::result), for at most `time`. `None` if the run has not ended by then.
    ///
    /// # Errors
    /// The errors of [`result`](Self::result).
    pub async fn result_within(&self, run: &RunId, time: Duration) -> Result<Option<W::Output>, RunError> {
        tokio::time::timeout(time, self.result(run)).await.map_or(Ok(None), |result| result.map(Some))
    }

    /// What a run is doing.
    ///
    /// # Errors
    /// [`RunError::NoSuchRun`] if no run was started with its key.
    pub async fn status(&self, run: &RunId) -> Result<Status, RunError> {
        self.check_moved::<RunError>(run).await?;
        self.status_here(run).await
    }

    async fn status_here(&self, run: &RunId) -> Result<Status, RunError> {
        let (_, row, _) = self.latest(run).await?.ok_or_else(|| RunError::NoSuchRun(run.clone()))?;
        Ok(status_of(&row)?)
    }

    /// Cancels a run: every open part of it is decided as cancelled, so that nothing more starts, and the run
    /// ends as [`Status::Cancelled`]. A function that is running continues, and its return value is dropped.
    /// A function whose event is under way may begin, and is dropped as soon as its row has been read (with
    /// `dedupe = before` it does not begin). Returns how the run ended, because it may have ended differently
    /// before.
    ///
    /// If a cancellation is interrupted, the next sweep finishes it, or another call of this function. That
    /// includes deleting what was stored for the run. A run of over a million parts with late branches among
    /// them may be too large for this, and is cancelled at its deadline.
    ///
    /// # Errors
    /// [`RunError::NoSuchRun`] if no run was started with its key.
    pub async fn cancel(&self, run: &RunId) -> Result<Status, RunError> {
        self.check_moved::<RunError>(run).await?;
        let (run, row, _) = self.latest(run).await?.ok_or_else(|| RunError::NoSuchRun(run.clone()))?;
        if row.slots.contains_key(&END) {
            // The client that cancelled the run may have crashed before it deleted what the run had stored.
            let actor = Actor::client_or_sweep(run.clone(), record_of(&row)?.term);
            Cleaner::of(&self.runtime).clear_ended(&actor, &row).await?;
            return Ok(status_of(&row)?);
        }
        let record = self.of_this_deployment(record_of(&row)?)?;
        let actor = Actor::client_or_sweep(run.clone(), record.term);
        let (rows, timers, key) = (self.rows(), Timers::of(&self.runtime), RowKey::run(&run));
        let started_at = record.term.started_at;
        let check_at =
            |at| timers.set(&key, Timer::RunCheck { started_at }, at, row.looked_at.unwrap_or(started_at));
        // Sweeps look at a waiting run only once a day. If this client crashes right after it marks the run,
        // a sweep comes within a minute.
        let soon = rows.now().saturating_add(self.runtime.pause(0));
        check_at(row.check_at.map_or(soon, |at| at.min(soon))).await?;
        if !rows.mark_run(&actor, CANCEL, bytes::Bytes::new()).await? {
            return Err(RunError::NoSuchRun(run));
        }
        // From now on any sweep finishes the cancellation.
        check_at(rows.now()).await?;
        Repair::of(&self.runtime).stop(&actor, &record, None).await?;
        self.status_here(&run).await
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
    async fn find_in_old_tables(&self, run: &RunId) -> Result<Option<OtherDeployment>, Fault> {
        for rows in self.old_rows() {
            if let Some(row) = rows.unexpired_run(run).await? {
                let (theirs, ours) = (record_of(&row)?.deployment, self.runtime.deployment);
                return Ok(Some(OtherDeployment { theirs, ours }));
            }
        }
        Ok(None)
    }
}

impl<W> Clone for Client<W> {
    /// Another handle on the same clouds.
    fn clone(&self) -> Self {
        Client {
            runtime: self.runtime.clone(),
            moved_from: self.moved_from.clone(),
            events_lost_before: self.events_lost_before,
            sent_again: self.sent_again.clone(),
            goes_on: self.goes_on,
            workflow: PhantomData,
        }
    }
}

impl<W> fmt::Debug for Client<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("workflow", &self.runtime.definition.name).finish_non_exhaustive()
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::ticket::Ticket;

    fn is_sent<T: Send>(_: T) {}

    /// Every future of a client can be spawned. It is enough that this compiles.
    #[expect(dead_code, reason = "it need not run")]
    fn all_can_be_spawned<W: Workflow>(client: &Client<W>, run: &RunId, ticket: &Ticket, input: W::Input) {
        is_sent(client.start("key", input));
        is_sent(client.result(run));
        is_sent(client.status(run));
        is_sent(client.report(run));
        is_sent(client.cancel(run));
        is_sent(client.redrive(run));
        is_sent(client.signal(ticket, 1));
        is_sent(client.signal_json(ticket, "1"));
        is_sent(client.list(Which::All, 1));
    }
}
