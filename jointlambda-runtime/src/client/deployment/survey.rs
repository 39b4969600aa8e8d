//! Surveys the open runs of all versions, however many there are. Up to [`MAX_LISTED`] of a version are all read. Beyond that,
//! the catalog counts them, and leads to those that may be in trouble.

use std::collections::HashSet;

use futures_util::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};

use crate::client::{Client, Core, MAX_LISTED, RunError, RunList, RunSummary, Which, lists::list::Version};
use crate::{
    backend::{Band, Search},
    error::Fault,
    id::{DeploymentId, RowKey, RunId},
    store::timers::{PAGE, Timers},
    time::Timestamp,
};

/// How many runs without a worker are checked concurrently.
const AT_ONCE: usize = 128;

/// What `doctor` needs to know about the open runs.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Survey {
    /// The runs of this version.
    pub own: Keys,
    /// Those of them that were read, with their keys. The most likely to be stalled come first.
    pub suspects: Vec<(RunId, String)>,
    /// When the oldest one that was read began.
    pub oldest: Option<Timestamp>,
    pub of_other_versions: Keys,
    /// The runs that no worker will continue, of any version.
    pub stranded: Keys,
    /// Whether more runs are busy than were read.
    pub has_unread_busy_runs: bool,
    /// How many runs of versions without workers were not read, and are left to the workers that take them over.
    pub unchecked: u64,
    /// The ids of damaged runs.
    pub damaged: Vec<String>,
}

/// A number of runs, with the keys of some.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Keys {
    pub count: u64,
    /// Whether there may be more than were counted.
    pub is_truncated: bool,
    pub some: Vec<String>,
}

impl Keys {
    /// Adds other runs.
    pub fn add(&mut self, other: Keys) {
        self.count += other.count;
        self.is_truncated |= other.is_truncated;
        self.some.extend(other.some);
    }
}

impl From<RunList> for Keys {
    fn from(RunList { runs, truncated, .. }: RunList) -> Self {
        Keys {
            count: runs.len() as u64,
            is_truncated: truncated,
            some: runs.into_iter().map(|run| run.key).collect(),
        }
    }
}

impl<W> Client<W> {
    #[doc(hidden)]
    pub async fn survey(&self) -> Result<Survey, RunError> {
        Ok(self.core.located().await?.survey().await?)
    }
}

impl Core {
    fn survey(&self) -> BoxFuture<'_, Result<Survey, Fault>> {
        Box::pin(async move {
            let mut survey = Survey::default();
            for version in self.versions().await? {
                self.survey_version(version, &mut survey).await?;
            }
            Ok(survey)
        })
    }

    /// The runs of a deployment in the run index that may need attention. Also returns whether those are all of its runs.
    pub(in crate::client) async fn unsettled(&self, of: DeploymentId) -> Result<(Vec<RowKey>, bool), Fault> {
        let mut keys = self.open(&[of], MAX_LISTED + 1).await?;
        let is_whole = keys.len() <= MAX_LISTED;

        if let Some(catalog) = self.rows().catalog().filter(|_| !is_whole) {
            let busy = catalog.busy(of, MAX_LISTED).await?;
            // The runs with the earliest timers stand in for those that only wait.
            keys.truncate(PAGE);
            keys.extend(Timers::of_deployment(self.rows(), of).due(Band::Old, Timestamp::MAX, PAGE).await?);
            keys.extend(busy.iter().map(|(_, run)| RowKey::run(run)));
        }
        keys.sort_unstable();
        keys.dedup();
        Ok((keys, is_whole))
    }

    async fn survey_version(&self, version: Version, survey: &mut Survey) -> Result<(), Fault> {
        let (mut keys, is_whole) = self.unsettled(version.id).await?;
        let catalog = self.rows().catalog().filter(|_| !is_whole);
        survey.has_unread_busy_runs |= !is_whole && keys.len() >= MAX_LISTED;

        // The search needs the optional indexes.
        if let Some(catalog) = catalog.filter(|_| version.has_no_worker)
            && catalog.versions().await?.is_some()
        {
            let tags = vec![self.rows().tag_of_stranded_runs()];
            let reported =
                catalog.search(&Search { tags, ..Search::of_open_runs(&[version.id]) }, MAX_LISTED).await?;
            keys.extend(reported.iter().map(|(_, run)| RowKey::run(run)));
            keys.sort_unstable();
            keys.dedup();
        }

        let mut list = RunList::default();
        for keys in keys.chunks(PAGE) {
            self.read_into(&mut list, Which::Open, keys, &[version]).await?;
        }
        list.runs.sort_by(RunSummary::newest_first);
        survey.damaged.append(&mut list.damaged);

        let read = list.runs.len() as u64;
        let count = match catalog {
            Some(catalog) => catalog.load(version.id).await?.0.max(read),
            None => read,
        };
        let is_truncated = !is_whole && catalog.is_none();
        let all = Keys { count, is_truncated, some: list.runs.iter().map(|run| run.key.clone()).collect() };

        if version.has_no_worker {
            let stranded = self.stranded_among(&list.runs).await?;
            // Without a lock file no version takes any of them over.
            if self.runtime.definition.lock.is_none() && stranded.len() == list.runs.len() {
                survey.stranded.add(all.clone());
            } else {
                survey.unchecked += count - read;
                survey.stranded.add(Keys { count: stranded.len() as u64, is_truncated, some: stranded });
            }
        }

        if version.id != self.runtime.deployment {
            survey.of_other_versions.add(all);
            return Ok(());
        }
        survey.own = all;
        survey.oldest = list.runs.last().map(|run| run.started_at);
        survey.suspects = self.most_suspect_first(version.id, list.runs).await?;
        Ok(())
    }

    async fn stranded_among(&self, runs: &[RunSummary]) -> Result<Vec<String>, Fault> {
        let checks = Vec::from_iter(runs.iter().map(|run| self.is_stranded(&run.run)));
        let answers: Vec<bool> = stream::iter(checks).buffered(AT_ONCE).try_collect().await?;

        let stranded = runs.iter().zip(answers).filter(|(_, is_stranded)| *is_stranded);
        Ok(stranded.map(|(run, _)| run.key.clone()).collect())
    }

    /// A stalled run is old, and no sweep has found it idle. The runs are given with the newest first.
    async fn most_suspect_first(
        &self,
        of: DeploymentId,
        runs: Vec<RunSummary>,
    ) -> Result<Vec<(RunId, String)>, Fault> {
        let busy = match self.rows().catalog() {
            Some(catalog) => catalog.busy(of, MAX_LISTED).await?,
            None => Vec::new(),
        };
        let busy = HashSet::<RunId>::from_iter(busy.into_iter().map(|(_, run)| run));

        let mut oldest_first = Vec::from_iter(runs.into_iter().rev().map(|run| (run.run, run.key)));
        oldest_first.sort_by_key(|(run, _)| !busy.contains(run));
        Ok(oldest_first)
    }
}
