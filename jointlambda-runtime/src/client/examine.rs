//! What a client can find out about a deployment without changing it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Client, RunError};
use crate::{
    backend::Band,
    error::StoreError,
    id::{Digest, Incarnation, ObjectKey, RowKey, RunId},
    lang::machine::Workflow,
    store::{payload::Values, rows::Rows, timers::Timers},
};

/// Whether a cloud's stores answer a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Answers {
    /// The cloud's name in the workflow.
    pub cloud: &'static str,
    /// Whether the client can read the table.
    pub table: Result<(), StoreError>,
    /// Whether the client can read the object store.
    pub objects: Result<(), StoreError>,
    /// How many milliseconds the clock of the table is ahead of this machine's.
    pub ahead_ms: i64,
}

impl<W: Workflow> Client<W> {
    /// Checks the stores of each cloud by reading a row and an object that do not exist.
    pub async fn answers(&self) -> Vec<Answers> {
        let nothing = Incarnation::of(&RunId::derive("", "nothing"), 0);
        let row = RowKey::from_stored(RowKey::prefix(&nothing) + "0");
        let object = ObjectKey::new(&nothing, &Digest::of(&[]));
        let mut all = Vec::new();
        for (index, (def, cloud)) in
            self.runtime.definition.clouds.iter().zip(&*self.runtime.clouds).enumerate()
        {
            let rows = Rows::of(&self.runtime, &*cloud.table);
            let table = rows.probe(&row).await;
            let objects = Values::of(&self.runtime).probe(index.into(), &object).await;
            all.push(Answers { cloud: def.name, table, objects, ahead_ms: rows.ahead_ms() });
        }
        all
    }

    /// How many secrets of the workflow this client has.
    pub fn secrets(&self) -> usize {
        self.runtime.options.keys.len()
    }

    /// How long the most overdue entry of the run index has waited for a sweep. Sweeps run every minute.
    /// `None` if nothing is due.
    ///
    /// # Errors
    /// [`RunError::Fault`] if the stores failed.
    pub async fn unswept_for(&self) -> Result<Option<Duration>, RunError> {
        let now = self.rows().now();
        let mut longest = None;
        for band in [Band::Waits, Band::Young, Band::Old] {
            for key in Timers::of(&self.runtime).due(band, now, 1).await? {
                let row = self.rows().get(&key).await?;
                let due = row.and_then(|row| row.check_at).map(|due| now.saturating_sub(due));
                longest = longest.max(due);
            }
        }
        Ok(longest.map(Duration::from_millis))
    }
}
