//! The failed attempts of a call. One row counts those that `retry(…)` repeats, and another one has the faults that
//! ended a delivery. Their slots say what went wrong, for people who inspect the run.

use bytes::Bytes;
use jointlambda_providers::bounds::SLOTS;
use serde::{Deserialize, Serialize};

use super::{instance::Instance, rows::Rows};
use crate::{
    backend::Arrival,
    codec,
    error::{Fault, chain},
    id::Digest,
    random,
    time::Timestamp,
};

/// How many attempts keep their error, and how many bytes of it.
const MAX_KEPT: u32 = 32;
const MAX_BYTES: usize = 1024;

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

impl Rows<'_> {
    /// Counts a failed attempt. Returns how many there are in all deliveries.
    pub(crate) async fn count_attempt(self, call: &Instance, number: u32, why: Why) -> Result<u32, Fault> {
        let value =
            if number <= MAX_KEPT { codec::pack_row(&(self.now(), number, why)) } else { Bytes::new() };
        // A random slot: no other caller takes it, and a repeated request fills it only once.
        let arrival = self.arrival(&call.actor.term, random::rng().u32(SLOTS..), Arrival::NEVER_FULL);
        Ok(self.arrive(&call.row().attempts(), &Arrival { value, ..arrival }).await?.filled)
    }

    /// Records the fault of a delivery. Sweeps may repeat one for days, so equal faults share a few slots.
    pub(crate) async fn record_fault(self, call: &Instance, fault: &Fault) -> Result<(), Fault> {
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

    /// The failed attempts of a call with their times, in order. `None` where the error was not kept.
    pub(crate) async fn attempts(self, call: &Instance) -> Result<Vec<Option<(Timestamp, Why)>>, Fault> {
        let rows = self.get_many(&[call.row().attempts(), call.row().faults()]).await?;
        let slots = rows.into_iter().flatten().flat_map(|row| row.slots.into_values());
        let mut all: Vec<Option<(Timestamp, u32, Why)>> =
            slots.map(|slot| codec::unpack_row(&slot, "an attempt").ok()).collect();
        all.sort_by_key(|one| one.as_ref().map_or((Timestamp::MAX, 0), |(at, number, _)| (*at, *number)));
        Ok(all.into_iter().map(|one| one.map(|(at, _, why)| (at, why))).collect())
    }
}
