//! Redrives the failed branches of an open run, while the others wait. This is a move, usually to the run's own
//! definition: the run never looks ended, and its other children and waits notice nothing.

use std::time::Duration;

use futures_util::future::BoxFuture;

use super::{Core, MAX_REDRIVES, RedriveError};
use crate::{
    backoff,
    id::RunId,
    recovery::{
        branches::{self, branch_of, is_open},
        redrive::{Branches, without_values},
    },
    runtime::Runtime,
    store::runs::Run,
    upgrade::Mover,
};

/// How often it tries while another branch is in a call, and the pause between tries.
const TRIES: u32 = 20;
const PAUSE: Duration = Duration::from_millis(250);

impl Core {
    /// Returns the run that continues this one. `None` if no branch has failed, or the run is no longer open.
    pub(super) fn redrive_open<'a>(
        &'a self,
        run: &'a RunId,
    ) -> BoxFuture<'a, Result<Option<RunId>, RedriveError>> {
        Box::pin(async move {
            for _ in 0..TRIES {
                let Some(run) = self.rows().latest(run).await?.filter(Run::is_open) else { return Ok(None) };
                let Some(reader) = self.runtime.reader_of(&run) else { return Ok(None) };
                let failed = failed_branches(&reader, &run).await?;
                if failed.is_empty() {
                    return Ok(None);
                }
                if !self.upgrades {
                    self.check_own(&run)?;
                }
                let chain = self.rows().history(&run.actor.run).await?;
                if chain.iter().filter(|run| run.state.is_move()).count() >= MAX_REDRIVES {
                    return Err(RedriveError::TooOften);
                }
                match self.move_with(&run, failed).await {
                    Err(RedriveError::Busy) => backoff::pause(PAUSE).await,
                    moved => return moved,
                }
            }
            Err(RedriveError::Busy)
        })
    }

    pub(super) async fn move_with(&self, run: &Run, failed: Branches) -> Result<Option<RunId>, RedriveError> {
        let mover = Mover::of(&self.runtime, run).await?;
        // A run that cannot be translated is refused before its children are redriven.
        mover.translate().await?;
        let mut reopened = self.reopen(run, failed, &run.record.term).await?;
        if reopened.is_empty() && !self.edit.as_ref().is_some_and(|edit| edit.is_for(run)) {
            return Ok(None);
        }
        reopened.begin_times(self.rows().now(), run.record.term.deadline);
        mover.redrive(reopened, self.edit.as_deref()).await?;
        Ok(Some(run.actor.of.redriven()))
    }
}

/// The branches that a failure or an `Err` has ended, and in which nothing still runs. Some that ended in an earlier run
/// may have nothing to repeat.
pub(super) async fn failed_branches(reader: &Runtime, run: &Run) -> Result<Branches, RedriveError> {
    let mut now = without_values(reader, run, false, &Branches::new()).await?;
    let mut ended = branches::ended(&now.left, &[]);
    ended.retain(|branch| branch_of(&mut now.left, branch).is_some_and(|end| end.may_be_err()));
    let mut again = if ended.is_empty() { now } else { without_values(reader, run, false, &ended).await? };
    let has_any = |of: &Branches, branch: &[u32]| of.iter().any(|inside| inside.starts_with(branch));
    ended.retain(|branch| {
        run.record.term.origin.is_some() && has_any(&again.inherited, branch)
            || branch_of(&mut again.left, branch).is_some_and(|first| is_open(first))
    });
    ended.append(&mut again.failed);
    ended.retain(|branch| !has_any(&again.unsettled, branch));
    Ok(ended)
}
