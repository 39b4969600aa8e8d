//! Waits that end within about a second of their time. The platform of the home cloud delivers an event to
//! its sweeper at that time. The workflow's functions are not used for this, because they may need much
//! memory or a GPU.
//!
//! The event may be refused, be lost, or come twice. Nothing depends on it: a sweep also continues from the
//! wait, up to a minute later.
//!
//! The execution that creates the gate sends the event. If the wait is longer than the cloud can delay an event, a sweep sends it
//! that much before the end. An event that comes up to 10 s early waits in place.
//!
//! | Cloud | How it delays an event | At most |
//! |---|---|---|
//! | AWS | `DelaySeconds` of an SQS queue, which feeds the sweeper | 15 minutes |
//! | Alibaba Cloud | the header `x-fc-async-delay` of the invocation | 1 hour |
//! | PostgreSQL | an event that is hidden until then | 7 days |
//! | embedded | a timer of the process | as on the cloud that is embedded |
//!
//! On PostgreSQL every wait gets such an event in its last 3 minutes, whether it is precise or not.
//!
//! No emulator shows how exactly SQS and Function Compute keep the time. The documentation of Function Compute 3.0 has the
//! header. If the service ignores it, the event comes at once and changes nothing, and precise waits end with the next sweep.

use std::time::Duration;

use futures_util::future::BoxFuture;

use super::sweepers::unless_throttled;
use crate::{
    backend::{Invoked, SWEEPER},
    backoff,
    error::Fault,
    id::RowKey,
    protocol::failover::Sender,
    runtime::{Runtime, actor::Actor},
    time::Timestamp,
    wire::envelope::{CloudSet, Task, Wait, Wake},
};

/// The longest time by which an event may come too early for its function to wait. Platforms count delays in
/// whole seconds, and the clocks of tables differ.
const EARLY: Duration = Duration::from_secs(10);

/// How often an event checks whether its wait is over. Each answer of a table may give a more exact time, and
/// show that the event is a moment too early.
pub(crate) const LOOKS: u32 = 3;

/// Returns the time at which a sweep first looks at a wait that ends at `ends_at`. Platforms delay events by an hour at
/// most, so for a longer precise wait a sweep looks that much earlier, and sends the event.
pub(crate) fn first_look(runtime: &Runtime, wait: &Wait, ends_at: Timestamp) -> Timestamp {
    let far = horizon(runtime, wait).filter(|&horizon| delay(runtime, ends_at, horizon).is_none());
    ends_at.saturating_sub(far.unwrap_or_default().as_millis() as u64)
}

/// Asks the platform for an event at the end of a wait, if the wait gets one and ends soon enough.
pub(crate) fn send<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    gate: &'a RowKey,
    wait: &'a Wait,
) -> BoxFuture<'a, ()> {
    Box::pin(async move {
        let Some((until, horizon)) = wait.until.zip(horizon(runtime, wait)) else { return };
        if let Some(delay) = delay(runtime, until, horizon) {
            send_after(runtime, actor, Task::Wake(Wake { gate: gate.clone(), until }), delay).await;
        }
    })
}

/// The same for the pause before a retry, on a platform where every wait gets an event.
pub(crate) async fn send_for_retry(runtime: &Runtime, actor: &Actor, row: &RowKey, until: Timestamp) {
    let home = &runtime.clouds[usize::from(runtime.definition.home)];
    if home.functions.wakes_waits_within().is_some()
        && let Some(delay) = delay(runtime, until, longest(runtime))
    {
        send_after(runtime, actor, Task::Wake(Wake { gate: row.clone(), until }), delay).await;
    }
}

/// Asks the platform for an event of the sweeper at a time within the next minutes.
pub(crate) async fn send_at(runtime: &Runtime, actor: &Actor, task: Task, at: Timestamp) {
    send_after(runtime, actor, task, left(runtime, at).min(longest(runtime))).await;
}

async fn send_after(runtime: &Runtime, actor: &Actor, task: Task, delay: Duration) {
    let envelope = Sender::new(runtime).envelope(actor, Vec::new(), CloudSet::NONE, task);
    let wire = runtime.options.keys.seal(SWEEPER, envelope.encode());
    let home = &runtime.clouds[usize::from(runtime.definition.home)];
    let why = match unless_throttled(|| home.functions.wake_after(wire.clone(), delay)).await {
        Invoked::Accepted => return,
        Invoked::Throttled => "it throttles".to_owned(),
        Invoked::Unavailable(why) | Invoked::Rejected(why) | Invoked::Denied(why) | Invoked::Unknown(why) => {
            why
        }
    };
    tracing::warn!(run = %actor.run, cloud = %home.name, why, "a wait may end up to a minute late: its event was not accepted");
}

/// Waits until a time has come according to all reachable tables, if that is soon. Returns whether it has
/// come. `key` is the row of the wait, if the wait belongs to one run: it begins with the run's id, for the log.
pub(crate) async fn wait_until(
    runtime: &Runtime,
    until: Timestamp,
    key: Option<&RowKey>,
) -> Result<bool, Fault> {
    runtime.home_rows().learn_time().await?;
    runtime.ask_all_times().await;
    let left = left(runtime, until);
    if left > EARLY {
        // Another event would not help: it would also come at once.
        let early_s = left.as_secs();
        let key = key.map(RowKey::as_str);
        tracing::warn!(
            key,
            early_s,
            "the platform did not delay an event: a wait may end up to a minute late"
        );
        return Ok(false);
    }
    backoff::pause(left).await;
    Ok(true)
}

/// How long before its end a wait gets its event. `None` if it is left to sweeps.
fn horizon(runtime: &Runtime, wait: &Wait) -> Option<Duration> {
    if wait.precise {
        return Some(longest(runtime));
    }
    wait.until.and(runtime.clouds[usize::from(runtime.definition.home)].functions.wakes_waits_within())
}

/// Returns the delay of an event that must come at `until`, or `None` if that is beyond the horizon.
fn delay(runtime: &Runtime, until: Timestamp, horizon: Duration) -> Option<Duration> {
    let left = left(runtime, until);
    (left <= horizon + EARLY).then(|| left.min(longest(runtime)))
}

/// Returns the time left until `until`, by the table clock that is most behind.
fn left(runtime: &Runtime, until: Timestamp) -> Duration {
    let now = runtime.earliest().unwrap_or_else(|| runtime.now());
    Duration::from_millis(until.saturating_sub(now))
}

/// The longest time by which the home cloud delays events.
fn longest(runtime: &Runtime) -> Duration {
    let home = &runtime.clouds[usize::from(runtime.definition.home)];
    Duration::from_secs(u64::from(home.provider.limits().longest_delay_s))
}
