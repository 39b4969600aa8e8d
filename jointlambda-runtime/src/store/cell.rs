//! Cells: small values that outlive runs, and change by compare-and-swap.
//!
//! The versions of each day are a [log], and a swap creates the next one. So tables need no further operation, and old
//! versions expire. The first writer of a day seals the log before. A reader that finds no version of the last week follows the
//! [anchors], to a version that was written to last.
//!
//! A version has a random number, which tells its writer whether a request without a response has won. After the seal, the writer
//! creates version 0 of the new day, and a reader that comes in between copies the sealed value there. Readers look back seven
//! days and rows stay for nine, so no writer creates an expired version again.
//!
//! | Cell | What lasts | Until |
//! |---|---|---|
//! | a series | each new run | that run expires |
//! | the rules of a limit | each change | for ever |
//! | a schedule | a pause, its end, a new owner, and a tick that `catch_up` could reach after a week | for ever |
//! | a schedule without overlaps, whose deadline is over a week | each tick | its run expires |
//!
//! Nothing lasts in the key of a limit. Its waiters are open calls, which a sweep sends again.

mod anchors;

use bytes::Bytes;
use jointlambda_providers::bounds::{CELL_DAYS, LASTING_DAYS};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use self::anchors::{Anchor, Anchors};
use super::log;
use crate::{
    backend::{NewRow, Row},
    codec,
    error::{Fault, StoreError},
    id::{Digest, RowKey},
    random,
    runtime::Runtime,
    time::{DAY_MS, Timestamp},
    wire::note::Note,
};

/// How many days a reader looks back. Rows stay for longer, so no writer creates an expired version again.
pub(crate) const READ_DAYS: u32 = CELL_DAYS - 2;

#[derive(Clone, Serialize, Deserialize)]
struct Version {
    /// By this a writer knows its own row, if the response was lost.
    nonce: u64,
    /// The day whose log continues this one.
    sealed_for: Option<u32>,
    /// Empty in a new cell.
    value: Bytes,
}

/// A cell as it was read.
#[derive(Clone)]
pub(crate) struct Cell<'r> {
    runtime: &'r Runtime,
    name: Digest,
    day: u32,
    length: u32,
    value: Bytes,
    /// When the last version of the day expires.
    expires_at: Timestamp,
    /// Until when some version lasts. It is 0 after a swap by a release up to a21105e.
    kept_until: Timestamp,
    /// Whether it is only read for its value. Otherwise a reader begins the log that a seal names.
    is_peeked: bool,
    /// The restarts of the table before it was read. After another one, the next version may be behind a gap.
    restarts: u64,
}

impl<'r> Cell<'r> {
    pub(crate) async fn read(runtime: &'r Runtime, name: &str) -> Result<Self, Fault> {
        Cell::new(runtime, name).await?.read_with_anchors().await
    }

    /// Reads the value of a cell. This never writes, so a plan can do it.
    pub(crate) async fn peek<T: DeserializeOwned + Default>(
        runtime: &'r Runtime,
        name: &str,
    ) -> Result<T, Fault> {
        let cell = Cell { is_peeked: true, ..Cell::new(runtime, name).await? };
        cell.read_with_anchors().await?.value()
    }

    /// Reads a cell whose versions never [last](Self::swap_until). Each missing row is billed, so this looks for no anchor.
    pub(crate) async fn read_recent(runtime: &'r Runtime, name: &str) -> Result<Self, Fault> {
        Cell::new(runtime, name).await?.read_with(Vec::new()).await
    }

    pub(crate) fn value<T: DeserializeOwned + Default>(&self) -> Result<T, Fault> {
        if self.is_new() { Ok(T::default()) } else { codec::decode(&self.value, "a cell") }
    }

    pub(crate) fn is_new(&self) -> bool {
        self.value.is_empty()
    }

    /// Whether nobody has written it for a week. Then it lacks the swaps after the last one that has lasted.
    pub(crate) fn is_restored(&self) -> bool {
        self.length == 0 && !self.is_new()
    }

    /// Corrects a restored value. Others may copy it from the seal of the next swap, and would not know that it is old.
    pub(crate) fn restore_as(&mut self, value: &impl Serialize) -> Result<(), Fault> {
        self.value = codec::encode(value, "a cell")?;
        Ok(())
    }

    /// Until when it can be read without another swap.
    pub(crate) fn kept_until(&self) -> Timestamp {
        self.kept_until
    }

    /// The shard that holds it.
    pub(crate) fn shard(&self) -> Option<usize> {
        self.runtime.home_rows().shard_of(&self.key(self.day, 0))
    }

    /// Sets the value for a week, unless it has changed since it was read. After `false`, read the cell again.
    pub(crate) async fn swap(mut self, value: &impl Serialize) -> Result<bool, Fault> {
        let value = codec::encode(value, "a cell")?;
        Ok(self.turn_to_today().await? && self.append(None, value, self.short_expiry()).await?)
    }

    /// Like [`swap`](Self::swap), for a value that lasts. Swaps of one day with the same `until` share an anchor.
    pub(crate) async fn swap_until(
        mut self,
        value: &impl Serialize,
        until: Timestamp,
    ) -> Result<bool, Fault> {
        let value = codec::encode(value, "a cell")?;
        if !self.turn_to_today().await? {
            return Ok(false);
        }

        // The anchor comes first, so that a crash leaves no version that cannot be found.
        let until = until.max(end_of(self.day + LASTING_DAYS + 1));
        if self.expires_at < until {
            let anchor = Anchor { day: self.day, version: self.length, until };
            match anchor.add(self.runtime, self.name).await {
                Err(Fault::Store(StoreError::Denied(_))) => return self.swap_instead(value).await,
                added => added?,
            }
        }

        self.kept_until = self.kept_until.max(until);
        self.append(None, value, until).await
    }

    /// Sets the value for a week, because the table refuses lasting rows. Later sweeps try again.
    async fn swap_instead(mut self, value: Bytes) -> Result<bool, Fault> {
        if self.length > 0 && self.value == value {
            return Ok(true);
        }

        self.kept_until = 0;
        let is_swapped = self.append(None, value, self.short_expiry()).await?;
        tracing::warn!(
            "the table keeps a series or a pause only while sweeps renew it: build and apply the workflow's store again"
        );
        Ok(is_swapped)
    }

    async fn new(runtime: &'r Runtime, name: &str) -> Result<Self, Fault> {
        let rows = runtime.home_rows();
        rows.learn_time().await?;

        // A new cell seals yesterday: it may still be today for another writer.
        let day = day_of(rows.now()) - 1;
        let name = Digest::of(name.as_bytes());
        Ok(Cell {
            runtime,
            name,
            day,
            length: 0,
            value: Bytes::new(),
            expires_at: 0,
            kept_until: 0,
            is_peeked: false,
            restarts: rows.restarts(),
        })
    }

    async fn read_with_anchors(self) -> Result<Self, Fault> {
        let anchors = Anchors::all(self.runtime, self.name).collect();
        self.read_with(anchors).await
    }

    async fn read_with(mut self, anchors: Vec<Anchors<'_>>) -> Result<Self, Fault> {
        let today = self.day + 1;
        let is_known = || log::known_length(self.runtime, &self.key(today, 0)) > 0;
        if is_known() {
            let read = self.clone().read_from(today).await;
            // Otherwise the table has lost the versions of today.
            if read.is_ok() || is_known() {
                return read;
            }
        }

        let days = today.saturating_sub(READ_DAYS)..today + 2;
        let keys = days.clone().map(|day| self.key(day, 0)).chain(anchors.iter().map(|log| log.key(0)));
        let rows = self.runtime.home_rows().get_many(&Vec::from_iter(keys)).await?;
        let exists = |row: &Option<Row>| row.as_ref().is_some_and(|row| row.body.is_some());
        let (of_days, of_anchors) = rows.split_at(days.len());
        if let Some((day, _)) = days.zip(of_days).rfind(|(_, row)| exists(row)) {
            return self.read_from(day).await;
        }

        let mut found = Vec::new();
        for (log, first) in anchors.into_iter().zip(of_anchors) {
            if exists(first) {
                found.extend(log.newest_version().await?);
            }
        }
        if let Some((_, row)) = found.into_iter().max_by_key(|(place, _)| *place) {
            self.load(Some(row))?;
        }
        Ok(self)
    }

    /// Reads the last version of a day, or of the days for which that is sealed.
    async fn read_from(mut self, mut day: u32) -> Result<Self, Fault> {
        loop {
            let (length, last) =
                log::end(self.runtime, |version| RowKey::cell(&self.name, day, version)).await?;
            let Some(next) = self.load(last)? else { return Ok(Cell { day, length, ..self }) };

            day = next;
            self.day = next;
            if !self.is_peeked {
                self.append(None, self.value.clone(), self.short_expiry()).await?;
            } else if self.runtime.home_rows().get(&self.key(day, 0)).await?.is_none() {
                return Ok(self);
            }
        }
    }

    /// Takes the value of a version. Returns the day for which that is a seal.
    fn load(&mut self, row: Option<Row>) -> Result<Option<u32>, Fault> {
        let Some(Row { body: Some(body), expires_at, .. }) = row else {
            return Err(StoreError::Unknown("a version of a cell is gone".to_owned()).into());
        };

        let (version, note) = Note::unpack::<Version>(&body, "a cell")?;
        self.value = version.value;
        self.expires_at = expires_at;
        self.kept_until = note.kept_until.unwrap_or(0);
        Ok(version.sealed_for)
    }

    /// Seals the log of an earlier day. Returns `false` if the cell may have changed since it was read.
    async fn turn_to_today(&mut self) -> Result<bool, Fault> {
        let today = self.today();
        if self.day >= today {
            return Ok(true);
        }

        let was_suspended = self.day + READ_DAYS < today;
        if was_suspended || !self.append(Some(today), self.value.clone(), self.short_expiry()).await? {
            return Ok(false);
        }

        self.day = today;
        self.length = 0;
        self.expires_at = 0;
        Ok(true)
    }

    /// Returns whether the next version is this one.
    async fn append(
        &self,
        sealed_for: Option<u32>,
        value: Bytes,
        expires_at: Timestamp,
    ) -> Result<bool, Fault> {
        let version = Version { nonce: random::rng().u64(..), sealed_for, value };
        let note = Note { kept_until: (self.kept_until > 0).then_some(self.kept_until), ..Note::default() };
        let body = note.after(codec::pack_row(&version));

        let key = self.key(self.day, self.length);
        let row = NewRow { body: body.clone(), expires_at, ..NewRow::default() };
        let existing =
            Box::pin(self.runtime.home_rows().insert_unless_restarted(&key, row, self.restarts)).await?;
        if self.length == 0 {
            log::remember_length(self.runtime, key, 1);
        }
        Ok(existing.is_none_or(|row| row.body == Some(body)))
    }

    fn key(&self, day: u32, version: u32) -> RowKey {
        RowKey::cell(&self.name, day, version)
    }

    fn today(&self) -> u32 {
        day_of(self.runtime.home_rows().now())
    }

    fn short_expiry(&self) -> Timestamp {
        self.runtime.home_rows().now() + u64::from(CELL_DAYS) * DAY_MS
    }
}

impl Runtime {
    /// Until when the rows of a run stay that starts by tomorrow. It is the same all day.
    pub(crate) fn expiry_of_new_runs(&self) -> Timestamp {
        self.expires_at(&self.term_from(end_of(day_of(self.home_rows().now()) + 1)))
    }
}

fn end_of(day: u32) -> Timestamp {
    u64::from(day) * DAY_MS
}

/// Counted from 1, so that each day has a yesterday.
pub(crate) fn day_of(time: Timestamp) -> u32 {
    (time / DAY_MS) as u32 + 1
}
