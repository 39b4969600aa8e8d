//! The incarnations of a run, for traces.

use super::{Core, MAX_REDRIVES, RunError, record_of, redrive::redriven_as};
use crate::{
    id::RunId,
    recovery::traced::{self, Traced},
};
use futures_util::future::BoxFuture;

impl Core {
    pub(super) fn traced<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<Vec<Traced>, RunError>> {
        Box::pin(async move {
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
        })
    }
}
