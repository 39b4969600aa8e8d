//! The run index: a separate table, with entries in the order of their next check. A row and its entry cannot
//! be written in one step, so an entry counts only if its row has the same place.
//!
//! An entry stays when its run ends, and a later look removes it. An extra entry does no harm, but a sweep
//! would never find a run without one. So a row records the version of its own entry, and that version is
//! removed only after the row has moved to another entry.
//!
//! A sweep moves a row only from the version that it has read. So if two sweeps move a run at once, at worst one extra entry is
//! left. A sweep reads the rows of leftover entries and removes those entries, 128 at a time, until it has passed them all. If
//! that takes over 30 s, it first handles the due runs that it has found.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use aliyun_wire::tablestore::{
    message::{Condition, DeleteRowRequest, DeleteRowResponse, PutRowRequest, PutRowResponse, RowExistence},
    plain_buffer,
    row::{Cell, Row as Wire, Value},
};
use futures_util::{StreamExt, future::try_join_all, stream};

use super::{
    RANGE, SHARDS, Table, VERSION, signed,
    wire::{Refused, Test},
};
use jointlambda_deploy::{batch_get, in_flight};
use jointlambda_providers::Provider;
use jointlambda_providers::bounds::FOR_EVER;
use jointlambda_runtime::{
    backend::{Check, Entries, IndexPart, Look, StoreError, Timestamp},
    error::chain,
    id::{DeploymentId, RowKey},
    random,
};

/// How long an entry stays that does not match its row, in milliseconds. That is longer than the difference
/// between clocks.
const STALE_FOR: u64 = 60_000;
/// How many stale entries are removed at once.
const REMOVED_AT_ONCE: usize = in_flight::MOST;
/// The least and the most entries that a look reads from a shard at once. In between, it reads as many as the
/// caller asks for.
const LEAST_READ: usize = 100;
const MOST_READ: usize = 1_000;
/// After this time, a look for what is due returns the rows that it has found, so that its sweep has time to handle them. A look
/// that has found none continues, however many stale entries come first.
const LOOKS_FOR: Duration = Duration::from_secs(30);
/// How often to try a move while others move the same row. In each round, one of them succeeds.
const MOVES: u32 = 8;

/// An entry of the run index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    check_at: Timestamp,
    key: RowKey,
    /// A random number, drawn anew each time the entry is written.
    version: Option<i64>,
}

impl Entry {
    /// Whether the row has this place in the run index.
    fn matches_row(&self, row: &Wire, shard: &str) -> bool {
        let is_there = matches!(row.get("shard"), Some(Value::String(said)) if said == shard);
        is_there && row.get("check_at") == Some(&Value::Integer(signed(self.check_at)))
    }
}

/// The progress of a look in one shard, which it reads in pieces.
struct Reading {
    shard: String,
    /// Entries that were read, but not yet handled.
    entries: VecDeque<Entry>,
    /// Where the next piece begins; `None` at the end of the shard.
    next: Option<Vec<(String, Value)>>,
}

impl Reading {
    fn new(shard: String, from: Timestamp) -> Self {
        let next = vec![
            ("shard".to_owned(), Value::string(shard.as_str())),
            ("check_at".to_owned(), Value::Integer(signed(from))),
            ("key".to_owned(), Value::InfMin),
        ];
        Reading { shard, entries: VecDeque::new(), next: Some(next) }
    }
}

/// The earliest entries of all shards, each with its shard. Returns up to `most`, and stops earlier when a
/// shard must be read further to find the next one.
fn earliest(readings: &mut [Reading], most: usize) -> Vec<(usize, Entry)> {
    let mut earliest = Vec::new();
    while earliest.len() < most && !readings.iter().any(|one| one.entries.is_empty() && one.next.is_some()) {
        let fronts = readings.iter().enumerate();
        let fronts = fronts.filter_map(|(index, one)| Some((one.entries.front()?, index)));
        let Some((_, first)) = fronts.min() else { break };
        earliest.extend(readings[first].entries.pop_front().map(|entry| (first, entry)));
    }
    earliest
}

impl Table {
    /// Writes an entry of the run index, or overwrites it. Returns its new version.
    pub(super) async fn enter(&self, key: &RowKey, check: Check) -> Result<i64, StoreError> {
        let version = random::rng().i64(..);
        let request = PutRowRequest {
            table_name: self.index.clone(),
            row: plain_buffer::encode(&[Wire {
                cells: vec![Cell::put(VERSION, Value::Integer(version))],
                ..Wire::of_key(entry(key, &shard(check.part, key), check.at))
            }]),
            condition: Condition { row_existence: RowExistence::Ignore as i32, column_condition: None },
            return_content: None,
            transaction_id: None,
        };
        let answer = self.ask::<_, PutRowResponse>("PutRow", &request, 0).await;
        answer.map(|_| version).map_err(StoreError::from)
    }

    /// Writes the entry of a row again if its time has already come: a look may have taken the first one for
    /// stale and removed it. The row does not record the version of this second entry. So a look removes it
    /// later, and the next move does not.
    pub(super) async fn enter_late(&self, key: &RowKey, check: Check) -> Result<(), StoreError> {
        if self.time.now() >= check.at { self.enter(key, check).await.map(drop) } else { Ok(()) }
    }

    /// Removes an entry of the run index, unless it was written again after this version.
    async fn leave(
        &self,
        key: &RowKey,
        shard: &str,
        check_at: Timestamp,
        version: Option<i64>,
    ) -> Result<(), StoreError> {
        let test = version.map(|version| Test::Is(VERSION.to_owned(), version).encode());
        let request = DeleteRowRequest {
            table_name: self.index.clone(),
            primary_key: plain_buffer::encode(&[Wire {
                delete: true,
                ..Wire::of_key(entry(key, shard, check_at))
            }]),
            condition: Condition { row_existence: RowExistence::Ignore as i32, column_condition: test },
            return_content: None,
            transaction_id: None,
        };
        match self.ask::<_, DeleteRowResponse>("DeleteRow", &request, 0).await {
            // If the entry stays, the next look finds it again.
            Ok(_) | Err(Refused::Condition | Refused::ConditionUnsigned) => Ok(()),
            Err(Refused::Error(error)) => Err(error),
        }
    }

    /// [`due`](jointlambda_runtime::backend::Table::due). Skips entries that do not match their rows. Recent
    /// ones may belong to runs that are just being created; older ones are removed.
    pub(super) async fn find_due(
        &self,
        part: IndexPart,
        until: Timestamp,
        limit: usize,
    ) -> Result<Vec<RowKey>, StoreError> {
        let mut readings = readings_of(part, 0);
        let mut piece = limit.clamp(LEAST_READ, MOST_READ);
        let mut due = Vec::new();

        // A list asks for future times too, and takes a short answer for a whole one.
        let ends = (until <= self.time.now()).then(|| Instant::now() + LOOKS_FOR);

        while due.len() < limit && (due.is_empty() || ends.is_none_or(|ends| Instant::now() < ends)) {
            try_join_all(readings.iter_mut().map(|one| self.read_on(one, until, piece))).await?;
            let entries = earliest(&mut readings, piece);
            if entries.is_empty() {
                break;
            }
            let keys: Vec<RowKey> = entries.iter().map(|(_, entry)| entry.key.clone()).collect();
            let read =
                batch_get::read(Provider::ALIYUN, &keys, |keys| self.read(keys, &["check_at", "shard"]));
            let (rows, mut stale) = (read.await?, Vec::new());
            for ((shard, entry), row) in entries.into_iter().zip(rows) {
                if row.is_some_and(|row| entry.matches_row(&row, &readings[shard].shard)) {
                    due.push(entry.key);
                } else if entry.check_at.saturating_add(STALE_FOR) < self.time.now() {
                    stale.push((shard, entry));
                }
            }
            // Create all futures first: a closure that is held across an `await` would make this future
            // impossible to spawn.
            let leave = |(shard, entry): &(usize, Entry)| {
                let shard = readings[*shard].shard.clone();
                let entry = entry.clone();
                async move { self.leave(&entry.key, &shard, entry.check_at, entry.version).await }
            };
            let leaves: Vec<_> = stale.iter().map(leave).collect();
            // If an entry cannot be removed, the next look finds it again.
            let left =
                stream::iter(leaves).buffer_unordered(REMOVED_AT_ONCE).filter_map(async |one| one.err());
            if let Some(error) = left.collect::<Vec<_>>().await.first() {
                tracing::warn!(error = chain(&error), "failed to remove stale entries of the run index");
            }

            // Many more stale entries may follow.
            piece = (piece * 2).min(MOST_READ);
        }
        due.truncate(limit);
        Ok(due)
    }

    /// [`entries`](jointlambda_runtime::backend::Table::entries).
    pub(super) async fn find_entries(
        &self,
        part: IndexPart,
        from: Timestamp,
        about: usize,
    ) -> Result<Entries, StoreError> {
        let share = Entries::share_of_shard(about, SHARDS.len());
        let shards = readings_of(part, from).into_iter().map(|reading| self.entries_in(reading, share));
        Ok(Entries::merged(try_join_all(shards).await?))
    }

    async fn entries_in(&self, mut reading: Reading, share: usize) -> Result<Entries, StoreError> {
        let mut found = Vec::new();
        loop {
            self.read_on(&mut reading, Timestamp::MAX, share.max(found.len())).await?;
            found.extend(reading.entries.drain(..).map(|entry| (entry.check_at, entry.key)));

            if reading.next.is_none() {
                return Ok(Entries { found, next: None });
            }
            if let Some(page) = Entries::of_first(&found) {
                return Ok(page);
            }
        }
    }

    /// Removes the entry of a row that is about to be removed. No look would remove an entry whose time never comes.
    pub(super) async fn leave_with(&self, key: &RowKey, row: &Wire) -> Result<(), StoreError> {
        let (Some(Value::Integer(at)), Some(Value::String(shard))) = (row.get("check_at"), row.get("shard"))
        else {
            return Ok(());
        };
        self.leave(key, shard, at.unsigned_abs(), None).await
    }

    /// [`deployments`](jointlambda_runtime::backend::Table::deployments): skips from each one to the next.
    pub(super) async fn find_deployments(&self) -> Result<Vec<DeploymentId>, StoreError> {
        let bound = |shard: Value, rest: Value| {
            vec![("shard".to_owned(), shard), ("check_at".to_owned(), rest.clone()), ("key".to_owned(), rest)]
        };
        let (mut all, mut from) = (Vec::new(), Some(bound(Value::InfMin, Value::InfMin)));
        while let Some(start) = from {
            let end = bound(Value::InfMax, Value::InfMax);
            let (rows, next) = self.range((&self.index, &[VERSION]), start, end, 1).await?;
            let found = rows.first().and_then(|row| match row.key.first() {
                Some((_, Value::String(shard))) => DeploymentId::of_part(shard),
                _ => None,
            });
            // `~` sorts after the letters of all bands.
            from = found.map(|id| bound(Value::string(format!("{id}~")), Value::InfMin)).or(next);
            all.extend(found);
        }
        Ok(all)
    }

    /// Reads the next piece of a shard, up to a time, if every entry read so far was handled.
    async fn read_on(&self, one: &mut Reading, until: Timestamp, piece: usize) -> Result<(), StoreError> {
        let to = vec![
            ("shard".to_owned(), Value::string(one.shard.as_str())),
            ("check_at".to_owned(), Value::Integer(signed(until))),
            ("key".to_owned(), Value::InfMax),
        ];
        while one.entries.is_empty()
            && let Some(start) = one.next.take()
        {
            let most = i32::try_from(piece).unwrap_or(RANGE).min(RANGE);
            let (rows, next) = self.range((&self.index, &[VERSION]), start, to.clone(), most).await?;
            one.next = next;
            for row in rows {
                let [_, (_, Value::Integer(at)), (_, Value::String(key))] = row.key.as_slice() else {
                    return Err(StoreError::Corrupt("an entry of the run index has another key".to_owned()));
                };
                let check_at = u64::try_from(*at).unwrap_or(0);
                let (key, version) = (RowKey::from_stored(key.as_str()), version_of(&row));
                one.entries.push_back(Entry { check_at, key, version });
            }
        }
        Ok(())
    }

    /// [`postpone`](jointlambda_runtime::backend::Table::postpone): writes the new entry first, and removes
    /// the old one last.
    ///
    /// The row changes only if it still has the values that were read. Otherwise another move may have
    /// started from the same old entry, and may have removed the new one.
    pub(super) async fn move_in_index(&self, key: &RowKey, look: Look) -> Result<(), StoreError> {
        for _ in 0..MOVES {
            let Some(row) = self.wire(key).await? else { return Ok(()) };
            let (at, before) = match (row.get("check_at"), row.get("shard")) {
                (Some(Value::Integer(at)), Some(Value::String(shard))) => (*at, shard.as_str()),
                _ => return Ok(()),
            };
            if look.inc.is_some_and(|inc| row.get("inc") != Some(&Value::Integer(signed(inc)))) {
                return Ok(());
            }
            // Rows of earlier releases have no version.
            let version = version_of(&row);
            let is_moved = (before, at) != (&*shard(look.next.part, key), signed(look.next.at));
            let mut cells = vec![Cell::put("looked_at", Value::Integer(signed(look.looked_at)))];
            if is_moved {
                let version = self.enter(key, look.next).await?;
                cells.extend(place(key, look.next, version));
            }
            let mut tests = vec![Test::Has("check_at".to_owned(), at)];
            tests.push(match version {
                Some(version) => Test::Has(VERSION.to_owned(), version),
                None => Test::Missing(VERSION.to_owned()),
            });
            tests.extend(look.inc.map(|inc| Test::Has("inc".to_owned(), signed(inc))));
            if self.update_until(key, cells, Test::All(tests), FOR_EVER).await?.is_some() {
                self.enter_late(key, look.next).await?;
                // Without a version, this could remove an entry that was written again. Leave it to a look.
                if is_moved && version.is_some() {
                    self.leave(key, before, u64::try_from(at).unwrap_or(0), version).await?;
                }
                return Ok(());
            }
        }
        Err(StoreError::Throttled)
    }
}

/// Begins to read each shard of a part, from a time on.
fn readings_of(part: IndexPart, from: Timestamp) -> Vec<Reading> {
    SHARDS.iter().map(|&digit| Reading::new(format!("{part}{}", char::from(digit)), from)).collect()
}

/// The version in an entry, or in the row that it belongs to.
fn version_of(row: &Wire) -> Option<i64> {
    match row.get(VERSION) {
        Some(Value::Integer(version)) => Some(*version),
        _ => None,
    }
}

/// The shard of the run index for a row.
fn shard(part: IndexPart, key: &RowKey) -> String {
    format!("{part}{}", key.shard())
}

/// The columns with a row's place in the run index, and with the version of its entry.
pub(super) fn place(key: &RowKey, check: Check, version: i64) -> [Cell; 3] {
    [
        Cell::put("check_at", Value::Integer(signed(check.at))),
        Cell::put("shard", Value::string(shard(check.part, key))),
        Cell::put(VERSION, Value::Integer(version)),
    ]
}

/// The key of an entry of the run index.
fn entry(key: &RowKey, shard: &str, check_at: Timestamp) -> Vec<(String, Value)> {
    vec![
        ("shard".to_owned(), Value::string(shard)),
        ("check_at".to_owned(), Value::Integer(signed(check_at))),
        ("key".to_owned(), Value::string(key.as_str())),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use jointlambda_providers::deployed::{INDEX_KEYS, ROW_KEY};

    fn reading(times: &[Timestamp], is_all: bool) -> Reading {
        let entry =
            |&check_at: &Timestamp| Entry { check_at, key: RowKey::from_stored("key"), version: None };
        let one = Reading::new("0".to_owned(), 0);
        Reading { entries: times.iter().map(entry).collect(), next: one.next.filter(|_| !is_all), ..one }
    }

    fn times(readings: &mut [Reading], most: usize) -> Vec<(usize, Timestamp)> {
        earliest(readings, most).into_iter().map(|(shard, entry)| (shard, entry.check_at)).collect()
    }

    #[test]
    fn the_keys_are_called_as_in_the_deployed_table() {
        let [part, time] = INDEX_KEYS;
        let key = entry(&RowKey::from_stored("key"), "0", 1);
        assert_eq!(key.iter().map(|(name, _)| &**name).collect::<Vec<_>>(), [part, time, ROW_KEY]);
    }

    #[test]
    fn the_earliest_of_all_shards_come_first_as_far_as_is_known() {
        let mut readings = [reading(&[1, 4, 9], true), reading(&[2, 3], false), reading(&[], true)];
        assert_eq!(times(&mut readings, 2), [(0, 1), (1, 2)]);
        // The second shard has more entries after 3, which may come before 4.
        assert_eq!(times(&mut readings, 9), [(1, 3)]);
        readings[1].next = None;
        assert_eq!(times(&mut readings, 9), [(0, 4), (0, 9)]);
        assert_eq!(times(&mut readings, 9), []);
    }
}
