//! [`Table`] in terms of the protocol.

use std::{collections::BTreeSet, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, join_all, try_join_all},
};
use jointlambda_runtime::{
    backend::{
        Arrival, Arrived, Catalog, Created, Entries, Fence, IndexPart, Invocation, Limiter, Look, NewRow,
        Page, Row, Sent, Sql, StoreError, Subscription, Table, Timestamp, Unserved, Watched,
    },
    id::{DeploymentId, Incarnation, ObjectsOf, RowKey, RunId},
};

use crate::{
    ALL, FIRST, INDEXED_UNDER, Quorum, Result, SECOND,
    epoch::PAIRS,
    format::{logical_key, stored_key, with_grace},
    index::retire,
    state::{Effect, Request},
    store::Failure,
    walk::Done,
};

/// How many rows a purge reads at once.
const READ_AT_ONCE: usize = 1_000;

#[async_trait]
#[deny(clippy::missing_trait_methods)]
impl Table for Quorum {
    async fn create(&self, key: &RowKey, row: NewRow) -> Result<Created> {
        if key.is_batch() {
            return self.at_any(|table| table.create(key, row.clone())).await;
        }
        let is_start = row.run.is_some();
        let done = self.request(key, &Request::Create(row)).await?;
        if let Effect::Fresh(_) = done.effect {
            return Ok(Created::New);
        }
        if is_start && done.epoch > 0 && self.avoided() != Some(FIRST) {
            // That store may have missed the run, and accepted this start. Otherwise a sweep removes it.
            _ = retire(self.epoch(key, 0), FIRST, &done).await;
        }
        Ok(Created::Exists(done.state.into_row().unwrap_or_default()))
    }

    /// A row counts only when two stores have it, so no store may send events with its copy.
    async fn create_and_invoke(
        &self,
        key: &RowKey,
        row: NewRow,
        _: &[Invocation],
    ) -> Result<(Created, Sent)> {
        Ok((self.create(key, row).await?, Sent::No))
    }

    /// The user's transaction would commit only one copy of the row.
    async fn create_in(&self, _: &dyn Sql, _: &RowKey, _: NewRow, _: &[Invocation]) -> Result<Option<Bytes>> {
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
    ) -> Result<Option<Created>> {
        self.create_in(transaction, key, row, &[]).await.map(|_| None)
    }

    fn invokes(&self) -> bool {
        false
    }

    async fn get(&self, key: &RowKey) -> Result<Option<Row>> {
        if key.is_batch() {
            return self.at_any(|table| table.get(key)).await;
        }
        Ok(self.request(key, &Request::Read).await?.state.into_row())
    }

    async fn get_many(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>> {
        if keys.iter().any(RowKey::is_batch) {
            return try_join_all(Vec::from_iter(keys.iter().map(|key| self.get(key)))).await;
        }
        self.read_many(keys, &Request::Read)
            .await
            .into_iter()
            .map(|done| Ok(done?.state.into_row()))
            .collect()
    }

    async fn arrive(&self, key: &RowKey, mut arrival: Arrival) -> Result<Arrived> {
        if key.is_batch() {
            return self.at_any(|table| table.arrive(key, arrival.clone())).await;
        }
        // The runtime sizes an arrival for its cloud, and another store may take fewer slots at once.
        loop {
            let mut rest =
                arrival.more.split_off(arrival.more.len().min(self.slots_per_write() - 1)).into_iter();
            let Done { state, effect, .. } = self.request(key, &Request::Arrive(arrival.clone())).await?;
            let (Effect::Fresh(_), Some((slot, value))) = (effect, rest.next()) else {
                return Ok(state.into_arrived(&arrival, effect));
            };
            arrival = Arrival { slot, value, more: rest.collect(), ..arrival };
        }
    }

    async fn due(&self, part: IndexPart, now: Timestamp, limit: usize) -> Result<Vec<RowKey>> {
        self.due_rows(part, now, limit).await
    }

    async fn entries(&self, part: IndexPart, from: Timestamp, about: usize) -> Result<Entries> {
        let pages = self.ask_all(|store| self.table(store).entries(part, from, about)).await?;

        let logical = |(_, Entries { found, next })| Entries {
            found: found.into_iter().map(|(at, key)| (at, logical_key(key).0)).collect(),
            next,
        };
        Ok(Entries::merged(pages.into_iter().map(logical).collect()))
    }

    fn has_costly_scans(&self) -> bool {
        ALL.into_iter().any(|store| self.table(store).has_costly_scans())
    }

    async fn deployments(&self) -> Result<Vec<DeploymentId>> {
        // Functions on AWS may not scan the index. That is no failure of the store.
        let lists = self.ask_all(|store| self.table(store).deployments().map(Ok).boxed()).await?;
        let (lists, failed): (Vec<_>, Vec<_>) =
            lists.into_iter().map(|(_, list)| list).partition(Result::is_ok);
        if let Some(error) = failed.into_iter().next().filter(|_| lists.len() < 2) {
            return error;
        }
        let all: BTreeSet<_> = lists.into_iter().flatten().flatten().collect();
        Ok(all.into_iter().filter(|id| *id != INDEXED_UNDER).collect())
    }

    async fn has_workers(&self, deployment: DeploymentId) -> Result<Option<bool>> {
        let reports = self.ask_all(|store| self.table(store).has_workers(deployment)).await?;
        let count = |said| reports.iter().filter(|(_, report)| *report == Some(said)).count();
        // Workers that report to a store that is down are not seen. A move is safe beside them.
        Ok((count(true) > 0 || count(false) == reports.len()).then(|| count(true) > 0))
    }

    /// A store knows only the workers that report to it.
    async fn unserved(&self) -> Result<Option<Unserved>> {
        Ok(None)
    }

    /// The indexes of a store cover its copies of rows, which may be stale or missing.
    fn catalog(&self) -> Option<&dyn Catalog> {
        None
    }

    /// The limiter of one store would be lost with it.
    fn limiter(&self) -> Option<&dyn Limiter> {
        None
    }

    async fn warnings(&self) -> Vec<(String, String)> {
        let all = self.ask_all(|store| self.table(store).warnings().map(Ok).boxed()).await;
        all.unwrap_or_default().into_iter().flat_map(|(_, warnings)| warnings).collect()
    }

    async fn postpone(&self, key: &RowKey, look: Look) -> Result<()> {
        self.move_timer(key, look).await
    }

    async fn runs(&self, after: Option<&RowKey>, limit: usize) -> Result<Page> {
        match self.run_rows(after, limit).await {
            Err(Failure::Down(..)) => self.run_rows(after, limit).await,
            page => page,
        }
        .map_err(|failure| self.error(failure))
    }

    async fn extend(&self, prefixes: &[String], until: Timestamp) -> Result<()> {
        // The copies of all epochs have the prefix. All stores must be up, because a seal must last as long as its row.
        let stores = Vec::from_iter(ALL.into_iter().filter(|&store| !self.stores[store].is_lost));
        let (others, last) = prefixes.split_at(prefixes.len().saturating_sub(1));
        for prefixes in [others, last] {
            try_join_all(stores.iter().map(|&store| self.table(store).extend(prefixes, with_grace(until))))
                .await?;
        }
        Ok(())
    }

    async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<()> {
        self.purge_everywhere(run, inc, None).await.map_err(|failure| self.error(failure))
    }

    fn scans_to_purge(&self) -> bool {
        ALL.into_iter().any(|store| self.table(store).scans_to_purge())
    }

    async fn purge_rows(&self, run: &RunId, inc: Timestamp, keys: &[RowKey]) -> Result<()> {
        self.purge_everywhere(run, inc, Some(keys)).await.map_err(|failure| self.error(failure))
    }

    /// Returns the keys of the copies, with their epochs. After an interrupted purge, a row may no longer tell those.
    async fn find_rows(&self, prefixes: &[String]) -> Result<Vec<Vec<RowKey>>> {
        let mut all = vec![Vec::new(); prefixes.len()];

        for store in ALL.into_iter().filter(|&store| !self.stores[store].is_lost) {
            let found = self.table(store).find_rows(prefixes).await?;
            all.iter_mut().zip(found).for_each(|(all, keys)| all.extend(keys));
        }
        Ok(all)
    }

    async fn changed(&self, key: &RowKey, waited: Duration) {
        self.table(self.in_order(SECOND)[0]).changed(key, waited).await;
    }

    /// One copy may lack the row for good, so this does not wait for it there.
    async fn watch(&self, key: &RowKey, _: Watched, waited: Duration) {
        self.changed(key, waited).await;
    }

    /// One copy may have an end that the others lack, and would then end each wait at once.
    async fn may_have_ended(&self, key: &RowKey, waited: Duration) {
        self.changed(key, waited).await;
    }

    fn subscribe(&self, key: &RowKey) -> Option<Subscription> {
        // One copy may be stale, so it only wakes the reader.
        Some(self.table(SECOND).subscribe(key)?.map(|_| None).boxed())
    }

    /// Only shards need another start time, and the stores of a quorum have none.
    fn shard_of(&self, _: &RowKey) -> Option<usize> {
        None
    }

    fn start_time(&self, _: &RunId) -> Timestamp {
        self.now()
    }

    fn now(&self) -> Timestamp {
        self.known_time().unwrap_or_else(|| self.table(FIRST).now())
    }

    fn known_time(&self) -> Option<Timestamp> {
        ALL.into_iter().filter_map(|store| self.table(store).known_time()).min()
    }

    async fn hides_old_keys(&self) -> Result<bool, StoreError> {
        Ok(false)
    }

    async fn fence_key(&self, _: &RunId, _: Timestamp) -> Result<bool> {
        Ok(false)
    }

    fn has_cheap_purge(&self) -> bool {
        ALL.into_iter().all(|store| self.table(store).has_cheap_purge())
    }

    /// The other two stores have what one of them loses.
    fn restarts(&self) -> u64 {
        0
    }

    fn ahead_ms(&self) -> i64 {
        let known =
            ALL.into_iter().map(|store| self.table(store)).filter(|table| table.known_time().is_some());
        known.map(Table::ahead_ms).min().unwrap_or(0)
    }

    async fn ask_time(&self) -> Result<()> {
        let [one, other, _] = self.in_order(FIRST);
        let both = join_all([one, other].map(|store| self.ask(store, self.table(store).ask_time()))).await;
        both.into_iter().reduce(Result::or).unwrap_or(Ok(())).map_err(|failure| self.error(failure))
    }

    async fn warm(&self) {
        let [one, other, _] = self.in_order(FIRST);
        join_all([one, other].map(|store| self.ask(store, self.table(store).warm().map(Ok).boxed()))).await;
    }
}

impl Quorum {
    /// Batch rows decide nothing, so they stay in the first store that responds.
    async fn at_any<'r, T: Send>(
        &'r self,
        request: impl Fn(&'r dyn Table) -> BoxFuture<'r, Result<T>>,
    ) -> Result<T> {
        let [one, other, _] = self.in_order(FIRST);
        match self.ask(one, request(self.table(one))).await {
            Err(Failure::Down(..)) => self.ask(other, request(self.table(other))).await,
            response => response,
        }
        .map_err(|failure| self.error(failure))
    }

    /// The keys that the copies of some rows may have. A move that was cut short leaves a copy in an epoch that is still to come.
    async fn copies_of(&self, keys: &[RowKey]) -> Result<Vec<RowKey>> {
        let (rows, mut copies): (Vec<_>, Vec<_>) =
            keys.iter().cloned().partition(|key| logical_key(key.clone()).1 == 0);

        for rows in rows.chunks(READ_AT_ONCE) {
            for (key, done) in rows.iter().zip(self.read_many(rows, &Request::Read).await) {
                let epoch = match done {
                    // A damaged row must not keep its run from the purge.
                    Err(StoreError::Corrupt(_)) => PAIRS.len(),
                    done => done?.epoch,
                };
                copies.extend((0..epoch + PAIRS.len()).map(|epoch| stored_key(key, epoch)));
            }
        }
        Ok(copies)
    }

    async fn purge_everywhere(
        &self,
        run: &RunId,
        inc: Timestamp,
        keys: Option<&[RowKey]>,
    ) -> Result<(), Failure> {
        let (key, of) = (RowKey::run(run), Incarnation::of(run, inc));
        let stores: Vec<_> = ALL.into_iter().filter(|&store| !self.stores[store].is_lost).collect();
        // Nothing is removed unless all stores are up.
        for &store in &stores {
            self.epoch(&key, 0).read(store).await?;
        }

        // After a crash, an operator repeats this while the run row is there, and a sweep while the ticket is. That goes with the
        // steps, and a run without both could be redriven from its start.
        let ticket = self.request(&RowKey::removal(&of), &Request::Read).await?.state.into_row();
        if ticket.is_some_and(|ticket| !ticket.slots.is_empty()) {
            self.empty_run_row(&key, inc, &stores).await?;
        }

        // The last row stays in every store until the others are gone from all stores that need their keys.
        let mut last_copies = None;
        if let Some((others, last)) = keys.map(|keys| keys.split_at(keys.len().saturating_sub(1))) {
            let copies = self.copies_of(others).await?;
            last_copies = Some(self.copies_of(last).await?);

            for &store in stores.iter().filter(|&&store| self.table(store).scans_to_purge()) {
                for copies in copies.chunks(READ_AT_ONCE) {
                    self.table(store).purge_rows(run, inc, copies).await?;
                }
            }
        }

        for &store in &stores {
            self.ask(store, self.stores[store].backend.objects.delete_run(&of, ObjectsOf::Run)).await?;
            match &last_copies {
                Some(copies) => self.ask(store, self.table(store).purge_rows(run, inc, copies)).await?,
                None => self.ask(store, self.table(store).purge(run, inc)).await?,
            }
        }
        self.empty_run_row(&key, inc, &stores).await
    }

    /// The run row is not deleted, because a caller that is moving it would bring it back. It moves to an epoch
    /// where it is empty.
    async fn empty_run_row(&self, key: &RowKey, inc: Timestamp, stores: &[usize]) -> Result<(), Failure> {
        for number in 0..self.request(key, &Request::Purge(inc)).await?.epoch {
            let epoch = self.epoch(key, number);
            for &store in stores {
                if epoch.stores().contains(&store)
                    && let copy = epoch.read(store).await?.state
                    && copy.is_run(inc)
                {
                    epoch.blank(store, &copy, copy.expires_at).await?;
                }
            }
        }
        Ok(())
    }
}
