//! The run that a follower reads, and the search for another run of its series.

use std::ops::Range;

use crate::{
    client::Core,
    error::Fault,
    runtime::actor::Actor,
    store::{series::Member, streams::StreamRows},
    time::Timestamp,
};

/// A search crosses a gap of fewer purged runs. It takes a longer one for the expired beginning of the series.
const LONGEST_GAP: usize = 32;

#[derive(Clone)]
pub(super) struct Followed {
    pub(super) key: String,
    /// The client on the table that has the run.
    pub(super) core: Core,
    pub(super) actor: Actor,
    pub(super) rank: Rank,
}

/// Orders the runs of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rank {
    /// It is 0 outside of a series.
    pub(super) number: u32,
    /// Before any move or redrive.
    pub(super) started_at: Timestamp,
}

impl Rank {
    /// Neither field is enough: a failover lets a series use numbers again, and shards date starts back.
    fn is_after(self, other: Self) -> bool {
        self.number > other.number || self.started_at > other.started_at
    }
}

impl Followed {
    pub(super) async fn of(core: &Core, key: String) -> Result<Option<Self>, Fault> {
        let run = core.run_id(&key);
        let core = core.holding(&run).await?;
        let Some(run) = core.rows().latest(&run).await? else { return Ok(None) };

        let number = Member::of(&key).map_or(0, |(_, member)| member.number());
        let started_at = core.rows().first_start(&run).await?;
        Ok(Some(Followed { key, core, actor: run.actor, rank: Rank { number, started_at } }))
    }

    pub(super) fn rows(&self, stream: &'static str) -> StreamRows<'_> {
        StreamRows { runtime: &self.core.runtime, actor: &self.actor, name: stream }
    }

    /// The last run of its series, up to this one, that is not after a known one. If that is gone, the oldest later one.
    pub(super) async fn back_to(self, core: &Core, known: Rank) -> Result<Self, Fault> {
        let found = self.boundary(core, known).await?;
        Ok(found.last_known.or(found.first_new).unwrap_or(self))
    }

    /// The oldest run of its series, up to this one, that is after a known one.
    pub(super) async fn back_to_first_after(self, core: &Core, known: Rank) -> Result<Self, Fault> {
        Ok(self.boundary(core, known).await?.first_new.unwrap_or(self))
    }

    /// Searches the runs before this one, unless the follower knows them all.
    async fn boundary(&self, core: &Core, known: Rank) -> Result<Boundary, Fault> {
        let Some((series, member)) = Member::of(&self.key).filter(|_| self.rank.is_after(known)) else {
            return Ok(Boundary::default());
        };

        let generation = Generation { core, series, member, passed: known.number };
        generation.search(0..member.number(), |run| run.rank.is_after(known)).await
    }

    /// The oldest run of a series after the member `ended`, up to the member `current`.
    pub(super) async fn oldest_after(
        core: &Core,
        series: &str,
        ended: Member,
        current: Member,
    ) -> Result<Option<Self>, Fault> {
        let has_begun_anew = current.with_number(ended.number()) != ended;
        let first = if has_begun_anew { 0 } else { ended.next().number() };

        let generation = Generation { core, series, member: current, passed: 0 };
        Ok(generation.search(first..current.next().number(), |_| true).await?.first_new)
    }
}

/// The runs of a series that have the generation of one member.
struct Generation<'a> {
    core: &'a Core,
    series: &'a str,
    member: Member,
    /// The follower has passed the runs with lower numbers, so damage to them does not stop it.
    passed: u32,
}

/// Where the runs that a follower knows meet those that are new to it.
#[derive(Default)]
struct Boundary {
    /// `None` if that run is gone.
    last_known: Option<Followed>,
    first_new: Option<Followed>,
}

impl Generation<'_> {
    /// The runs may be many, so this is a binary search.
    async fn search(
        &self,
        mut numbers: Range<u32>,
        is_new: impl Fn(&Followed) -> bool,
    ) -> Result<Boundary, Fault> {
        let mut found = Boundary::default();

        while !numbers.is_empty() {
            let middle = numbers.start.midpoint(numbers.end);
            match self.last_among(numbers.start..middle + 1).await? {
                Some(run) if is_new(&run) => {
                    numbers.end = run.rank.number;
                    found.first_new = Some(run);
                }
                known => {
                    numbers.start = middle + 1;
                    found.last_known = known.filter(|run| run.rank.number == middle);
                }
            }
        }
        Ok(found)
    }

    async fn last_among(&self, numbers: Range<u32>) -> Result<Option<Followed>, Fault> {
        for number in numbers.rev().take(LONGEST_GAP) {
            match Followed::of(self.core, self.member.with_number(number).key(self.series)).await {
                Ok(None) => {}
                Err(fault) if fault.is_damage() && number < self.passed => {}
                found => return found,
            }
        }
        Ok(None)
    }
}
