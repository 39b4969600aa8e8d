//! Anchors: rows that name a lasting version of a cell, so that a reader finds it after any number of days.
//!
//! They are in logs. All rows of such a log expire on one day, and the log is named after that day. Only five days can be
//! chosen at any time, so a reader finds all logs in one request, whichever deadlines their writers had.
//!
//! A log expires within 128 days, within 2,048 days, or never. An anchor holds three numbers, and no data of a run.

use std::collections::BTreeSet;

use jointlambda_providers::bounds::FOR_EVER;
use serde::{Deserialize, Serialize};

use super::{day_of, end_of};
use crate::{
    backend::{NewRow, Row},
    codec,
    error::{Fault, StoreError},
    id::{Digest, RowKey},
    runtime::Runtime,
    store::log,
    time::Timestamp,
};

/// A log expires on one of the next two multiples of so many days, or never. This is a part of the stored format.
const STEPS: [u32; 2] = [64, 1_024];
/// How many anchors one request reads.
const PAGE: usize = 16;
/// How many anchors of other writers one passes before it gives up.
const MAX_PASSED: u32 = 64;

/// Says that a version lasts, unless another writer was faster. The versions that follow it on that day may last, too.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Anchor {
    pub(super) day: u32,
    pub(super) version: u32,
    pub(super) until: Timestamp,
}

/// One log of anchors. They are in rising order.
#[derive(Clone, Copy)]
pub(super) struct Anchors<'r> {
    runtime: &'r Runtime,
    cell: Digest,
    last_day: u32,
}

impl Anchor {
    /// Appends it to the first log that lasts long enough. If that has a later anchor, this version is taken already.
    pub(super) async fn add(self, runtime: &Runtime, cell: Digest) -> Result<(), Fault> {
        let anchors = Anchors::all(runtime, cell)
            .find(|anchors| end_of(anchors.last_day) >= self.until.min(FOR_EVER))
            .expect("the last log never expires");
        let row = NewRow {
            body: codec::pack_row(&self),
            expires_at: end_of(anchors.last_day),
            ..NewRow::default()
        };

        let (length, mut last) = log::end(runtime, |position| anchors.key(position)).await?;
        for position in length..length + MAX_PASSED {
            if log::content(last)? >= Some(self) {
                return Ok(());
            }
            (last, _) = runtime.home_rows().insert(&anchors.key(position), row.clone(), &[]).await?;
            if last.is_none() {
                return Ok(());
            }
        }
        Err(StoreError::Throttled.into())
    }
}

impl<'r> Anchors<'r> {
    /// The logs that a cell may have today. Each stays in this list until it expires.
    pub(super) fn all(runtime: &'r Runtime, cell: Digest) -> impl Iterator<Item = Self> {
        let today = day_of(runtime.home_rows().now());
        let next = STEPS.map(|step| [0, step].map(|more| today.next_multiple_of(step) + more));
        let last_days = BTreeSet::from_iter(next.into_iter().flatten().chain([day_of(FOR_EVER)]));
        last_days.into_iter().map(move |last_day| Anchors { runtime, cell, last_day })
    }

    pub(super) fn key(self, position: u32) -> RowKey {
        RowKey::anchor(&self.cell, self.last_day, position)
    }

    /// The newest version that these anchors lead to, with its day and number.
    pub(super) async fn newest_version(self) -> Result<Option<((u32, u32), Row)>, Fault> {
        let rows = self.runtime.home_rows();
        let (length, _) = log::end(self.runtime, |position| self.key(position)).await?;
        let keys = Vec::from_iter((0..length).rev().map(|position| self.key(position)));

        for keys in keys.chunks(PAGE) {
            for row in rows.get_many(keys).await? {
                let Some(Anchor { day, version, until }) = log::content(row)? else { continue };
                if until < rows.now() {
                    continue;
                }

                let key = |after: u32| RowKey::cell(&self.cell, day, version + after);
                // Versions that this process has seen may have expired since.
                log::remember_length(self.runtime, key(0), 0);
                if let (count, Some(row)) = log::end(self.runtime, key).await? {
                    return Ok(Some(((day, version + count), row)));
                }
            }
        }
        Ok(None)
    }
}
