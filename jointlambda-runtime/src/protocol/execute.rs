//! Runs a workflow's code: user functions, and the glue between them.

use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{
    FutureExt,
    future::{BoxFuture, Either, select},
};
use tokio::time::Instant;

use super::extensions::limits::Permit;
use crate::{
    backend::{Delivery, Handler as _, Measured},
    backoff,
    definition::{FunctionDef, FunctionIndex, NodeDef},
    error::{Fault, StoreError, message_of},
    lang::{
        abandonable::{self, Busy},
        around::hooked,
        current::{About, CurrentCall},
        in_place::Streak,
        machine::{Outcome, Start, Started},
        private::wrong_count,
        transaction::is_conflict,
    },
    runtime::{LONGEST, Runtime},
    store::attempts::{AttemptCounter, Why},
};

/// How long the process waits to record a failed attempt.
const NOTED_WITHIN: Duration = Duration::from_secs(1);
/// How much time after the function's own the process has to record a failed attempt, and to schedule the
/// next one. The rest of the delivery's time is for the answer to the platform.
pub(crate) const NOTED_AFTER_END: Duration = Duration::from_millis(100);

/// A shorter pause before a retry costs less than another delivery.
const LONGEST_PAUSE_IN_TURN: Duration = Duration::from_millis(250);

/// The result of running a call.
pub(crate) enum Answer<D> {
    Returned(Outcome),
    /// The call was committed before the next attempt.
    Decided(D),
    /// The next attempt does not fit into this delivery.
    Again(Again),
    /// The call waits for its limit.
    Queued(Attempts),
}

/// The failed attempts of a call in earlier deliveries.
#[derive(Default)]
pub(crate) struct Attempts {
    pub(crate) made: u32,
    pub(crate) last_err: Option<Outcome>,
}

/// A further attempt of a call that does not fit into the time of this delivery.
pub(crate) struct Again {
    /// How long to wait before the attempt.
    pub(crate) wait: Duration,
    /// The result of the attempts so far: the last `Err`, or the last fault if there was no `Err`.
    pub(crate) last: Result<Outcome, Fault>,
    /// The number of attempts so far, in all deliveries.
    pub(crate) made: u32,
    /// The latest time at which this delivery can schedule the attempt.
    pub(crate) by: Instant,
}

/// Runs user functions and glue.
#[derive(Clone, Copy)]
pub(crate) struct Executor<'r> {
    runtime: &'r Runtime,
    /// Set for the event of a limited function. Each attempt needs a permit.
    pub(crate) permit: Option<&'r Permit<'r>>,
}

impl<'r> Executor<'r> {
    pub(crate) fn of(runtime: &'r Runtime) -> Self {
        Executor { runtime, permit: None }
    }

    /// Returns the permit, if the function has a limit.
    pub(crate) async fn leave(self) {
        if let Some(permit) = self.permit {
            permit.leave().await;
        }
    }

    /// Makes the function take as long as a simulation says.
    async fn pace(self, function: &FunctionDef) {
        if let Some(pace) = &self.runtime.options.pace {
            pace.wait(function.name, self.runtime.here).await;
        }
    }

    /// Whether a pause would keep a Python process from other calls, although a delayed event could end it on time.
    fn wastes_turn(self, function: &FunctionDef, pause: Duration) -> bool {
        let home = &self.runtime.clouds[usize::from(self.runtime.definition.home)];
        pause > LONGEST_PAUSE_IN_TURN
            && home.functions.wakes_waits_within().is_some()
            && self.runtime.prerequisite_of(function.name).is_some()
    }

    /// Counts an attempt that has just ended.
    fn record(self, function: &FunctionDef, began: Instant, is_err: Result<bool, &Fault>) {
        let status = is_err.map_or("failed", |is_err| if is_err { "err" } else { "returned" });
        self.runtime.record(Measured::Attempt { function: function.name, status, took: began.elapsed() });
    }

    /// The outcome, unless its transaction says that it does not count.
    fn unless_faulty(self, node: &NodeDef, mut outcome: Outcome) -> Result<Outcome, Fault> {
        let has_failed_statement =
            matches!(outcome.transaction.as_deref(), Some(Err(Fault::Store(StoreError::Throttled))));
        if has_failed_statement
            && !(outcome.is_err && is_conflict(&self.runtime.excerpt(node, &*outcome.value)))
        {
            outcome.transaction = None;
        }
        outcome.unless_faulty()
    }

    /// Runs the user function, and retries it as its `retry(…)` says, while there is time. Before each retry
    /// it checks with `decided` whether another execution has committed the call, or the run was cancelled.
    pub(crate) async fn call<D, F>(
        self,
        node: &NodeDef,
        args: &Bytes,
        delivery: Delivery,
        (about, earlier): (&About, Attempts),
        decided: impl Fn() -> F,
        mut counter: AttemptCounter<'_>,
    ) -> Result<Answer<D>, Fault>
    where
        F: Future<Output = Result<Option<D>, Fault>>,
    {
        let (index, function) = self.runtime.called_at(node)?;
        let start = match self.runtime.code.functions[usize::from(index)] {
            Start::Call(start) => start,
            Start::Pure(start, _) => {
                #[cfg(feature = "testing")]
                crate::lang::hooks::called(self.runtime.definition.name, index, args);
                start
            }
            Start::Batch(_) => {
                let outcomes =
                    self.batch(index, std::slice::from_ref(args), delivery.remaining, about).await?;
                let outcome = outcomes.into_iter().next();
                return outcome.map(Answer::Returned).ok_or_else(|| Fault::Poison("no outcome".to_owned()));
            }
        };
        let retry = &function.retry;
        let counts_attempts = retry.is_declared && !function.at_most_once;
        // Only another delivery can time out a call that blocks in place.
        let streak = self
            .runtime
            .streaks
            .get(usize::from(index))
            .filter(|_| delivery.attempt == 1 && !function.at_most_once);
        let end = Instant::now() + Duration::from_millis(function.attempts_ms()).min(delivery.remaining);
        // The attempts of this delivery, and those that earlier deliveries recorded, once this one has read
        // them.
        let Attempts { mut made, mut last_err } = earlier;
        let (repeats_until, mut repeated) = (end - end.saturating_duration_since(Instant::now()) / 2, 0);
        loop {
            if let Some(permit) = self.permit
                && !permit.enter(args).await?
            {
                return Ok(Answer::Queued(Attempts { made, last_err }));
            }
            made += 1;
            let paced = async {
                self.pace(function).await;
                let began = Instant::now();
                let left = end.saturating_duration_since(began);
                let limit = retry.per_attempt_ms.map_or(left, |each| Duration::from_millis(each).min(left));
                (
                    began,
                    attempt(function, limit, (about, made), streak, || start(args), |outcome| outcome.is_err)
                        .await,
                )
            };
            let (began, attempted) = match self.permit {
                Some(permit) => Box::pin(permit.during(paced)).await?,
                None => paced.await,
            };
            let attempted = attempted.and_then(|outcome| self.unless_faulty(node, outcome));
            // The transaction has had a conflict, or no connection. Each delivery for that would come later than the last.
            if matches!(attempted, Err(Fault::Store(_))) && Instant::now() < repeats_until {
                self.runtime.record(Measured::Attempt {
                    function: function.name,
                    status: "repeated",
                    took: began.elapsed(),
                });
                (made, repeated) = (made - 1, repeated + 1);
                backoff::STORE.pause(repeated).await;
                if let Ok(Ok(Some(decided))) = tokio::time::timeout_at(end, Box::pin(decided())).await {
                    return Ok(Answer::Decided(decided));
                }
                continue;
            }
            self.record(function, began, attempted.as_ref().map(|outcome| outcome.is_err));
            let named_pause = attempted.as_ref().ok().and_then(|outcome| Some(outcome.pause?.min(LONGEST)));
            self.permit.zip(named_pause).into_iter().for_each(|(permit, pause)| permit.pause_key(pause));
            let fault = match attempted {
                Ok(outcome) if !outcome.is_err || outcome.is_final => {
                    return Ok(Answer::Returned(Outcome { times: made, ..outcome }));
                }
                Ok(outcome) => {
                    last_err = Some(outcome);
                    None
                }
                Err(fault) if !counts_attempts || !fault.is_of_the_function() => return Err(fault),
                Err(fault) => Some(fault),
            };
            let failed_at = Instant::now();
            let pause_after = |made| named_pause.unwrap_or_else(|| backoff::of_function(retry).after(made));
            let mut pause = pause_after(made);
            if made < retry.attempts {
                // Without an answer, only the attempts of this delivery count.
                let why = match &fault {
                    Some(fault) => Why::fault(fault),
                    None => Why::err(
                        last_err
                            .as_ref()
                            .map(|err| self.runtime.excerpt(node, &*err.value))
                            .unwrap_or_default(),
                    ),
                };
                counter.add(made, why, pause);

                let in_all = counter.store(noted_by(end)).await;
                if in_all > made {
                    made = in_all;
                    pause = pause_after(made);
                }
            }
            let is_last = made >= retry.attempts;
            if let Some(permit) = self.permit.filter(|_| named_pause.is_some())
                && !is_last
                && pause > LONGEST_PAUSE_IN_TURN
                && Box::pin(permit.leave_to_wait(pause)).await
            {
                counter.confirm(end).await;
                continue;
            }

            let next = failed_at + pause;
            // A function that blocks its thread would keep running beside the next attempt.
            let keeps_thread = matches!(fault, Some(Fault::Timeout { blocks: true, .. }));
            // The next attempt may take as long as this one.
            let fits = next + (failed_at - began) < end && !self.wastes_turn(function, next - failed_at);
            if !is_last && !keeps_thread && fits {
                self.leave().await;
                backoff::pause(next.saturating_duration_since(Instant::now())).await;
                // Without an answer, the commit decides.
                if let Ok(Ok(Some(decided))) = tokio::time::timeout_at(end, Box::pin(decided())).await {
                    return Ok(Answer::Decided(decided));
                }
                if self.permit.is_some() {
                    counter.confirm(end).await;
                }
                if Instant::now() < end {
                    continue;
                }
            }
            let last = match (last_err, fault) {
                // An `Err` counts for more than a later attempt without a result.
                (Some(outcome), _) => Ok(Outcome { times: made, ..outcome }),
                (None, Some(fault)) => Err(fault),
                (None, None) => unreachable!("an attempt gives an `Err` or a fault"),
            };
            if !is_last {
                counter.confirm(end).await;
                let wait = next.saturating_duration_since(Instant::now());
                return Ok(Answer::Again(Again { wait, last, made, by: end + NOTED_AFTER_END }));
            }
            return last.map(Answer::Returned).map_err(|fault| fault.after(made));
        }
    }

    /// Runs a batch function on the arguments of several calls. Returns one outcome for each call.
    pub(crate) fn batch(
        self,
        function: FunctionIndex,
        args: &'r [Bytes],
        remaining: Duration,
        about: &'r About,
    ) -> BoxFuture<'r, Result<Vec<Outcome>, Fault>> {
        Box::pin(async move {
            let (def, _) = self.runtime.batch_function(function)?;
            let Start::Batch(start) = self.runtime.code.functions[usize::from(function)] else {
                return Err(Fault::Poison(format!("`{}` runs on one call", def.name)));
            };
            self.pace(def).await;
            let limit = Duration::from_millis(def.attempts_ms()).min(remaining);
            let began = Instant::now();
            let has_err = |all: &Vec<Outcome>| all.iter().any(|outcome| outcome.is_err);
            let outcomes = attempt(def, limit, (about, 1), None, || start(args), has_err).await;
            self.record(def, began, outcomes.as_ref().map(has_err));
            let outcomes = outcomes?;
            if outcomes.len() != args.len() {
                return Err(Fault::Poison(wrong_count(def.name, args.len(), outcomes.len())));
            }
            Ok(outcomes)
        })
    }
}

/// Until when an attempt that has just failed may be recorded, if its function had time until `end`.
pub(crate) fn noted_by(end: Instant) -> Instant {
    (Instant::now() + NOTED_WITHIN).min(end + NOTED_AFTER_END)
}

/// Runs a user function once, for no longer than `limit`.
async fn attempt<T: Send + 'static>(
    function: &FunctionDef,
    limit: Duration,
    (about, count): (&About, u32),
    streak: Option<&Arc<Streak>>,
    start: impl FnOnce() -> Started<T>,
    is_err: fn(&T) -> bool,
) -> Result<T, Fault> {
    let (busy, deadline) = (Arc::<Busy>::default(), Instant::now() + limit);
    let call = CurrentCall::new(about.clone(), count, deadline);
    let call = if function.batch.is_some() { call.of_batch() } else { call };
    let run = async {
        #[cfg(feature = "testing")]
        crate::lang::hooks::begins().await;
        // The `Deserialize` impl of an argument is user code, and may panic too.
        let started =
            catch_unwind(AssertUnwindSafe(start)).map_err(|panic| panicked(function.name, &*panic))?;
        let started = started.map_err(|fault| fault.of_call(function.name))?;
        let started = hooked((function.name, &call), started, is_err);
        #[cfg(feature = "testing")]
        let started = crate::lang::real_io::with_io(started);
        let user = Box::pin(call.clone().scope(AssertUnwindSafe(started).catch_unwind()));
        let user =
            match select(pin!(abandonable::run(user, &busy, streak, deadline)), pin!(call.failed_to_start()))
                .await
            {
                Either::Left((user, _)) => user,
                Either::Right((why, _)) => {
                    return Err(Fault::Startup { function: function.name.to_owned(), why });
                }
            };
        #[cfg(feature = "testing")]
        crate::lang::hooks::ended().await;
        if let Some(why) = call.level().refusal() {
            return Err(Fault::Bound(why.clone()));
        }
        user.map_err(|panic| panicked(function.name, &*panic))
    };
    let waits_for = {
        // Dropping the future also drops the record of what it waits for.
        let mut run = pin!(run);
        match tokio::time::timeout_at(deadline, run.as_mut()).await {
            Ok(done) => return done,
            Err(_) => call.waits_for(),
        }
    };
    let (function, timeout_ms) = (function.name.to_owned(), limit.as_micros().div_ceil(1000) as u64);
    Err(match waits_for {
        Some(what) => {
            let why = format!("the `{what}` that it needs was not made in {timeout_ms} ms");
            Fault::Startup { function, why }
        }
        None => Fault::Timeout { function, timeout_ms, blocks: busy.is_busy() },
    })
}

fn panicked(function: &str, panic: &(dyn Any + Send)) -> Fault {
    Fault::Panic { function: function.to_owned(), message: message_of(panic) }
}
