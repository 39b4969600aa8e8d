//! The layout of rows and objects in the store's file, and the operations on them.
//!
//! Each cloud has five tables:
//! - the head of a row, together with its body;
//! - the slots, one by one, so that an arrival writes a head and one slot, however many slots there are;
//! - the run index;
//! - the objects;
//! - when each object was stored.

mod head;
pub(super) mod unnumbered;

use std::ops::Range;

use bytes::Bytes;
use redb::{
    ReadTransaction, ReadableDatabase as _, ReadableTable, ReadableTableMetadata as _, StorageError, Table,
    TableDefinition, TableError, WriteTransaction,
};

use self::head::{body_of, decode, encode};
use super::{
    objects::Expiry,
    row::{self, Arriving, Creation, Head},
    table::Outcome,
};
use jointlambda_providers::Provider;
use jointlambda_runtime::{
    backend::{
        Arrival, ArrivalMode, Arrived, Check, Created, IndexPart, Look, NewRow, Page, Row, StoreError,
        Timestamp, rule::Counters,
    },
    id::{DeploymentId, Incarnation, ObjectKey, ObjectsOf, RowKey, RunId},
};

type Slot<'a> = (&'a str, u32);
/// An entry of the run index: deployment, band, time, key.
type Entry<'a> = (u64, u8, Timestamp, &'a str);

/// The names of a cloud's tables.
pub(super) struct Names {
    rows: String,
    slots: String,
    index: String,
    objects: String,
    puts: String,
}

impl Names {
    pub(super) fn of(cloud: &str) -> Self {
        Names {
            rows: format!("{cloud}/rows"),
            slots: format!("{cloud}/slots"),
            index: format!("{cloud}/index"),
            objects: format!("{cloud}/objects"),
            puts: format!("{cloud}/puts"),
        }
    }

    /// Creates the tables that are missing.
    pub(super) fn create(&self, transaction: &WriteTransaction) -> Result<(), TableError> {
        transaction.open_table(self.rows())?;
        transaction.open_table(self.slots())?;
        transaction.open_table(self.index())?;
        transaction.open_table(self.objects())?;
        transaction.open_table(self.puts()).map(drop)
    }

    /// Copies the cloud's tables to another file.
    pub(super) fn copy(&self, from: &ReadTransaction, to: &WriteTransaction) -> Result<(), redb::Error> {
        copy_table(from, to, self.rows())?;
        copy_table(from, to, self.slots())?;
        copy_table(from, to, self.index())?;
        copy_table(from, to, self.objects())?;
        copy_table(from, to, self.puts())
    }

    fn rows(&self) -> TableDefinition<'_, &'static str, &'static [u8]> {
        TableDefinition::new(&self.rows)
    }

    fn slots(&self) -> TableDefinition<'_, Slot<'static>, &'static [u8]> {
        TableDefinition::new(&self.slots)
    }

    fn index(&self) -> TableDefinition<'_, Entry<'static>, ()> {
        TableDefinition::new(&self.index)
    }

    fn objects(&self) -> TableDefinition<'_, &'static str, &'static [u8]> {
        TableDefinition::new(&self.objects)
    }

    fn puts(&self) -> TableDefinition<'_, &'static str, Timestamp> {
        TableDefinition::new(&self.puts)
    }
}

pub(super) fn copy_table<K: redb::Key + 'static, V: redb::Value + 'static>(
    from: &ReadTransaction,
    to: &WriteTransaction,
    table: TableDefinition<'_, K, V>,
) -> Result<(), redb::Error> {
    let source = from.open_table(table)?;
    let mut copy = to.open_table(table)?;

    for entry in source.iter()? {
        let (key, value) = entry?;
        copy.insert(key.value(), value.value())?;
    }
    Ok(())
}

/// The reason why an operation inside a transaction failed.
pub(super) enum Refusal {
    /// The operation is not allowed. The other operations of its group go on.
    Store(StoreError),
    /// The file failed. The whole group is rolled back.
    Disk(redb::Error),
}

impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        Refusal::Store(error)
    }
}

impl From<StorageError> for Refusal {
    fn from(error: StorageError) -> Self {
        Refusal::Disk(error.into())
    }
}

impl From<TableError> for Refusal {
    fn from(error: TableError) -> Self {
        Refusal::Disk(error.into())
    }
}

/// One cloud's tables inside a write transaction.
pub(super) struct CloudTables<'txn> {
    provider: Provider,
    rows: Table<'txn, &'static str, &'static [u8]>,
    slots: Table<'txn, Slot<'static>, &'static [u8]>,
    index: Table<'txn, Entry<'static>, ()>,
    objects: Table<'txn, &'static str, &'static [u8]>,
    puts: Table<'txn, &'static str, Timestamp>,
}

impl<'txn> CloudTables<'txn> {
    pub(super) fn open(
        transaction: &'txn WriteTransaction,
        names: &Names,
        provider: Provider,
    ) -> Result<Self, TableError> {
        Ok(CloudTables {
            provider,
            rows: transaction.open_table(names.rows())?,
            slots: transaction.open_table(names.slots())?,
            index: transaction.open_table(names.index())?,
            objects: transaction.open_table(names.objects())?,
            puts: transaction.open_table(names.puts())?,
        })
    }

    pub(super) fn create(
        &mut self,
        key: &RowKey,
        row: &NewRow,
        now: Timestamp,
    ) -> Result<Outcome<Created>, Refusal> {
        let found = self.find(key, now)?;
        let head = match row::create(self.provider, key, found.as_ref(), row)? {
            Creation::Kept => {
                let stored = read_row(&self.rows, &self.slots, key, now)?;
                let (head, row) = stored.expect("only a row that is there stays as it is");
                return Ok(Outcome::unchanged(Created::Exists(row), head.bytes));
            }
            Creation::Written(head) => head,
            Creation::Replaced(head) => {
                self.slots.retain_in(all_slots(key), |_, _| false)?;
                head
            }
        };
        self.rows.insert(key.as_str(), encode(&head, &row.body).as_slice())?;
        let indexed = self.reindex(key, found.and_then(|head| head.check), head.check)?;
        Ok(Outcome { answer: Created::New, row_bytes: head.bytes, changed: true, indexed })
    }

    pub(super) fn arrive(
        &mut self,
        key: &RowKey,
        arrival: &Arrival,
        now: Timestamp,
    ) -> Result<Outcome<Arrived>, Refusal> {
        let found = self.find(key, now)?;
        let (mut taken, mut there) = (false, None);
        if found.is_some() {
            for (slot, _) in arrival.slots() {
                if let Some(filled) = self.slots.get((key.as_str(), slot))? {
                    taken = true;
                    there = there.or(Some(number_of(filled.value())));
                }
            }
        }
        let (filled, row_bytes) = found.map_or((0, 0), |head| (head.filled, head.bytes));
        let head = match row::arrive(self.provider, key, found.as_ref(), taken, arrival)? {
            Arriving::Written(head) => head,
            Arriving::Closed => return Ok(Outcome::unchanged(Arrived::closed(filled), row_bytes)),
            Arriving::Gone => return Ok(Outcome::unchanged(Arrived::gone(), row_bytes)),
        };
        let number = there.unwrap_or(if row::keeps_number(self.provider, arrival) { head.ok } else { 0 });
        if !taken {
            for (slot, value) in arrival.slots() {
                let filled = [&number.to_le_bytes(), &**value].concat();
                self.slots.insert((key.as_str(), slot), filled.as_slice())?;
            }
        }
        let changed = found != Some(head);
        if changed {
            let body = self.rows.get(key.as_str())?.map(|stored| body_of(stored.value()));
            self.rows.insert(key.as_str(), encode(&head, &body.unwrap_or_default()).as_slice())?;
        }
        let indexed = self.reindex(key, found.and_then(|head| head.check), head.check)?;
        let is_enough = arrival.rule().is_due(Counters { filled: head.filled, ok: head.ok });
        let row = if is_enough && row::returned_when_enough(self.provider) {
            read_row(&self.rows, &self.slots, key, now)?.map(|(_, row)| row)
        } else {
            None
        };
        let number = Some(number).filter(|number| *number != 0 && arrival.mode == ArrivalMode::Numbered);
        let (filled, ok) = (head.filled, head.ok);
        let answer = Arrived { fresh: !taken, closed: false, gone: false, filled, ok, number, row };
        Ok(Outcome { answer, row_bytes: head.bytes, changed, indexed })
    }

    pub(super) fn postpone(
        &mut self,
        key: &RowKey,
        look: Look,
        now: Timestamp,
    ) -> Result<Outcome<()>, Refusal> {
        let Some(before) = self.find(key, now)?.filter(|head| head.is_to_move(look)) else {
            return Ok(Outcome::unchanged((), 0));
        };
        let head = before.postponed(look);
        let body = self.rows.get(key.as_str())?.map(|stored| body_of(stored.value()));
        self.rows.insert(key.as_str(), encode(&head, &body.unwrap_or_default()).as_slice())?;
        let indexed = self.reindex(key, before.check, head.check)?;
        Ok(Outcome { answer: (), row_bytes: head.bytes, changed: true, indexed })
    }

    pub(super) fn sweep_expired(
        &mut self,
        now: Timestamp,
        expiry: &Expiry,
    ) -> Result<Outcome<usize>, Refusal> {
        let mut expired = Vec::new();
        for entry in self.rows.iter()? {
            let (key, stored) = entry?;
            let head = decode(stored.value())?;
            if head.expired(now) {
                expired.push((RowKey::from_stored(key.value()), head));
            }
        }
        for (key, head) in &expired {
            self.remove(key, head)?;
        }
        let mut old = Vec::new();
        for entry in self.puts.iter()? {
            let (key, put_at) = entry?;
            if expiry.covers(key.value(), put_at.value()) {
                old.push(key.value().to_owned());
            }
        }
        for key in &old {
            self.remove_object(key)?;
        }
        let answer = expired.len() + old.len();
        Ok(Outcome { answer, row_bytes: 0, changed: answer > 0, indexed: 0 })
    }

    pub(super) fn put(
        &mut self,
        key: &ObjectKey,
        bytes: &[u8],
        now: Timestamp,
    ) -> Result<Outcome<()>, Refusal> {
        let there = self.objects.get(key.as_str())?.is_some();
        if !there {
            self.objects.insert(key.as_str(), bytes)?;
            self.puts.insert(key.as_str(), now)?;
        }
        Ok(Outcome { answer: (), row_bytes: 0, changed: !there, indexed: 0 })
    }

    pub(super) fn delete_run(&mut self, of: &Incarnation, which: ObjectsOf) -> Result<Outcome<()>, Refusal> {
        let prefix = ObjectKey::prefix(of, which);
        let mut keys = Vec::new();
        for entry in self.objects.range(prefix.as_str()..)? {
            let (key, _) = entry?;
            if !key.value().starts_with(&prefix) {
                break;
            }
            keys.push(key.value().to_owned());
        }
        for key in &keys {
            self.remove_object(key)?;
        }
        Ok(Outcome { answer: (), row_bytes: 0, changed: !keys.is_empty(), indexed: 0 })
    }

    pub(super) fn extend(&mut self, prefix: &str, period: &Range<Timestamp>) -> Result<Outcome<()>, Refusal> {
        let mut found = self.heads_under(prefix)?;
        found.retain(|(_, head)| period.contains(&head.expires_at));

        for (key, head) in &found {
            let head = Head { expires_at: period.end, ..*head };
            let body = self.rows.get(key.as_str())?.map(|stored| body_of(stored.value()));
            self.rows.insert(key.as_str(), encode(&head, &body.unwrap_or_default()).as_slice())?;
        }
        Ok(Outcome { answer: (), row_bytes: 0, changed: !found.is_empty(), indexed: 0 })
    }

    pub(super) fn purge(&mut self, run: &RunId, inc: Timestamp) -> Result<Outcome<()>, Refusal> {
        let mut found = self.heads_under(&RowKey::prefix(&Incarnation::of(run, inc)))?;
        let run = RowKey::run(run);
        let head = self.rows.get(run.as_str())?.map(|stored| decode(stored.value())).transpose()?;
        found.extend(head.filter(|head| head.inc == Some(inc)).map(|head| (run, head)));
        for (key, head) in &found {
            self.remove(key, head)?;
        }
        Ok(Outcome { answer: (), row_bytes: 0, changed: !found.is_empty(), indexed: 0 })
    }

    fn heads_under(&self, prefix: &str) -> Result<Vec<(RowKey, Head)>, Refusal> {
        let mut found = Vec::new();
        for entry in self.rows.range(prefix..)? {
            let (key, stored) = entry?;
            if !key.value().starts_with(prefix) {
                break;
            }
            found.push((RowKey::from_stored(key.value()), decode(stored.value())?));
        }
        Ok(found)
    }

    /// The head of a row that exists. Removes the row if it has expired.
    fn find(&mut self, key: &RowKey, now: Timestamp) -> Result<Option<Head>, Refusal> {
        let head = self.rows.get(key.as_str())?.map(|stored| decode(stored.value())).transpose()?;
        match head {
            Some(head) if head.expired(now) => {
                self.remove(key, &head)?;
                Ok(None)
            }
            head => Ok(head),
        }
    }

    fn remove_object(&mut self, key: &str) -> Result<(), Refusal> {
        self.objects.remove(key)?;
        self.puts.remove(key)?;
        Ok(())
    }

    fn remove(&mut self, key: &RowKey, head: &Head) -> Result<(), Refusal> {
        self.rows.remove(key.as_str())?;
        self.slots.retain_in(all_slots(key), |_, _| false)?;
        self.reindex(key, head.check, None)?;
        Ok(())
    }

    fn reindex(&mut self, key: &RowKey, before: Option<Check>, after: Option<Check>) -> Result<u64, Refusal> {
        if before == after {
            return Ok(0);
        }
        if let Some(before) = before {
            self.index.remove(entry(&before, key.as_str()))?;
        }
        if let Some(after) = after {
            self.index.insert(entry(&after, key.as_str()), ())?;
        }
        Ok(u64::from(before.is_some()) + u64::from(after.is_some()))
    }
}

/// Reads a row from a committed state.
pub(super) fn get(
    state: &ReadTransaction,
    names: &Names,
    key: &RowKey,
    now: Timestamp,
) -> Result<Outcome<Option<Row>>, Refusal> {
    let rows = state.open_table(names.rows())?;
    let slots = state.open_table(names.slots())?;
    let found = read_row(&rows, &slots, key, now)?;
    let row_bytes = found.as_ref().map_or(0, |(head, _)| head.bytes);
    Ok(Outcome { answer: found.map(|(_, row)| row), row_bytes, changed: false, indexed: 0 })
}

/// Reads due rows from the run index of a committed state.
pub(super) fn due(
    state: &ReadTransaction,
    names: &Names,
    part: IndexPart,
    until: Timestamp,
    limit: usize,
    now: Timestamp,
) -> Result<Vec<RowKey>, Refusal> {
    let index = state.open_table(names.index())?;
    let rows = state.open_table(names.rows())?;
    let mut keys = Vec::new();
    let check = |at| Check { part, at };
    let all = entry(&check(0), "")..entry(&check(until.saturating_add(1)), "");
    for entry in index.range(all)? {
        if keys.len() == limit {
            break;
        }
        let (check, _) = entry?;
        let (.., key) = check.value();
        let Some(stored) = rows.get(key)? else { continue };
        if !decode(stored.value())?.expired(now) {
            keys.push(RowKey::from_stored(key));
        }
    }
    Ok(keys)
}

/// Reads the deployments in the run index, by skipping from each to the next.
pub(super) fn deployments(state: &ReadTransaction, names: &Names) -> Result<Vec<DeploymentId>, Refusal> {
    let (index, mut all, mut from) = (state.open_table(names.index())?, Vec::new(), Some(0));
    while let Some(least) = from
        && let Some(entry) = index.range((least, 0, 0, "")..)?.next()
    {
        let (id, ..) = entry?.0.value();
        all.push(DeploymentId(id));
        from = id.checked_add(1);
    }
    Ok(all)
}

/// Reads keys of run rows from a committed state, in order.
pub(super) fn runs(
    state: &ReadTransaction,
    names: &Names,
    after: Option<&RowKey>,
    limit: usize,
    now: Timestamp,
) -> Result<Page, Refusal> {
    let rows = state.open_table(names.rows())?;
    let mut page = Page::default();
    let mut from = after.map_or(String::new(), |after| beyond(after.as_str()));
    while let Some(entry) = rows.range(from.as_str()..)?.next() {
        let (key, stored) = entry?;
        from = beyond(key.value());
        let key = RowKey::from_stored(key.value());
        if key.as_run().is_none() || decode(stored.value())?.expired(now) {
            continue;
        }
        if page.keys.len() >= limit.max(1) {
            page.next = page.keys.last().cloned();
            break;
        }
        page.keys.push(key);
    }
    Ok(page)
}

/// The first key after `key` and after all other rows of the same run.
fn beyond(key: &str) -> String {
    format!("{key}{}", char::from(b'/' + 1))
}

/// How many rows and objects a committed state has.
pub(super) fn count(state: &ReadTransaction, names: &Names) -> Result<(u64, u64), Refusal> {
    let rows = state.open_table(names.rows())?;
    let objects = state.open_table(names.objects())?;
    Ok((rows.len()?, objects.len()?))
}

/// Reads an object of a committed state.
pub(super) fn object(
    state: &ReadTransaction,
    names: &Names,
    key: &ObjectKey,
) -> Result<Option<Bytes>, Refusal> {
    let objects = state.open_table(names.objects())?;
    let found = objects.get(key.as_str())?;
    Ok(found.map(|stored| Bytes::copy_from_slice(stored.value())))
}

fn read_row(
    rows: &impl ReadableTable<&'static str, &'static [u8]>,
    slots: &impl ReadableTable<Slot<'static>, &'static [u8]>,
    key: &RowKey,
    now: Timestamp,
) -> Result<Option<(Head, Row)>, Refusal> {
    let Some(stored) = rows.get(key.as_str())? else { return Ok(None) };
    let head = decode(stored.value())?;
    if head.expired(now) {
        return Ok(None);
    }
    let body = head.has_body.then(|| body_of(stored.value()));
    let Head { check, looked_at, inc, expires_at, .. } = head;
    let check_at = check.map(|check| check.at);
    let mut row = Row { body, check_at, looked_at, inc, expires_at, ..Row::default() };
    if head.filled > 0 {
        for entry in slots.range(all_slots(key))? {
            let (slot, value) = entry?;
            let value = value.value().get(NUMBER..).unwrap_or_default();
            row.slots.insert(slot.value().1, Bytes::copy_from_slice(value));
        }
    }
    Ok(Some((head, row)))
}

fn all_slots(key: &RowKey) -> std::ops::RangeInclusive<Slot<'_>> {
    (key.as_str(), 0)..=(key.as_str(), u32::MAX)
}

fn entry<'a>(check: &Check, key: &'a str) -> Entry<'a> {
    (check.part.deployment.0, check.part.band as u8, check.at, key)
}

/// The bytes before a slot's value: the number of its arrival, little endian, or 0 if none is kept.
const NUMBER: usize = 4;

fn number_of(slot: &[u8]) -> u32 {
    slot.first_chunk().map_or(0, |number| u32::from_le_bytes(*number))
}

/// Begins a read of the last committed state.
pub(super) fn committed(database: &redb::Database) -> Result<ReadTransaction, Refusal> {
    database.begin_read().map_err(|error| Refusal::Disk(error.into()))
}
