//! Rows in TableStore. Each row is one row of the table. The run index is a separate table.
//!
//! | column | holds |
//! |---|---|
//! | `key` | the row's key, the table's only key |
//! | `body` | its body |
//! | `s0`, `s1` … | its filled slots |
//! | `filled`, `ok` | how many slots are filled, and how many of them by an arrival that was `ok` |
//! | `expires_at` | the expiry that the row was created with; but the table's time to live removes rows, unless they are [`lasting`] |
//! | `inc` | of a run row: when the run was started |
//! | `check_at`, `shard` | for a row in the run index: when it is due, and the shard of its entry |
//! | `version` | the version of the entry that was written for this row |
//! | `looked_at` | when a sweep last looked at it |
//! | `indexed` | 1 if it was created with a `check_at`; a counter, because an update returns only counters |
//!
//! The table `TABLE_due` has the keys `shard`, `check_at`, `key`. An entry counts only if the row itself has
//! the same `shard` and `check_at`. The entry is written before the row, and removed some time after the row
//! has left the index.
//!
//! A failed condition has the status 403, like a missing permission, and the error code tells which it is. A signed failed
//! condition counts at once. TableStore's own SDKs also believe an unsigned one, and it is not known whether the live service
//! always signs it. So without a signature this code reads the row, whose response is signed. That is safe because a row that
//! fails a condition fails it for good.
//!
//! After a lost response, this code reads the row back too. The event in the row's stamp shows whether this execution has written
//! it.

mod index;
mod lasting;
mod whole_run;
mod wire;

use std::{collections::BTreeMap, sync::Arc};

use aliyun_wire::tablestore::{
    message::{
        BatchGetRowRequest, BatchGetRowResponse, Condition, Direction, GetRangeRequest, GetRangeResponse,
        GetRowRequest, GetRowResponse, ReturnContent, ReturnType, RowExistence, TableInBatchGetRowRequest,
        UpdateRowRequest, UpdateRowResponse,
    },
    plain_buffer,
    row::{Cell, Change, Row as Wire, Value},
};
use async_trait::async_trait;
use bytes::Bytes;

use self::{
    index::place,
    wire::{Refused, Test, unclear},
};
use super::client::Client;
use jointlambda_deploy::{batch_get, table_clock::TableClock};
use jointlambda_providers::{Provider, deployed::INDEX_SUFFIX};
use jointlambda_runtime::{
    backend::{
        self, Arrival, ArrivalMode, Arrived, Created, Entries, IndexPart, Look, NewRow, Page, RUN_SLOTS, Row,
        StoreError, Timestamp, rule::Counters,
    },
    id::{DeploymentId, RowKey, RunId},
};

/// The shards of the index.
const SHARDS: &[u8; 16] = b"0123456789abcdef";
/// The column with the version of an index entry. Each write of an entry draws a new version, and the row
/// records the version of its own entry.
const VERSION: &str = "version";
/// How many rows one range request returns.
const RANGE: i32 = 1_000;
/// The counters that an arrival increments.
const COUNTERS: [&str; 3] = ["filled", "ok", "indexed"];
/// How many range requests one page of runs makes at most.
const MAX_RANGES: usize = 32;

/// The table of one cloud.
pub(super) struct Table {
    client: Arc<Client>,
    instance: String,
    name: String,
    /// The name of the run index.
    index: String,
    time: TableClock,
}

impl Table {
    pub(super) fn new(client: Arc<Client>, instance: &str, name: &str) -> Self {
        let (instance, name) = (instance.to_owned(), name.to_owned());
        let index = format!("{name}{INDEX_SUFFIX}");
        Table { client, instance, name, index, time: TableClock::default() }
    }

    /// Changes a row if it passes a test. Returns the counters that the change incremented, or `None` if the
    /// row does not pass.
    async fn update(&self, key: &RowKey, cells: Vec<Cell>, test: Test) -> Result<Option<Wire>, StoreError> {
        let bytes = cells.iter().map(|cell| size(cell.value.as_ref())).sum();
        // TableStore refuses to return a column that the request does not increment (asserted by the
        // functional test `IncrementRequest.testReturnColumnNames` of the official Java SDK).
        let incremented = cells.iter().filter(|cell| cell.change == Some(Change::Increment));
        let incremented: Vec<_> = incremented.map(|cell| cell.name.clone()).collect();
        let return_content = (!incremented.is_empty()).then_some(ReturnContent {
            return_type: Some(ReturnType::AfterModify as i32),
            return_column_names: incremented,
        });
        let change = Wire { key: key_of(key), cells, delete: false };
        let request = UpdateRowRequest {
            table_name: self.name.clone(),
            row_change: plain_buffer::encode(&[change]),
            condition: Condition {
                row_existence: RowExistence::Ignore as i32,
                column_condition: Some(test.encode()),
            },
            return_content,
            transaction_id: None,
        };
        match self.ask::<_, UpdateRowResponse>("UpdateRow", &request, bytes).await {
            Ok(answer) => {
                let row = answer.row.filter(|row| !row.is_empty());
                let row = row.map(|row| plain_buffer::decode_one(&row)).transpose().map_err(damaged)?;
                Ok(Some(row.unwrap_or_default()))
            }
            Err(Refused::Condition) => Ok(None),
            // Read the row: that answer is signed. If the row fails the test now, it will never pass it.
            Err(unsigned @ Refused::ConditionUnsigned) => {
                match test.is_passed_by(&self.wire(key).await?.unwrap_or_default()) {
                    true => Err(unsigned.into()),
                    false => Ok(None),
                }
            }
            Err(Refused::Error(error)) => Err(error),
        }
    }

    /// Reads rows as they are stored. With `columns`, reads only those.
    async fn read(&self, keys: Vec<&RowKey>, columns: &[&str]) -> Result<Vec<(String, Wire)>, StoreError> {
        let mut rows = Vec::with_capacity(keys.len());
        let mut wanted = keys;
        for round in 1..=batch_get::READ_ROUNDS {
            let encoded = wanted.iter().map(|key| plain_buffer::encode(&[Wire::of_key(key_of(key))]));
            let request = BatchGetRowRequest {
                tables: vec![TableInBatchGetRowRequest {
                    table_name: self.name.clone(),
                    primary_key: encoded.collect(),
                    max_versions: Some(1),
                    columns_to_get: columns.iter().map(|&column| column.to_owned()).collect(),
                    ..TableInBatchGetRowRequest::default()
                }],
            };
            let answer = self.ask::<_, BatchGetRowResponse>("BatchGetRow", &request, 0).await;
            let answer = answer.map_err(StoreError::from)?;
            let answered = answer.tables.into_iter().next().map(|table| table.rows).unwrap_or_default();
            if answered.len() != wanted.len() {
                return Err(StoreError::Unknown("the response lacks requested rows".to_owned()));
            }
            let mut left = Vec::new();
            for (key, one) in wanted.into_iter().zip(answered) {
                match (one.is_ok, one.row.filter(|row| !row.is_empty())) {
                    (true, Some(row)) => {
                        let row = plain_buffer::decode_one(&row).map_err(damaged)?;
                        rows.push((key.as_str().to_owned(), row));
                    }
                    (true, None) => {}
                    (false, _) => left.push(key),
                }
            }
            if left.is_empty() {
                return Ok(rows);
            }
            wanted = left;
            batch_get::pause(round).await;
        }
        Err(StoreError::Throttled)
    }

    /// Reads one range of keys from a table: the keys of rows that have one of the columns, and where the
    /// next range begins.
    async fn range(
        &self,
        (table, columns): (&str, &[&str]),
        from: Vec<(String, Value)>,
        to: Vec<(String, Value)>,
        limit: i32,
    ) -> Result<(Vec<Wire>, Option<Vec<(String, Value)>>), StoreError> {
        let request = GetRangeRequest {
            table_name: table.to_owned(),
            direction: Direction::Forward as i32,
            columns_to_get: columns.iter().map(|&column| column.to_owned()).collect(),
            max_versions: Some(1),
            limit: Some(limit),
            inclusive_start_primary_key: plain_buffer::encode(&[Wire::of_key(from)]),
            exclusive_end_primary_key: plain_buffer::encode(&[Wire::of_key(to)]),
            ..GetRangeRequest::default()
        };
        let answer =
            self.ask::<_, GetRangeResponse>("GetRange", &request, 0).await.map_err(StoreError::from)?;
        let rows = if answer.rows.is_empty() {
            Vec::new()
        } else {
            plain_buffer::decode(&answer.rows).map_err(damaged)?
        };
        let next = answer.next_start_primary_key.filter(|next| !next.is_empty());
        let next = next.map(|next| plain_buffer::decode_one(&next)).transpose().map_err(damaged)?;
        Ok((rows, next.map(|next| next.key)))
    }
}

#[async_trait]
impl backend::Table for Table {
    async fn create(&self, key: &RowKey, row: NewRow) -> Result<Created, StoreError> {
        let (bytes, limit) = (key.as_str().len() + row.body.len(), Provider::ALIYUN.limits().row_bytes);
        if bytes > limit {
            return Err(StoreError::TooLarge { what: "row".into(), bytes, limit });
        }
        let mut cells = vec![
            Cell::put("body", Value::binary(row.body.to_vec())),
            Cell::put("expires_at", Value::Integer(signed(row.expires_at))),
        ];
        if let Some(check) = row.check {
            // Write the entry first, so that no open run lacks one.
            let version = self.enter(key, check).await?;
            cells.extend(place(key, check, version));
            cells.push(Cell::put("indexed", Value::Integer(1)));
        }
        let mut test = Test::Missing("body".to_owned());
        if let Some(run) = row.run {
            cells.push(Cell::put("inc", Value::Integer(signed(run.inc))));
            cells.extend((0..RUN_SLOTS).map(|slot| Cell::delete(format!("s{slot}"))));
            cells.extend(["filled", "ok", "looked_at"].map(Cell::delete));
            let expired = Test::Below("expires_at".to_owned(), signed(run.expired_before));
            test = Test::Any(vec![test, expired]);
        }
        if self.update_until(key, cells, test, row.expires_at).await?.is_some() {
            if let Some(check) = row.check {
                self.enter_late(key, check).await?;
            }
            return Ok(Created::New);
        }
        match self.get(key).await? {
            Some(row) if row.body.is_some() => Ok(Created::Exists(row)),
            _ => Err(StoreError::Unknown("the row changed meanwhile".to_owned())),
        }
    }

    async fn get(&self, key: &RowKey) -> Result<Option<Row>, StoreError> {
        self.wire(key).await?.map(row_of).transpose()
    }

    async fn get_many(&self, keys: &[RowKey]) -> Result<Vec<Option<Row>>, StoreError> {
        let rows = batch_get::read(Provider::ALIYUN, keys, |keys| self.read(keys, &[])).await?;
        rows.into_iter().map(|row| row.map(row_of).transpose()).collect()
    }

    async fn arrive(&self, key: &RowKey, arrival: Arrival) -> Result<Arrived, StoreError> {
        let (mut cells, mut tests) = (Vec::new(), Vec::new());
        for (slot, value) in arrival.slots() {
            let slot = format!("s{slot}");
            cells.push(Cell::put(slot.as_str(), Value::binary(value.to_vec())));
            tests.push(Test::Missing(slot));
        }
        let count = tests.len() as i64;
        cells.extend([
            Cell::increment("filled", count),
            Cell::increment("ok", if arrival.ok { count } else { 0 }),
            Cell::increment("indexed", 0),
        ]);
        // An arrival that fills the only slot of a row completes it.
        if arrival.of <= 1 {
            cells.push(Cell::delete("check_at"));
        }
        if arrival.mode == ArrivalMode::IfOpen {
            tests.push(Test::Missing("body".to_owned()));
            tests.push(Test::Below("filled".to_owned(), i64::from(arrival.of)));
        }
        if let Some(inc) = arrival.incarnation() {
            tests.push(Test::Has("inc".to_owned(), signed(inc)));
        }
        let changed = self.update(key, cells, Test::All(tests)).await?;
        let (wire, fresh) = match changed {
            Some(counters) => (counters, true),
            None => (self.wire(key).await?.unwrap_or_default(), false),
        };
        let inc = || match wire.get("inc") {
            Some(Value::Integer(inc)) => u64::try_from(*inc).ok(),
            _ => None,
        };
        if !fresh && arrival.incarnation().is_some() && inc() != arrival.incarnation() {
            return Ok(Arrived::gone());
        }
        let [filled, ok, indexed] = COUNTERS.map(|counter| small(wire.get(counter)));
        let (filled, ok, is_indexed) = (filled?, ok?, indexed? > 0);
        if fresh && filled == 0 {
            return Err(unclear("the response lacks the number of slots"));
        }
        let row = if fresh { None } else { Some(row_of(wire)?) };
        let is_filled = |row: &Row| arrival.slots().any(|(slot, _)| row.slots.contains_key(&slot));
        if row.as_ref().is_some_and(|row| !is_filled(row)) {
            if arrival.mode == ArrivalMode::IfOpen {
                return Ok(Arrived::closed(filled));
            }
            return Err(unclear("the slot is neither free nor filled"));
        }
        // A row with several slots leaves the index when it is full.
        if filled >= arrival.of && (arrival.of > 1 || !fresh) && is_indexed {
            let test = Test::Not(Box::new(Test::Missing("check_at".to_owned())));
            self.update(key, vec![Cell::delete("check_at")], test).await?;
        }
        let row = row.filter(|_| arrival.rule().is_due(Counters { filled, ok }));
        let row = row.map(|row| Row { check_at: row.check_at.filter(|_| filled < arrival.of), ..row });
        Ok(Arrived { fresh, closed: false, gone: false, filled, ok, number: None, row })
    }

    async fn due(&self, part: IndexPart, until: Timestamp, limit: usize) -> Result<Vec<RowKey>, StoreError> {
        self.find_due(part, until, limit).await
    }

    async fn entries(&self, part: IndexPart, from: Timestamp, about: usize) -> Result<Entries, StoreError> {
        self.find_entries(part, from, about).await
    }

    fn has_costly_scans(&self) -> bool {
        true
    }

    async fn deployments(&self) -> Result<Vec<DeploymentId>, StoreError> {
        self.find_deployments().await
    }

    async fn postpone(&self, key: &RowKey, look: Look) -> Result<(), StoreError> {
        self.move_in_index(key, look).await
    }

    async fn runs(&self, after: Option<&RowKey>, limit: usize) -> Result<Page, StoreError> {
        let (mut page, limit) = (Page::default(), limit.max(1));
        let bound = |value| vec![("key".to_owned(), value)];
        // The smallest key after `after` is `after` with the first character at its end.
        let mut from = Some(bound(after.map_or(Value::InfMin, |key| Value::string(format!("{key}\u{0}")))));
        for _ in 0..MAX_RANGES {
            let Some(start) = from.take() else { return Ok(page) };
            let (rows, next) =
                self.range((&self.name, &["expires_at"]), start, bound(Value::InfMax), RANGE).await?;
            for row in rows {
                let [(_, Value::String(key))] = row.key.as_slice() else {
                    return Err(StoreError::Corrupt("a row has another key".to_owned()));
                };
                let key = RowKey::from_stored(key.as_str());
                if key.as_run().is_none() {
                    page.next = Some(key);
                    continue;
                }
                if page.keys.len() == limit {
                    page.next = page.keys.last().cloned();
                    return Ok(page);
                }
                page.next = Some(key.clone());
                page.keys.push(key);
            }
            from = next;
            if from.is_none() {
                page.next = None;
            }
        }
        Ok(page)
    }

    async fn extend(&self, prefixes: &[String], until: Timestamp) -> Result<(), StoreError> {
        for prefix in prefixes {
            self.extend_rows(prefix, until).await?;
        }
        Ok(())
    }

    async fn purge(&self, run: &RunId, inc: Timestamp) -> Result<(), StoreError> {
        self.remove_run(run, inc).await
    }

    fn now(&self) -> Timestamp {
        self.time.now()
    }

    fn known_time(&self) -> Option<Timestamp> {
        self.time.known_time()
    }

    fn ahead_ms(&self) -> i64 {
        self.time.ahead_ms()
    }

    async fn ask_time(&self) -> Result<(), StoreError> {
        self.wire(&RowKey::from_stored("time")).await.map(drop)
    }
}

impl Table {
    /// Reads a row as it is stored.
    async fn wire(&self, key: &RowKey) -> Result<Option<Wire>, StoreError> {
        let request = GetRowRequest {
            table_name: self.name.clone(),
            primary_key: plain_buffer::encode(&[Wire::of_key(key_of(key))]),
            max_versions: Some(1),
            ..GetRowRequest::default()
        };
        let answer = self.ask::<_, GetRowResponse>("GetRow", &request, 0).await.map_err(StoreError::from)?;
        if answer.row.is_empty() {
            return Ok(None);
        }
        plain_buffer::decode_one(&answer.row).map(Some).map_err(damaged)
    }
}

fn key_of(key: &RowKey) -> Vec<(String, Value)> {
    vec![("key".to_owned(), Value::string(key.as_str()))]
}

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn size(value: Option<&Value>) -> usize {
    match value {
        Some(Value::Binary(bytes)) => bytes.len(),
        _ => 0,
    }
}

/// The error for a damaged answer. The next read may succeed.
fn damaged(error: aliyun_wire::WireError) -> StoreError {
    unclear(format!("a row came damaged: {error}"))
}

fn row_of(wire: Wire) -> Result<Row, StoreError> {
    let time = |name: &str| match wire.get(name) {
        None => Ok(None),
        Some(Value::Integer(number)) => Ok(u64::try_from(*number).ok()),
        Some(_) => Err(StoreError::Corrupt(format!("the column `{name}` holds no whole number"))),
    };
    let (check_at, expires_at) = (time("check_at")?, time("expires_at")?.unwrap_or(0));
    let (looked_at, inc) = (time("looked_at")?, time("inc")?);
    let (mut body, mut slots) = (None, BTreeMap::new());
    for cell in wire.cells {
        let slot = cell.name.strip_prefix('s').and_then(|number| number.parse().ok());
        match (cell.name.as_str(), slot, cell.value) {
            ("body", _, Some(Value::Binary(bytes))) => body = Some(Bytes::from(bytes)),
            (_, Some(slot), Some(Value::Binary(bytes))) => drop(slots.insert(slot, Bytes::from(bytes))),
            ("body", ..) | (_, Some(_), _) => {
                return Err(StoreError::Corrupt(format!("the column `{}` holds no bytes", cell.name)));
            }
            _ => {}
        }
    }
    Ok(Row { body, slots, check_at, looked_at, inc, expires_at })
}

/// Reads a counter; 0 if it is missing.
fn small(value: Option<&Value>) -> Result<u32, StoreError> {
    match value {
        None => Ok(0),
        Some(Value::Integer(number)) => {
            u32::try_from(*number).map_err(|_| StoreError::Corrupt("a counter is out of range".to_owned()))
        }
        Some(_) => Err(StoreError::Corrupt("a counter is no whole number".to_owned())),
    }
}
