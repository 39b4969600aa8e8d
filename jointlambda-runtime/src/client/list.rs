//! Lists runs.

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::Core;
use crate::{
    backend::{Band, Page, Row},
    client::{RunError, Status, ended, record_of, status_of},
    error::Fault,
    id::{RowKey, RunId},
    store::timers::Timers,
    time::Timestamp,
    wire::record::{END, REDRIVEN, RunRecord},
};

/// The maximum number of runs in a list.
pub const MAX_LISTED: usize = 10_000;
/// How many rows one request reads.
const PAGE: usize = 1_000;

/// Whether a run belongs in a list.
type Matches<'a> = &'a (dyn Fn(&RunSummary) -> bool + Send + Sync);

/// Which runs to list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Which {
    /// The runs of this deployment that have not ended, from the run index.
    Open,
    /// All runs that still have rows: for 8 days, or as [`Options::retention`](crate::Options::retention)
    /// says. This reads the whole table.
    All,
}

/// A run in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunSummary {
    /// The run's id, which is derived from its key.
    #[serde(with = "crate::id::text")]
    pub run: RunId,
    /// The idempotency key.
    pub key: String,
    /// What the run is doing.
    pub status: Status,
    /// When the run was started, or last redriven, in milliseconds since the epoch.
    pub started_at: Timestamp,
    /// When the run ended, in milliseconds since the epoch.
    pub ended_at: Option<Timestamp>,
    /// Whether the run belongs to another deployment of the workflow.
    pub is_of_another_version: bool,
    /// Whether the run was redriven.
    #[serde(default)]
    pub is_redriven: bool,
}

impl RunSummary {
    /// Whether this run comes later in a list than the run with this `started_at` and `key`. A list has the
    /// newest runs first.
    pub fn is_before(&self, started_at: Timestamp, key: &str) -> bool {
        (started_at, &*self.key) > (self.started_at, key)
    }
}

/// A list of runs, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RunList {
    /// The runs.
    pub runs: Vec<RunSummary>,
    /// How many run rows this version cannot read.
    pub unreadable: usize,
    /// Whether there may be more runs.
    pub truncated: bool,
}

impl Core {
    pub(super) fn list_matching<'a>(
        &'a self,
        which: Which,
        most: usize,
        matches: Matches<'a>,
    ) -> BoxFuture<'a, Result<RunList, RunError>> {
        Box::pin(async move {
            let most = most.clamp(1, MAX_LISTED);
            let mut list = RunList::default();
            let open = match which {
                Which::Open => self.open(MAX_LISTED + 1).await?,
                Which::All => Vec::new(),
            };
            // The index is ordered by due time, not by start time. So a cut list of its entries could miss the
            // newest runs.
            let is_indexed = which == Which::Open && open.len() <= MAX_LISTED;
            let mut from_index = is_indexed.then_some(open);
            let mut after = None;
            loop {
                let page = match from_index.take() {
                    Some(keys) => Page { keys, next: None },
                    None => self.rows().runs(after.as_ref(), PAGE).await?,
                };
                for keys in page.keys.chunks(PAGE) {
                    self.read_into(&mut list, which, keys).await?;
                    list.runs.retain(matches);
                    list.runs.sort_by(|a, b| (b.started_at, &a.key).cmp(&(a.started_at, &b.key)));
                    list.truncated |= list.runs.len() > most;
                    list.runs.truncate(most);
                }
                after = page.next;
                if after.is_none() {
                    // An unreadable row may belong to any workflow, and have any status.
                    if which == Which::Open && !is_indexed {
                        list.unreadable = 0;
                    }
                    return Ok(list);
                }
            }
        })
    }

    /// The keys of the runs of this deployment that have not ended.
    async fn open(&self, most: usize) -> Result<Vec<RowKey>, Fault> {
        let mut keys = Vec::new();
        for band in [Band::Young, Band::Old] {
            keys.extend(Timers::of(&self.runtime).due(band, Timestamp::MAX, most - keys.len()).await?);
        }
        Ok(keys)
    }

    async fn read_into(&self, list: &mut RunList, which: Which, keys: &[RowKey]) -> Result<(), Fault> {
        for (key, row) in keys.iter().zip(self.rows().get_many(keys).await?) {
            // The row may have expired or been purged meanwhile.
            let Some(mut row) = row.filter(|row| row.body.is_some()) else { continue };
            if which == Which::Open && row.slots.contains_key(&END) {
                continue;
            }
            let Ok(mut record) = record_of(&row) else {
                list.unreadable += 1;
                continue;
            };
            if which == Which::Open && record.deployment != self.runtime.deployment {
                continue;
            }
            let run = self.run_id(&record.key);
            if which == Which::All {
                if RowKey::run(&run) != *key {
                    // This run continues another run, which is in the list.
                    continue;
                }
                if row.slots.contains_key(&REDRIVEN)
                    && let Some((_, latest, _)) = self.latest(&run).await?
                {
                    (record, row) = (record_of(&latest)?, latest);
                }
            }
            list.runs.push(self.summary_of(record, &row)?);
        }
        Ok(())
    }

    pub(super) fn summary<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<RunSummary, RunError>> {
        Box::pin(async move {
            self.check_moved::<RunError>(run).await?;
            let (_, row, _) = self.latest(run).await?.ok_or_else(|| RunError::NoSuchRun(run.clone()))?;
            Ok(self.summary_of(record_of(&row)?, &row)?)
        })
    }

    fn summary_of(&self, record: RunRecord, row: &Row) -> Result<RunSummary, Fault> {
        Ok(RunSummary {
            run: self.run_id(&record.key),
            status: status_of(row)?,
            started_at: record.term.started_at,
            ended_at: ended(row)?.map(|end| record.term.started_at.saturating_add(end.stamp.at_ms)),
            is_of_another_version: record.deployment != self.runtime.deployment,
            is_redriven: record.term.origin.is_some(),
            key: record.key,
        })
    }
}
