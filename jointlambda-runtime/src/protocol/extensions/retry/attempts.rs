//! The attempts of a call within one execution. After a failed attempt the function runs again here, as long as the next
//! attempt fits into the execution's time.

use std::{
    mem,
    ops::ControlFlow::{self, Break, Continue},
    time::Duration,
};

use tokio::time::{Instant, timeout_at};

use super::{earlier_attempts, encode_err, keep_err, moved, schedule_retry};
use crate::{
    backend::Handler as _,
    backoff,
    error::Fault,
    lang::machine::Outcome,
    protocol::{
        call::ReadTime,
        execute::{Attempted, FunctionRun, NOTED_AFTER_END, attempt::Plan, noted_by},
        extensions::{Unfinished, pure, race::losers},
    },
    runtime::LONGEST,
    store::attempts::{AttemptCounter, Why},
};

/// A shorter pause before a retry costs less than another delivery.
const LONGEST_PAUSE_IN_PROCESS: Duration = Duration::from_millis(250);

/// The failed attempts of a call.
#[derive(Default)]
pub(crate) struct Attempts {
    pub(super) made: u32,
    pub(super) last_err: Option<Outcome>,
}

/// Why the next attempt of a call is left to another event.
pub(crate) enum NextAttempt {
    /// The attempt does not fit into this execution.
    Later(Again),
    /// The call waits for its limit. Its `Err` is set only if this execution has got it, because an earlier one is stored already.
    Queued(Attempts),
}

/// A further attempt of a call that does not fit into the time of this execution.
pub(crate) struct Again {
    /// How long to wait before the attempt.
    pub(super) wait: Duration,
    /// The result of the attempts so far: the last `Err`, or the last fault if there was no `Err`.
    pub(super) last: Result<Outcome, Fault>,
    /// The number of attempts so far, in all deliveries.
    pub(super) made: u32,
    /// The latest time at which this execution can schedule the attempt.
    pub(super) by: Instant,
}

/// Reads the attempts of earlier deliveries, if there may have been any.
pub(in crate::protocol) async fn read_earlier(run: FunctionRun<'_>) -> Result<Attempts, Fault> {
    let runtime = run.execution.runtime;
    let (_, first_call) = pure::line_of(run);

    // No cloud says which delivery this is, and a repeated dispatch makes a new event. So a call is known to be new only directly
    // after the commit of the step before it.
    let is_new = run.execution.features.is_fused || run.execution.read_time == ReadTime::Never;
    if run.function.is_tried_again() && !is_new || moved::may_have_attempts(runtime, first_call) {
        return earlier_attempts(runtime, run.step).await;
    }
    Ok(Attempts::default())
}

/// Leaves the next attempt to another event. If the run ends before that attempt, this returns the last `Err`, which is then
/// the outcome.
pub(in crate::protocol) async fn schedule(
    run: FunctionRun<'_>,
    next: NextAttempt,
) -> Result<Option<Outcome>, Fault> {
    let runtime = run.execution.runtime;

    match next {
        NextAttempt::Later(again) => {
            let (line, first_call) = pure::line_of(run);
            schedule_retry(runtime, line, run.step, first_call, again).await
        }
        NextAttempt::Queued(Attempts { made, last_err }) => {
            let err = last_err.and_then(|outcome| encode_err(runtime, run.step, &outcome));
            keep_err(runtime, run.step, made, err).await.map(|()| None)
        }
    }
}

/// Reads whether a step has an outcome by now, or has lost its race. Without a response by `end`, the commit will decide.
pub(in crate::protocol) async fn stop_if_committed(
    run: FunctionRun<'_>,
    end: Instant,
) -> ControlFlow<Attempted> {
    let (line, _) = pure::line_of(run);

    match timeout_at(end, Box::pin(losers::read_outcome_or_loss(run.execution.runtime, line))).await {
        Ok(Ok(Some(committed))) => Break(Attempted::AlreadyCommitted(committed)),
        _ => Continue(()),
    }
}

/// Counts the attempts of a call, and decides whether another one follows.
pub(in crate::protocol) struct Retries<'a> {
    run: FunctionRun<'a>,
    /// When all attempts of this execution have to be over.
    end: Instant,
    /// The attempts of all deliveries, as far as this execution knows of them.
    attempts: Attempts,
    /// How many of the attempts were made before this execution.
    made_before: u32,
    counter: AttemptCounter<'a>,
}

impl<'a> Retries<'a> {
    pub(in crate::protocol) fn new(
        run: FunctionRun<'a>,
        earlier: Attempts,
        end: Instant,
    ) -> Result<Self, Fault> {
        let counter = AttemptCounter::of(run.execution.runtime.rows_of(run.function)?, run.step);
        Ok(Retries { run, end, made_before: earlier.made, attempts: earlier, counter })
    }

    /// Counts the attempt that begins now, and returns its terms.
    pub(in crate::protocol) fn plan_next(&mut self) -> Plan {
        let FunctionRun { execution, function, .. } = self.run;
        self.attempts.made += 1;

        Plan {
            number: self.attempts.made,
            end: self.end,
            limit: function.retry.per_attempt_ms.map(Duration::from_millis),
            // Only another delivery can time out a call that blocks in place.
            may_run_in_place: execution.delivery.attempt == 1 && !function.at_most_once,
        }
    }

    /// Takes back the count of an attempt that is repeated.
    pub(in crate::protocol) fn forget_last(&mut self) {
        self.attempts.made -= 1;
    }

    /// Ends the attempts of this execution, because the call has to wait for its limit.
    pub(in crate::protocol) fn queued(&mut self) -> Attempted {
        let Attempts { made, last_err } = mem::take(&mut self.attempts);
        let last_err = last_err.filter(|_| made > self.made_before);
        Attempted::Unfinished(Unfinished(NextAttempt::Queued(Attempts { made, last_err })))
    }

    /// Decides what follows the attempt that `began`. Before `Continue`, this records the attempt and waits for its pause.
    pub(in crate::protocol) async fn after_attempt(
        &mut self,
        began: Instant,
        result: Result<Outcome, Fault>,
    ) -> Result<ControlFlow<Attempted>, Fault> {
        let FunctionRun { execution, function, .. } = self.run;
        let permit = execution.features.permit;

        // An `Err` may name its own pause, which then holds for all calls of its limit's key.
        let named_pause = result.as_ref().ok().and_then(|outcome| Some(outcome.pause?.min(LONGEST)));
        if let Some((permit, pause)) = permit.zip(named_pause) {
            permit.pause_key(pause);
        }

        let retries_faults = function.retry.is_declared && !function.at_most_once;
        let fault = match result {
            Ok(outcome) if !outcome.is_err || outcome.is_final => {
                return Ok(Break(Attempted::Returned(Outcome { times: self.attempts.made, ..outcome })));
            }
            Ok(outcome) => {
                self.attempts.last_err = Some(outcome);
                None
            }
            Err(fault) if retries_faults && fault.is_of_the_function() => Some(fault),
            Err(fault) => return Err(fault),
        };

        let failed_at = Instant::now();
        let pause = self.record_failure(fault.as_ref(), named_pause).await;
        if self.attempts.made >= function.retry.attempts {
            let made = self.attempts.made;
            return self
                .take_result(fault)
                .map(Attempted::Returned)
                .map(Break)
                .map_err(|fault| fault.after(made));
        }

        // A long pause of the whole key is spent in the key's queue.
        if let Some(permit) = permit.filter(|_| named_pause.is_some())
            && pause > LONGEST_PAUSE_IN_PROCESS
            && Box::pin(permit.leave_to_wait(pause)).await
        {
            self.counter.confirm(self.end).await;
            return Ok(Continue(()));
        }

        // A function that blocks its thread would keep running beside the next attempt, which may take as long as this one.
        let next = failed_at + pause;
        let keeps_thread = matches!(fault, Some(Fault::Timeout { blocks: true, .. }));
        if !keeps_thread && next + (failed_at - began) < self.end && !self.wastes_process(pause) {
            let waited = self.wait_until(next).await;
            if waited.is_break() || Instant::now() < self.end {
                return Ok(waited);
            }
        }

        self.counter.confirm(self.end).await;
        let wait = next.saturating_duration_since(Instant::now());
        let again = Again {
            wait,
            made: self.attempts.made,
            last: self.take_result(fault),
            by: self.end + NOTED_AFTER_END,
        };
        Ok(Break(Attempted::Unfinished(Unfinished(NextAttempt::Later(again)))))
    }

    /// Stores a failed attempt, unless it was the last one. Returns the pause before the next attempt.
    async fn record_failure(&mut self, fault: Option<&Fault>, named_pause: Option<Duration>) -> Duration {
        let FunctionRun { execution, node, function, .. } = self.run;
        let pause_after =
            |made| named_pause.unwrap_or_else(|| backoff::of_function(&function.retry).after(made));

        let pause = pause_after(self.attempts.made);
        if self.attempts.made >= function.retry.attempts {
            return pause;
        }

        let excerpt = |err: &Outcome| execution.runtime.excerpt(node, &*err.value);
        let why = fault.map_or_else(
            || Why::err(self.attempts.last_err.as_ref().map(excerpt).unwrap_or_default()),
            Why::fault,
        );
        self.counter.add(self.attempts.made, why, pause);

        // Other executions may have made attempts, too. Without a response, only those that this one knows of count.
        let in_all = self.counter.store(noted_by(self.end)).await;
        if in_all <= self.attempts.made {
            return pause;
        }
        self.attempts.made = in_all;
        pause_after(in_all)
    }

    /// Waits for the next attempt, without the permit. `Break` means that the step needs no attempt any more.
    async fn wait_until(&mut self, next: Instant) -> ControlFlow<Attempted> {
        let permit = self.run.execution.features.permit;
        if let Some(permit) = permit {
            permit.leave().await;
        }

        backoff::pause(next.saturating_duration_since(Instant::now())).await;
        stop_if_committed(self.run, self.end).await?;

        if permit.is_some() {
            self.counter.confirm(self.end).await;
        }
        Continue(())
    }

    /// Whether a pause would keep a Python process from other calls, although a delayed event could end the pause on time.
    fn wastes_process(&self, pause: Duration) -> bool {
        let runtime = self.run.execution.runtime;
        let home = &runtime.clouds[usize::from(runtime.definition.home)];

        pause > LONGEST_PAUSE_IN_PROCESS
            && home.functions.wakes_waits_within().is_some()
            && runtime.prerequisite_of(self.run.function.name).is_some()
    }

    /// The result of all attempts, of which the last one had this fault. An `Err` counts for more than a later fault.
    fn take_result(&mut self, fault: Option<Fault>) -> Result<Outcome, Fault> {
        match (self.attempts.last_err.take(), fault) {
            (Some(outcome), _) => Ok(Outcome { times: self.attempts.made, ..outcome }),
            (None, Some(fault)) => Err(fault),
            (None, None) => unreachable!("a failed attempt gives an `Err` or a fault"),
        }
    }
}
