//! Delivers an event once: runs its function, and decides what to do with the event.

use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures_util::FutureExt as _;

use crate::{
    connect::pool::Pool,
    process::{
        basis::{self, Fact},
        limits::DELIVERIES,
    },
    sql::queue::{Event, Verdict},
};
use jointlambda_providers::Provider;
use jointlambda_runtime::{
    backend::{Delivery, Handler},
    backoff::Backoff,
    envelope::Envelope,
    error::{Fault, GivenUp, chain, message_of},
};

/// The part of a delivery's time that is reserved to commit a failure.
const MARGIN: Duration = Duration::from_millis(200);
/// After this time, an event that was handed off counts as one that has waited.
const FRESH_FOR: Duration = Duration::from_millis(20);
/// The waits before the next delivery; see the provider's `redelivered_after_s`.
const AGAIN: Backoff =
    Backoff { first: Duration::from_secs(1), longest: Duration::from_secs(60), jitter_percent: 20 };
const REDELIVERIES: u32 = Provider::SERVER.limits().redeliveries;
const OLDEST: Duration = Duration::from_secs(Provider::SERVER.limits().event_age_s as u64);

/// A process that has started while the database's clock is days ahead would write times that are as far off. So it runs nothing,
/// and checks again after this time.
pub(super) const WHILE_DISPUTED: Duration = Duration::from_secs(1);

/// Delivers an event of a database to `function`, which may run for `time`. `function` is the name in the workflow. The event may
/// have any age, because the runtime reads an old run before it makes a call.
pub(crate) async fn deliver(
    pool: &Arc<Pool>,
    handler: &dyn Handler,
    function: &str,
    event: &Event,
    time: Duration,
) -> Verdict {
    let again = |after| Verdict::Again { attempt: event.attempt, after, given_up: event.given_up.clone() };
    if pool.connector.is_clock_disputed() {
        return again(WHILE_DISPUTED);
    }

    let stored = Fact::of_event(event);
    basis::scope(pool, stored, handle(handler, function, event, time)).await.unwrap_or_else(|| {
        tracing::warn!(
            run = run_of(event),
            function,
            "the database has lost commits that a call builds on: its run continues from what is left"
        );
        again(Duration::ZERO)
    })
}

async fn handle(handler: &dyn Handler, function: &str, event: &Event, time: Duration) -> Verdict {
    if let Some(given_up) = &event.given_up {
        return report_given_up(handler, function, event, given_up.clone()).await;
    }
    let attempt = event.attempt.saturating_add(event.lost).saturating_add(1);
    let delivery = Delivery { attempt, remaining: time.saturating_sub(MARGIN) };
    let handled = match event.handed_off_at {
        Some(at) if at.elapsed() < FRESH_FOR => {
            handler.handle_own(function, event.envelope.clone(), delivery)
        }
        _ => handler.handle(function, event.envelope.clone(), delivery),
    };
    let handled = DELIVERIES.scope((event.attempt, event.lost), catch_panic(function, handled));
    let handled = tokio::time::timeout(time, handled).await;
    let out_of_time =
        || Fault::OutOfTime { function: function.to_owned(), given_ms: time.as_millis() as u64 };
    match handled.unwrap_or_else(|_| Err(out_of_time())) {
        Ok(()) => Verdict::Done,
        Err(fault) => {
            let again = fault.is_transient().then(|| match &fault {
                // Until then, every delivery would fail for the same reason.
                Fault::Underway { for_s, .. } => Duration::from_secs(*for_s),
                _ => Duration::ZERO,
            });
            let given_up = GivenUp {
                cause: fault.cause(),
                why: chain(&fault),
                attempts: fault.attempts().unwrap_or(event.attempt + 1),
            };
            failed(handler, function, event, given_up, again).await
        }
    }
}

/// Decides what to do after a failed delivery. `again` is the shortest wait before another delivery, or
/// `None` if another one cannot help.
pub(crate) async fn failed(
    handler: &dyn Handler,
    function: &str,
    event: &Event,
    given_up: GivenUp,
    again: Option<Duration>,
) -> Verdict {
    let (attempt, why) = (event.attempt.saturating_add(1), &given_up.why);
    let run = run_of(event);
    if let Some(earliest) = again.filter(|_| attempt <= REDELIVERIES) {
        tracing::warn!(run, function, attempt, why, "failed, and is delivered again");
        return Verdict::Again { attempt, after: AGAIN.after(attempt).max(earliest), given_up: None };
    }
    tracing::error!(run, function, attempt, why, "dead-lettered an event");
    report_given_up(handler, function, event, given_up).await
}

/// Reports to the workflow that an event was given up. If the report fails, it is repeated until the event is
/// too old.
pub(super) async fn report_given_up(
    handler: &dyn Handler,
    function: &str,
    event: &Event,
    given_up: GivenUp,
) -> Verdict {
    let reported = handler.abandon(function, event.envelope.clone(), given_up.clone());
    match catch_panic(function, reported).await {
        Ok(()) => Verdict::Done,
        Err(fault) if event.age > 2 * OLDEST => {
            tracing::error!(
                run = run_of(event),
                function,
                why = chain(&fault),
                "an event was lost: a sweep finds its run"
            );
            Verdict::Done
        }
        Err(fault) => {
            tracing::warn!(
                run = run_of(event),
                function,
                why = chain(&fault),
                "failed to dead-letter an event: trying again"
            );
            let attempt = event.attempt.max(given_up.attempts).saturating_add(1);
            Verdict::Again { attempt, after: AGAIN.after(attempt), given_up: Some(given_up) }
        }
    }
}

/// Runs the handler to its end, and catches its panics.
async fn catch_panic(function: &str, running: impl Future<Output = Result<(), Fault>>) -> Result<(), Fault> {
    AssertUnwindSafe(running).catch_unwind().await.unwrap_or_else(|panic| {
        Err(Fault::Panic { function: function.to_owned(), message: message_of(&*panic) })
    })
}

/// The run of an event, as a field of a log line.
pub(super) fn run_of(event: &Event) -> Option<impl tracing::Value> {
    Envelope::peek(&event.envelope).map(|envelope| tracing::field::display(envelope.run))
}
