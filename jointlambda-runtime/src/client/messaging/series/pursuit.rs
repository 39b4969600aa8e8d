//! Follows a message from a run that has ended without reading it to the next run, for a sender that waits for the reply.

use futures_util::future::BoxFuture;

use super::{AnySeries, Sender};
use crate::{
    client::{
        Core, SendError,
        messaging::send::{Accepted, Message},
    },
    error::Fault,
    store::{
        runs::Run,
        series::{Hold, Member, SeriesRows},
    },
    waits::unread::is_unread,
};

/// A message on its way through the runs of a series.
pub(in crate::client) struct Pursuit<'a> {
    series: &'a AnySeries,
    message: Message<'a>,
    /// The position that the message had when this sender last started a run for it.
    started_for: Option<u32>,
}

impl<'a> Pursuit<'a> {
    /// `None` if the message cannot be sent.
    pub(super) fn new(series: &'a AnySeries, message: &Result<Message<'a>, SendError>) -> Option<Self> {
        Some(Pursuit { series, message: message.as_ref().ok()?.clone(), started_for: None })
    }

    /// Where the message is in the next run. `None` if the ended run has read it, or if no next run can begin.
    pub(in crate::client) fn next<'p>(
        &'p mut self,
        accepted: &'p Accepted,
    ) -> BoxFuture<'p, Result<Option<Accepted>, SendError>> {
        Box::pin(async move {
            let AnySeries { core, key: series, input } = self.series;
            let core = core.located().await?;
            let Some((_, member)) = Member::of(&accepted.key) else { return Ok(None) };
            let key = member.next().key(series);

            if core.run_with(&key).await?.is_none() {
                // A workflow that never reads the topic must not be started for ever.
                let has_advanced = self.started_for != Some(accepted.position);
                if input.is_none() || !has_advanced || !awaits_next_run(&core, accepted).await? {
                    return Ok(None);
                }

                self.started_for = Some(accepted.position);
                let rows = SeriesRows { runtime: &core.runtime, key: series };
                let sender =
                    Sender { core: &core, rows, input: input.as_ref(), message: self.message.clone() };
                sender.start(member.next()).await?;
            }

            let holder = core.holding(&core.run_id(&key)).await?;
            holder.find_message(&key, &self.message).await
        })
    }
}

/// Whether the run with a message has ended without reading it, and does not hold its series.
async fn awaits_next_run(core: &Core, accepted: &Accepted) -> Result<bool, Fault> {
    let Some(run) = core.run_with(&accepted.key).await?.filter(Run::has_ended) else { return Ok(false) };
    if let Some(hold) = Hold::of(&core.runtime, &run)
        && hold.is_in_force().await?
    {
        return Ok(false);
    }

    let holder = core.holding(&run.actor.run).await?;
    is_unread(&holder.runtime, &run, &accepted.topic, accepted.position).await
}
