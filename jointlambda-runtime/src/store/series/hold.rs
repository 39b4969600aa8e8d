//! The newest run of a series holds it if it has ended without a value, unless the workflow has `series = "restart"`.
//!
//! Its row says so. That row expires, perhaps before any sweep has failed the run. So a lasting cell says that the series has
//! a state: from its first run until one returns without a successor, or until a reset.
//!
//! A sender stops at such a run if the run has no successor. A slot of the run row decides between a redrive and a reset, so two
//! runs never continue it. If that redrive may never finish, a reset first creates the redrive's run, with nothing to do
//! (`carryover/forestall.rs`). The held run stays in the run index until a lasting cell names it.

use futures_util::future::BoxFuture;
use jointlambda_providers::{bounds::FOR_EVER, deployed::RUN_FAILED};

use super::{Member, SWAPS, SeriesRows};
use crate::{
    backend::Measured,
    error::{Fault, StoreError},
    id::RunId,
    runtime::Runtime,
    store::{cell::Cell, runs::Run},
};

/// A run that holds its series, unless that has continued without it.
#[derive(Clone, Copy)]
pub(crate) struct Hold<'r> {
    pub(crate) series: SeriesRows<'r>,
    pub(crate) member: Member,
}

impl<'r> Hold<'r> {
    pub(crate) fn of(runtime: &'r Runtime, run: &'r Run) -> Option<Self> {
        let (key, member) = Member::of(&run.record.key)?;
        let holds =
            runtime.code.links.holds_series && run.is_aborted() && run.record.relations.parent.is_none();
        holds.then_some(Hold { series: SeriesRows { runtime, key }, member })
    }

    /// Whether the series has no later run.
    pub(crate) async fn is_in_force(self) -> Result<bool, Fault> {
        let SeriesRows { runtime, key } = self.series;
        let next = RunId::derive(runtime.definition.name, &self.member.next().key(key));
        Ok(runtime.home_rows().run_row(&next).await?.is_none()
            && self.series.current().await?.is_none_or(|current| !current.is_after(self.member)))
    }

    /// Follows the end of a run of any workflow. If it holds a series of this one, this makes that last, and raises the alarm.
    pub(crate) fn record(runtime: &'r Runtime, run: &'r Run) -> BoxFuture<'r, Result<(), Fault>> {
        Box::pin(async move {
            let workflow = runtime.definition.name;
            let counts = runtime.code.links.holds_series && run.has_ended() && run.end_of_hold.is_none();
            let Some((key, member)) = Member::of(&run.record.key).filter(|_| counts) else { return Ok(()) };
            if !runtime.home_rows().is_of(workflow, run).await? {
                return Ok(());
            }

            let series = SeriesRows { runtime, key };
            match Hold::of(runtime, run) {
                Some(hold) if hold.is_in_force().await? => {
                    series.change_holder(|_| Some(member)).await?;
                    tracing::error!(workflow, run = %run.actor.run, "{RUN_FAILED} or was cancelled, and holds its series");
                    runtime.record(Measured::SeriesHeld);
                }
                _ if runtime.home_rows().has_begun_handover(run).await? => {}
                // A redrive leaves the cell as it is, because it may never create its run.
                _ => series.change_holder(|holder| holder.filter(|holder| holder.is_after(member))).await?,
            }
            Ok(())
        })
    }
}

impl SeriesRows<'_> {
    /// Records that the series has a state, which is in this run.
    pub(crate) async fn note_state(self, member: Member) -> Result<(), Fault> {
        if !self.runtime.code.links.holds_series {
            return Ok(());
        }

        self.change_holder(|holder| holder.or(Some(member))).await?;
        // It may have returned before that write.
        match self.run(member).await? {
            Some(run) if !run.is_aborted() => Hold::record(self.runtime, &run).await,
            _ => Ok(()),
        }
    }

    /// A run that had the state of the series, if that has expired or was purged. `missing` is the run that would begin next.
    pub(crate) async fn lost_holder(self, missing: Member) -> Result<Option<Member>, Fault> {
        if !self.runtime.code.links.holds_series {
            return Ok(None);
        }

        let Some(holder) = self.holder().await? else { return Ok(None) };
        // Another sender may have started it, or the run before it may just have returned.
        for member in [Some(missing), missing.previous().filter(|_| holder != missing)].into_iter().flatten()
        {
            if self.run(member).await?.is_some() {
                return Ok(None);
            }
        }
        Ok(Some(holder))
    }

    /// A run that has had the state of the series, if that has one.
    pub(crate) async fn holder(self) -> Result<Option<Member>, Fault> {
        Cell::peek(self.runtime, &self.name_of_hold()).await
    }

    pub(crate) async fn forget_holder(self) -> Result<(), Fault> {
        self.change_holder(|_| None).await
    }

    async fn change_holder(self, change: impl Fn(Option<Member>) -> Option<Member>) -> Result<(), Fault> {
        for _ in 0..SWAPS {
            let cell = Cell::read(self.runtime, &self.name_of_hold()).await?;
            let before = cell.value()?;
            let after = change(before);
            if after == before || cell.swap_until(&after, FOR_EVER).await? {
                return Ok(());
            }
        }
        Err(StoreError::Throttled.into())
    }

    async fn run(self, member: Member) -> Result<Option<Run>, Fault> {
        self.runtime
            .home_rows()
            .latest(&RunId::derive(self.runtime.definition.name, &member.key(self.key)))
            .await
    }

    fn name_of_hold(self) -> String {
        format!("hold of {}", self.name())
    }
}
