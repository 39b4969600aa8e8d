//! Ends a redrive that has begun and may never finish, so that a series can be reset.

use futures_util::future::BoxFuture;

use super::plan::continued;
use crate::{
    error::Fault,
    protocol::{
        end,
        start::{self, RunSpec},
    },
    runtime::{Runtime, actor::Actor},
    store::runs::{EndOfHold, Run},
    wire::{
        envelope::{CloudSet, Continuation, Ended, Failure},
        record::Link,
    },
};

/// Creates the run that would continue one, with nothing to do, and ends it. A redrive creates the same row, so only one of the
/// two does. Returns whether this has.
pub(crate) fn forestall_redrive<'a>(
    runtime: &'a Runtime,
    old: &'a Run,
) -> BoxFuture<'a, Result<bool, Fault>> {
    Box::pin(async move {
        let rows = runtime.home_rows();
        rows.learn_time().await?;
        let next = old.actor.of.redriven();
        let link = Link { started_at: rows.start_time(&next), run: next };
        let Some(link) = rows.begin_redrive(&old.actor, link).await? else { return Ok(false) };

        let new =
            Actor::client_or_sweep(link.run, continued(runtime, old, runtime.term_from(link.started_at)));
        let spec = RunSpec { has_cleanup: false, ..RunSpec::after(runtime, old).await? };
        // After a crash, a sweep fails the run, and the series is held again.
        let nothing =
            Continuation::Failed(Failure::new("the run", Vec::new(), "its series was reset".to_owned(), 1));
        if start::create(runtime, &new, spec, nothing).await?.is_some() {
            return Ok(false);
        }

        let Some(created) = rows.run_of(&new).await? else { return Ok(false) };
        let is_decided = rows.decide_end_of_hold(&created, EndOfHold::Reset).await?;
        end::end_now(runtime, &new, Ended::Cancelled, CloudSet::NONE).await?;
        Ok(is_decided)
    })
}
