//! The failed attempts of a call. One row counts those that `retry(…)` repeats, and another one has the faults that
//! ended a delivery. Their slots say what went wrong, for people who inspect the run.
//!
//! After a failed attempt, the execution waits a second for the count, and then continues. Before it leaves the next attempt to
//! another event, it repeats an unconfirmed count for up to 30 s.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use jointlambda_providers::bounds::SLOTS;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};

use super::rows::Rows;
use crate::{
    backend::Arrival,
    backoff, codec,
    error::{Fault, chain},
    id::Digest,
    random,
    store::step::Step,
    time::Timestamp,
    wire::note::Note,
};

/// How many attempts keep their error, and how many bytes of it.
const MAX_KEPT: u32 = 32;
const MAX_BYTES: usize = 1024;
/// How long an execution stays for a table that has not confirmed an attempt. After that the attempt may not count.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(30);

/// Nobody asks for the end of a shorter pause.
const SHOWN_PAUSE: Duration = Duration::from_secs(1);

/// Why an attempt failed.
#[derive(Serialize, Deserialize)]
pub(crate) enum Why {
    /// The beginning of the encoded `Err`.
    #[serde(rename = "e")]
    Err(Bytes),
    #[serde(rename = "f")]
    Fault(String),
}

impl Why {
    pub(crate) fn err(mut encoded: Bytes) -> Self {
        encoded.truncate(MAX_BYTES);
        Why::Err(encoded)
    }

    pub(crate) fn fault(fault: &Fault) -> Self {
        let mut text = chain(fault);
        text.truncate(text.floor_char_boundary(MAX_BYTES));
        Why::Fault(text)
    }
}

/// Counts the failed attempts of a call. One that the table has not confirmed is sent again with the next request.
pub(crate) struct AttemptCounter<'r> {
    rows: Rows<'r>,
    call: &'r Step,
    unconfirmed: Vec<Arrival>,
}

impl<'r> AttemptCounter<'r> {
    pub(crate) fn of(rows: Rows<'r>, call: &'r Step) -> Self {
        AttemptCounter { rows, call, unconfirmed: Vec::new() }
    }

    /// Adds the attempt with this number, after which the call pauses. Only [`store`](Self::store) tells the table.
    pub(crate) fn add(&mut self, number: u32, why: Why, pause: Duration) {
        let AttemptCounter { rows, call, .. } = *self;
        let retry_at = (pause >= SHOWN_PAUSE).then(|| rows.now().saturating_add(pause.as_millis() as u64));
        let value = match number {
            ..=MAX_KEPT => {
                Note { retry_at, ..Note::default() }.after(codec::pack_row(&(rows.now(), number, why)))
            }
            _ => Bytes::new(),
        };

        // A random slot: no other caller takes it, and a repeated request fills it only once.
        let arrival = rows.arrival(&call.actor.term, random::rng().u32(SLOTS..), Arrival::NEVER_FULL);
        self.unconfirmed.push(Arrival { value, ..arrival });
    }

    /// Stores the unconfirmed attempts. Returns how many there are in all deliveries, or 0 if the table has not said so in time.
    pub(crate) fn store(&mut self, by: Instant) -> BoxFuture<'_, u32> {
        Box::pin(async move {
            let mut in_all = 0;
            while let Some(arrival) = self.unconfirmed.last() {
                let key = self.call.row().attempts();
                let Ok(Ok(arrived)) = timeout_at(by, self.rows.arrive(&key, arrival)).await else { break };
                in_all = arrived.filled;
                self.unconfirmed.pop();
            }
            in_all
        })
    }

    /// Tries again before another event may make the next attempt, since that event knows only the stored count. This leaves
    /// at least half of the time until `end` for what follows.
    pub(crate) async fn confirm(&mut self, end: Instant) {
        let now = Instant::now();
        let by = now + (end.saturating_duration_since(now) / 2).min(CONFIRMED_WITHIN);
        backoff::retry_until(Some(by), self.store(by)).await;
    }
}

impl Rows<'_> {
    /// Records the fault of a delivery. Sweeps may repeat one for days, so equal faults share a few slots.
    pub(crate) async fn record_fault(self, call: &Step, fault: &Fault) -> Result<(), Fault> {
        let why = Why::fault(fault);
        let slot = SLOTS + Digest::of(&codec::pack(&why)).short() % 8 * 4 + call.actor.attempt % 4;
        let arrival = self.arrival(&call.actor.term, slot, Arrival::NEVER_FULL);
        self.arrive(
            &call.row().faults(),
            &Arrival { value: codec::pack_row(&(self.now(), u32::MAX, why)), ..arrival },
        )
        .await
        .map(drop)
    }

    /// Copies the counted attempts of a call to one in another run, whose rows are in `to`. Returns how many there are.
    pub(crate) async fn copy_attempts(self, old: &Step, to: Rows<'_>, new: &Step) -> Result<u32, Fault> {
        let slots = self.get(&old.row().attempts()).await?.unwrap_or_default().slots;
        let key = new.row().attempts();
        for (&slot, value) in &slots {
            let arrival =
                Arrival { value: value.clone(), ..to.arrival(&new.actor.term, slot, Arrival::NEVER_FULL) };
            to.arrive(&key, &arrival).await?;
        }
        Ok(slots.len() as u32)
    }

    /// When the pause after the last failed attempt of a call ends, if it has not yet.
    pub(crate) async fn pause_until(self, call: &Step) -> Result<Option<Timestamp>, Fault> {
        let slots = self.get(&call.row().attempts()).await?.unwrap_or_default().slots;
        let ends = slots
            .values()
            .filter_map(|slot| Note::unpack::<(Timestamp, u32, Why)>(slot, "an attempt").ok()?.1.retry_at);
        Ok(ends.max().filter(|at| *at > self.now()))
    }

    /// The failed attempts of a call with their times, in order. `None` where the error was not kept.
    pub(crate) async fn attempts(self, call: &Step) -> Result<Vec<Option<(Timestamp, Why)>>, Fault> {
        let rows = self.get_many(&[call.row().attempts(), call.row().faults()]).await?;
        let slots = rows.into_iter().flatten().flat_map(|row| row.slots.into_values());
        let mut all: Vec<Option<(Timestamp, u32, Why)>> =
            slots.map(|slot| codec::unpack_row(&slot, "an attempt").ok()).collect();
        all.sort_by_key(|one| one.as_ref().map_or((Timestamp::MAX, 0), |(at, number, _)| (*at, *number)));
        Ok(all.into_iter().map(|one| one.map(|(at, _, why)| (at, why))).collect())
    }
}
