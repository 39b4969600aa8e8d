//! Takes a walk to the children of a run.

use futures_util::future::BoxFuture;

use super::Walker;
use crate::{
    error::Fault,
    protocol::{cursor::At, extensions::delivery::sweepers::SweeperOf},
    recovery::recoverer::Recoverer,
    store::runs::Run,
    waits::Gate,
    wire::{
        envelope::{Ended, Frame},
        wait::Waiting,
    },
};

impl Walker<'_> {
    /// Stops a wait for a child or a message. The child comes first, because no later walk may get here.
    pub(super) fn stop_wait<'a>(
        &'a self,
        around: &'a At,
        frame: &'a Frame,
    ) -> BoxFuture<'a, Result<(), Fault>> {
        Box::pin(async move {
            let waiting = &Waiting::of(self.runtime, self.actor, around, frame);
            let gate = Gate { runtime: self.runtime, actor: self.actor, waiting };
            if waiting.has_child()
                && let Some(child) = gate.seal().await?
                && self.cancels_children
                && gate.cancel_child(&child).await?
            {
                let guest = gate.guest()?;
                match guest.owns(&child) {
                    true => _ = Recoverer::of(&guest).stop(&child, self.until).await?,
                    false => SweeperOf::run(&guest, &child).attend(&child.actor).await,
                }
            }
            if !gate.fill(0, &gate.ending(Ended::Cancelled)).await?.fresh {
                gate.release(&waiting.arrived(&gate.read().await?)?).await?;
            }
            gate.close().await
        })
    }

    /// Sends the open calls of a child again, if its events were lost with an earlier process of embedded clouds.
    pub(super) async fn resume_child(&self, gate: Gate<'_>) -> Result<(), Fault> {
        if gate.waiting.since < self.runtime.ended_before
            && let Some(child) = gate.child().await?.filter(Run::is_open)
            && let guest = gate.guest()?
            && guest.owns(&child)
        {
            // There all workflows have one queue, so a guest can send.
            Recoverer::of(&guest).resume(&child, None, self.until).await?.done?;
        }
        Ok(())
    }
}
