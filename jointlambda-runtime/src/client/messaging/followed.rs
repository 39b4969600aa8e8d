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
    /// Before any move or redrive.
    pub(super) started_at: Timestamp,
}

/// Where the runs of a series that a follower knows meet those that are new to it.
struct Boundary {
    /// `None` if that run is gone.
    last_known: Option<Followed>,
    first_new: Followed,
}

impl Followed {
    pub(super) async fn of(core: &Core, key: String) -> Result<Option<Self>, Fault> {
        let run = core.run_id(&key);
        let core = core.holding(&run).await?;
        let Some(run) = core.rows().latest(&run).await? else { return Ok(None) };

        let started_at = core.rows().first_start(&run).await?;
        Ok(Some(Followed { key, core, actor: run.actor, started_at }))
    }

    pub(super) fn rows(&self, stream: &'static str) -> StreamRows<'_> {
        StreamRows { runtime: &self.core.runtime, actor: &self.actor, name: stream }
    }

    /// The last run of its series, up to this one, that had started by a time. If that is gone, the oldest later one.
    pub(super) async fn back_to_time(self, core: &Core, time: Timestamp) -> Result<Self, Fault> {
        if self.started_at <= time {
            return Ok(self);
        }

        let found = self.search(core, 0, |run| run.started_at > time).await?;
        Ok(found.last_known.unwrap_or(found.first_new))
    }

    /// The oldest run of its series, up to this one, that has at least this number.
    pub(super) async fn back_to_number(self, core: &Core, number: u32) -> Result<Self, Fault> {
        Ok(self.search(core, number, |_| true).await?.first_new)
    }

    /// Looks at the runs from the number `first` up to this one, which is new. They may be many, so it is a binary search.
    async fn search(
        self,
        core: &Core,
        first: u32,
        is_new: impl Fn(&Self) -> bool,
    ) -> Result<Boundary, Fault> {
        let key = self.key.clone();
        let mut found = Boundary { last_known: None, first_new: self };
        let Some((series, member)) = Member::of(&key) else { return Ok(found) };

        let last_among = async |numbers: Range<u32>| {
            for number in numbers.rev().take(LONGEST_GAP) {
                if let Some(run) = Followed::of(core, member.with_number(number).key(series)).await? {
                    return Ok(Some((number, run)));
                }
            }
            Ok::<_, Fault>(None)
        };

        let mut numbers = first..member.number();
        while !numbers.is_empty() {
            let middle = numbers.start.midpoint(numbers.end);
            match last_among(numbers.start..middle + 1).await? {
                Some((number, run)) if is_new(&run) => {
                    numbers.end = number;
                    found.first_new = run;
                }
                known => {
                    numbers.start = middle + 1;
                    found.last_known = known.filter(|(number, _)| *number == middle).map(|(_, run)| run);
                }
            }
        }
        Ok(found)
    }
}
