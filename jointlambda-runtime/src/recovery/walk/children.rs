//! Takes a walk to the children of a run.

use futures_util::future::BoxFuture;

use super::RepairVisitor;
use crate::{
    commit::{
        cursor::At,
        wait::{Gates, Waiting},
    },
    dispatch::children::{ChildWait, hand_over},
    error::Fault,
    recovery::repair::Repair,
    store::runs::Run,
    wire::envelope::{Arrived, Ended, Frame},
};

impl RepairVisitor<'_> {
    /// Stops a wait for a child or a message. The child comes first, because no later walk may get here.
    pub(super) fn stop_wait<'a>(
        &'a self,
        around: &'a At,
        frame: &'a Frame,
    ) -> BoxFuture<'a, Result<(), Fault>> {
        Box::pin(async move {
            let (runtime, actor, gates) = (self.runtime, self.actor, Gates::of(self.runtime));
            let waiting = &Waiting::of(runtime, actor, around, frame);
            let wait = ChildWait { runtime, actor, waiting };
            if waiting.has_child()
                && let Some(child) = wait.seal().await?
                && self.cancels_children
                && wait.cancel(&child).await?
            {
                let guest = wait.guest()?;
                match child.record.deployment == guest.deployment {
                    true => _ = Repair::of(&guest).stop(&child.actor, &child.record, self.until).await?,
                    false => hand_over(&guest, &child).await,
                }
            }
            let stopped = Arrived::of(Ended::Cancelled, around.objects, runtime.stamp(actor));
            if !gates.fill(waiting, 0, &stopped).await?.fresh {
                wait.release(&waiting.arrived(&gates.read(waiting).await?)?).await?;
            }
            gates.close(waiting).await
        })
    }

    /// Sends the open calls of a child again, if its events were lost with an earlier process of embedded clouds.
    pub(super) async fn resume_child(&self, waiting: &Waiting) -> Result<(), Fault> {
        let runtime = self.runtime;
        if waiting.since < runtime.ended_before
            && let Some(child) =
                (ChildWait { runtime, actor: self.actor, waiting }).read().await?.filter(Run::is_open)
            && let guest = runtime.guest(waiting.frame.join)?
            && guest.deployment == child.record.deployment
        {
            // There all workflows have one queue, so a guest can send.
            Repair::of(&guest).resume(&child.actor, &child.record, None, self.until).await?.done?;
        }
        Ok(())
    }
}
