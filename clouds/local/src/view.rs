//! One caller's view of a cloud's services: adds latency and metering to the queue and the store.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::try_join_all;

use super::{
    cloud::{Clouds, LocalCloud},
    database::{Database, WAKES_WITHIN},
    memory::{self, in_store, uncharged},
    meter::count,
    queue::{self, Lane},
    watch,
};
use jointlambda_providers::Storage;
use jointlambda_runtime::{
    backend::{
        Arrival, Arrived, Band, Created, Functions, IndexPart, Invocation, Invoked, Look, MemoryBound,
        NewRow, Objects, Page, Row, SWEEPER, Sent, StoreError, Table, Timestamp, Unserved,
    },
    backoff::{LONGEST_POLL, poll_pause},
    id::{DeploymentId, Incarnation, ObjectKey, ObjectsOf, RowKey, RunId},
};

/// How many requests a read of several rows has under way at once.
pub const MAX_READS_AT_ONCE: usize = 16;

/// The caller of a service.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Caller {
    /// A client outside every cloud. It is as far away as another cloud, and its bytes count as no cloud's
    /// egress.
    Client,
    /// Code on a cloud.
    Cloud(usize),
}

/// The services of cloud `to`, as `caller` sees them.
pub(super) struct View {
    clouds: Arc<Clouds>,
    caller: Caller,
    to: usize,
}

/// Bills a read that its caller drops before it has reached the table, as a real cloud does.
struct SentRead<'c>(&'c LocalCloud);

impl Drop for SentRead<'_> {
    fn drop(&mut self) {
        self.0.meter.read(self.0.provider.prices(), 0);
    }
}

/// Waits for one way of a request. An execution that is out of memory gets no further.
async fn travel(latency: Duration) {
    memory::stop_if_exceeded().await;
    queue::sleep(latency).await;
}

impl View {
    pub(super) fn new(clouds: Arc<Clouds>, caller: Caller, to: usize) -> Self {
        View { clouds, caller, to }
    }

    /// Waits until a row may have changed, without a request.
    pub(super) async fn notification(&self, key: &RowKey) {
        self.cloud().watch.changed(key).await;
    }

    fn cloud(&self) -> &LocalCloud {
        &self.clouds.list[self.to]
    }

    fn now(&self) -> Timestamp {
        self.clouds.clock.now()
    }

    /// The time that decides whether a row has expired. It is behind the clock by up to the cloud's
    /// [`expiry_lag`](super::CloudConfig::expiry_lag), and each row has its own lag.
    fn rows_as_of(&self, key: Option<&RowKey>) -> Timestamp {
        let longest = self.cloud().expiry_lag_ms;
        let part = key.map_or(longest, |key| (watch::hash(key) as u64 * 997) % (longest + 1));
        self.now().saturating_sub(part)
    }

    /// Half of a latency: one way of a request or of its answer.
    fn half(&self, within_ms: u64, cross_ms: u64) -> Duration {
        let ms = match self.caller {
            Caller::Cloud(from) if from == self.to => within_ms,
            Caller::Cloud(from) => cross_ms.saturating_add(self.cloud().distances.from_ms(Some(from))),
            Caller::Client => cross_ms.saturating_add(self.cloud().distances.from_ms(None)),
        };
        if ms == 0 { Duration::ZERO } else { self.cloud().latency(ms) / 2 }
    }

    fn half_table(&self) -> Duration {
        let profile = &self.cloud().profile;
        self.half(profile.table_ms, profile.table_cross_ms)
    }

    fn half_object(&self) -> Duration {
        let profile = &self.cloud().profile;
        self.half(profile.object_ms, profile.object_cross_ms)
    }

    /// Counts the bytes that the caller sends.
    fn sent(&self, bytes: usize) {
        if let Caller::Cloud(from) = self.caller
            && from != self.to
        {
            count(&self.clouds.list[from].meter.egress_bytes, bytes as u64);
        }
    }

    /// Counts the bytes that the cloud answers with.
    fn answered(&self, bytes: usize) {
        if let Caller::Cloud(from) = self.caller
            && from != self.to
        {
            count(&self.cloud().meter.egress_bytes, bytes as u64);
        }
    }

    /// Throttles a write if its row, or the whole table, is written more often than the cloud allows.
    fn admit(&self, key: &RowKey) -> Result<(), StoreError> {
        let cloud = self.cloud();
        let hot = |limit| cloud.write_rates.of(key, self.now()).units >= u64::from(limit);
        if cloud.row_writes_per_s.is_some_and(hot) || !cloud.quotas.admits_write() {
            count(&cloud.meter.table_throttles, 1);
            return Err(StoreError::Throttled);
        }
        Ok(())
    }

    /// Records a write to a row that now has `row_bytes`.
    fn wrote(&self, key: &RowKey, row_bytes: usize, indexed: u64) {
        let cloud = self.cloud();
        let units = cloud.meter.wrote(cloud.provider.prices(), row_bytes, indexed);
        cloud.meter.record_rate(memory::outside(|| cloud.write_rates.wrote(key, units, self.now())));
        memory::end_step();
    }

    fn read(&self, key: &RowKey) -> Result<Option<Row>, StoreError> {
        let cloud = self.cloud();
        let mut found = cloud.watch.reading(key, || cloud.store.get(key, self.rows_as_of(Some(key))))?;
        cloud.meter.read(cloud.provider.prices(), found.row_bytes);
        self.answered(found.row_bytes);
        found.answer.iter_mut().for_each(memory::load_row);
        Ok(found.answer)
    }

    /// Reads the rows of one request.
    async fn read_several(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        let half = self.half_table();
        self.sent(keys.iter().map(|key| key.as_str().len()).sum());
        travel(half).await;
        count(&self.cloud().meter.table_gets, keys.len() as u64);
        let rows = keys.iter().map(|key| self.read(key)).collect::<Result<_, _>>()?;
        travel(half).await;
        Ok(rows)
    }

    /// Makes a request about the queue, if it is in a database.
    async fn ask_database(&self, request: impl FnOnce(&Database) -> bool) -> Option<bool> {
        let (database, half) = (self.cloud().database.as_ref()?, self.half_table());
        travel(half).await;
        let response = request(database);
        travel(half).await;
        Some(response)
    }

    /// Sends an event for delivery after a time.
    async fn send(&self, function: &str, envelope: Bytes, after: Duration, lane: Lane) -> Invoked {
        let profile = &self.cloud().profile;
        let half = self.half(profile.invoke_ms, profile.invoke_cross_ms);
        self.sent(envelope.len());
        travel(half).await;
        let invoked = queue::invoke(&self.clouds, self.to, &[(function, uncharged(&envelope))], after, lane);
        travel(half).await;
        invoked
    }
}

#[async_trait]
impl Functions for View {
    async fn invoke(&self, function: &str, envelope: Bytes) -> Invoked {
        self.send(function, envelope, Duration::ZERO, Lane::Queue).await
    }

    async fn invoke_behind(&self, function: &str, envelope: Bytes, _rank: u64) -> Invoked {
        self.send(function, envelope, Duration::ZERO, Lane::Behind).await
    }

    async fn wake_after(&self, envelope: Bytes, delay: Duration) -> Invoked {
        if self.clouds.skips_waits && !delay.is_zero() {
            // Time is skipped, so a sweep starts the function.
            return Invoked::Accepted;
        }
        self.send(SWEEPER, envelope, delay, Lane::Queue).await
    }

    fn wakes_waits_within(&self) -> Option<Duration> {
        self.has_backlog().then_some(WAKES_WITHIN)
    }

    fn memory(&self) -> MemoryBound {
        self.cloud().quotas.memory().map_or(MemoryBound::Unknown, memory::Memory::bound)
    }

    fn has_backlog(&self) -> bool {
        self.cloud().database.is_some()
    }

    async fn is_queued(&self, function: &str, run: &RunId) -> Result<bool, StoreError> {
        Ok(self.ask_database(|database| database.is_queued(function, run)).await.unwrap_or(false))
    }

    async fn is_served(&self, deployment: DeploymentId) -> Result<bool, StoreError> {
        Ok(self.ask_database(|database| database.has_workers(deployment)).await.unwrap_or(true))
    }

    async fn discard(&self, deployment: DeploymentId, run: &RunId) -> Result<bool, StoreError> {
        Ok(self.ask_database(|database| database.discard(deployment, run)).await.unwrap_or(false))
    }
}

#[async_trait]
impl Table for View {
    async fn create(&self, key: &RowKey, row: NewRow) -> Result<Created, StoreError> {
        Ok(self.create_and_invoke(key, row, &[]).await?.0)
    }

    async fn create_and_invoke(
        &self,
        key: &RowKey,
        row: NewRow,
        invocations: &[Invocation],
    ) -> Result<(Created, Sent), StoreError> {
        let (cloud, half) = (self.cloud(), self.half_table());
        let envelopes = invocations.iter().map(|one| one.envelope.len());
        self.sent(key.as_str().len() + row.body.len() + envelopes.sum::<usize>());
        travel(half).await;
        count(&cloud.meter.table_creates, 1);
        self.admit(key)?;
        let check = row.check;
        let row = NewRow { body: uncharged(&row.body), ..row };
        let created = in_store(cloud.store.create(key, row, self.rows_as_of(Some(key)))).await?;
        check.into_iter().for_each(|check| self.clouds.alarm.note(check));
        self.wrote(key, created.row_bytes, created.indexed);
        let mut sent = Sent::No;
        if created.changed {
            cloud.watch.wrote(key);
            let events: Vec<_> =
                invocations.iter().map(|one| (one.function, uncharged(&one.envelope))).collect();
            let lane = if self.caller == Caller::Cloud(self.to) { Lane::HandOff } else { Lane::Queue };
            if !events.is_empty()
                && queue::invoke(&self.clouds, self.to, &events, Duration::ZERO, lane) == Invoked::Accepted
            {
                sent = Sent::Yes;
            }
        } else {
            self.answered(created.row_bytes);
        }
        travel(half).await;
        Ok((created.answer, sent))
    }

    fn invokes(&self) -> bool {
        self.has_backlog() || self.cloud().provider.row().storage == Storage::Database
    }

    async fn get(&self, key: &RowKey) -> Result<Option<Row>, StoreError> {
        let half = self.half_table();
        self.sent(key.as_str().len());
        count(&self.cloud().meter.table_gets, 1);
        let sent = SentRead(self.cloud());
        travel(half).await;
        std::mem::forget(sent);
        let row = self.read(key)?;
        travel(half).await;
        Ok(row)
    }

    async fn get_many(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        let mut rows = Vec::with_capacity(keys.len());
        let rows_per_read = self.cloud().provider.limits().rows_per_read;
        for keys in keys.chunks(rows_per_read * MAX_READS_AT_ONCE) {
            let requests = keys.chunks(rows_per_read).map(|keys| self.read_several(keys));
            rows.extend(try_join_all(requests).await?.into_iter().flatten());
        }
        Ok(rows)
    }

    async fn arrive(&self, key: &RowKey, arrival: Arrival) -> Result<Arrived, StoreError> {
        let (cloud, half) = (self.cloud(), self.half_table());
        self.sent(key.as_str().len() + arrival.slots().map(|(_, value)| value.len()).sum::<usize>());
        travel(half).await;
        count(&cloud.meter.table_arrives, 1);
        self.admit(key)?;
        let mut arrived = cloud.store.arrive(key, arrival, self.rows_as_of(Some(key))).await?;
        self.wrote(key, arrived.row_bytes, arrived.indexed);
        if arrived.changed {
            cloud.watch.wrote(key);
        }
        if let Some(row) = &mut arrived.answer.row {
            memory::load_row(row);
            self.answered(arrived.row_bytes);
        }
        travel(half).await;
        Ok(arrived.answer)
    }

    async fn due(&self, part: IndexPart, until: Timestamp, limit: usize) -> Result<Vec<RowKey>, StoreError> {
        let (cloud, half) = (self.cloud(), self.half_table());
        travel(half).await;
        count(&cloud.meter.table_queries, 1);
        let keys = cloud.store.due(part, until, limit, self.rows_as_of(None))?;
        let bytes = keys.iter().map(|key| key.as_str().len()).sum();
        cloud.meter.read(cloud.provider.prices(), bytes);
        self.answered(bytes);
        travel(half).await;
        Ok(keys)
    }

    async fn deployments(&self) -> Result<Vec<DeploymentId>, StoreError> {
        self.cloud().store.deployments()
    }

    async fn has_workers(&self, deployment: DeploymentId) -> Result<Option<bool>, StoreError> {
        Ok(self.ask_database(|database| database.has_workers(deployment)).await)
    }

    async fn unserved(&self) -> Result<Option<Unserved>, StoreError> {
        let cloud = self.cloud();
        let Some(database) = &cloud.database else { return Ok(None) };

        let mut unserved = Unserved::new();
        for deployment in cloud.store.deployments()?.into_iter().filter(|id| !database.has_workers(*id)) {
            let mut firsts = Vec::new();
            for band in [Band::Waits, Band::Young, Band::Old] {
                firsts.extend(self.due(IndexPart { deployment, band }, Timestamp::MAX, 1).await?);
            }
            let times = self.get_many(&firsts).await?.into_iter().filter_map(|row| row?.check_at);
            unserved.extend(times.min().map(|at| (deployment, at)));
        }
        Ok(Some(unserved))
    }

    async fn runs(&self, after: Option<&RowKey>, limit: usize) -> Result<Page, StoreError> {
        let (cloud, half) = (self.cloud(), self.half_table());
        travel(half).await;
        count(&cloud.meter.table_queries, 1);
        let page = cloud.store.runs(after, limit, self.rows_as_of(None))?;
        let bytes = page.keys.iter().map(|key| key.as_str().len()).sum();
        cloud.meter.read(cloud.provider.prices(), bytes);
        self.answered(bytes);
        travel(half).await;
        Ok(page)
    }

    async fn postpone(&self, key: &RowKey, look: Look) -> Result<(), StoreError> {
        let (cloud, half) = (self.cloud(), self.half_table());
        self.sent(key.as_str().len());
        travel(half).await;
        count(&cloud.meter.table_postpones, 1);
        self.admit(key)?;
        let moved = cloud.store.postpone(key, look, self.rows_as_of(Some(key))).await?;
        self.clouds.alarm.note(look.next);
        self.wrote(key, moved.row_bytes, moved.indexed);
        travel(half).await;
        Ok(())
    }

    async fn extend(&self, prefixes: &[String], until: Timestamp) -> Result<(), StoreError> {
        let half = self.half_table();
        travel(half).await;
        count(&self.cloud().meter.table_queries, 1);
        for prefix in prefixes {
            self.cloud().store.extend(prefix, View::now(self)..until).await?;
        }
        travel(half).await;
        Ok(())
    }

    async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<(), StoreError> {
        let half = self.half_table();
        travel(half).await;
        count(&self.cloud().meter.table_queries, 1);
        in_store(self.cloud().store.purge(run, inc)).await?;
        travel(half).await;
        Ok(())
    }

    /// No cloud tells a client of a change. So where requests take time, the client polls as it would there.
    async fn changed(&self, key: &RowKey, waited: Duration) {
        let is_polled = self.cloud().profile.table_ms > 0 && self.cloud().database.is_none();
        if !is_polled {
            return self.notification(key).await;
        }

        // A run may wait for months. A read for each second of that would take the simulation minutes, so only the mean delay remains.
        let pause = poll_pause(waited);
        if pause == LONGEST_POLL {
            self.notification(key).await;
            return queue::sleep(pause / 2).await;
        }
        queue::sleep(pause).await;
    }

    fn now(&self) -> Timestamp {
        View::now(self)
    }
}

#[async_trait]
impl Objects for View {
    async fn put(&self, key: &ObjectKey, bytes: Bytes) -> Result<(), StoreError> {
        let (cloud, half) = (self.cloud(), self.half_object());
        let _held = memory::storing(&bytes);
        self.sent(bytes.len());
        travel(half).await;
        count(&cloud.meter.object_puts, 1);
        count(&cloud.meter.object_put_bytes, bytes.len() as u64);
        in_store(cloud.store.put_object(key, uncharged(&bytes), self.now())).await?;
        travel(half).await;
        Ok(())
    }

    async fn get(&self, key: &ObjectKey, longest: usize) -> Result<Option<Bytes>, StoreError> {
        let (cloud, half) = (self.cloud(), self.half_object());
        travel(half).await;
        count(&cloud.meter.object_gets, 1);
        let bytes = cloud.store.get_object(key)?;
        let length = bytes.as_ref().map_or(0, Bytes::len);
        if length > longest {
            return Err(StoreError::too_long(longest));
        }
        count(&cloud.meter.object_get_bytes, length as u64);
        self.answered(length);
        let bytes = bytes.map(memory::load);
        travel(half).await;
        Ok(bytes)
    }

    async fn delete_run(&self, of: &Incarnation, which: ObjectsOf) -> Result<(), StoreError> {
        let half = self.half_object();
        travel(half).await;
        in_store(self.cloud().store.delete_run(of, which)).await?;
        travel(half).await;
        Ok(())
    }
}
