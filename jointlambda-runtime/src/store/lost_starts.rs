//! The starts of a key that have found its run already there.
//!
//! A start stores tags, messages and values before the run row, under its own start time. So a start that loses records that time
//! with the run, and a purge of the run finds those rows too.

use futures_util::future::BoxFuture;

use super::{rows::Rows, runs::Run};
use crate::{
    backend::Arrival,
    codec,
    error::{Fault, StoreError},
    id::{Digest, RowKey},
    runtime::actor::Actor,
    wire::envelope::Term,
};

impl<'r> Rows<'r> {
    /// Records that a start has lost against a run, if the start has left rows.
    pub(crate) fn note_lost_start(
        self,
        lost: &'r Actor,
        winner: &'r Run,
    ) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            if !lost.has_rows() || lost.of == winner.actor.of {
                return Ok(());
            }

            let value = codec::pack_row(&lost.term.started_at);
            let slot = Digest::of(&value).short();
            let arrival = Arrival { value, ..self.arrival(&winner.actor.term, slot, Arrival::NEVER_FULL) };

            match self.arrive(&RowKey::lost_starts(&winner.actor.of), &arrival).await {
                // A start may be repeated any number of times.
                Err(Fault::Store(StoreError::TooLarge { .. })) => Ok(()),
                arrived => arrived.map(drop),
            }
        })
    }

    /// The starts that have lost against a run. A damaged row must not keep the run from its purge.
    pub(crate) async fn lost_starts(self, winner: &Actor) -> Result<Vec<Actor>, Fault> {
        let row = self.get_each(&[RowKey::lost_starts(&winner.of)]).await?.remove(0);
        let slots = row.ok().flatten().unwrap_or_default().slots;

        let times = slots.values().filter_map(|slot| codec::unpack_row(slot, "a start time").ok());
        Ok(times.map(|time| Actor::client_or_sweep(winner.run.clone(), Term::new(time, time))).collect())
    }
}
