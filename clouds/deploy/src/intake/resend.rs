//! Carries an invocation through an outage although no queue may take it: the function sends it to itself again.
//!
//! Both platforms accept larger asynchronous invocations than the queue for failed ones does, and drop those after a few minutes of
//! retries. None of this needs the settings, so it also works in a release that cannot start.
//!
//! The function sends the event every 10 to 30 s, and adds its run key, about 100 bytes, because each invocation has a new
//! request id. An event that then exceeds the platform's limit is compressed. If it still does not fit, it is kept as a bad
//! event, even without an outage, and `run --event` can start it. Function Compute may have raised its limit from 128 to 256 KiB,
//! which the function cannot know, so it assumes the lowest limit that the event fits.
//!
//! The response `"postponed": true` promises no run, because the event may still be bad. With `events(key = …)`, its list of runs
//! is empty. If the function cannot invoke itself, it fails and keeps the event. The platform may retry, so that event may have
//! both a file and a run.

use std::time::Duration;

use futures_util::future::join_all;
use jointlambda_providers::deployed::NO_RUN_STARTED;
use jointlambda_runtime::{
    Cause,
    backend::Invoked,
    events::{Event, Message, Origin},
};
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until, timeout};

use super::{Intake, Reason, decode, packed::pack, response};
use crate::handler::Unhandled;

/// An invocation of up to this size fits into any queue of failed invocations, also with escapes and with its error.
const FITS_INTO_QUEUE: usize = 12 * 1024;
/// The shortest time between two deliveries of an event. Lambda cannot delay an invocation, so the function waits itself.
const PACE: Duration = Duration::from_secs(10);
/// How long the trial and the start may take together, which leaves time to send the event again.
const TO_SETTLE: Duration = Duration::from_secs(23);
/// How long all may take, which leaves the function time to respond.
const IN_ALL: Duration = Duration::from_secs(29);

const NO_ROOM: &str = "the invocation is too near the platform's limit for asynchronous ones, and leaves no room for its key, \
                       which it needs to outlast an outage: shorten it";

/// Like [`Intake::receive`], for a function that may have failed to start. `send` invokes that function asynchronously. `limits` has
/// the sizes to which the platform may limit such an invocation, in rising order.
///
/// # Errors
/// An event has started no run, and was not sent again.
pub async fn receive(
    intake: Result<&Intake, &str>,
    payload: &[u8],
    request: &str,
    limits: &[usize],
    send: impl AsyncFnOnce(Vec<u8>) -> Invoked,
) -> Result<Value, Unhandled> {
    let began = Instant::now();

    // An invocation above all limits is synchronous, so its sender learns of a failure, and repeats it.
    let max_bytes = limits.iter().copied().find(|&limit| payload.len() <= limit);
    let at_risk = max_bytes.and_then(|_| events_at_risk(payload, request));
    let Some((max_bytes, mut events)) = max_bytes.zip(at_risk) else {
        return intake.map_err(Unhandled::not_started)?.receive(payload, request).await;
    };

    let ignores_input = intake.is_ok_and(|intake| intake.workflow.parameters().names.is_empty());
    let mut again = None;
    if let [event] = &mut events[..]
        && needs_its_key(event, request, ignores_input)
    {
        again = with_key(event, max_bytes);
        // Without its key it must never start a run, because the next delivery could start a second one.
        event.flaw = again.is_none().then(|| NO_ROOM.to_owned());
    }

    let failure = match start(intake, events.clone()).await {
        Err(failure) if failure.cause == Cause::Surroundings => failure,
        settled => return settled,
    };

    sleep_until(began + PACE).await;
    // The keys that a workflow derives are only known at the start.
    let knows_keys = !intake.is_ok_and(|intake| intake.read_input.derives_keys());
    let keys = Vec::from_iter(events.iter().filter(|_| knows_keys).map(|event| &event.key));
    match send(again.unwrap_or_else(|| payload.to_vec())).await {
        // After an error the platform would repeat this invocation too, and each repetition would send another.
        Invoked::Accepted => {
            tracing::error!(why = failure.why, "{NO_RUN_STARTED} yet, and is sent again");
            Ok(json!({ "runs": keys, "postponed": true }))
        }
        refusal => {
            tracing::error!(why = failure.why, ?refusal, "{NO_RUN_STARTED}, and could not be sent again");
            if let Ok(intake) = intake {
                let reason = Reason { why: failure.why.clone(), details: None };
                let kept = join_all(events.iter().map(|event| intake.keep(event, &reason)));
                _ = timeout(IN_ALL.saturating_sub(began.elapsed()), kept).await;
            }
            Err(failure)
        }
    }
}

/// The events of an invocation that no queue may take. `None` for any other delivery.
fn events_at_risk(payload: &[u8], request: &str) -> Option<Vec<Event>> {
    if payload.len() <= FITS_INTO_QUEUE || request.is_empty() {
        return None;
    }

    match <[Message; 1]>::try_from(decode(payload, request)) {
        Ok([Message { origin: Origin::Invocation, events, .. }]) => Some(events),
        _ => None,
    }
}

async fn start(intake: Result<&Intake, &str>, events: Vec<Event>) -> Result<Value, Unhandled> {
    let intake = intake.map_err(Unhandled::not_started)?;

    // No platform says which delivery this is, and a crash in the last one would lose the event.
    let message = Message { origin: Origin::Invocation, has_failed: true, events };
    let outcomes = timeout(TO_SETTLE, intake.settle_all(vec![message])).await;

    response::to_invocation(outcomes.map_err(|_| Unhandled::not_started("its start has taken too long"))?)
}

/// The invocation that brings an event with its key, if there is one that the platform accepts.
fn with_key(event: &Event, max_bytes: usize) -> Option<Vec<u8>> {
    let fitting = |json: String| (json.len() <= max_bytes).then(|| json.into_bytes());
    fitting(event.kept("")).or_else(|| fitting(pack(event)))
}

/// Whether an event is named by this request, and so would get another key from the next. A bad event needs none, and could look like a
/// good one in that form.
fn needs_its_key(event: &Event, request: &str, ignores_input: bool) -> bool {
    let is_readable = ignores_input || serde_json::from_str::<IgnoredAny>(&event.input).is_ok();
    !event.is_key_chosen && event.key.ends_with(request) && event.flaw.is_none() && is_readable
}
