//! The run that a follower reads.

use crate::{
    client::Core,
    error::Fault,
    runtime::actor::Actor,
    store::{series::Member, streams::StreamRows},
    time::Timestamp,
    wire::envelope::Term,
};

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
    pub(super) fn is_after(self, other: Self) -> bool {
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

    /// The newest run of a series. If that is gone, the result stands in for it, so that the runs before and after it can be found.
    pub(super) async fn newest_of(core: &Core, series: &str) -> Result<Option<Self>, Fault> {
        if let Some(key) = core.newest_of(series).await?
            && let Some(run) = Followed::of(core, key).await?
        {
            return Ok(Some(run));
        }

        let Some(member) = core.member_of(series).await? else { return Ok(None) };
        let key = member.key(series);
        // No run has this term, so there are no rows to read.
        let actor = Actor::client_or_sweep(core.run_id(&key), Term::new(0, 0));
        let rank = Rank { number: member.number(), started_at: core.rows().now() };

        Ok(Some(Followed { key, core: core.clone(), actor, rank }))
    }

    pub(super) fn rows(&self, stream: &'static str) -> StreamRows<'_> {
        StreamRows { runtime: &self.core.runtime, actor: &self.actor, name: stream }
    }
}
