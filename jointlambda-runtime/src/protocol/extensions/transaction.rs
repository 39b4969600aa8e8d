//! Functions with `transaction`, whose SQL is committed together with their outcome.
//!
//! Conflicts between transactions are routine. If each one failed the delivery, conflicts would use up the deliveries of an event
//! and leave the call to a sweep. So the execution runs the function again, during the first half of its time.

use std::ops::ControlFlow;

use tokio::time::Instant;

use super::retry;
use crate::{
    backend::{Delivery, Measured},
    backoff,
    error::{Fault, StoreError},
    lang::{machine::Outcome, transaction::is_conflict},
    protocol::{
        call::Execution,
        commit::Commit,
        execute::{Attempted, FunctionRun},
    },
    store::step::Step,
    wire::envelope::Call,
};

/// The outcome of an attempt, unless the attempt's transaction says that the outcome does not count.
pub(super) fn unless_faulty(run: FunctionRun<'_>, mut outcome: Outcome) -> Result<Outcome, Fault> {
    let has_failed_statement =
        matches!(outcome.transaction.as_deref(), Some(Err(Fault::Store(StoreError::Throttled))));
    let returns_conflict =
        || outcome.is_err && is_conflict(&run.execution.runtime.excerpt(run.node, &*outcome.value));

    if has_failed_statement && !returns_conflict() {
        outcome.transaction = None;
    }
    outcome.unless_faulty()
}

/// Repeats the attempts that have had a conflict or no connection inside the function.
pub(super) struct Repeats {
    /// When all attempts of this execution have to be over.
    end: Instant,
    /// Until when an attempt is repeated.
    until: Instant,
    count: u32,
}

impl Repeats {
    pub(super) fn new(end: Instant) -> Self {
        Repeats { end, until: end - end.saturating_duration_since(Instant::now()) / 2, count: 0 }
    }

    pub(super) fn are_due_after(&self, result: &Result<Outcome, Fault>) -> bool {
        matches!(result, Err(Fault::Store(_))) && Instant::now() < self.until
    }

    /// Waits before the attempt that `began` is repeated. `Break` means that the step needs no attempt any more.
    pub(super) async fn pause(&mut self, run: FunctionRun<'_>, began: Instant) -> ControlFlow<Attempted> {
        let function = run.function.name;
        run.execution.runtime.record(Measured::Attempt {
            function,
            status: "repeated",
            took: began.elapsed(),
        });

        self.count += 1;
        backoff::STORE.pause(self.count).await;
        retry::attempts::stop_if_committed(run, self.end).await
    }
}

/// Runs a call again after its commit has had a conflict, until it commits or its time for that is over.
pub(super) async fn repeat_call(
    execution: Execution<'_>,
    step: &mut Step,
    call: &Call,
) -> Result<Commit, Fault> {
    let began = execution.features.began;
    let time = execution.delivery.remaining;

    let mut conflicts = 0;
    while began.elapsed() < time / 2 {
        conflicts += 1;
        backoff::STORE.pause(conflicts).await;

        let delivery = Delivery { remaining: time.saturating_sub(began.elapsed()), ..execution.delivery };
        match (Execution { delivery, ..execution }).run_and_commit(step, call).await? {
            Commit::Conflict => {}
            commit => return Ok(commit),
        }
    }
    Err(StoreError::Throttled.into())
}
