//! Finds runs by a filter: in the catalog of the table if it has one, and otherwise by reading the runs.

use std::collections::BTreeSet;

use futures_util::{
    StreamExt as _,
    future::{BoxFuture, join_all, try_join_all},
    stream,
};

use super::list::Version;
use crate::client::{Client, Condition, Core, Filter, MAX_LISTED, RunError, RunList, RunSummary, Which};
use crate::{
    backend::{Catalog, Search},
    error::Fault,
    id::{RowKey, RunId},
    time::Timestamp,
};

/// A page ends after it has passed over this many runs, even if it is not full.
const MAX_SKIPPED: usize = 2_000;
/// How many candidates are examined in one step, and how many of them at once.
const STEP: usize = 128;
const AT_ONCE: usize = 32;

/// A table's catalog, with the versions of this workflow in it.
pub(in crate::client) type Indexed<'c> = (&'c dyn Catalog, Vec<Version>);

impl<W> Client<W> {
    /// A page of up to `most` runs that match, the newest first, with their tags and activities. If
    /// [`RunList::next`] is set, more may follow, even after an empty page.
    ///
    /// PostgreSQL has indexes for times, statuses, tags and prefixes. Workers create these indexes if the table has under 100 MB.
    /// Otherwise `doctor` says what to run.
    ///
    /// On AWS and Alibaba Cloud, a search reads the whole table if a run that has returned a value can match. A search for open
    /// runs reads all open runs. A search for unsuccessful runs reads the newest of those, until the page is full.
    ///
    /// A filter by activity reads the steps of one open run after another, until the page is full.
    ///
    /// # Errors
    /// The store fails.
    pub async fn find(&self, filter: &Filter, most: usize) -> Result<RunList, RunError> {
        self.core.located().await?.find(filter.clone(), most.clamp(1, MAX_LISTED)).await
    }

    /// Whether runs that have ended are found without reading the whole table.
    #[doc(hidden)]
    pub async fn has_catalog(&self) -> bool {
        let Some(catalog) = self.core.rows().catalog() else { return false };
        matches!(catalog.versions().await, Ok(Some(_)))
    }
}

impl Core {
    pub(in crate::client) fn find(
        &self,
        mut filter: Filter,
        most: usize,
    ) -> BoxFuture<'_, Result<RunList, RunError>> {
        Box::pin(async move {
            let (indexed, mut found, mut read) = (self.indexed().await?, RunList::default(), 0);
            let is_listed = indexed.is_none() && self.finds_in_failures(&filter).await?;
            loop {
                let candidates = match &indexed {
                    Some(indexed) => self.search(indexed, &filter, &mut read).await?,
                    None if is_listed => {
                        let failures = self.search_failures(&filter, most, &mut read).await?;
                        self.with_open_runs(failures, &filter).await?
                    }
                    None => self.scan(&filter).await?,
                };
                found.is_costly |= candidates.is_costly;
                found.unreadable += candidates.unreadable;
                found.damaged.extend(candidates.damaged);
                found.next = candidates.next;
                for step in candidates.runs.chunks(STEP.min(most.max(AT_ONCE) + 1)) {
                    for run in self.examine(step.to_vec(), &filter).await? {
                        if filter.matches(&run) {
                            found.runs.push(run);
                        } else if run.activity.is_none()
                            // It may have ended since it was listed.
                            && self.rows().latest(&run.run).await?.is_some_and(|run| run.is_open())
                        {
                            found.unreadable += 1;
                        }
                    }
                    if found.runs.len() > most {
                        found.runs.truncate(most);
                        return Ok(RunList {
                            next: found.runs.last().map(RunSummary::position),
                            truncated: true,
                            ..found
                        });
                    }
                }
                let has_pages = indexed.is_some() || is_listed;
                if found.next.is_none() || !has_pages || read >= found.runs.len() + MAX_SKIPPED {
                    return Ok(RunList { truncated: found.next.is_some(), ..found });
                }
                filter.after = found.next.take();
            }
        })
    }

    pub(in crate::client) async fn indexed(&self) -> Result<Option<Indexed<'_>>, Fault> {
        let Some(catalog) = self.rows().catalog() else { return Ok(None) };
        let Some(mut others) = catalog.versions().await? else { return Ok(None) };
        others.retain(|id| *id != self.runtime.deployment);
        let if_own = |id| async move {
            let any = Search { deployments: vec![id], ..self.search_of(&[], &Filter::default()) };
            let keys: Vec<_> =
                catalog.search(&any, 2).await?.iter().take(2).map(|(_, run)| RowKey::run(run)).collect();
            if self.has_own(&keys).await? { self.version(id).await.map(Some) } else { Ok(None) }
        };
        let (own, others) = (
            self.version(self.runtime.deployment).await?,
            try_join_all(others.into_iter().map(if_own)).await?,
        );
        Ok(Some((catalog, [own].into_iter().chain(others.into_iter().flatten()).collect())))
    }

    /// The runs that may match, from the table or the run index.
    pub(in crate::client) async fn scan(&self, filter: &Filter) -> Result<RunList, RunError> {
        let which = if filter.is_of_open_runs() { Which::Open } else { Which::All };
        let list = self.list_matching(which, MAX_LISTED, &|run| filter.may_match(run)).await?;
        Ok(RunList { next: list.runs.last().filter(|_| list.truncated).map(RunSummary::position), ..list })
    }

    /// Adds to a page of ended runs the open runs that may match, as far as both are complete.
    async fn with_open_runs(&self, mut page: RunList, filter: &Filter) -> Result<RunList, RunError> {
        if !filter.may_end_as('o') {
            return Ok(page);
        }

        let conditions = vec![Condition::Running];
        let open = self.scan(&Filter { conditions, ..filter.clone() }).await?;
        // Each page reads the same open runs, so their unreadable ones would be counted again and again.
        page.merge(RunList { unreadable: 0, damaged: Vec::new(), ..open });
        Ok(page)
    }

    /// The next runs that may match, from the catalog. Counts the rows that it reads.
    async fn search(
        &self,
        (catalog, versions): &Indexed<'_>,
        filter: &Filter,
        read: &mut usize,
    ) -> Result<RunList, Fault> {
        let searches = self.searches_of(versions, filter);
        let found = try_join_all(searches.iter().map(|search| catalog.search(search, STEP))).await?;

        // All these lists are whole down to this time.
        let last = found.iter().filter_map(|all| Some(all.get(STEP - 1)?.0)).max();
        let entries: BTreeSet<_> = found.into_iter().flatten().filter(|(at, _)| Some(*at) >= last).collect();
        *read += entries.len();
        // Every key sorts after the empty one.
        let next = last.map(|at| (at.saturating_sub(1), String::new()));
        let mut list = RunList { next, is_costly: !searches[0].text.is_empty(), ..RunList::default() };

        let summaries = join_all(entries.iter().map(|(at, run)| self.listed_at(*at, run, versions))).await;
        for ((_, run), summary) in entries.iter().zip(summaries) {
            match summary {
                Err(fault) if fault.is_damage() || matches!(fault, Fault::Foreign(_)) => {
                    list.add_unreadable(run, &fault)
                }
                summary => list.runs.extend(summary?.filter(|run| filter.may_match(run))),
            }
        }
        list.runs.sort_by(RunSummary::newest_first);
        Ok(list)
    }

    /// The summary of a run, unless it is gone, is listed at another time, or another run continues it.
    async fn listed_at(
        &self,
        at: Timestamp,
        run: &RunId,
        versions: &[Version],
    ) -> Result<Option<RunSummary>, Fault> {
        let Some(run) = self.rows().run(run).await? else { return Ok(None) };
        // A redriven run outlives the row of its key.
        if self.rows().is_continued(&run.state).await?
            || !self.is_own(&run).await?
            || run.note.first_started_at.is_some_and(|first| first != at)
        {
            return Ok(None);
        }
        Ok(Some(RunSummary { listed_at: Some(at), ..self.summary_of(run, versions).await? }))
    }

    /// The searches that together find all runs of a filter.
    fn searches_of(&self, versions: &[Version], filter: &Filter) -> Vec<Search> {
        let plain = self.search_of(versions, filter);
        let mut searches = vec![plain.clone()];
        if !filter.search.is_empty() {
            searches[0].text.clone_from(&filter.search);
        }
        if let Some(tag) = filter.searched_tag() {
            let tags = [plain.tags, vec![self.rows().tag_digest(tag)]].concat();
            searches.push(Search { tags, ..plain });
        }

        // A run that continues another one is listed under the start of the first one.
        let started_by = Some(self.rows().tag_of_successors());
        searches.into_iter().flat_map(|search| [search.clone(), Search { started_by, ..search }]).collect()
    }

    fn search_of(&self, versions: &[Version], filter: &Filter) -> Search {
        let after = filter.after.as_ref().map(|(started_at, _)| started_at.saturating_add(1));
        Search {
            deployments: versions
                .iter()
                .skip(filter.is_of_another_version.into())
                .map(|version| version.id)
                .collect(),
            ends: Search::ANY_END.chars().filter(|&end| filter.may_end_as(end)).collect(),
            started: filter.since.unwrap_or(0)
                ..filter.until.into_iter().chain(after).min().unwrap_or(Timestamp::MAX),
            prefix: filter.prefix.clone(),
            text: filter.text.clone(),
            tags: filter.tags.iter().map(|tag| self.rows().tag_digest(tag)).collect(),
            started_by: None,
        }
    }

    /// Reads what other rows say about some runs, and keeps those with the tags of a filter.
    pub(in crate::client) async fn examine(
        &self,
        mut runs: Vec<RunSummary>,
        filter: &Filter,
    ) -> Result<Vec<RunSummary>, Fault> {
        let tags = self.rows().tags(&runs.iter().filter_map(|run| run.origin).collect::<Vec<_>>()).await?;
        runs.iter_mut().zip(tags).for_each(|(run, tags)| run.tags = tags);
        runs.retain(|run| filter.has_tags(run));
        let with_activity = |mut run: RunSummary| async move {
            if Condition::of(&run.status).is_open() {
                // A cloud that is down must not hide the run.
                (run.activity, run.waits_for) =
                    self.activity(&run.run, run.has_no_worker).await.unwrap_or_default();
            }
            run
        };
        Ok(stream::iter(runs).map(with_activity).buffered(AT_ONCE).collect().await)
    }
}
