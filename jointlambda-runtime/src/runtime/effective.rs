//! The workflows of a deployment as they really run: with the clouds, timeouts and retries of the settings.
//!
//! The macros compile a timeout into the tables of a workflow, and the settings may replace it. Code that read the compiled value
//! would undo a booking that is still running. So a [`Runtime`](super::Runtime) holds only the effective definition of its own
//! workflow, and gets those of its descendants here. Clippy refuses every other way to a child's definition.

#![expect(clippy::disallowed_methods, reason = "this file applies the settings to children")]

use std::time::Duration;

use super::{
    Options,
    options::{DEFAULT_DEADLINE, DeadlineOrigin},
};
use crate::{
    definition::Definition,
    lang::{
        child::ChildSite,
        machine::Workflow,
        untyped::{AnyWorkflow, with_descendants},
    },
};

impl Options {
    /// Uses a definition with another placement, which [`Definition::placed`] made from the workflow's own.
    #[must_use]
    #[doc(hidden)]
    pub fn placed(self, definition: &'static Definition) -> Self {
        Options { placed: Some(definition), ..self }
    }

    /// Sets the placement of a descendant, and the deadline that is stated for its detached runs.
    #[must_use]
    #[doc(hidden)]
    pub fn child(mut self, placed: &'static Definition, deadline: Option<Duration>) -> Self {
        self.children.push((placed, deadline));
        self
    }

    /// The options for a descendant.
    #[must_use]
    #[doc(hidden)]
    pub fn of_child(&self, name: &str) -> Self {
        let own = Options {
            placed: None,
            deadline: DEFAULT_DEADLINE,
            deadline_origin: DeadlineOrigin::Field,
            ..self.clone()
        };
        match self.children.iter().find(|(placed, _)| placed.name == name) {
            Some(&(placed, deadline)) => deadline.into_iter().fold(own.placed(placed), Options::deadline),
            None => own,
        }
    }

    /// The deadline that the settings or the attribute state for the detached runs of a descendant.
    pub(crate) fn stated_deadline_of_child(&self, child: AnyWorkflow) -> Option<Duration> {
        let section = self.children.iter().find(|(placed, _)| placed.name == child.definition.name);
        section
            .and_then(|(_, deadline)| *deadline)
            .or(child.definition.deadline_ms.map(Duration::from_millis))
    }

    /// The same for a child that is awaited. Without a `deadline` in its attribute, it has that of its parent.
    pub(crate) fn own_deadline_of_child(&self, child: AnyWorkflow) -> Option<Duration> {
        child.definition.deadline_ms.and(self.stated_deadline_of_child(child))
    }

    /// The workflow `W` as this deployment has it.
    #[doc(hidden)]
    pub fn definition_of<W: Workflow>(&self) -> &'static Definition {
        self.placement_of(AnyWorkflow::of::<W>())
    }

    /// Like [`definition_of`](Self::definition_of), for a workflow whose type is not known.
    #[doc(hidden)]
    pub fn placement_of(&self, workflow: AnyWorkflow) -> &'static Definition {
        self.placed.unwrap_or(workflow.definition)
    }

    /// The workflow and then each of its descendants once, all as this deployment has them.
    #[doc(hidden)]
    pub fn family_of(&self, workflow: AnyWorkflow) -> Vec<AnyWorkflow> {
        let own = AnyWorkflow { definition: self.placement_of(workflow), ..workflow };
        let descendants = workflow.family().into_iter().skip(1).map(|child| self.effective(child));
        std::iter::once(own).chain(descendants).collect()
    }

    /// The child that a site starts.
    pub(crate) fn child_at(&self, site: &ChildSite) -> AnyWorkflow {
        self.effective(site.as_written())
    }

    /// The children that these sites start, and then their descendants.
    pub(crate) fn descendants<'s>(&self, sites: impl Iterator<Item = &'s ChildSite>) -> Vec<AnyWorkflow> {
        let all = with_descendants(sites.map(ChildSite::as_written).collect());
        all.into_iter().map(|child| self.effective(child)).collect()
    }

    /// A descendant as this deployment has it.
    fn effective(&self, child: AnyWorkflow) -> AnyWorkflow {
        let mut placed = self.children.iter().map(|(placed, _)| *placed);
        let definition =
            placed.find(|placed| placed.name == child.definition.name).unwrap_or(child.definition);
        AnyWorkflow { definition, ..child }
    }
}
