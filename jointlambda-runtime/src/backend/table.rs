//! A cloud's table, and the requests and responses of its operations.

use std::{collections::BTreeMap, fmt, iter, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::{
    Entries,
    rule::{Counters, Rule},
};
use crate::{
    backoff,
    error::StoreError,
    id::{DeploymentId, RowKey, RunId},
    time::Timestamp,
};

/// The slots of a run row are below this number. [`Table::create`] removes them when it replaces the row.
pub const RUN_SLOTS: u32 = 10;

/// A key-value table. Its rows decide outcomes.
///
/// # Contract
/// - Every operation is atomic on its row, and reads are strongly consistent.
/// - A row's `body` never changes once created; a slot never changes once filled.
/// - `create` and `arrive` may be repeated safely: a repetition returns what the first one did.
///   After [`StoreError::Unknown`] the caller repeats the same request.
/// - A row disappears some time after its `expires_at`, never before, and its parts may go one by one.
/// - A row larger than the provider's limit is refused with [`StoreError::TooLarge`], and changes nothing.
///
/// A table over several stores keeps bodies, slots, counters and conditions linearizable. The protocol must not
/// depend on more than this:
/// - At most one caller is told [`Created::New`] or [`Arrived::fresh`]. Perhaps none is, as after a lost response.
/// - A write that ended in an error may take effect much later, and [`Arrival::more`] only in part.
/// - An arrival names only an incarnation that the table has returned or confirmed.
/// - The run index may list a row again, in the band that it was created in, or at the earlier of two times.
/// - A [batch row](RowKey::is_batch) may be lost, or exist twice.
/// - While a store is down, `get` may write, `runs` may miss rows, and `purge` and `extend` fail.
#[async_trait]
#[expect(clippy::disallowed_methods, reason = "its defaults are made of its other methods")]
pub trait Table: Send + Sync {
    /// Creates the row unless it exists, in one atomic step. Returns the existing row. A row that only
    /// [`arrive`](Table::arrive) has made has no body and does not count as existing: the body is added to
    /// it.
    ///
    /// A run row ([`NewRow::run`]) also replaces a row that expired before [`NewRun::expired_before`], and
    /// the remains of a row that has lost its body. The same step removes that row's counters, its times, and
    /// its slots below [`RUN_SLOTS`].
    async fn create(&self, key: &RowKey, row: NewRow) -> Result<Created, StoreError>;

    /// The same, and sends events in the same step if the row is new: all, or none, and says so. Only a table that
    /// [`invokes`](Table::invokes) is asked, for functions of its cloud. It may be repeated, too.
    async fn create_and_invoke(
        &self,
        key: &RowKey,
        row: NewRow,
        _invocations: &[Invocation],
    ) -> Result<(Created, Sent), StoreError> {
        Ok((self.create(key, row).await?, Sent::No))
    }

    /// Creates a row and its events in a transaction of the user, unless the row exists. Returns the body of the
    /// existing row, and does not lock it. This is never repeated.
    async fn create_in(
        &self,
        _transaction: &dyn super::Sql,
        _key: &RowKey,
        _row: NewRow,
        _invocations: &[Invocation],
    ) -> Result<Option<Bytes>, StoreError> {
        Err(no_transactions())
    }

    /// Like [`create_in`](Table::create_in), unless the slot of `fence` is filled: then it returns `None`. After a new row,
    /// nobody fills that slot until the transaction has ended.
    async fn commit_in(
        &self,
        _transaction: &dyn super::Sql,
        _key: &RowKey,
        _row: NewRow,
        _fence: &Fence,
    ) -> Result<Option<Created>, StoreError> {
        Err(no_transactions())
    }

    /// Whether rows and events are in one store, so that a row can be created with its events.
    fn invokes(&self) -> bool {
        false
    }

    /// Reads a row.
    async fn get(&self, key: &RowKey) -> Result<Option<Row>, StoreError>;

    /// Reads several rows, and returns them in the order of the keys. A backend makes as few requests as the
    /// provider allows, and a limited number of them in parallel.
    async fn get_many(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError>;

    /// Fills a slot of a row unless it is filled, in one atomic step. Creates the row if it does not exist.
    /// Returns how many slots are filled afterwards, and how many of them by an arrival that was `ok`. When
    /// all `arrival.of` slots are filled, the row leaves the run index (its `check_at` is removed).
    ///
    /// With `arrival.more`, the same step fills several slots. If one of them is already filled, nothing
    /// changes, and the answer is that of an arrival whose slot is filled.
    ///
    /// [`ArrivalMode`] has the conditions that an arrival may set.
    async fn arrive(&self, key: &RowKey, arrival: Arrival) -> Result<Arrived, StoreError>;

    /// Returns rows of a part of the run index whose `check_at` is at or before `now`, earliest first.
    async fn due(&self, part: IndexPart, now: Timestamp, limit: usize) -> Result<Vec<RowKey>, StoreError>;

    /// Returns a page of a part of the run index, from a time on. It has roughly `about` entries, or more if many have the same
    /// time. An entry may be stale, so the caller reads the row.
    ///
    /// The default returns the whole part as one page.
    async fn entries(&self, part: IndexPart, from: Timestamp, _about: usize) -> Result<Entries, StoreError> {
        let keys = self.due(part, Timestamp::MAX, usize::MAX).await?;
        let rows = self.get_many(&keys).await?;

        let found = rows.into_iter().zip(keys).filter_map(|(row, key)| Some((row?.check_at?, key)));
        Ok(Entries { found: found.filter(|(at, _)| *at >= from).collect(), next: None })
    }

    /// Whether [`runs`](Table::runs) is billed for each row of the table, with no [catalog](Table::catalog) to take its place.
    /// Then the runtime keeps an index of the runs that have not succeeded.
    fn has_costly_scans(&self) -> bool {
        false
    }

    /// Returns the deployments that have rows in the run index, of any workflow, in the order of their ids. It may
    /// also return some that had rows there before.
    async fn deployments(&self) -> Result<Vec<DeploymentId>, StoreError>;

    /// Whether workers of a deployment have reported lately. `None` if the store keeps no such reports.
    async fn has_workers(&self, _deployment: DeploymentId) -> Result<Option<bool>, StoreError> {
        Ok(None)
    }

    /// Returns the deployments that have rows in the run index and no workers, if the store can tell in one request. Rows of
    /// [`Band::Ended`] do not count. With `None`, sweeps ask about each deployment.
    async fn unserved(&self) -> Result<Option<Unserved>, StoreError> {
        Ok(None)
    }

    /// Its indexes over all runs, if it has any.
    fn catalog(&self) -> Option<&dyn super::Catalog> {
        None
    }

    /// Its own way to keep limits, if it has one. Otherwise the runtime keeps them in rows.
    fn limiter(&self) -> Option<&dyn super::Limiter> {
        None
    }

    /// Returns conditions of the store that slow workflows down, for `doctor`: each as a fact and a remedy.
    async fn warnings(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// Moves a row in the run index to another time or part, and records when it was looked at. A row that is
    /// not in the index, or is of another incarnation than `look.inc`, does not change.
    async fn postpone(&self, key: &RowKey, look: Look) -> Result<(), StoreError>;

    /// Returns a page of run rows, including those of ended runs, in the backend's own order: the rows after
    /// `after`, or the first ones. It reads the whole table page by page, so it is for people's requests, not
    /// for the protocol.
    async fn runs(&self, after: Option<&RowKey>, limit: usize) -> Result<Page, StoreError>;

    /// Removes the content of an incarnation's rows, the run row last. The remains of a row count as no row,
    /// and expire later. Use it only when no event of the run is left.
    async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<(), StoreError>;

    /// Whether [`purge`](Table::purge) reads the whole table, because the keys have no order. Then the runtime calls
    /// [`purge_rows`](Table::purge_rows) instead.
    fn scans_to_purge(&self) -> bool {
        false
    }

    /// Like [`purge`](Table::purge), for a caller that has the keys of the incarnation's rows. Some keys may have no row. The last
    /// of them is purged after the others, and then the run row.
    async fn purge_rows(&self, run: &RunId, inc: Timestamp, _keys: &[RowKey]) -> Result<(), StoreError> {
        self.purge(run, inc).await
    }

    /// Returns the keys that [`purge_rows`](Table::purge_rows) needs for each [`RowKey::prefix`], from one scan for all of them.
    async fn find_rows(&self, prefixes: &[String]) -> Result<Vec<Vec<RowKey>>, StoreError> {
        Ok(vec![Vec::new(); prefixes.len()])
    }

    /// Whether [`purge`](Table::purge) finds the rows by their keys after all, as in a database. Then sweeps call it too.
    fn has_cheap_purge(&self) -> bool {
        self.invokes()
    }

    /// Keeps the rows whose keys have one of these prefixes at least until a time, those of the last prefix last. Each prefix is
    /// the key of one row or a [`RowKey::prefix`]. A row that has expired stays so. It may read the whole table.
    async fn extend(&self, prefixes: &[String], until: Timestamp) -> Result<(), StoreError>;

    /// Waits until the row may have changed, or until the backend finds it worthwhile to read the row again. `waited` is
    /// how long the caller has been waiting for this change. The default is for a table that reports no changes.
    async fn changed(&self, _key: &RowKey, waited: Duration) {
        backoff::pause(backoff::poll_pause(waited)).await;
    }

    /// Like [`changed`](Table::changed), for a caller that waits for one thing, perhaps for long and beside many others. A table
    /// that can look for all of them in one request ends the wait only when that thing is there, or may never come.
    async fn watch(&self, key: &RowKey, _watched: Watched, waited: Duration) {
        self.changed(key, waited).await;
    }

    /// Like [`changed`](Table::changed), for the row of a run that has no end yet, and a caller that waits for one.
    async fn may_have_ended(&self, key: &RowKey, waited: Duration) {
        self.changed(key, waited).await;
    }

    /// Subscribes now to the next arrival of this process at a run row. `None` if the table has no subscriptions.
    /// The arrivals of other processes may not be seen, so the caller also waits for [`changed`](Table::changed).
    fn subscribe(&self, _key: &RowKey) -> Option<Subscription> {
        None
    }

    /// The start time for a run that is created now. The keys of its rows follow from that time, so a table with shards
    /// takes a slightly earlier one that puts them beside the run row, and the run that continues it too.
    fn start_time(&self, _run: &RunId) -> Timestamp {
        self.now()
    }

    /// The shard that holds a row. `None` if the table has no shards.
    fn shard_of(&self, _key: &RowKey) -> Option<usize> {
        None
    }

    /// Whether a key may have a run in an earlier table that only the workers of this one can read.
    ///
    /// # Errors
    /// The table does not respond.
    async fn hides_old_keys(&self) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Keeps this table from creating a run that starts at or before a time, because another table is about to have its key.
    /// Returns `false` if it has done nothing: only a database whose workers know of another one needs that.
    ///
    /// # Errors
    /// The table does not respond.
    async fn fence_key(&self, _run: &RunId, _started_at: Timestamp) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// How many restarts of its server this process has noticed. After a failover or a restore, the table may lack rows that it
    /// had confirmed. It sends no request that was made before the last restart.
    fn restarts(&self) -> u64 {
        0
    }

    /// The time of the table's clock. Until the table has answered, the time of this process.
    fn now(&self) -> Timestamp;

    /// The time of the table's clock, or `None` until the table has answered this process. Decisions that
    /// cannot be undone use only this time.
    fn known_time(&self) -> Option<Timestamp> {
        Some(self.now())
    }

    /// How many milliseconds the table's clock is ahead of this machine's. 0 until that is known.
    fn ahead_ms(&self) -> i64 {
        0
    }

    /// Makes a cheap request to learn the table's time.
    ///
    /// # Errors
    /// Those of a read.
    async fn ask_time(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Opens what a later operation needs, for example connections, if anything.
    async fn warm(&self) {}
}

fn no_transactions() -> StoreError {
    let why = "a transaction needs its runs in one PostgreSQL database, without shards or a quorum: \
               use `start` instead of `start_in`, and idempotency keys instead of `transaction`; \
               in tests, mock the function that has `transaction`";
    StoreError::Denied(why.to_owned())
}

/// What [`Table::watch`] waits for in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Watched {
    /// Its body.
    Body,
    /// Its slot 0, which in a run row is the end of the run.
    FirstSlot,
}

/// A slot that forbids a [commit](Table::commit_in) once it is filled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    /// The key of its row.
    pub row: RowKey,
    /// Its index.
    pub slot: u32,
}

/// The answer of [`Table::subscribe`]. It ends with the [row](Arrived::row) of the next fresh arrival.
pub type Subscription = BoxFuture<'static, Option<Row>>;

/// The answer of [`Table::unserved`]: for each deployment, the earliest `check_at` of its rows.
pub type Unserved = BTreeMap<DeploymentId, Timestamp>;

/// The answer of [`Table::runs`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    /// Up to `limit` keys of run rows. A page may be empty although a later one is not.
    pub keys: Vec<RowKey>,
    /// The `after` of the next page. `None` on the last page.
    pub next: Option<RowKey>,
}

/// A row to be created.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NewRow {
    /// The row's immutable content.
    pub body: Bytes,
    /// When a sweep should look at the row, if it stands for a run or for a wait in a run. This puts the row
    /// in the run index.
    pub check: Option<Check>,
    /// When the row may disappear.
    pub expires_at: Timestamp,
    /// Set for a run row.
    pub run: Option<NewRun>,
}

/// Additional data of a new run row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewRun {
    /// When the run was started. It is stored with the body, and identifies the incarnation.
    pub inc: Timestamp,
    /// A row that expired before this time is replaced.
    pub expired_before: Timestamp,
}

/// A part of the run index. One kind of sweep of one deployment reads it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct IndexPart {
    /// The deployment of the rows.
    pub deployment: DeploymentId,
    /// Which of them.
    pub band: Band,
}

/// Which rows of the run index are looked at together: first waits, then young runs, so that their first look does not
/// wait for many old ones, then old runs, and at last those that have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Band {
    /// Started a few minutes ago.
    #[default]
    Young,
    /// Older.
    Old,
    /// A wait in a run: the run goes on at a given time.
    Waits,
    /// Ended, and waiting to be exported.
    Ended,
}

impl Band {
    /// The letter that stands for the band in stores.
    pub const fn letter(self) -> char {
        match self {
            Band::Young => 'y',
            Band::Old => 'o',
            Band::Waits => 'w',
            Band::Ended => 'e',
        }
    }
}

impl fmt::Display for IndexPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.deployment, self.band.letter())
    }
}

/// A place in the run index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Check {
    /// The part of the index.
    pub part: IndexPart,
    /// When a sweep should look at the row.
    pub at: Timestamp,
}

/// What [`Table::postpone`] writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Look {
    /// The new place in the run index.
    pub next: Check,
    /// When the run was looked at.
    pub looked_at: Timestamp,
    /// The start of the incarnation whose row may change. If a key is used again, the row may belong to
    /// another incarnation by now. `None` changes any row.
    pub inc: Option<Timestamp>,
}

/// A row as read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The content given to `create`. `None` if only arrivals have made the row.
    pub body: Option<Bytes>,
    /// The filled slots.
    pub slots: BTreeMap<u32, Bytes>,
    /// When a sweep should look at the row, if it is in the run index.
    pub check_at: Option<Timestamp>,
    /// When a sweep last looked at the row.
    pub looked_at: Option<Timestamp>,
    /// In a run row: when the run was started.
    pub inc: Option<Timestamp>,
    /// When the row may disappear.
    pub expires_at: Timestamp,
}

/// The answer of [`Table::create`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Created {
    /// This request created the row.
    New,
    /// Another copy created the row before. This is its row.
    Exists(Row),
}

/// An event that is sent together with a row, with the arguments of [`Functions::invoke`](super::Functions::invoke).
#[derive(Clone, Debug)]
pub struct Invocation {
    /// The function.
    pub function: &'static str,
    /// The envelope to send.
    pub envelope: Bytes,
    /// The workflow and the deployment of the function, unless they are the backend's own. A parent starts its child this way.
    pub of_other: Option<(&'static str, DeploymentId)>,
}

impl Invocation {
    /// An event for a function of the backend's own deployment.
    pub fn new(function: &'static str, envelope: Bytes) -> Self {
        Invocation { function, envelope, of_other: None }
    }
}

/// Whether events were accepted in the step that created a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// All were.
    Yes,
    /// None was, and they are to be sent.
    No,
}

/// A slot to be filled.
#[derive(Clone, Debug)]
pub struct Arrival {
    /// The index of the slot.
    pub slot: u32,
    /// How many slots make the row full.
    pub of: u32,
    /// Whether the arrival counts as `ok`. Each slot that it fills is counted in the same step.
    pub ok: bool,
    /// How many `ok` arrivals are enough, if the fan-in does not wait for all.
    pub first: Option<u32>,
    /// The content of the slot.
    pub value: Bytes,
    /// Further slots to fill in the same step, with their contents: all of them or none. One write fills at
    /// most [`Limits::slots_per_write`](jointlambda_providers::Limits) slots.
    pub more: Vec<(u32, Bytes)>,
    /// When the row may disappear, if this arrival creates it.
    pub expires_at: Timestamp,
    /// The condition of the arrival, or what else it stores.
    pub mode: ArrivalMode,
}

/// How an [`Arrival`] fills its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArrivalMode {
    /// In any row.
    Always,
    /// In any row, which stores with the slot how many arrivals were `ok` when it was filled, this one
    /// included. Each answer for that slot returns the number, if the store can do that in the same step.
    Numbered,
    /// Unless the row is closed: it has a body, or `of` slots. Then an empty slot stays empty, and the answer
    /// is `closed`. If the slot was already filled, the answer says so, even if the row has been closed since.
    IfOpen,
    /// Only in the run row of the incarnation with this start time. A row that does not exist, or has another
    /// `inc`, is not changed, and the answer is `gone`.
    IfIncarnation(Timestamp),
}

impl Arrival {
    /// The `of` of a row that never becomes full, and so stays in the run index.
    pub const NEVER_FULL: u32 = u32::MAX;

    /// An empty slot of a row that waits for all of its `of` slots.
    pub fn at(slot: u32, of: u32, expires_at: Timestamp) -> Self {
        Arrival {
            slot,
            of,
            ok: false,
            first: None,
            value: Bytes::new(),
            more: Vec::new(),
            expires_at,
            mode: ArrivalMode::Always,
        }
    }

    /// The incarnation whose run row alone takes the arrival, if there is such a condition.
    pub fn incarnation(&self) -> Option<Timestamp> {
        match self.mode {
            ArrivalMode::IfIncarnation(started_at) => Some(started_at),
            _ => None,
        }
    }

    /// All slots that the arrival fills, with their contents.
    pub fn slots(&self) -> impl Iterator<Item = (u32, &Bytes)> {
        iter::once((self.slot, &self.value)).chain(self.more.iter().map(|(slot, value)| (*slot, value)))
    }

    /// The rule that says when the row is due.
    pub fn rule(&self) -> Rule {
        Rule::new(self.first, self.of)
    }
}

/// The answer of [`Table::arrive`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrived {
    /// Whether this request filled the slot or slots. `false` if one of them was filled before.
    pub fresh: bool,
    /// Whether the row was closed to this arrival. Then nothing changed: the slot is empty, and no arrival
    /// like this one will ever fill it.
    pub closed: bool,
    /// Whether the row of [`ArrivalMode::IfIncarnation`] no longer exists. Then nothing changed.
    pub gone: bool,
    /// How many slots are filled now.
    pub filled: u32,
    /// How many slots were filled by an arrival that was `ok`.
    pub ok: u32,
    /// The number of this slot's arrival among the `ok` arrivals. Set for a [numbered](ArrivalMode::Numbered)
    /// arrival, if the store keeps the number.
    pub number: Option<u32>,
    /// The current row, if it [is due](Arrival::rule) and the store returns it at no extra cost.
    pub row: Option<Row>,
}

impl Arrived {
    /// How many slots are filled now, and how many by `ok` arrivals.
    pub fn counters(&self) -> Counters {
        Counters { filled: self.filled, ok: self.ok }
    }

    /// The answer if the row was closed to the arrival. The row has `filled` slots.
    pub fn closed(filled: u32) -> Self {
        Arrived { closed: true, filled, ..Arrived::unchanged() }
    }

    /// The answer if the row belongs to another incarnation, or does not exist.
    pub fn gone() -> Self {
        Arrived { gone: true, ..Arrived::unchanged() }
    }

    fn unchanged() -> Self {
        Arrived { fresh: false, closed: false, gone: false, filled: 0, ok: 0, number: None, row: None }
    }
}
