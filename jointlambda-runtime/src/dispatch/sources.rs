//! Waits that read their outcome: from the row of a child run, or from the log of a topic.
//!
//! The wait creates its gate row, and then reads its source. The other side writes the source, and then wakes the gate.
//! So one of the two sees the other. A wake carries no outcome, and one that is late or repeated only costs a read.

use futures_util::future::BoxFuture;

use super::{
    children::{ChildWait, SEALED},
    messages,
};
use crate::{
    backend::Row,
    codec,
    commit::wait::{Gates, Waiting},
    error::Fault,
    runtime::{Runtime, actor::Actor},
    store::payload::Values,
    wire::envelope::Source,
};

/// Who reads a source.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Poller {
    /// The execution that opens the wait. An earlier one may have crashed at any step.
    Dispatcher,
    /// A walk through the run. The dispatcher may be lost.
    Walk,
    /// A process that was woken.
    Waker,
}

/// Fills the slot of an open wait if its source has an outcome. Returns the gate row as it is then.
pub(crate) fn poll<'a>(
    runtime: &'a Runtime,
    actor: &'a Actor,
    waiting: &'a Waiting,
    mut gate: Row,
    poller: Poller,
) -> BoxFuture<'a, Result<Row, Fault>> {
    Box::pin(async move {
        let is_open =
            gate.body.is_some() && !gate.slots.contains_key(&0) && !gate.slots.contains_key(&SEALED);
        let arrived = match waiting.wait().source().filter(|_| is_open) {
            None => None,
            Some(Source::Message { .. }) => messages::poll(runtime, actor, waiting, poller).await?,
            Some(Source::Child { .. } | Source::Detached) => {
                ChildWait { runtime, actor, waiting }.poll(poller).await?
            }
        };
        let Some(mut arrived) = arrived else { return Ok(gate) };
        if waiting.has_child() {
            let frames = [&waiting.frames[..], std::slice::from_ref(&waiting.frame)].concat();
            Values::of(runtime).fit_slot(actor, &frames, &mut arrived).await?;
        }
        let gates = Gates::of(runtime);
        if !gates.fill(waiting, 0, &arrived).await?.fresh {
            return gates.read(waiting).await;
        }
        gate.slots.insert(0, codec::pack_row(&arrived));
        Ok(gate)
    })
}
