//! What a function does with the event of a call: it runs the step, commits the outcome, and dispatches what follows.
//!
//! The commit alone keeps a duplicate event from having a second outcome. But a duplicate should not run a long function in
//! vain either. So the execution also reads the step's home row, and drops the function if the step is already committed.
//! That read decides no outcome. It has two more uses: a new process learns the table's time from it, and a call that is too late
//! to run finds what an earlier delivery has committed.
//!
//! When that read happens depends on the event. On a first delivery, it begins once the function has run for 20 ms. A later
//! delivery, and a process that does not know the table's time yet, begin it at once. An envelope that was sent again or has
//! waited in a queue reads the row before the function begins. A worker that has just committed the step before reads nothing.

use std::{ops::ControlFlow::Break, pin::pin, time::Duration};

use futures_util::future::{BoxFuture, Either, ready, select};
use jointlambda_providers::bounds::READ_AFTER_MS;
use tokio::time::timeout;

use super::{
    commit::{self, Commit, Committer},
    dispatch, execute,
    extensions::{self, CallState},
    glue::Loaded,
    outcome::{self, Committed},
};
use crate::{
    backend::Delivery,
    backoff,
    error::Fault,
    lang::machine::{Input, Outcome},
    runtime::Runtime,
    store::step::{Ran, Step},
    wire::envelope::{Call, Continuation, Envelope},
};

/// A worker that has taken this long for a step may have been paused meanwhile, so that another worker got its event and has
/// already run the next step. This only decides whether the worker reads the next home row.
const STALLED_AFTER: Duration = Duration::from_millis(250);

/// One delivery of an event, as it runs.
#[derive(Clone, Copy)]
pub(crate) struct Execution<'r> {
    pub(crate) runtime: &'r Runtime,
    /// Which delivery of the event this is, and how much time it has.
    pub(crate) delivery: Delivery,
    pub(crate) read_time: ReadTime,
    pub(crate) features: CallState<'r>,
}

/// What has come of running a call.
pub(super) enum CallResult {
    /// The function has returned. Its result comes with the variables that the glue needs.
    Returned(Outcome, Loaded),
    /// The step has an outcome, which another execution has committed.
    AlreadyCommitted(Committed),
    /// A feature has run several functions as this step, and the glue after each. This is the step and what follows it.
    Computed(Box<Step>, Continuation),
    /// The result would no longer count, for example because the run is past its deadline.
    TooLate,
    /// The call will run again later, in another event.
    Postponed,
}

/// The read of a step's outcome.
pub(super) type Read<'a> = BoxFuture<'a, Result<Option<Committed>, Fault>>;

impl<'r> Execution<'r> {
    /// Handles the event of a call. After a fault, the platform delivers the event again, and all of this is repeated.
    pub(crate) fn handle_call(self, mut step: Step, call: &'r Call) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let execution = extensions::before_first_call(self, call)?;
            let commit = execution.run_and_commit(&mut step, call).await;

            // A feature may run the next calls in this process. Then `step` becomes the last of them.
            let commit = extensions::after_commit(execution, &mut step, call, commit).await?;
            let Commit::Dispatch(committed, _) = commit else { return Ok(()) };

            // A crash here loses nothing. The next delivery finds the outcome in the home row, and dispatches it.
            let retries_until = extensions::retries_of_dispatch(execution, &committed);
            Ok(backoff::retry_until(retries_until, dispatch::dispatch(self.runtime, step, committed)).await?)
        })
    }

    /// Runs a step and commits its outcome, unless the step has an outcome already.
    pub(super) async fn run_and_commit(self, step: &mut Step, call: &Call) -> Result<Commit, Fault> {
        if let Break(commit) = extensions::before_call(self.runtime, step).await? {
            return Ok(commit);
        }

        let result = self.run_unless_committed(step, call, outcome::read(self.runtime, step)).await?;
        self.commit(step, result).await
    }

    /// Runs the function of a step, and uses `read` to learn whether that is still needed. If the step is committed, this drops
    /// the function, wherever the function is.
    pub(super) fn run_unless_committed(
        self,
        step: &'r Step,
        call: &'r Call,
        read: Read<'r>,
    ) -> BoxFuture<'r, Result<CallResult, Fault>> {
        Box::pin(async move {
            let runtime = self.runtime;
            let (_, function) = runtime.callee(call.node)?;
            if extensions::is_too_late(runtime, step).await? {
                return Ok(CallResult::TooLate);
            }

            // The function begins only when `run` is awaited.
            let run = pin!(extensions::around_function(runtime, step, execute::run_step(self, step, call)));

            if !self.read_time.is_before_function() && !extensions::needs_read_first(self, step, function) {
                let knows_time = runtime.earliest().is_some();
                return if knows_time {
                    self.run_beside_read(run, read).await
                } else {
                    self.run_beside_first_read(step, run, read).await
                };
            }

            match extensions::with_first_read(self, step, read).await? {
                Some(committed) => Ok(CallResult::AlreadyCommitted(committed)),
                None if runtime.is_past(&step.actor.term).await => Ok(CallResult::TooLate),
                None => run.await,
            }
        })
    }

    /// Runs the function and the read at the same time. This is the usual case, in which the read delays nothing.
    async fn run_beside_read(
        self,
        mut run: impl Future<Output = Result<CallResult, Fault>> + Unpin,
        read: Read<'_>,
    ) -> Result<CallResult, Fault> {
        // A quick function needs no read on its first delivery: its commit will tell just as soon.
        if self.delivery.attempt == 1 {
            let quick = match self.read_time {
                ReadTime::Never => Some((&mut run).await),
                _ => timeout(Duration::from_millis(READ_AFTER_MS), &mut run).await.ok(),
            };
            if let Some(result) = quick {
                return read_if_too_late(result, read).await;
            }
        }

        match select(read, run).await {
            Either::Left((Ok(Some(committed)), _)) => Ok(CallResult::AlreadyCommitted(committed)),
            // There is no row, or the table has not responded. The commit will decide.
            Either::Left((_, run)) => run.await,
            Either::Right((result, read)) => read_if_too_late(result, read).await,
        }
    }

    /// The same in a new process. Deadlines count by the clock of a table, and no table has responded to this process yet. So the
    /// read has to succeed, and the run's deadline is checked after it.
    async fn run_beside_first_read(
        self,
        step: &Step,
        run: impl Future<Output = Result<CallResult, Fault>> + Unpin,
        read: Read<'_>,
    ) -> Result<CallResult, Fault> {
        let read = pin!(backoff::outlast_throttles(step.actor.ends, read));
        let (committed, result) = match select(read, run).await {
            Either::Left((committed, run)) => (committed?, Either::Left(run)),
            Either::Right((result, read)) => (read.await?, Either::Right(ready(result))),
        };

        match committed {
            Some(committed) => Ok(CallResult::AlreadyCommitted(committed)),
            None if self.runtime.is_past(&step.actor.term).await => Ok(CallResult::TooLate),
            None => result.await,
        }
    }

    /// Commits the result of a call, unless the step has an outcome already.
    pub(super) async fn commit(self, step: &mut Step, result: CallResult) -> Result<Commit, Fault> {
        let runtime = self.runtime;

        match result {
            CallResult::Returned(mut outcome, loaded) => {
                let features = &extensions::commit_state(self, Some(&mut outcome));
                let ran = Ran { times: outcome.times, is_err: outcome.is_err };

                let commit = Committer { runtime, features }.commit_result(
                    step,
                    Input::One(outcome.value),
                    ran,
                    loaded,
                );
                extensions::around_commit(self, features, commit).await
            }
            CallResult::AlreadyCommitted(committed) => commit::adopt(runtime, step, committed).await,
            CallResult::Computed(computed, next) => {
                *step = *computed;
                let features = &extensions::commit_state(self, None);
                Committer { runtime, features }.commit_continuation(step, next).await
            }
            CallResult::TooLate | CallResult::Postponed => Ok(Commit::Skipped),
        }
    }
}

/// A call that is too late commits nothing. But an earlier delivery may have committed in time, and that outcome still has to be
/// dispatched.
async fn read_if_too_late(result: Result<CallResult, Fault>, read: Read<'_>) -> Result<CallResult, Fault> {
    match result? {
        CallResult::TooLate => Ok(read.await?.map_or(CallResult::TooLate, CallResult::AlreadyCommitted)),
        result => Ok(result),
    }
}

/// How an event has reached this process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// Through a cloud's platform, or through the queue of a database.
    Queue,
    /// Directly from the commit of the step before it, which this process has just made.
    HandOff,
}

/// When an execution reads the home row of its step. The likelier the step is committed already, the earlier it reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadTime {
    /// Not at all: this worker of a database has just committed the step before.
    Never,
    /// While the function runs, if the function runs for long enough.
    BesideFunction,
    /// Before the function: the event may have waited in a backlog while its run was cancelled.
    AfterBacklog,
    /// Before the function: a sweep has sent the call again, and the call is probably done.
    AfterResend,
}

impl ReadTime {
    /// The time for the calls of an event.
    pub(crate) fn of_event(runtime: &Runtime, envelope: &Envelope, route: Route) -> Self {
        let may_have_waited = route == Route::Queue && is_worker(runtime);

        if envelope.again {
            ReadTime::AfterResend
        } else if may_have_waited || envelope.event.has_waited(runtime.now()) {
            ReadTime::AfterBacklog
        } else {
            ReadTime::after_step(runtime, Duration::ZERO)
        }
    }

    /// The time for a call that directly follows a step which took so long. Only a worker of a database can do without the read,
    /// because a cloud may repeat any event.
    pub(super) fn after_step(runtime: &Runtime, took: Duration) -> Self {
        if is_worker(runtime) && took < STALLED_AFTER { ReadTime::Never } else { ReadTime::BesideFunction }
    }

    fn is_before_function(self) -> bool {
        matches!(self, ReadTime::AfterBacklog | ReadTime::AfterResend)
    }
}

/// Whether this process is a worker that takes its events from the queue of a database, and not a function on a cloud.
fn is_worker(runtime: &Runtime) -> bool {
    runtime.here().functions.has_backlog()
}
