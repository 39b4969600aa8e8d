//! A cloud's rows and objects, in memory or on disk.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;

use super::{
    disk::Disk,
    layout,
    objects::{Expiry, MemoryObjects},
    table::{MemoryTable, Outcome},
};
use jointlambda_providers::Provider;
use jointlambda_runtime::{
    backend::{Arrival, Arrived, Created, IndexPart, Look, NewRow, Page, Row, StoreError, Timestamp},
    id::{DeploymentId, Incarnation, ObjectKey, ObjectsOf, RowKey, RunId},
};

/// Memory, or one cloud's part of a disk. Both behave the same: `row.rs` decides what happens to a row.
pub(super) enum Store {
    Memory { table: MemoryTable, objects: MemoryObjects },
    Disk { disk: Arc<Disk>, cloud: usize },
}

impl Store {
    pub(super) fn in_memory(provider: Provider) -> Self {
        Store::Memory { table: MemoryTable::new(provider), objects: MemoryObjects::default() }
    }

    pub(super) async fn create(
        &self,
        key: &RowKey,
        row: NewRow,
        now: Timestamp,
    ) -> Result<Outcome<Created>, StoreError> {
        match self {
            Store::Memory { table, .. } => table.create(key, row, now),
            Store::Disk { disk, cloud } => {
                let key = key.clone();
                disk.write(*cloud, move |tables| tables.create(&key, &row, now)).await
            }
        }
    }

    pub(super) fn get(&self, key: &RowKey, now: Timestamp) -> Result<Outcome<Option<Row>>, StoreError> {
        match self {
            Store::Memory { table, .. } => Ok(table.get(key, now)),
            Store::Disk { disk, cloud } => {
                disk.read(*cloud, |state, names| layout::get(state, names, key, now))
            }
        }
    }

    pub(super) async fn arrive(
        &self,
        key: &RowKey,
        arrival: Arrival,
        now: Timestamp,
    ) -> Result<Outcome<Arrived>, StoreError> {
        match self {
            Store::Memory { table, .. } => table.arrive(key, arrival, now),
            Store::Disk { disk, cloud } => {
                let key = key.clone();
                disk.write(*cloud, move |tables| tables.arrive(&key, &arrival, now)).await
            }
        }
    }

    pub(super) async fn postpone(
        &self,
        key: &RowKey,
        look: Look,
        now: Timestamp,
    ) -> Result<Outcome<()>, StoreError> {
        match self {
            Store::Memory { table, .. } => Ok(table.postpone(key, look, now)),
            Store::Disk { disk, cloud } => {
                let key = key.clone();
                disk.write(*cloud, move |tables| tables.postpone(&key, look, now)).await
            }
        }
    }

    pub(super) fn due(
        &self,
        part: IndexPart,
        until: Timestamp,
        limit: usize,
        now: Timestamp,
    ) -> Result<Vec<RowKey>, StoreError> {
        match self {
            Store::Memory { table, .. } => Ok(table.due(part, until, limit, now)),
            Store::Disk { disk, cloud } => {
                disk.read(*cloud, |state, names| layout::due(state, names, part, until, limit, now))
            }
        }
    }

    pub(super) fn deployments(&self) -> Result<Vec<DeploymentId>, StoreError> {
        match self {
            Store::Memory { table, .. } => Ok(table.deployments()),
            Store::Disk { disk, cloud } => disk.read(*cloud, layout::deployments),
        }
    }

    /// When the next wait or run in memory is due.
    pub(super) fn next_look(&self) -> Option<Timestamp> {
        match self {
            Store::Memory { table, .. } => table.next_look(),
            Store::Disk { .. } => None,
        }
    }

    pub(super) fn runs(
        &self,
        after: Option<&RowKey>,
        limit: usize,
        now: Timestamp,
    ) -> Result<Page, StoreError> {
        match self {
            Store::Memory { table, .. } => Ok(table.runs(after, limit, now)),
            Store::Disk { disk, cloud } => {
                disk.read(*cloud, |state, names| layout::runs(state, names, after, limit, now))
            }
        }
    }

    /// The incarnations of the runs that started before a time.
    pub(super) fn runs_before(&self, time: Timestamp, now: Timestamp) -> Result<Vec<String>, StoreError> {
        let mut old = Vec::new();
        for key in self.runs(None, usize::MAX, now)?.keys {
            let started_at = self.get(&key, now)?.answer.and_then(|row| row.inc).filter(|at| *at < time);
            old.extend(key.as_run().zip(started_at).map(|(run, at)| Incarnation::of(&run, at).to_string()));
        }
        Ok(old)
    }

    /// Removes expired rows, and objects. Returns how many there were.
    pub(super) async fn sweep_expired(&self, now: Timestamp, expiry: Expiry) -> Result<usize, StoreError> {
        match self {
            Store::Memory { table, objects } => Ok(table.sweep_expired(now) + objects.sweep_expired(&expiry)),
            Store::Disk { disk, cloud } => {
                let swept = disk.write(*cloud, move |tables| tables.sweep_expired(now, &expiry)).await?;
                Ok(swept.answer)
            }
        }
    }

    pub(super) async fn put_object(
        &self,
        key: &ObjectKey,
        bytes: Bytes,
        now: Timestamp,
    ) -> Result<(), StoreError> {
        match self {
            Store::Memory { objects, .. } => objects.put(key, bytes, now),
            Store::Disk { disk, cloud } => {
                let key = key.clone();
                disk.write(*cloud, move |tables| tables.put(&key, &bytes, now)).await?;
            }
        }
        Ok(())
    }

    pub(super) fn get_object(&self, key: &ObjectKey) -> Result<Option<Bytes>, StoreError> {
        match self {
            Store::Memory { objects, .. } => Ok(objects.get(key)),
            Store::Disk { disk, cloud } => {
                disk.read(*cloud, |state, names| layout::object(state, names, key))
            }
        }
    }

    pub(super) async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<(), StoreError> {
        match self {
            Store::Memory { objects, .. } => objects.delete_run(of, which),
            Store::Disk { disk, cloud } => {
                let of = *of;
                disk.write(*cloud, move |tables| tables.delete_run(&of, which)).await?;
            }
        }
        Ok(())
    }

    /// Makes the rows that would expire within a period last to its end.
    pub(super) async fn extend(&self, prefix: &str, period: Range<Timestamp>) -> Result<(), StoreError> {
        match self {
            Store::Memory { table, .. } => table.extend(prefix, &period),
            Store::Disk { disk, cloud } => {
                let prefix = prefix.to_owned();
                disk.write(*cloud, move |tables| tables.extend(&prefix, &period)).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<(), StoreError> {
        match self {
            Store::Memory { table, .. } => table.purge(run, inc),
            Store::Disk { disk, cloud } => {
                let run = run.clone();
                disk.note_purge()?;
                disk.write(*cloud, move |tables| tables.purge(&run, inc)).await?;
            }
        }
        Ok(())
    }

    /// How many rows and objects there are, expired ones included.
    pub(super) fn count(&self) -> Result<(u64, u64), StoreError> {
        match self {
            Store::Memory { table, objects } => Ok((table.count(), objects.count())),
            Store::Disk { disk, cloud } => disk.read(*cloud, layout::count),
        }
    }

    /// Closes the file, if there is one.
    pub(super) fn close(&self) {
        if let Store::Disk { disk, .. } = self {
            disk.close();
        }
    }
}
