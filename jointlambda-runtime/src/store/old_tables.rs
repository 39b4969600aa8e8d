//! Finds a key in the tables of `moved_from`.

use futures_util::future::BoxFuture;

use super::{rows::Rows, runs::Run};
use crate::{
    error::Fault,
    id::RunId,
    runtime::{OldTable, Runtime},
};

impl Runtime {
    /// The rows of the old tables.
    pub(crate) fn old_rows(&self) -> impl Iterator<Item = Rows<'_>> {
        self.old_tables.iter().map(|old| Rows::of(self, &*old.table))
    }

    /// The old table that has a run, and that run.
    pub(crate) fn find_in_old_tables<'s: 'a, 'a>(
        &'s self,
        run: &'a RunId,
    ) -> BoxFuture<'a, Result<Option<(&'s OldTable, Run)>, Fault>> {
        Box::pin(async move {
            for (table, rows) in self.old_tables.iter().zip(self.old_rows()) {
                let Some(old) = rows.unexpired_run(run).await.transpose() else { continue };

                // A run of this table does not wait for an old one that is down. And this database may be a copy of the old one.
                return match self.home_rows().unexpired_run(run).await {
                    Ok(Some(_)) => Ok(None),
                    // Nor does an old run wait for this table.
                    Ok(None) | Err(_) => Ok(Some((table, old?))),
                };
            }
            Ok(None)
        })
    }

    /// This runtime on the old table that has a run.
    pub(crate) async fn on_old_table_of(&self, run: &RunId) -> Result<Option<Runtime>, Fault> {
        Ok(self.find_in_old_tables(run).await?.map(|(table, _)| self.on_old_table(table)))
    }
}
