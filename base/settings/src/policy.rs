//! `[functions.NAME]`: timeouts and retries that replace those of the source.

use std::collections::BTreeMap;

use jointlambda_providers::deployed::Policy;
use serde::Deserialize;

use crate::{FILE, File, Mistake, Placement, Span};

/// The keys of one function.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PolicySection {
    timeout: Option<Span>,
    attempts: Option<u32>,
    backoff: Option<Span>,
    longest: Option<Span>,
    per_attempt: Option<Span>,
}

impl From<&PolicySection> for Policy {
    fn from(section: &PolicySection) -> Self {
        let ms = |span: &Option<Span>| span.as_ref().map(|span| span.ms);
        Policy {
            timeout_ms: ms(&section.timeout),
            attempts: section.attempts,
            backoff_ms: ms(&section.backoff),
            longest_ms: ms(&section.longest),
            per_attempt_ms: ms(&section.per_attempt),
        }
    }
}

impl File {
    /// All that a deployment changes in the definition of a workflow.
    pub fn placement_with_policies(&self) -> Placement {
        let policies = self.functions.iter().map(|(name, section)| (name.clone(), section.into()));
        Placement { policies: policies.collect(), state: self.state, ..self.placement.clone() }
    }

    /// Checks that each `[functions.NAME]` is for a function of one of these workflows.
    ///
    /// # Errors
    /// One is not, so its keys would be ignored.
    pub fn check_functions(&self, by_workflow: &BTreeMap<String, Vec<String>>) -> Result<(), Mistake> {
        let all: Vec<_> = by_workflow.values().flatten().cloned().collect();
        if let Some(name) = first_unknown(&self.functions, &all) {
            return Err(Mistake::new(
                format!(
                    "{FILE} has `[functions.{name}]`, and no workflow of this program calls such a function"
                ),
                format!(
                    "correct the name, or write `[workflows.NAME.functions.{name}]` if another program has it"
                ),
            ));
        }

        for (workflow, section) in &self.workflows {
            let Some(functions) = by_workflow.get(workflow) else { continue };
            if let Some(name) = first_unknown(&section.functions, functions) {
                return Err(Mistake::new(
                    format!(
                        "{FILE} has `[workflows.{workflow}.functions.{name}]`, and that workflow calls no such function"
                    ),
                    format!("remove it, or name one of `{}`", functions.join("`, `")),
                ));
            }
        }
        Ok(())
    }

    /// Refuses policies in a `placement`, where only deployed functions get them.
    pub(crate) fn check_placements(&self) -> Result<(), Mistake> {
        let of_workflows = self.workflows.values().filter_map(|section| section.placement.as_ref());
        if of_workflows.chain([&self.placement]).all(|placement| placement.policies.is_empty()) {
            return Ok(());
        }
        Err(Mistake::new(format!("`placement` in {FILE} has no key `policies`"), "write `[functions.NAME]`"))
    }
}

fn first_unknown<'s>(sections: &'s BTreeMap<String, PolicySection>, known: &[String]) -> Option<&'s String> {
    sections.keys().find(|name| known.iter().all(|known| known.trim_start_matches("r#") != *name))
}
