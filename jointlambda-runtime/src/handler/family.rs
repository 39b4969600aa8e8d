//! Events of child runs.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::{
    backend::{Delivery, Handler},
    codec,
    dispatch::{children::has_left_children, start::dispatch_first},
    error::{Fault, GivenUp},
    recovery::repair::Repair,
    runtime::{Runtime, actor::Actor},
    store::{payload::Values, runs::Run},
    wire::{
        envelope::Envelope,
        record::{CANCEL, END},
    },
};

/// Begins a run that a parent or a transaction has created, or stops it if it is cancelled.
pub(super) fn attend<'a>(runtime: &'a Runtime, actor: &'a Actor) -> BoxFuture<'a, Result<(), Fault>> {
    Box::pin(async move {
        let row = runtime.home_rows().run_of(actor).await?;
        let Some(row) = row.filter(|row| {
            !row.slots.contains_key(&END)
                || row.slots.contains_key(&CANCEL) && has_left_children(runtime, row)
        }) else {
            return Ok(());
        };
        let run = Run::of(actor.run.clone(), row)?;
        if !run.is_open() {
            return Repair::of(runtime).stop(&run.actor, &run.record, actor.ends).await.map(drop);
        }
        let first =
            codec::unpack_row(&Values::of(runtime).fetch(&actor.of, &run.record.first).await?, "a run row")?;
        dispatch_first(runtime, actor, first, run.record.objects).await
    })
}

impl Runtime {
    /// A handler for the events of this workflow and of its descendants, for embedded clouds.
    #[doc(hidden)]
    pub fn with_children(self) -> Arc<dyn Handler> {
        if self.code.links.children.is_empty() { Arc::new(self) } else { Arc::new(Family(self.family())) }
    }
}

struct Family(Vec<Runtime>);

impl Family {
    /// The runtime that an event is for. The first one refuses the events of none.
    fn of(&self, function: &str, wire: &Bytes) -> &Runtime {
        let envelope = self.0[0].options.keys.open(function, wire).and_then(|wire| Envelope::peek(&wire));
        let deployment = envelope.map(|envelope| envelope.deployment);
        self.0.iter().find(|runtime| Some(runtime.deployment) == deployment).unwrap_or(&self.0[0])
    }
}

#[async_trait]
impl Handler for Family {
    async fn handle(&self, function: &str, wire: Bytes, delivery: Delivery) -> Result<(), Fault> {
        self.of(function, &wire).handle(function, wire, delivery).await
    }

    async fn abandon(&self, function: &str, wire: Bytes, given_up: GivenUp) -> Result<(), Fault> {
        self.of(function, &wire).abandon(function, wire, given_up).await
    }
}
