//! The search for the run of a series at which a follower continues.
//!
//! Any run may have expired or have been purged, so the search looks at every number. It does so page by page, and another
//! follower can take it over.
//!
//! The run of a bookmark may be gone because the database was restored. The series then uses the numbers of its lost runs again,
//! so a new run may have a lower number than the bookmark's run. The search therefore checks the 99 runs before that run, finds
//! the last of them that started before it, and goes forward from there. If it finds none, it goes forward from the first run of
//! the series. Unless the database has lost writes, the follower does not get the earlier runs again.

use std::ops::{ControlFlow, Range};

use super::{
    bookmark::Bookmark,
    followed::{Followed, Rank},
};
use crate::{client::Core, error::Fault, id::RowKey, store::series::Member, time::Timestamp};

/// How many runs one request looks for. Requests in parallel could use up a table's capacity.
const PAGE: u32 = 100;

/// Looks for the oldest run that is new to a follower.
pub(super) struct Search {
    series: String,
    /// It looks at the runs before this one.
    end: Member,
    known: Rank,
    loss: Loss,
    /// The first number of the next page. `None` until it has looked for the known runs.
    first: Option<u32>,
    /// Whether it has moved `first`. Until then it has no progress to hand over.
    has_advanced: bool,
    /// Whether `first` is from another follower's search, which a restore may have outdated since.
    needs_check: bool,
    /// The table's count of restarts before its first step.
    restarts: Option<u64>,
}

/// Whether the table may have lost commits of the series.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    /// They may include the end of the run just before the oldest new one. So if that run is stored, it is the result.
    Possible,
    None,
}

/// It breaks with the run that it has found, or with `None` if the follower needs no run before the end.
type Progress = ControlFlow<Option<Followed>>;

impl Search {
    /// For a follower that knows the runs up to one, whose numbers the series may have used again.
    pub(super) fn before(series: &str, end: Member, known: Rank, loss: Loss) -> Self {
        Search {
            series: series.to_owned(),
            end,
            known,
            loss,
            first: None,
            has_advanced: false,
            needs_check: false,
            restarts: None,
        }
    }

    /// For a follower that knows no run.
    fn of_all(series: &str, end: Member) -> Self {
        Search::before(series, end, Rank { number: 0, started_at: 0 }, Loss::None).starting_at(0)
    }

    /// For a follower that needs nothing more of the member `passed`, and of earlier ones.
    pub(super) fn between(series: &str, passed: Member, end: Member) -> Self {
        if !passed.has_generation_of(end) {
            return Search::of_all(series, end);
        }

        let known = Rank { number: passed.number(), started_at: Timestamp::MAX };
        Search::before(series, end, known, Loss::None).starting_at(passed.next().number())
    }

    /// Takes over a search that has come to the number `first`.
    pub(super) fn resumed(series: &str, end: Member, known: Rank, first: u32) -> Self {
        let has_gone_back = end.number() < first;
        if has_gone_back {
            return Search::of_all(series, end);
        }

        Search { needs_check: true, ..Search::before(series, end, known, Loss::Possible).starting_at(first) }
    }

    fn starting_at(self, first: u32) -> Self {
        Search { first: Some(first), ..self }
    }

    /// How far it has come: the key of its end, and a bookmark.
    pub(super) fn progress(&self) -> Option<(String, Bookmark)> {
        let first = self.first.filter(|_| self.has_advanced)?;
        Some((self.end.key(&self.series), Bookmark::of_search(first, self.known)))
    }

    /// Looks at one page. It is safe to drop this future.
    pub(super) async fn step(&mut self, core: &Core) -> Result<Progress, Fault> {
        let restarts = *self.restarts.get_or_insert(core.rows().restarts());
        let step = self.read_page(core).await?;
        if core.rows().restarts() == restarts {
            return Ok(step);
        }

        // A restore may have brought back runs that it has passed over.
        *self = Search::before(&self.series, self.end, self.known, Loss::Possible);
        Ok(Progress::Continue(()))
    }

    async fn read_page(&mut self, core: &Core) -> Result<Progress, Fault> {
        if self.needs_check && self.has_passed_a_new_run(core).await? {
            *self = Search { restarts: self.restarts, ..Search::of_all(&self.series, self.end) };
        }
        self.needs_check = false;

        let first = match self.first {
            Some(first) => first,
            None => {
                let first = self.first_in_doubt(core).await?;
                self.advance_to(first);
                first
            }
        };

        let page = first..first.saturating_add(PAGE).min(self.end.number());
        let stored = self.stored(core, page.clone()).await?;
        let last_known = self.last_known(core, &stored).await?;
        let first_new = self.first_after(core, &stored, last_known.as_ref()).await?;

        if first_new.is_none() && page.end < self.end.number() {
            // The pages overlap, so that one of them has both the oldest new run and the run before it.
            self.advance_to(page.end - 1);
            return Ok(Progress::Continue(()));
        }

        let boundary = first_new.as_ref().map_or(self.end.number(), |run| run.rank.number);
        let cut_short =
            last_known.filter(|run| self.loss == Loss::Possible && run.rank.number + 1 == boundary);
        Ok(Progress::Break(cut_short.or(first_new)))
    }

    fn advance_to(&mut self, first: u32) {
        self.first = Some(first);
        self.has_advanced = true;
    }

    /// A series that has gone back uses its numbers again in their order, so the last one that was looked at tells.
    async fn has_passed_a_new_run(&self, core: &Core) -> Result<bool, Fault> {
        let Some(passed) = self.first.filter(|first| *first > 0) else { return Ok(false) };
        Ok(self.run(core, passed).await?.is_some_and(|run| run.rank.is_after(self.known)))
    }

    /// A known run that is still stored shows that no earlier one is new. Without one, the series may have used any number again.
    async fn first_in_doubt(&self, core: &Core) -> Result<u32, Fault> {
        let end = self.known.number.saturating_add(1).min(self.end.number());
        let stored = self.stored(core, end.saturating_sub(PAGE)..end).await?;

        Ok(self.last_known(core, &stored).await?.map_or(0, |run| run.rank.number))
    }

    /// Those of the numbers for which any table has a row, or may have one.
    async fn stored(&self, core: &Core, numbers: Range<u32>) -> Result<Vec<u32>, Fault> {
        let row_of = |number| RowKey::run(&core.run_id(&self.key(number)));
        let keys = Vec::from_iter(numbers.clone().map(row_of));
        if keys.is_empty() {
            return Ok(Vec::new());
        }

        let mut stored = Vec::new();
        for table in core.runtime.old_rows().chain([core.rows()]) {
            for (number, row) in numbers.clone().zip(table.get_each(&keys).await?) {
                if row.map_or(true, |row| row.is_some_and(|row| row.body.is_some())) {
                    stored.push(number);
                }
            }
        }

        stored.sort_unstable();
        stored.dedup();
        Ok(stored)
    }

    async fn last_known(&self, core: &Core, stored: &[u32]) -> Result<Option<Followed>, Fault> {
        for &number in stored.iter().rev().filter(|number| **number <= self.known.number) {
            if let Some(run) = self.run(core, number).await?.filter(|run| !run.rank.is_after(self.known)) {
                return Ok(Some(run));
            }
        }
        Ok(None)
    }

    async fn first_after(
        &self,
        core: &Core,
        stored: &[u32],
        known: Option<&Followed>,
    ) -> Result<Option<Followed>, Fault> {
        for &number in stored.iter().filter(|number| known.is_none_or(|run| **number > run.rank.number)) {
            if let Some(run) = self.run(core, number).await? {
                return Ok(Some(run));
            }
        }
        Ok(None)
    }

    /// Damage to a run that the follower has passed does not stop it.
    async fn run(&self, core: &Core, number: u32) -> Result<Option<Followed>, Fault> {
        match Followed::of(core, self.key(number)).await {
            Err(fault) if fault.is_damage() && number < self.known.number => Ok(None),
            found => found,
        }
    }

    fn key(&self, number: u32) -> String {
        self.end.with_number(number).key(&self.series)
    }
}
