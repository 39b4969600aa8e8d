//! The public face of the client. It only knows the workflow's types, and leaves the work to [`Core`], which is
//! compiled once.

use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};

use super::{
    Core, Locate, PurgeError, RedriveError, RunError, RunList, RunReport, RunSummary, SendError, Shown,
    SignalError, StartError, Status, StoreProbe, Which, deployment::locate::Locator,
    messaging::send::Message, operations::cancel::Cleanup,
};
use crate::{
    backend::{Backend, Table},
    codec::from_json::Unknown,
    definition::Definition,
    error::Fault,
    id::{DeploymentId, RunId},
    lang::{
        answers,
        machine::{Travel, Workflow},
        topic::Topic,
        untyped::{AnyInput, AnyOutput, AnyWorkflow, Untyped},
    },
    recovery::traced::Traced,
    runtime::{OldTable, Options, Runtime, clocks::ClocksApart},
    time::Timestamp,
    waits::wake::Notify,
    wire::ticket::Ticket,
};

/// Starts runs of the workflow `W` and reads their results.
pub struct Client<W = Untyped> {
    pub(super) core: Core,
    workflow: PhantomData<fn() -> W>,
}

impl<W: Workflow> Client<W> {
    /// A client for the clouds of a deployment. `clouds` are in the order of the definition.
    #[doc(hidden)]
    pub fn new(clouds: Vec<Backend>, options: Options) -> Self {
        Client::of(AnyWorkflow::of::<W>(), clouds, options).cast()
    }

    /// Starts the run that `key` names, or finds it. The same key with the same input always names the same
    /// run. A run that stopped half-way continues: the first repeated start sends the open calls again,
    /// because the earlier client may have crashed before it sent them. After that, sweeps do this. (Inputs
    /// are compared as encoded, with maps in order. The order of a `HashSet` is not known, so use a
    /// `BTreeSet` if another process may resume the run.)
    ///
    /// Once the run is stored, this succeeds. If the clouds throttle the first call or are down, a sweep sends it.
    ///
    /// # Errors
    /// [`StartError::OtherInput`] if the key names a run with another input. Nothing is changed.
    pub async fn start(&self, key: &str, input: W::Input) -> Result<RunId, StartError> {
        Ok(self.core.signing().await?.start(key, AnyInput::of(input)).await?.0)
    }

    /// [Starts](Self::start) a run and waits for its [result](Self::result). On PostgreSQL this saves a read.
    ///
    /// # Errors
    /// [`RunError::NotStarted`], and the errors of [`result`](Self::result).
    pub async fn run(&self, key: &str, input: W::Input) -> Result<W::Output, RunError> {
        Ok(self.core.signing().await?.run(key, AnyInput::of(input)).await?.decode()?)
    }

    /// Waits for the end of a run, and returns the workflow function's value. If the run was redriven, this
    /// waits for the run that continues it.
    ///
    /// # Errors
    /// [`RunError::Failed`] if the run failed: a function panicked, timed out or could not be invoked, on
    /// every attempt of its platform. An `Err` that the workflow function returns is a value, not a failure.
    /// [`RunError::Cancelled`] if the run was cancelled.
    pub async fn result(&self, run: &RunId) -> Result<W::Output, RunError> {
        Ok(self.core.located().await?.result(run).await?.decode()?)
    }

    /// Like [`result`](Self::result), for at most `time`. `None` if the run has not ended by then.
    ///
    /// # Errors
    /// The errors of [`result`](Self::result).
    pub async fn result_within(&self, run: &RunId, time: Duration) -> Result<Option<W::Output>, RunError> {
        tokio::time::timeout(time, self.result(run)).await.map_or(Ok(None), |result| result.map(Some))
    }
}

#[doc(hidden)]
impl Client {
    /// A client of a workflow whose type is not known.
    pub fn of(workflow: AnyWorkflow, clouds: Vec<Backend>, options: Options) -> Self {
        let runtime = Runtime::of(workflow, clouds.into(), options);
        let core = Core::new(runtime);
        Client { core, workflow: PhantomData }
    }

    /// The client of this workflow on the same embedded clouds, if it is a descendant.
    #[must_use]
    pub fn for_workflow(mut self, name: &str) -> Self {
        let found = self.core.runtime.family().into_iter().find(|one| one.definition.name == name);
        self.core.runtime = found.unwrap_or(self.core.runtime);
        self
    }

    /// Like [`Client::start`].
    pub async fn start_any(&self, key: &str, input: AnyInput) -> Result<RunId, StartError> {
        Ok(self.core.signing().await?.start(key, input).await?.0)
    }

    /// Like [`Client::start`], but returns what the run is doing. A new run that begins with a call is always running.
    pub async fn detach_any(&self, key: &str, input: AnyInput) -> Result<RunSummary, RunError> {
        self.core.signing().await?.detach(key, input).await
    }

    /// Like [`Client::result`].
    pub async fn any_result(&self, run: &RunId) -> Result<AnyOutput, RunError> {
        self.core.located().await?.result(run).await
    }
}

impl<W> Client<W> {
    /// The run that `key` names.
    pub fn run_id(&self, key: &str) -> RunId {
        self.core.run_id(key)
    }

    /// The run that has made a ticket.
    ///
    /// # Errors
    /// [`SignalError::NoTicket`] if the ticket is not signed with the workflow's secret.
    pub fn run_of(&self, ticket: &Ticket) -> Result<RunId, SignalError> {
        Ok(ticket.claims(&self.core.runtime.options.keys)?.run)
    }

    /// The deployment that has made a ticket, unless that is this client's own.
    #[doc(hidden)]
    pub fn other_maker_of(&self, ticket: &Ticket) -> Option<DeploymentId> {
        let maker = ticket.claims(&self.core.runtime.options.keys).ok()?.deployment;
        (maker != self.core.runtime.deployment).then_some(maker)
    }

    /// What a run is doing.
    ///
    /// # Errors
    /// [`RunError::NoSuchRun`] if no run was started with its key.
    pub async fn status(&self, run: &RunId) -> Result<Status, RunError> {
        self.core.status(run).await
    }

    /// What a run is doing, as an entry of a list.
    ///
    /// # Errors
    /// [`RunError::NoSuchRun`] if no run was started with its key.
    #[doc(hidden)]
    pub async fn summary(&self, run: &RunId) -> Result<RunSummary, RunError> {
        self.core.located().await?.summary(run).await
    }

    /// Reports every step of a run of any version, with one read for each. [`inspect`](Self::inspect) adds tags, tickets and values.
    ///
    /// Each version stores the names of its steps and variables in the home table when it is deployed, so this needs none of that
    /// version's code. Only a run's own version knows its timeouts, so other versions report a running step as stalled only if it
    /// has no worker. After a migration, the report has the calls and children of all versions.
    ///
    /// The steps of a version cannot be read if it has other clouds or tables, or if it has stored no names and is not in the
    /// lock file. `list` shows an open run of such a version as `running`, or as `stalled` if the version has no worker. A filter
    /// by activity counts a `running` run as unreadable.
    ///
    /// # Errors
    /// [`RunError::NoSuchRun`] if no run was started with its key. [`RunError::OtherDeployment`] if the run
    /// is in an old table.
    pub async fn report(&self, run: &RunId) -> Result<RunReport, RunError> {
        self.core.located().await?.report(run).await
    }

    /// The newest runs that match, without their tags and activities. This reads all runs. For [`Which::Open`] it reads only
    /// the open ones, if there are at most [`MAX_LISTED`](super::MAX_LISTED).
    #[doc(hidden)]
    pub async fn scan(
        &self,
        which: Which,
        most: usize,
        matches: impl Fn(&RunSummary) -> bool + Send + Sync,
    ) -> Result<RunList, RunError> {
        self.core.located().await?.list_matching(which, most, &matches).await
    }

    /// Stores what other versions need in order to read the runs of this one and of its descendants.
    #[doc(hidden)]
    pub async fn store_manifests(&self) {
        for runtime in self.core.runtime.family() {
            runtime.store_manifest().await;
        }
    }

    /// Sends the signal that a run waits for, see [`callback`](crate::lang::wait::callback). The first answer to a ticket
    /// counts. The same answer again is `Ok` again. The answer may come before the run waits for it. If a run
    /// needs only the first few answers, a later one is accepted, too, and changes nothing.
    ///
    /// The run continues at once. A run of another deployment of the workflow continues within a minute, if that
    /// deployment still runs: see [`RunSummary::has_no_worker`].
    ///
    /// On PostgreSQL, a client of another version stores the signal, and queues a task for the workers of the run's own version.
    /// If the client may not write to the queue, those workers find the signal up to a minute later.
    ///
    /// # Errors
    /// See [`SignalError`]. It is safe to answer again.
    pub async fn signal<T: Travel>(&self, ticket: &Ticket, answer: T) -> Result<(), SignalError> {
        let claims = ticket.claims(&self.core.runtime.options.keys)?;
        if claims.shape != answers::shape_of::<T>() {
            return Err(SignalError::OtherType);
        }
        let answer = answers::encode(&answer).map_err(Fault::of_new_value)?;
        self.core.signing().await?.answer(&claims, &answer, None).await
    }

    /// Like [`signal`](Self::signal), with an answer as JSON. It is read as the type that the workflow waits
    /// for.
    ///
    /// # Errors
    /// The errors of [`signal`](Self::signal), and [`SignalError::NotOfItsType`].
    pub async fn signal_json(&self, ticket: &Ticket, json: &str) -> Result<(), SignalError> {
        self.core.signing().await?.signal_json(ticket, json).await
    }

    /// Like [`signal`](Self::signal), with an answer that is already encoded.
    ///
    /// # Errors
    /// The errors of [`signal`](Self::signal).
    #[cfg(feature = "testing")]
    #[doc(hidden)]
    pub async fn signal_encoded(&self, ticket: &Ticket, answer: &bytes::Bytes) -> Result<(), SignalError> {
        self.core
            .signing()
            .await?
            .answer(&ticket.claims(&self.core.runtime.options.keys)?, answer, None)
            .await
    }

    /// Appends a message to a topic of the run that `key` names, of any version of the workflow. The run reads each
    /// message once, in the order in which they were accepted. A message may come before the run waits for it.
    ///
    /// `id` is an idempotency key: the same message with the same id is `Ok` again, and changes nothing. `Ok` means that
    /// the message is stored. A run that ends without [closing](crate::topic::Messages::next_or_close) the topic may leave it
    /// [unread](RunReport::unread), except in a [series](Self::series).
    ///
    /// A client of any version can send to a run, if the topic has the same type in both versions. A repeated message is
    /// recognised in any version, as long as its JSON is the same. If an edit of your code has changed the JSON, you get
    /// `SendError::OtherMessage`. Do not retry with a new id then, because the message is already stored. Each topic has its own
    /// message ids.
    ///
    /// On PostgreSQL, a message from a client of another version can be up to a minute late, in the same case as a
    /// [signal](Self::signal).
    ///
    /// # Errors
    /// See [`SendError`]. It is safe to send again with the same id.
    pub async fn send<T: Travel>(
        &self,
        key: &str,
        topic: &Topic<T, impl Sized>,
        id: &str,
        message: T,
    ) -> Result<(), SendError> {
        let message = Message::of(topic, id, &message)?;
        self.core.signing().await?.send(key, message).await.map(drop)
    }

    /// Like [`send`](Self::send), with the name of a topic, and a message as JSON.
    ///
    /// # Errors
    /// The errors of [`send`](Self::send), and [`SendError::NotOfItsType`].
    pub async fn send_json(&self, key: &str, topic: &str, id: &str, json: &str) -> Result<(), SendError> {
        let message = self.core.message_of(topic, id, json)?;
        self.core.signing().await?.send(key, message).await.map(drop)
    }

    /// Reads the variables that the workflow publishes with `#[workflow(show(…))]`. It needs no worker, and writes
    /// nothing. For a run of another version, these are the variables that its own version publishes.
    ///
    /// # Errors
    /// [`RunError::NoSuchRun`] if no run was started with its key. [`RunError::OtherDeployment`] if the run's version has other
    /// tables, or was built with an earlier release of jointlambda and is not in the lock file.
    pub async fn show(&self, run: &RunId) -> Result<Shown, RunError> {
        self.core.located().await?.show(run).await
    }

    /// What has happened in each incarnation of a run and of its descendants, on all versions. Each comes with its definition.
    #[doc(hidden)]
    pub async fn traced_tree(&self, run: &RunId) -> Result<Vec<(&'static Definition, Traced)>, RunError> {
        self.core.located().await?.traced_tree(run).await
    }

    /// Cancels a run: every open part of it is decided as cancelled, so that nothing more starts, and the run
    /// ends as [`Status::Cancelled`]. A function that is running continues, and its return value is dropped.
    /// A function whose event was sent in the last seconds may begin, and is dropped as soon as its row has been read (with
    /// `dedupe = before` it does not begin). Returns how the run ended, because it may have ended differently
    /// before.
    ///
    /// A run of another version is stopped by that version's next sweep. This waits for it, and returns
    /// [`Status::Cancelling`] if none has come in two minutes. If that version has no workers, the run ends at once.
    ///
    /// If a cancellation is interrupted, the next sweep finishes it, or another call of this function. A run of over
    /// a million parts with late branches among them may be too large for this, and is cancelled at its deadline.
    ///
    /// The run keeps its data, so [`redrive`](Self::redrive) undoes a cancellation. If its workflow has `cleanup`, that
    /// starts afterwards, and this does not wait for it.
    ///
    /// # Errors
    /// [`RunError::NoSuchRun`] if no run was started with its key.
    pub async fn cancel(&self, run: &RunId) -> Result<Status, RunError> {
        self.core.located().await?.cancel(run, Cleanup::Follows).await
    }

    /// Like [`cancel`](Self::cancel), but no cleanup run starts. It also takes a run that has ended, and whose cleanup has not
    /// started yet. The run's children keep their own cleanups.
    ///
    /// # Errors
    /// [`RunError::CleanupHasStarted`], and the errors of [`cancel`](Self::cancel).
    pub async fn cancel_without_cleanup(&self, run: &RunId) -> Result<Status, RunError> {
        self.core.located().await?.cancel(run, Cleanup::Skipped).await
    }

    /// Resumes a run that stopped half-way, as [`start`](Self::start) does with the same key and input.
    /// Returns what the run is doing.
    ///
    /// # Errors
    /// [`RunError::NoSuchRun`] if no run was started with its key.
    pub async fn resume(&self, run: &RunId) -> Result<Status, RunError> {
        self.core.signing().await?.resume(run).await
    }

    /// Continues a run that failed, returned an `Err`, or was cancelled. Committed outcomes are kept, and
    /// everything else is called again, including the functions that returned the `Err`. The redriven run has
    /// its own id and deadline. The deadline is no earlier than the first run's. From then on the key and the
    /// id of the first run lead to the new one. Returns its id. Idempotent.
    ///
    /// In an open run, this continues the branches and children that have failed or returned an `Err`, if all others wait or
    /// have ended. The run keeps its deadline.
    ///
    /// If the run's rows would expire before the new deadline, this extends them, which reads the whole table on AWS. A quorum
    /// needs all three stores for that. If the rows cannot be extended, the redriven run gets only the time that is left, unless
    /// you have lengthened its deadline.
    ///
    /// # Errors
    /// [`RedriveError::NotFailed`] if the run is open without a failed branch, or has returned a value.
    /// [`RedriveError::OwnErr`] if the `Err` came from the workflow's own code, not from a function.
    /// [`RedriveError::TooLate`] if the rows of the run expire soon. [`RedriveError::HasCompensations`] if it has ended, and
    /// its cleanup undoes something. [`RedriveError::UnknownOutcome`] if an `at_most_once` call has begun, and has no result.
    pub async fn redrive(&self, run: &RunId) -> Result<RunId, RedriveError> {
        self.core.signing().await?.redrive(run, Default::default()).await
    }

    /// Deletes everything that is stored for an ended run: its input, its values and its result, in tables and object stores. Its
    /// key can then be used again.
    ///
    /// This also deletes the run's children, its cleanup run and its residents. If the cleanup run has failed and the original
    /// run has expired, purge the cleanup run by its own key. If a purge fails half-way, repeat it.
    ///
    /// A purge is refused for a day after the end of the run, because a late event would find no outcome, and run its function
    /// again. On embedded clouds, a process that was started after the end of the run need not wait. A run whose row is damaged
    /// can be purged without that wait too.
    ///
    /// # On DynamoDB
    /// A purge finds a run's rows by following its steps, including those of branches that have lost a race. It scans the table
    /// instead for:
    ///
    /// - a run of another version, or of a workflow with signals, messages, streams or a cleanup;
    /// - a run that has used `at_most`, `buffered` or a batch function, was repaired, has 32 tags or more, or was started twice
    ///   with tags;
    /// - a run that has stored the results of branches in rows of their own, if a call may have executed twice or a branch has
    ///   not ended;
    /// - a run whose purge was interrupted.
    ///
    /// Without a scan, one kind of row can stay until the run would have expired: the result of a branch, of up to 8 KB, from an
    /// execution that was never committed. That happens only if an execution crashes just after it has stored a long result, in a
    /// run whose committed results are all short.
    ///
    /// # Errors
    /// [`PurgeError::NotEnded`] for a run that has not ended. [`PurgeError::TooEarly`] for a run that ended less than a day ago.
    pub async fn purge(&self, run: &RunId) -> Result<(), PurgeError> {
        self.core.located().await?.purge(run).await
    }

    /// Checks the stores of each cloud by reading a row and an object that do not exist.
    #[doc(hidden)]
    pub async fn answers(&self) -> Vec<StoreProbe> {
        self.core.answers().await
    }

    /// Awaits a read of this client, but fails within seconds if the home table hangs.
    #[doc(hidden)]
    pub async fn unless_silent<T>(
        &self,
        read: impl Future<Output = T>,
    ) -> Result<T, crate::error::StoreError> {
        self.core.unless_silent(read).await
    }

    /// How many secrets of the workflow this client has.
    #[doc(hidden)]
    pub fn secrets(&self) -> usize {
        self.core.runtime.options.keys.len()
    }

    /// How long a run that this client starts may take.
    pub fn deadline(&self) -> Duration {
        self.core.runtime.options.deadline
    }

    /// Checks that deadline against the waits and the buckets, as a start does.
    #[doc(hidden)]
    pub async fn check_deadline(&self) -> Result<(), super::DeadlineError> {
        crate::protocol::start::check_deadline(&self.core.runtime).await
    }

    /// The two tables whose clocks are furthest apart, if they differ by 10 s or more. Only tables that have
    /// answered this client count. Deadlines use the earliest time of all tables.
    #[doc(hidden)]
    pub fn clocks_apart(&self) -> Option<ClocksApart> {
        self.core.runtime.clocks_apart()
    }

    /// How long the most overdue entry of the run index has waited for a sweep. Sweeps run every minute.
    /// `None` if nothing is due.
    ///
    /// # Errors
    /// [`RunError::Fault`] if the stores failed.
    #[doc(hidden)]
    pub async fn unswept_for(&self) -> Result<Option<Duration>, RunError> {
        self.core.located().await?.unswept_for().await
    }

    /// Sets the `tables` that held run rows before, see `moved_from` in `jointlambda.toml`. The client reads
    /// each of them before it does anything with a key or a run. A run that it finds there belongs to another
    /// deployment, and is not started again.
    #[must_use]
    #[doc(hidden)]
    pub fn moved_from(self, tables: Vec<Arc<dyn Table>>) -> Self {
        self.moved_from_stores(
            tables.into_iter().map(|table| OldTable { table, objects: None, functions: None }).collect(),
        )
    }

    /// Like [`moved_from`](Self::moved_from). The client also reads the runs of a table that comes with its objects.
    #[must_use]
    #[doc(hidden)]
    pub fn moved_from_stores(mut self, tables: Vec<OldTable>) -> Self {
        self.core.runtime = self.core.runtime.moved_from(tables);
        self
    }

    /// Sets the `time` before which all accepted events are lost. Embedded clouds keep events in a process,
    /// which may have ended since. When such a run is started again, the client sends all its open calls.
    #[must_use]
    #[doc(hidden)]
    pub fn events_lost_before(mut self, time: Timestamp) -> Self {
        self.core.runtime = self.core.runtime.ended_before(time);
        self
    }

    /// Makes [`signal`](Self::signal) leave the run to the next sweep instead of continuing it. Embedded
    /// clouds need this: their functions run only in the process that sweeps them.
    #[must_use]
    #[doc(hidden)]
    pub fn leaves_runs_to_sweeps(mut self) -> Self {
        self.core.notify = Notify::NextSweep;
        self
    }

    /// The same, also for the runs that it starts or redrives.
    #[doc(hidden)]
    #[must_use]
    pub fn passive(mut self) -> Self {
        self.core.runtime = self.core.runtime.passive();
        self.leaves_runs_to_sweeps()
    }

    /// A client that refuses these unknown fields in the JSON of a signal or a message.
    #[doc(hidden)]
    #[must_use]
    pub fn with_unknown_fields(mut self, unknown: Unknown) -> Self {
        self.core.unknown_fields = unknown;
        self
    }

    /// A client that gives the runs that it starts one more [tag](crate::tags::tag), such as
    /// `client.tagged("customer", 42).start(key, order)`. A run that exists keeps its own tags.
    #[must_use]
    pub fn tagged(&self, name: &str, value: impl fmt::Display) -> Self {
        let mut client = self.clone();
        client.core.tags.push(format!("{name}={value}"));
        client
    }

    /// A client that gives the runs that it starts one more value in their [context](crate::context()), such as
    /// `client.with_context("tenant", 42).start(key, order)`. The workflow needs the key `context`.
    ///
    /// The context also applies to `start_in`, and to a run that a message to a series starts. A message to the open run of a
    /// series leaves that run's context as it is. Children, detached runs and cleanups inherit the context.
    ///
    /// Names consist of lower-case letters, digits, `_`, `-` and `.`. Names and values together have at most 512 bytes, and no
    /// control characters. A start with any other context is refused. A repeated start with other values is refused too, like a
    /// start with another input.
    ///
    /// The names `traceparent` and `tracestate` take the headers of W3C Trace Context, and make a run a part of that trace. These
    /// two headers are stored apart from the other values. They do not count towards the 512 bytes, and `context` returns `None`
    /// for these two names. A header that W3C does not allow is ignored, and if a start is repeated, the first header counts. If
    /// the caller does not sample the trace, the sweeper does not export the run. A detached run and a cleanup each begin a new
    /// trace that links to the old trace, so that no trace grows for ever.
    #[must_use]
    pub fn with_context(&self, name: &str, value: impl fmt::Display) -> Self {
        let mut client = self.clone();
        client.core.context.push((name.to_owned(), value.to_string()));
        client
    }

    /// Makes the client ask `locate` for its clouds before its first request.
    #[doc(hidden)]
    #[must_use]
    pub fn located_by(mut self, locate: Locate) -> Self {
        self.core.locator = Some(Locator::new(locate));
        self
    }

    /// Another handle on the same clouds, with the workflow's type or without it.
    #[doc(hidden)]
    pub fn cast<V>(&self) -> Client<V> {
        Client { core: self.core.clone(), workflow: PhantomData }
    }
}

impl<W> Clone for Client<W> {
    /// Another handle on the same clouds.
    fn clone(&self) -> Self {
        self.cast()
    }
}

impl<W> fmt::Debug for Client<W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("workflow", &self.core.runtime.definition.name).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        is_sent(client.scan(Which::All, 1, |_| true));
    }
}
