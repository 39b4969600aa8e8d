//! Several databases as one backend. The first byte of a run's id chooses the shard of its row and its events. The other
//! keys of a run begin with its incarnation, and its start time is chosen so that they fall on the same shard. So does the
//! id of the run that continues it after a move or a redrive.
//!
//! That choice is part of the stored format. The start time is found by going back one millisecond at a time. With N shards, the
//! recorded start is on average N² ms too early.

mod catalog;
mod limiter;

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::{Arc, LazyLock},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::{join_all, select_all, select_ok, try_join_all};

use super::{functions, objects, table};
use jointlambda_runtime::{
    backend::{
        Arrival, Arrived, Catalog, Created, Entries, Fence, Functions, IndexPart, Invocation, Invoked,
        Limiter, Look, Measured, MemoryBound, NewRow, Objects, Page, Row, Sent, Sql, StoreError,
        Subscription, Table, Timestamp, Unserved, Watched,
    },
    envelope::first_byte_of_run,
    id::{DeploymentId, Incarnation, ObjectKey, ObjectsOf, RowKey, RunId},
};

/// How far back a start time goes to keep the next run on the same shard. That is nearly always enough for 32 shards.
const EARLIEST_START_MS: u64 = 5_000;

/// A service of each shard.
pub(crate) struct Sharded<T> {
    all: Vec<T>,
    /// The shards whose run index and clock count, and which are warmed: all for a client, and one for workers. So a
    /// shard that is down does not stop the sweeps of the others.
    own: Range<usize>,
}

impl<T> Sharded<T> {
    pub(crate) fn new(count: usize, served: Option<usize>, service: impl Fn(usize) -> T) -> Arc<Self> {
        Arc::new(Sharded {
            all: (0..count).map(service).collect(),
            own: served.map_or(0..count, |at| at..at + 1),
        })
    }

    fn index_of(&self, key: &str) -> usize {
        let byte = key.get(..2).and_then(|digits| usize::from_str_radix(digits, 16).ok());
        // The row of a batch belongs to no run.
        byte.unwrap_or_else(|| key.bytes().map(usize::from).sum()) % self.all.len()
    }

    fn of(&self, key: &str) -> &T {
        &self.all[self.index_of(key)]
    }

    fn of_event(&self, envelope: &[u8]) -> &T {
        &self.all[usize::from(first_byte_of_run(envelope).unwrap_or(0)) % self.all.len()]
    }

    fn own(&self) -> impl Iterator<Item = &T> {
        self.all[self.own.clone()].iter()
    }
}

#[async_trait]
#[deny(clippy::missing_trait_methods)]
impl Table for Sharded<table::Table> {
    async fn create(&self, key: &RowKey, row: NewRow) -> Result<Created, StoreError> {
        self.of(key.as_str()).create(key, row).await
    }

    async fn create_and_invoke(
        &self,
        key: &RowKey,
        row: NewRow,
        with: &[Invocation],
    ) -> Result<(Created, Sent), StoreError> {
        self.of(key.as_str()).create_and_invoke(key, row, with).await
    }

    /// The user's transaction is on one database, and the run may belong to another.
    async fn create_in(
        &self,
        _: &dyn Sql,
        _: &RowKey,
        _: NewRow,
        _: &[Invocation],
    ) -> Result<Option<Bytes>, StoreError> {
        Err(StoreError::Denied(
            "a transaction needs its runs in one PostgreSQL database, without shards or a quorum: \
             use `start` instead of `start_in`, and idempotency keys instead of `transaction`; \
             in tests, mock the function that has `transaction`"
                .to_owned(),
        ))
    }

    async fn commit_in(
        &self,
        transaction: &dyn Sql,
        key: &RowKey,
        row: NewRow,
        _: &Fence,
    ) -> Result<Option<Created>, StoreError> {
        self.create_in(transaction, key, row, &[]).await.map(|_| None)
    }

    fn invokes(&self) -> bool {
        true
    }

    async fn get(&self, key: &RowKey) -> Result<Option<Row>, StoreError> {
        self.of(key.as_str()).get(key).await
    }

    async fn get_many(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        // Each shard combines concurrent reads.
        try_join_all(keys.iter().map(|key| self.get(key))).await
    }

    async fn arrive(&self, key: &RowKey, arrival: Arrival) -> Result<Arrived, StoreError> {
        self.of(key.as_str()).arrive(key, arrival).await
    }

    async fn due(&self, part: IndexPart, now: Timestamp, limit: usize) -> Result<Vec<RowKey>, StoreError> {
        let mut due = try_join_all(self.own().map(|one| one.due_at(part, now, limit))).await?.concat();
        due.sort();
        Ok(due.into_iter().take(limit).map(|(_, key)| key).collect())
    }

    async fn entries(&self, part: IndexPart, from: Timestamp, about: usize) -> Result<Entries, StoreError> {
        Ok(Entries::merged(try_join_all(self.own().map(|one| one.entries(part, from, about))).await?))
    }

    fn has_costly_scans(&self) -> bool {
        false
    }

    async fn deployments(&self) -> Result<Vec<DeploymentId>, StoreError> {
        let all = try_join_all(self.own().map(Table::deployments)).await?;
        Ok(BTreeSet::from_iter(all.concat()).into_iter().collect())
    }

    async fn has_workers(&self, deployment: DeploymentId) -> Result<Option<bool>, StoreError> {
        // Workers report to all shards, so any of them knows.
        Ok(select_ok(self.own().map(|one| one.has_workers(deployment))).await?.0)
    }

    async fn unserved(&self) -> Result<Option<Unserved>, StoreError> {
        let mut all = Unserved::new();
        for (id, at) in try_join_all(self.own().map(Table::unserved)).await?.into_iter().flatten().flatten() {
            all.entry(id).and_modify(|first| *first = at.min(*first)).or_insert(at);
        }
        Ok(Some(all))
    }

    fn catalog(&self) -> Option<&dyn Catalog> {
        Some(self)
    }

    fn limiter(&self) -> Option<&dyn Limiter> {
        Some(self)
    }

    async fn warnings(&self) -> Vec<(String, String)> {
        let each = (1..).zip(join_all(self.all.iter().map(Table::warnings)).await);
        each.flat_map(|(shard, all)| {
            all.into_iter().map(move |(fact, remedy)| (format!("shard {shard}: {fact}"), remedy))
        })
        .collect()
    }

    async fn postpone(&self, key: &RowKey, look: Look) -> Result<(), StoreError> {
        self.of(key.as_str()).postpone(key, look).await
    }

    async fn runs(&self, after: Option<&RowKey>, limit: usize) -> Result<Page, StoreError> {
        let pages = try_join_all(self.all.iter().map(|one| one.runs(after, limit))).await?;
        let mut keys: Vec<_> = pages.iter().flat_map(|page| page.keys.iter().cloned()).collect();
        keys.sort();
        // The page ends where it is full, or where that of a shard does.
        let full = keys.get(limit.saturating_sub(1)).filter(|_| keys.len() > limit).cloned();
        let next = pages.into_iter().filter_map(|page| page.next).chain(full).min();
        keys.retain(|key| next.as_ref().is_none_or(|next| key <= next));
        Ok(Page { keys, next })
    }

    async fn extend(&self, prefixes: &[String], until: Timestamp) -> Result<(), StoreError> {
        for prefix in prefixes {
            self.of(prefix).extend(std::slice::from_ref(prefix), until).await?;
        }
        Ok(())
    }

    async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<(), StoreError> {
        // The contract allows any start time, so these may be two shards.
        self.of(&Incarnation::of(run, inc).to_string()).purge(run, inc).await?;
        self.of(&run.to_string()).purge(run, inc).await
    }

    fn scans_to_purge(&self) -> bool {
        false
    }

    async fn purge_rows(&self, run: &RunId, inc: Timestamp, _: &[RowKey]) -> Result<(), StoreError> {
        self.purge(run, inc).await
    }

    async fn find_rows(&self, prefixes: &[String]) -> Result<Vec<Vec<RowKey>>, StoreError> {
        Ok(vec![Vec::new(); prefixes.len()])
    }

    async fn changed(&self, key: &RowKey, waited: Duration) {
        self.of(key.as_str()).changed(key, waited).await;
    }

    async fn watch(&self, key: &RowKey, watched: Watched, waited: Duration) {
        self.of(key.as_str()).watch(key, watched, waited).await;
    }

    async fn may_have_ended(&self, key: &RowKey, waited: Duration) {
        self.of(key.as_str()).may_have_ended(key, waited).await;
    }

    fn subscribe(&self, key: &RowKey) -> Option<Subscription> {
        self.of(key.as_str()).subscribe(key)
    }

    fn shard_of(&self, key: &RowKey) -> Option<usize> {
        Some(self.index_of(key.as_str()))
    }

    fn start_time(&self, run: &RunId) -> Timestamp {
        let (shard, now) = (self.index_of(&run.to_string()), self.now());
        let has_rows_here =
            |at: &Timestamp| usize::from(Incarnation::of(run, *at).bytes()[0]) % self.all.len() == shard;
        let stays_here =
            |at: &Timestamp| self.index_of(&Incarnation::of(run, *at).redriven().to_string()) == shard;
        // On average this goes back by the square of the number of shards, in milliseconds.
        let near = (now.saturating_sub(EARLIEST_START_MS)..=now).rev().filter(has_rows_here).find(stays_here);
        near.or_else(|| (0..=now).rfind(has_rows_here)).unwrap_or(now)
    }

    async fn hides_old_keys(&self) -> Result<bool, StoreError> {
        // Any shard can answer.
        Ok(select_ok(self.all.iter().map(Table::hides_old_keys)).await?.0)
    }

    async fn fence_key(&self, run: &RunId, started_at: Timestamp) -> Result<bool, StoreError> {
        self.of(RowKey::run(run).as_str()).fence_key(run, started_at).await
    }

    fn has_cheap_purge(&self) -> bool {
        true
    }

    fn restarts(&self) -> u64 {
        self.all.iter().map(Table::restarts).sum()
    }

    fn now(&self) -> Timestamp {
        self.known_time().unwrap_or_else(|| self.all[self.own.start].now())
    }

    fn known_time(&self) -> Option<Timestamp> {
        self.own().filter_map(Table::known_time).min()
    }

    fn ahead_ms(&self) -> i64 {
        self.own().map(Table::ahead_ms).max_by_key(|ms| ms.unsigned_abs()).unwrap_or(0)
    }

    async fn ask_time(&self) -> Result<(), StoreError> {
        select_ok(self.own().map(Table::ask_time)).await.map(drop)
    }

    async fn warm(&self) {
        // Connections open in the background, so a silent shard delays nobody.
        _ = select_all(self.own().map(Table::warm)).await;
    }
}

#[async_trait]
#[deny(clippy::missing_trait_methods)]
impl Functions for Sharded<functions::Functions> {
    async fn invoke(&self, function: &str, envelope: Bytes) -> Invoked {
        self.of_event(&envelope).invoke(function, envelope).await
    }

    async fn invoke_behind(&self, function: &str, envelope: Bytes, rank: u64) -> Invoked {
        self.of_event(&envelope).invoke_behind(function, envelope, rank).await
    }

    async fn wake_after(&self, envelope: Bytes, delay: Duration) -> Invoked {
        self.of_event(&envelope).wake_after(envelope, delay).await
    }

    async fn wake_other(&self, workflow: &str, deployment: DeploymentId, envelope: Bytes) -> Invoked {
        self.of_event(&envelope).wake_other(workflow, deployment, envelope).await
    }

    fn wakes_waits_within(&self) -> Option<Duration> {
        self.all[0].wakes_waits_within()
    }

    fn memory(&self) -> MemoryBound {
        static MEMORY_MB: LazyLock<Option<u64>> = LazyLock::new(crate::process::capacity::memory_mb);
        MEMORY_MB.map_or(MemoryBound::Unknown, |memory_mb| MemoryBound::Process { bytes: memory_mb << 20 })
    }

    fn has_backlog(&self) -> bool {
        true
    }

    async fn is_queued(&self, function: &str, run: &RunId) -> Result<bool, StoreError> {
        self.of(&run.to_string()).is_queued(function, run).await
    }

    async fn is_served(&self, deployment: DeploymentId) -> Result<bool, StoreError> {
        Ok(select_ok(self.own().map(|one| one.is_served(deployment))).await?.0)
    }

    async fn discard(&self, deployment: DeploymentId, run: &RunId) -> Result<bool, StoreError> {
        self.of(&run.to_string()).discard(deployment, run).await
    }

    fn record(&self, workflow: &'static str, measured: Measured) {
        self.all[0].record(workflow, measured);
    }

    async fn warm(&self) {
        _ = select_all(self.own().map(Functions::warm)).await;
    }
}

#[async_trait]
#[deny(clippy::missing_trait_methods)]
impl Objects for Sharded<objects::Objects> {
    async fn put(&self, key: &ObjectKey, bytes: Bytes) -> Result<(), StoreError> {
        self.of(key.as_str()).put(key, bytes).await
    }

    async fn put_until(
        &self,
        key: &ObjectKey,
        bytes: Bytes,
        expires_at: Timestamp,
    ) -> Result<(), StoreError> {
        self.of(key.as_str()).put_until(key, bytes, expires_at).await
    }

    async fn lifetime(&self) -> Result<Option<Duration>, StoreError> {
        // Each object has an expiry of its own.
        Ok(None)
    }

    async fn get(&self, key: &ObjectKey, length: usize) -> Result<Option<Bytes>, StoreError> {
        self.of(key.as_str()).get(key, length).await
    }

    async fn list(&self, _: &str, _: usize) -> Result<Vec<String>, StoreError> {
        // A database is no bucket.
        Ok(Vec::new())
    }

    async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<(), StoreError> {
        self.of(&of.to_string()).delete_run(of, which).await
    }
}
