//! Waits for the result of a run.

use futures_util::future::BoxFuture;

use super::{Core, OtherDeployment, RunError, Started, ended, record_of};
use crate::{
    backend::{Row, Subscription},
    codec::Dialect,
    id::{DeploymentId, Incarnation, RunId},
    lang::untyped::{AnyInput, AnyOutput},
    store::{payload::Values, runs::Run},
    wire::envelope::Ended,
};

impl Core {
    /// Starts a run and waits for its result. If it ends soon in this process, nothing is read.
    pub(super) fn run<'a>(
        &'a self,
        key: &'a str,
        input: AnyInput,
    ) -> BoxFuture<'a, Result<AnyOutput, RunError>> {
        Box::pin(async move {
            let subscription = self.rows().subscribe(&self.run_id(key));
            let (run, started) = self.start(key, input).await?;
            if started == Started::Now
                && subscription.is_some()
                && let Some(output) = self.after_change(&run, subscription).await?
            {
                return Ok(output);
            }
            self.result(&run).await
        })
    }

    pub(super) fn result<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<AnyOutput, RunError>> {
        Box::pin(async move {
            self.check_moved::<RunError>(run).await?;
            let mut expected = run.clone();
            loop {
                let subscription = self.rows().subscribe(&expected);
                let (latest, row, _) =
                    self.latest(run).await?.ok_or_else(|| RunError::NoSuchRun(run.clone()))?;
                if let Some(output) = self.output(&latest, &row).await? {
                    return Ok(output);
                }
                let subscription = subscription.filter(|_| latest == expected);
                if let Some(output) = self.after_change(&latest, subscription).await? {
                    return Ok(output);
                }
                expected = latest;
            }
        })
    }

    /// Waits until a run may have ended. Returns its result if that is known without a read.
    async fn after_change(
        &self,
        run: &RunId,
        subscription: Option<Subscription>,
    ) -> Result<Option<AnyOutput>, RunError> {
        match self.rows().changed(run, subscription).await {
            Some(row) => self.output(run, &row).await,
            None => Ok(None),
        }
    }

    /// The result in the row of a run. `None` if the run has not ended.
    async fn output(&self, run: &RunId, row: &Row) -> Result<Option<AnyOutput>, RunError> {
        let (theirs, ours) = (record_of(row)?.deployment, self.runtime.deployment);
        let dialect = if theirs == DeploymentId::UNNUMBERED { Dialect::Unnumbered } else { Dialect::Current };
        match ended(row)?.map(|end| end.ended) {
            Some(Ended::Returned(value) | Ended::Err(value)) => {
                let of = Incarnation::of(run, row.inc.unwrap_or_default());
                Ok(Some(AnyOutput(Values::of(&self.runtime).fetch(&of, &value).await?, dialect)))
            }
            Some(Ended::Failed(failure)) => Err(RunError::Failed(failure)),
            Some(Ended::Cancelled) if Run::is_moved(row) => Ok(None),
            Some(Ended::Cancelled) => Err(RunError::Cancelled),
            // A migrated run never ends in this store.
            None if dialect == Dialect::Unnumbered => Err(OtherDeployment { theirs, ours }.into()),
            None => Ok(None),
        }
    }
}
