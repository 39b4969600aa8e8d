//! Calls with `interrupt`: they end when their outcome no longer matters.

use std::{iter, time::Duration};

use futures_util::future::{Either, select};

use super::race::losers;
use crate::{
    backoff,
    error::Fault,
    protocol::call::{Found, Receiver},
    store::step::Step,
};

impl Receiver<'_> {
    /// Runs a call. If its function has `interrupt`, this drops it once the call is committed, its branch has lost, or its run is
    /// past its deadline.
    pub(crate) async fn unless_interrupted(
        self,
        step: &Step,
        call: impl Future<Output = Result<Found, Fault>> + Unpin,
    ) -> Result<Found, Fault> {
        match self.interval(step) {
            Some(every) => match select(call, Box::pin(self.interruption(step, every))).await {
                Either::Left((found, _)) => found,
                Either::Right((found, _)) => Ok(found),
            },
            None => call.await,
        }
    }

    /// The shortest `interrupt` of the functions that run as this step.
    fn interval(self, step: &Step) -> Option<Duration> {
        let (runtime, interrupted) = (self.runtime, self.runtime.code.links.interrupted);
        interrupted.first()?;
        let nodes = iter::once(&step.node).chain(runtime.node(step.node).ok()?.line);
        let functions = nodes.filter_map(|&node| Some(runtime.called_at(runtime.node(node).ok()?).ok()?.0));
        let times =
            functions.filter_map(|called| interrupted.iter().find(|(function, _)| *function == called));
        times.map(|&(_, ms)| Duration::from_millis(ms)).min()
    }

    async fn interruption(self, step: &Step, every: Duration) -> Found {
        loop {
            backoff::pause(every).await;
            if self.runtime.is_past(&step.actor.term).await {
                return Found::Past;
            }
            // An error of the store says nothing about the call.
            if let Ok(Some(committed)) = losers::read_outcome_or_loss(self.runtime, step).await {
                return Found::Committed(committed);
            }
        }
    }
}
