//! `doctor --all`: finds the runs of other versions. The workflows that share a table also share its scans.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use jointlambda_runtime::{
    client::{Client, MAX_LISTED, RunError, RunSummary, Status, VersionRuns, Which},
    id::DeploymentId,
};

use super::Seen;
use crate::{Cli, place::At};

type Versions = Rc<BTreeMap<DeploymentId, VersionRuns>>;

/// What the scans of the tables have found so far.
pub(super) struct Scans {
    workflows: Vec<&'static str>,
    /// In a store, each workflow has a table of its own.
    shares_tables: bool,
    /// By the name of the home cloud.
    of_homes: RefCell<BTreeMap<&'static str, Versions>>,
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
        let is_first = known.is_none();
        let versions = match known {
            Some(versions) => versions,
            None => Rc::new(client.runs_by_version_of(&self.workflows).await?),
        };

        let current = client.deployment_in_use().await?;
        let own = versions.iter().filter(|(_, runs)| runs.workflow.as_deref() == Some(definition.name));
        let others = Vec::from_iter(own.filter(|(id, _)| **id != current));
        seen.redrivable =
            others.iter().filter_map(|(id, runs)| Some((**id, runs.failed_run.clone()?))).collect();

        // Only a list names all open runs, and the damaged ones.
        let has_open_run = others.iter().any(|(_, runs)| runs.open_run.is_some());
        if is_first || has_open_run || seen.of_other_versions.is_some() {
            let list = client.scan(Which::All, MAX_LISTED, is_open_on_other_version).await?;
            seen.damaged.extend(list.damaged.iter().cloned());
            seen.of_other_versions = Some(list.into());
        }
        seen.of_other_versions.get_or_insert_default();

        self.of_homes.borrow_mut().insert(home, versions);
        Ok(())
    }
}

fn is_open_on_other_version(run: &RunSummary) -> bool {
    run.is_of_another_version && matches!(run.status, Status::Running | Status::Cancelling)
}
