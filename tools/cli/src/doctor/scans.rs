//! `doctor --all`: finds the runs of other versions. The workflows that share a table also share its scans.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use jointlambda_runtime::{
    client::{Client, MAX_LISTED, RunError, RunList, RunSummary, Status, VersionRuns, Which},
    id::DeploymentId,
};

use super::Seen;
use crate::{Cli, place::At};

/// What the scans of the tables have found so far.
pub(super) struct Scans {
    workflows: Vec<&'static str>,
    /// In a store, each workflow has a table of its own.
    shares_tables: bool,
    /// By the name of the home cloud.
    of_homes: RefCell<BTreeMap<&'static str, Rc<Table>>>,
}

/// What the scans of one table have found.
struct Table {
    versions: BTreeMap<DeploymentId, VersionRuns>,
    /// A damaged row does not say which workflow it belongs to.
    damaged: Vec<String>,
}

impl Scans {
    pub(super) fn new(at: &At, all: &[Cli]) -> Self {
        let workflows = all.iter().map(|cli| cli.definition().name).collect();
        Scans { workflows, shares_tables: at.store.is_none(), of_homes: RefCell::default() }
    }

    /// Adds the open runs and the failed runs of a workflow's other versions, and the damaged runs of its table.
    pub(super) async fn add_to(&self, seen: &mut Seen, client: &Client, cli: &Cli) -> Result<(), RunError> {
        let definition = cli.definition();
        let home = definition.clouds[usize::from(definition.home)].name;

        let known = self.of_homes.borrow().get(home).filter(|_| self.shares_tables).cloned();
        let mut list = None;
        let table = match known {
            Some(table) => table,
            None => {
                let damaged = list.insert(open_on_other_versions(client).await?).damaged.clone();
                Rc::new(Table { versions: client.runs_by_version_of(&self.workflows).await?, damaged })
            }
        };

        let current = client.deployment_in_use().await?;
        let own = table.versions.iter().filter(|(_, runs)| runs.workflow.as_deref() == Some(definition.name));
        let others = Vec::from_iter(own.filter(|(id, _)| **id != current));
        seen.redrivable =
            others.iter().filter_map(|(id, runs)| Some((**id, runs.failed_run.clone()?))).collect();

        // Only a list names all open runs, also one whose migration has stopped halfway.
        if list.is_none() && (!others.is_empty() || seen.of_other_versions.is_some()) {
            list = Some(open_on_other_versions(client).await?);
        }

        let list = list.unwrap_or_default();
        seen.damaged.extend(table.damaged.iter().chain(&list.damaged).cloned());
        seen.of_other_versions = Some(list.into());

        self.of_homes.borrow_mut().insert(home, table);
        Ok(())
    }
}

async fn open_on_other_versions(client: &Client) -> Result<RunList, RunError> {
    let is_wanted = |run: &RunSummary| {
        run.is_of_another_version && matches!(run.status, Status::Running | Status::Cancelling)
    };
    client.scan(Which::All, MAX_LISTED, is_wanted).await
}
