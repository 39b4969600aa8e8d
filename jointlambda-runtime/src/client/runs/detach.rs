//! Starts a run for a caller that does not wait for it.

use futures_util::future::BoxFuture;

use crate::{
    client::{Core, RunError, RunSummary, Started},
    error::Fault,
    lang::untyped::AnyInput,
    store::{
        payload::Values,
        runs::{Run, RunState},
    },
};

impl Core {
    /// Starts a run, and describes it as the start has left it.
    pub(in crate::client) fn detach<'a>(
        &'a self,
        key: &'a str,
        input: AnyInput,
    ) -> BoxFuture<'a, Result<RunSummary, RunError>> {
        Box::pin(async move {
            let (id, started) = self.start(key, input).await?;
            if started == Started::Before {
                return self.summary(&id).await;
            }

            // A worker may end the run before this read. The caller's output must not depend on that race.
            let mut run = self.latest(&id).await?;
            if self.begins_with_call(&run).await? {
                run.state = RunState::Open;
            }
            Ok(self.summary_with_workers(run).await?)
        })
    }

    async fn begins_with_call(&self, Run { actor, record, .. }: &Run) -> Result<bool, Fault> {
        // The end of a run deletes a first continuation that is stored as an object.
        let first = match &record.summary {
            Some(summary) => summary.unfold(self.runtime.definition)?.0,
            None => Values::of(&self.runtime).first_of(actor, record).await?,
        };
        Ok(first.first_call().is_some())
    }
}
