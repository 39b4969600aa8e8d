//! Redrives a run that has ended without the wanted result, or the failed branches of an open one.

use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::client::{Core, ParentRun, RedriveError, Status};
use crate::{
    backoff,
    carryover::{self, Redriven, Request, failed_branches},
    error::Fault,
    id::RunId,
    protocol::start,
    store::runs::Run,
};

/// How often it tries while another branch is in a call, and the pause between tries.
const TRIES: u32 = 20;
const PAUSE: Duration = Duration::from_millis(250);

impl Core {
    /// Returns the run that continues this one.
    pub(in crate::client) fn redrive<'a>(
        &'a self,
        run: &'a RunId,
        request: Request<'a>,
    ) -> BoxFuture<'a, Result<RunId, RedriveError>> {
        Box::pin(async move {
            self.check_table::<RedriveError>(run).await?;
            for _ in 0..TRIES {
                let latest =
                    self.rows().latest(run).await?.ok_or_else(|| RedriveError::NoSuchRun(run.clone()))?;
                match self.redrive_once(&latest, request).await {
                    Err(RedriveError::Busy) => backoff::pause(PAUSE).await,
                    done => return done,
                }
            }
            Err(RedriveError::Busy)
        })
    }

    /// Redrives exactly this run. Returns whether there was anything to do.
    pub(in crate::client) async fn carry_over(
        &self,
        run: &Run,
        request: Request<'_>,
    ) -> Result<bool, RedriveError> {
        if start::is_retired(&self.runtime).await? {
            return Err(RedriveError::Retired);
        }

        match carryover::redrive(&self.runtime, run, request).await? {
            Redriven::Needless => return Ok(false),
            Redriven::Before(new) if new.is_open() && self.runtime.owns(&new) => {
                self.send_again(&new).await?
            }
            Redriven::Before(_) | Redriven::Now => {}
        }
        Ok(true)
    }

    /// Whether an open run has a branch that a redrive would begin again.
    pub(super) async fn has_failed_branch(&self, run: &Run) -> Result<bool, Fault> {
        let Some(reader) = self.runtime.reader_of(run) else { return Ok(false) };
        Ok(!failed_branches(&reader, run).await?.is_empty())
    }

    async fn redrive_once(&self, run: &Run, request: Request<'_>) -> Result<RunId, RedriveError> {
        let next = run.actor.of.redriven();
        if run.is_open() {
            if self.redrive_branches(run, request).await? {
                return Ok(next);
            }
            if run.note.is_redrive {
                return Ok(run.actor.run.clone());
            }
        }

        if let Some(parent) = &run.record.relations.parent {
            return Err(RedriveError::IsChild(ParentRun::of(parent)));
        }
        match Status::of(run) {
            // The client that redrove the run before may have crashed before it dispatched it.
            Status::Running if run.redrives > 0 => {
                self.check_own(run)?;
                self.send_again(run).await?;
                Ok(run.actor.run.clone())
            }
            Status::Running => Err(RedriveError::NotFailed(Status::Running)),
            _ => self.carry_over(run, request).await.map(|_| next),
        }
    }

    /// Returns whether an open run had branches to begin again. Without a failed one, it does not matter whether it is in a call.
    async fn redrive_branches(&self, run: &Run, request: Request<'_>) -> Result<bool, RedriveError> {
        if !self.has_failed_branch(run).await? {
            return Ok(false);
        }
        if !request.upgrades {
            self.check_own(run)?;
        }
        self.carry_over(run, request).await
    }
}
