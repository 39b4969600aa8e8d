//! The incarnations of a run, for traces.

use std::collections::HashSet;

use super::{Core, MAX_REDRIVES, RunError, record_of, redrive::redriven_as};
use crate::{
    definition::Definition,
    id::RunId,
    recovery::traced::{self, Traced},
};
use futures_util::future::BoxFuture;

impl Core {
    pub(super) fn traced_tree<'a>(
        &'a self,
        run: &'a RunId,
    ) -> BoxFuture<'a, Result<Vec<(&'static Definition, Traced)>, RunError>> {
        Box::pin(async move {
            let (mut all, mut seen) = (Vec::new(), HashSet::new());
            for own in self.traced(run).await? {
                let children = self.children_of(&own).await?;
                all.push((self.runtime.definition, own));
                for (guest, child) in children {
                    if seen.insert(child.clone()) {
                        match guest.traced_tree(&child).await {
                            Err(RunError::OtherDeployment(_)) => {}
                            tree => all.extend(tree?),
                        }
                    }
                }
            }
            Ok(all)
        })
    }

    pub(super) fn traced<'a>(&'a self, run: &'a RunId) -> BoxFuture<'a, Result<Vec<Traced>, RunError>> {
        Box::pin(async move {
            self.check_moved::<RunError>(run).await?;
            let (mut all, mut run) = (Vec::new(), run.clone());
            while let Some(row) = self.rows().run(&run).await? {
                if let Err(other) = self.of_this_deployment(record_of(&row)?) {
                    // It may have moved here since.
                    run = redriven_as(&row)?.ok_or(other)?;
                    continue;
                }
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
