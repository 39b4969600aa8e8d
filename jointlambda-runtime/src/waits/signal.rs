//! Signals that arrive in another row than the gate: in the gate of a run that this one continues, or in the row of a
//! shared signal. `client/messaging/signal.rs` is the other side.
//!
//! Several waits in turn may look for a signal that an arm of a `select!` borrows. So each wait has its own gate, marks the
//! ticket's row as watched, and copies the signal from there. A client that finds the mark walks through the run to the open
//! wait.

use futures_util::future::BoxFuture;
use jointlambda_providers::bounds::SLOTS;
use serde::{Deserialize, Serialize};

use super::Gate;
use crate::{
    backend::Arrival,
    codec,
    definition::NodeIndex,
    error::{Fault, StoreError},
    id::{Incarnation, RowKey},
    store::payload::Values,
    time::Timestamp,
    wire::{
        envelope::{Ended, Ending, Frame, Value},
        wait::WaitFor,
    },
};

/// The slot of a ticket's row that says that waits watch it. It holds their [`Watchers`].
pub(crate) const WATCHED: u32 = 2 * SLOTS;

/// The branches that hold a watched answer, each with its fan-in and loop counters. No other branch of these fan-outs
/// can wait for the answer.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Watchers(Vec<(NodeIndex, Vec<u32>, u32)>);

impl Watchers {
    /// The innermost branch is the arm that borrows the answer.
    fn around(frames: &[Frame]) -> Self {
        let holding = &frames[..frames.len().saturating_sub(1)];
        Watchers(holding.iter().map(|frame| (frame.join, frame.turns.clone(), frame.index)).collect())
    }

    /// Whether a wait in these frames may be one of them.
    pub(crate) fn may_be_in(&self, frames: &[Frame]) -> bool {
        let mut both = self.0.iter().zip(frames);
        !both.any(|((join, turns, index), frame)| {
            (join, turns) == (&frame.join, &frame.turns) && *index != frame.index
        })
    }
}

impl<'r> Gate<'r> {
    /// Marks the row of a shared signal before that is read. A client that signals later then looks for this wait.
    pub(super) async fn watch(self) -> Result<(), Fault> {
        self.fill_watched(WATCHED, &Watchers::around(&self.waiting.frames)).await
    }

    /// Tells later clients that the last wait for a shared signal has timed out, unless the signal is there.
    pub(super) async fn stop_watching(self) -> Result<(), Fault> {
        match self.waiting.wait_for() {
            WaitFor::SharedSignal { is_last: true, .. } => self.fill_watched(0, &self.timed_out()?).await,
            _ => Ok(()),
        }
    }

    /// Copies the signals of the other rows into the gate.
    pub(super) fn bring_signals(self) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let mut chain = self.runtime.home_rows().lineage(self.actor).await?;
            chain.pop_if(|_| self.waiting.watched().is_none());
            // If two runs have different signals, the older one's came too late, and its client was told so.
            for (of, started_at) in chain.iter().rev() {
                self.bring_signals_of(of, *started_at).await?;
            }
            Ok(())
        })
    }

    async fn bring_signals_of(self, of: &Incarnation, started_at: Timestamp) -> Result<(), Fault> {
        let Some(ticket) = self.waiting.wait_for().ticket() else { return Ok(()) };
        let (home, _) = self.waiting.row(self.runtime.definition);
        let row = self.runtime.rows(home)?.get(&RowKey::ticket(of, ticket)).await?.unwrap_or_default();
        for (&slot, bytes) in row.slots.range(..self.waiting.frame.of) {
            // A timeout or the end of that run does not count here.
            let Ending { ended: Ended::Returned(signal), stamp, .. } = codec::unpack_row(bytes, "a slot")?
            else {
                continue;
            };
            // The client of a shared signal does not know the time of the wait.
            if self.waiting.watched().is_some() && self.is_late(started_at.saturating_add(stamp.at_ms)) {
                continue;
            }
            let signal = match Values::of(self.runtime).fetch(of, &signal).await {
                // The signal was stored for that run, and deleted with it. It has to be sent again.
                Err(Fault::Store(StoreError::Corrupt(_))) => continue,
                signal => Value::Inline(signal?),
            };
            self.fill(slot, &self.ending(Ended::Returned(signal))).await?;
        }
        Ok(())
    }

    async fn fill_watched(self, slot: u32, content: &impl Serialize) -> Result<(), Fault> {
        let Some(ticket) = self.waiting.watched() else { return Ok(()) };
        let (rows, value) = (self.runtime.home_rows(), codec::pack_row(content));
        let arrival = Arrival { value, ..rows.arrival(&self.waiting.term, slot, Arrival::NEVER_FULL) };
        rows.arrive(&ticket, &arrival).await.map(drop)
    }
}
