//! The dispatch of several events. A throttle slows it down, and does not make it send an accepted event again.
//!
//! If no cloud of a function has room, the sender does this:
//!
//! 1. It slows down, as `failover/pacing.rs` describes.
//! 2. When a third of its time is left, or 10 s if that is more, it hands the rest to the sweeper
//!    (`extensions/relay/hand_on.rs`).
//! 3. At the end of its time it gives up. If no event was accepted, its own event fails and is delivered again. Otherwise a sweep
//!    sends the rest.
//!
//! A sweep normally leaves a call with a long `timeout` to its platform first. So a sender that knows that no platform has the
//! call marks the run's timer with `note_unsent`, and the next sweep sends all open calls of the run.

use std::time::Duration;

use tokio::time::Instant;

use super::{Dispatcher, FaultAt};
use crate::{
    backoff::{self, Throttle},
    error::Fault,
    protocol::{
        extensions,
        failover::{Outgoing, Sender, pacing::Progress},
    },
};

/// A throttled sender keeps a third of its time for handing the rest on, and at least this much.
const TIME_TO_HAND_ON: Duration = Duration::from_secs(10);

impl Dispatcher<'_> {
    /// Sends every event, even if one of them fails, so that as little as possible waits for the next delivery.
    pub(super) async fn send_paced(self, events: Vec<Outgoing>) -> Result<(), FaultAt> {
        let sender = Sender::new(self.runtime);
        let until = backoff::throttled_until();
        let left = until.saturating_duration_since(Instant::now());

        let mut progress = Progress::new(events);
        let hand_on_at = until - (left / 3).max(TIME_TO_HAND_ON).min(left);
        progress.send(sender, Throttle::until(hand_on_at)).await;

        if !progress.rest.is_empty() {
            let accepted = progress.accepted;
            extensions::on_throttled(self, &mut progress, until).await;

            // The few events that were not handed on now compete with those that were.
            let throttle = if progress.accepted > accepted { Throttle::urgent } else { Throttle::until };
            progress.send(sender, throttle(until)).await;
        }

        if let Some((event, fault)) = progress.failed {
            return Err(FaultAt { fault, frames: event.envelope.frames });
        }
        let Some(first) = progress.rest.first() else { return Ok(()) };
        let fault =
            FaultAt { fault: sender.give_up_throttled(first).await, frames: first.envelope.frames.clone() };

        // The next delivery would send everything again. That is the quickest way if it repeats nothing.
        if progress.accepted == 0 {
            return Err(fault);
        }
        self.leave_to_sweep(&progress.rest).await.map_err(|_| fault)
    }

    /// Leaves events that could not be sent to a sweep, which sends only the calls that are still open.
    async fn leave_to_sweep(self, rest: &[Outgoing]) -> Result<(), Fault> {
        let Dispatcher { runtime, actor } = self;
        tracing::warn!(run = %actor.run, events = rest.len(), "throttled until the time was over: a sweep sends the rest");

        // A sweep leaves a long call to its platform first, which does not have this one.
        let is_long = |event: &Outgoing| runtime.repeats(event.function).first_ms > runtime.pause(0);
        if rest.iter().any(is_long) { runtime.home_rows().note_unsent(actor).await } else { Ok(()) }
    }
}
