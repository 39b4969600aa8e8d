//! The incarnations of a run, for traces.

use super::{Client, MAX_REDRIVES, RunError, record_of, redrive::redriven_as};
use crate::{
    id::RunId,
    lang::machine::Workflow,
    recovery::traced::{self, Traced},
};

impl<W: Workflow> Client<W> {
    /// Returns what happened in each incarnation of a run: first the original one, then each redrive.
    ///
    /// # Errors
    /// [`RunError::NoSuchRun`] if no run was started with its key. [`RunError::OtherDeployment`] if the run
    /// belongs to another deployment of the workflow.
    pub async fn traced(&self, run: &RunId) -> Result<Vec<Traced>, RunError> {
        self.check_moved::<RunError>(run).await?;
        let (mut all, mut run) = (Vec::new(), run.clone());
        while let Some(row) = self.rows().run(&run).await? {
            self.of_this_deployment(record_of(&row)?)?;
            all.push(traced::traced(&self.runtime, &run, &row, traced::MOST).await?);
            match redriven_as(&row)? {
                Some(next) if all.len() <= MAX_REDRIVES => run = next,
                _ => break,
            }
        }
        // A link without a run: the process that redrove it crashed before it created the run.
        if all.is_empty() { Err(RunError::NoSuchRun(run)) } else { Ok(all) }
    }
}
