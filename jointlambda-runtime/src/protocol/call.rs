//! Runs a call: the user function, beside the read that tells whether the call is already committed; then the
//! commit; then the calls that follow in the same process.

use std::{borrow::Cow, pin::pin, time::Duration};

use futures_util::future::{BoxFuture, Either, select};
use jointlambda_providers::bounds::READ_AFTER_MS;
use tokio::time::Instant;

use super::{
    commit::{self, Commit, Committer},
    dispatch,
    execute::{Answer, Attempts, Executor, noted_by},
    extensions::{
        CommitState, at_most_once, call_info, cleanups,
        fusion::{FusedCalls, NextStep, may_be_decided},
        late,
        limits::Permit,
        pure::{CompletedLine, Line},
        race::losers::{self, Guard},
        retry, warm, within,
    },
    failover::Sender,
    glue::{self, Loaded},
    outcome::{self, Committed},
};
use crate::{
    backend::Delivery,
    backoff,
    error::{Cause, Fault, GivenUp, StoreError, chain},
    lang::machine::{Input, Outcome},
    runtime::{Runtime, process::Process},
    store::{
        attempts::AttemptCounter,
        payload::Values,
        step::{Ran, Step},
    },
    wire::envelope::{Call, Envelope},
};

/// Log filters name this target, so it does not follow the path of the module.
const LOG_TARGET: &str = "jointlambda_runtime::handler::call";

/// How an event has reached this process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Queue,
    /// This process has just committed it.
    HandOff,
}

/// The result of running a call.
pub(crate) enum Found {
    /// Another execution was faster, or the run was cancelled.
    Committed(Committed),
    /// The function has returned.
    Fresh(Outcome, Loaded),
    /// What follows a line of calls.
    CompletedLine(CompletedLine),
    /// The run is past its deadline or is being undone, or the call is past its time limit. Only an earlier outcome counts.
    Past,
    /// The function is retried later, or waits for its limit.
    Later,
}

/// After a step of this length, its process may have been frozen, and another one may have made the next step.
const STALLED_AFTER: Duration = Duration::from_millis(250);

/// When the home row is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// Not at all: a worker has just committed the step before it.
    Never,
    /// While the user function runs, if it runs for long enough.
    Beside,
    /// Before the user function: the event may have waited in a backlog while its run was cancelled.
    AfterBacklog,
    /// Before the user function: the call was sent before, and is probably done.
    ReadFirst,
}

impl Order {
    /// The order for the calls of an event.
    pub(crate) fn of(runtime: &Runtime, envelope: &Envelope, route: Route) -> Self {
        let may_have_waited = route == Route::Queue && runtime.here().functions.has_backlog();
        if envelope.again {
            Order::ReadFirst
        } else if may_have_waited || envelope.event.has_waited(runtime.now()) {
            Order::AfterBacklog
        } else {
            Order::after_own_commit(runtime, Duration::ZERO)
        }
    }

    /// The order for a call whose process has made the step before it, which took so long. On a cloud, any event may be repeated.
    fn after_own_commit(runtime: &Runtime, took: Duration) -> Self {
        if runtime.here().functions.has_backlog() && took < STALLED_AFTER {
            Order::Never
        } else {
            Order::Beside
        }
    }
}

/// The read of a call's home row.
pub(crate) type Read<'a> = BoxFuture<'a, Result<Option<Committed>, Fault>>;

/// What a function does with the envelope of a call.
#[derive(Clone, Copy)]
pub(crate) struct Receiver<'r> {
    pub(crate) runtime: &'r Runtime,
    pub(crate) executor: Executor<'r>,
    pub(crate) sender: Sender<'r>,
    process: Option<Process>,
}

impl<'r> Receiver<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Receiver { runtime, executor: Executor::of(runtime), sender: Sender::new(runtime), process: None }
    }

    /// The same for an event whose attempts need this permit.
    pub(crate) fn with(mut self, permit: Option<&'r Permit<'r>>) -> Self {
        self.executor.permit = permit;
        self
    }

    /// Runs a step, and the following calls that may run in this process (`extensions/fusion.rs`). Exactly one
    /// outcome of each is committed and counts.
    pub(crate) fn call(
        self,
        mut step: Step,
        call: &'r Call,
        mut order: Order,
        delivery: Delivery,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let (_, function) = self.runtime.callee(call.node)?;
            // Such a function must not run again, so its value must not be lost: stores are retried to the end.
            let retry_until = function.at_most_once.then(|| Instant::now() + delivery.remaining);
            let mut fused_calls = FusedCalls::of(self.runtime, call, delivery.remaining)?;
            let own = Receiver { process: Some(fused_calls.process), ..self };
            let mut call = Cow::Borrowed(call);
            loop {
                let began = Instant::now();
                let delivery = Delivery { remaining: fused_calls.remaining(), ..delivery };
                let decided = own.run(&mut step, &call, order, delivery, retry_until).await;
                self.executor.leave().await;
                let decided = match decided {
                    Err(fault) if fused_calls.is_fused_call() => {
                        return Box::pin(self.retry_in_own_event(step, &call, fault)).await;
                    }
                    decided => decided?,
                };
                let Commit::Dispatch(committed, made) = decided else { return Ok(()) };
                match fused_calls.onward(step, committed, made).await? {
                    NextStep::NextCall(next, its_call) => {
                        #[cfg(feature = "testing")]
                        crate::lang::hooks::goes_on(|| {
                            let (frames, task) =
                                (next.frames.clone(), crate::wire::envelope::Task::Call(its_call.clone()));
                            self.sender.envelope(&next.actor, frames, next.objects, task).encode()
                        });
                        (step, call) = (next, Cow::Owned(its_call));
                        order = Order::after_own_commit(self.runtime, began.elapsed());
                    }
                    NextStep::Dispatch(step, committed) => {
                        // The arrival is the commit of an end.
                        let retry_until = retry_until.filter(|_| matches!(committed, Committed::Ended(_)));
                        let dispatched = dispatch::dispatch(self.runtime, step, committed);
                        return Ok(backoff::retry_until(retry_until, dispatched).await?);
                    }
                    NextStep::Nothing => return Ok(()),
                }
            }
        })
    }

    /// Runs a call, and decides its outcome.
    async fn run(
        self,
        step: &mut Step,
        call: &Call,
        order: Order,
        delivery: Delivery,
        retry_until: Option<Instant>,
    ) -> Result<Commit, Fault> {
        let (began, mut left, mut conflicts) = (Instant::now(), delivery, 0);
        loop {
            if late::has_missed_cancellation(self.runtime, &step.actor).await? {
                return Ok(Commit::Superseded);
            }
            let found =
                self.run_unless_settled(step, call, order, left, outcome::read(self.runtime, step)).await?;
            if retry_until.is_some() && matches!(found, Found::Fresh(..)) {
                return backoff::retry_until(retry_until, self.decide(step, found))
                    .await
                    .map_err(Fault::for_good);
            }
            let has_transaction = matches!(found, Found::Fresh(Outcome { transaction: Some(_), .. }, _));
            match self.decide(step, found).await {
                // Conflicts of transactions are routine. They would use up the deliveries, and leave the call to a sweep.
                Err(Fault::Store(StoreError::Throttled))
                    if has_transaction && began.elapsed() < delivery.remaining / 2 =>
                {
                    conflicts += 1
                }
                decided => return decided,
            }
            backoff::STORE.pause(conflicts).await;
            left.remaining = delivery.remaining.saturating_sub(began.elapsed());
        }
    }

    /// Decides the outcome of a call, unless it is committed.
    pub(crate) async fn decide(self, step: &mut Step, found: Found) -> Result<Commit, Fault> {
        match found {
            Found::Past | Found::Later => Ok(Commit::Skipped),
            // An earlier delivery of this event may have crashed after its commit. Then this execution continues.
            Found::Committed(committed) => commit::adopt(self.runtime, step, committed).await,
            Found::Fresh(outcome, loaded) => {
                let ran = Ran { times: outcome.times, is_err: outcome.is_err };
                let transaction = outcome.transaction.and_then(|left| left.ok());
                let features = &CommitState::new(self.process, transaction);
                Committer { runtime: self.runtime, features }
                    .commit_result(step, Input::One(outcome.value), ran, loaded)
                    .await
            }
            Found::CompletedLine(CompletedLine { continuation, ran, line, excerpt, bases }) => {
                (step.ran, step.line, step.excerpt, step.bases) = (ran, line, excerpt, bases);
                let features = &CommitState::new(self.process, None);
                Committer { runtime: self.runtime, features }.commit_continuation(step, continuation).await
            }
        }
    }

    /// Handles the failure of a call that ran after another one in this process. The call gets an event of
    /// its own, with all deliveries of an event, unless it has already used all its attempts here.
    async fn retry_in_own_event(self, step: Step, call: &Call, fault: Fault) -> Result<(), Fault> {
        if may_be_decided(&fault) {
            return Err(fault);
        }
        if let Some(attempts) = fault.attempts() {
            let given_up = GivenUp { cause: fault.cause(), why: chain(&fault), attempts };
            return self.fail(step, call, given_up).await;
        }
        tracing::warn!(target: LOG_TARGET, fault = chain(&fault), "a call is run again in a process of its own");
        self.sender.send_alone(&step, call).await
    }

    /// Runs the user function, and reads the home row at the same time with `read`. If the row exists, this
    /// drops the user function, wherever it is.
    pub(crate) fn run_unless_settled(
        self,
        step: &'r Step,
        call: &'r Call,
        order: Order,
        delivery: Delivery,
        read: Read<'r>,
    ) -> BoxFuture<'r, Result<Found, Fault>> {
        Box::pin(async move {
            let (runtime, (_, function)) = (self.runtime, self.runtime.callee(call.node)?);
            if cleanups::is_too_late_to_undo(self.runtime, &step.actor).await? {
                return Ok(Found::Past);
            }
            let run = self.unless_interrupted(step, self.run_line(step, call, order, delivery));
            let run = async { within::in_time(runtime, step, run).await.unwrap_or(Ok(Found::Past)) };
            let is_past = async || runtime.is_past(&step.actor.term).await;
            let guard = if order == Order::ReadFirst || delivery.attempt > 1 {
                Guard::All
            } else {
                Guard::LaterSteps
            };
            let is_guarded = losers::is_guarded(self.runtime, step, guard);
            let is_costly = function.dedupe_before || function.at_most_once || self.executor.permit.is_some();
            if is_costly || matches!(order, Order::AfterBacklog | Order::ReadFirst) || is_guarded {
                return match futures_util::join!(read, losers::read_if_lost(self.runtime, step, guard)) {
                    (Ok(Some(committed)), _) | (Ok(None), Ok(Some(committed))) => {
                        Ok(Found::Committed(committed))
                    }
                    (Err(fault), _) => Err(fault),
                    // A first call of a branch does not depend on the table of the race.
                    (_, Err(fault)) if losers::is_guarded(self.runtime, step, Guard::LaterSteps) => {
                        Err(fault)
                    }
                    _ if is_past().await => Ok(Found::Past),
                    _ => run.await,
                };
            }
            let knows_time = runtime.earliest().is_some();
            let mut run = pin!(run);
            if knows_time && delivery.attempt == 1 {
                let ran = match order {
                    Order::Never => Ok(run.as_mut().await),
                    _ => tokio::time::timeout(Duration::from_millis(READ_AFTER_MS), run.as_mut()).await,
                };
                match ran {
                    Ok(Ok(Found::Past)) => return Ok(read.await?.map_or(Found::Past, Found::Committed)),
                    Ok(found) => return found,
                    Err(_still_runs) => {}
                }
            }
            match select(read, run).await {
                Either::Left((Ok(Some(committed)), _)) => Ok(Found::Committed(committed)),
                // This is the first answer of a table, so now the time is known.
                Either::Left((Ok(None), _)) if !knows_time && is_past().await => Ok(Found::Past),
                Either::Left((Err(fault), _)) if !knows_time => Err(fault),
                // There is no row, or no answer. The commit will decide.
                Either::Left((_, run)) => run.await,
                Either::Right((Ok(Found::Past), read)) => {
                    Ok(read.await?.map_or(Found::Past, Found::Committed))
                }
                // Wait for the table's time before the deadline counts.
                Either::Right((found, read)) if !knows_time => match read.await? {
                    Some(committed) => Ok(Found::Committed(committed)),
                    None if is_past().await => Ok(Found::Past),
                    None => found,
                },
                Either::Right((found, _)) => found,
            }
        })
    }

    /// Runs the function of a call, and then those of the calls that are one step with it
    /// (`extensions/pure.rs`).
    fn run_line(
        self,
        step: &'r Step,
        first: &'r Call,
        order: Order,
        delivery: Delivery,
    ) -> BoxFuture<'r, Result<Found, Fault>> {
        let end = Instant::now() + delivery.remaining;
        let has_moved = retry::moved::may_have_attempts(self.runtime, first);
        let is_repeated = order == Order::ReadFirst || delivery.attempt > 1 || has_moved;
        Box::pin(async move {
            if has_moved && retry::moved::resume_pause(self.runtime, step, first).await? {
                return Ok(Found::Later);
            }

            let mut line = Line::begin(step, first);
            loop {
                let earlier = match is_repeated {
                    true => retry::earlier_attempts(self.runtime, &line.at).await?,
                    false => Attempts::default(),
                };
                let made_before = earlier.made;
                let (answer, loaded) = self.execute(step, &line, earlier, delivery, end).await?;
                let outcome = match answer {
                    Answer::Returned(outcome) => outcome,
                    Answer::Decided(committed) => return Ok(Found::Committed(committed)),
                    Answer::Queued(Attempts { made, last_err }) => {
                        // An `Err` of an earlier delivery is kept already.
                        let new = last_err.filter(|_| made > made_before);
                        let err = new.and_then(|outcome| retry::encode_err(self.runtime, &line.at, &outcome));
                        return retry::keep_err(self.runtime, &line.at, made, err)
                            .await
                            .map(|()| Found::Later);
                    }
                    Answer::Again(again) => {
                        match retry::schedule_retry(self.runtime, step, &line.at, first, again).await? {
                            Some(outcome) => outcome,
                            None => return Ok(Found::Later),
                        }
                    }
                };
                if self.runtime.node(first.node)?.line.is_empty() {
                    return Ok(Found::Fresh(outcome, loaded));
                }
                if let Some(completed) = line.advance(self.runtime, outcome, loaded)? {
                    return Ok(Found::CompletedLine(completed));
                }
            }
        })
    }

    /// Runs the function of the line's current call, and loads what the glue after it reads.
    async fn execute(
        self,
        step: &Step,
        line: &Line<'_>,
        earlier: Attempts,
        delivery: Delivery,
        end: Instant,
    ) -> Result<(Answer<Committed>, Loaded), Fault> {
        let (Receiver { runtime, executor, .. }, Line { at, call, frames, .. }) = (self, line);
        let ((node, function), actor) = (runtime.callee(call.node)?, &step.actor);
        let remaining = || end.saturating_duration_since(Instant::now());
        let checked_at = runtime.now();
        late::refuse_if_over(runtime, actor, actor.term.started_at).await?;

        let args = Values::of(runtime).read(&actor.of, &call.args).await?;
        // This comes before the mark of `at_most_once`, and before a waiter would load its variables in vain.
        if let Some(permit) = executor.permit
            && !permit.enter(&args.bytes).await?
        {
            return Ok((Answer::Queued(earlier), Loaded::default()));
        }
        let load = async {
            let mut loaded = glue::load(runtime, &actor.of, node.resume, frames, call.vars.clone()).await?;
            loaded.bases.add([args.clone()]);
            Ok::<_, Fault>(loaded)
        };
        let user = async {
            // The process may have been frozen in a request since the first check.
            late::refuse_if_over(runtime, actor, checked_at).await?;

            let about =
                call_info::about(runtime, step, line.inner_call(), call.carried_id(), args.bytes.clone())
                    .with(function, &actor.external_work);
            let decided = || losers::read_outcome_or_loss(runtime, step);
            let rows = runtime.rows(function.on)?;
            let counter = AttemptCounter::of(rows, at);
            let delivery = Delivery { remaining: remaining(), ..delivery };
            let answer =
                executor.call(node, &args.bytes, delivery, (&about, earlier), decided, counter).await;
            if let Err(fault) = &answer {
                // Only people read this, so it must not delay the response.
                _ = tokio::time::timeout_at(noted_by(end), Box::pin(rows.record_fault(at, fault))).await;
            }
            answer
        };
        if function.at_most_once {
            // Every other step that can fail comes first, because another delivery would not run the function.
            let loaded = load.await?;
            at_most_once::begin(runtime, step, call, function, remaining()).await?;
            let is_final = |fault: &Fault| fault.cause() == Cause::Call || matches!(fault, Fault::Foreign(_));
            let for_good = |fault: Fault| if is_final(&fault) { fault } else { fault.after(1) };
            return Ok((user.await.map_err(for_good)?, loaded));
        }
        let warm = async {
            // This covers the whole line.
            if line.inner_call().is_none() {
                warm::warm_next_clouds(runtime, node, frames).await;
            }
        };
        let (answer, loaded, ()) = futures_util::join!(user, load, warm);
        let loaded = loaded?;
        Ok((answer?, loaded))
    }
}
