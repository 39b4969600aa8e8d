//! `[functions.NAME]`: timeouts and retries that replace those of the source.

use std::collections::{BTreeMap, BTreeSet};

use jointlambda_providers::deployed::{Called, Policy};
use serde::Deserialize;

use crate::{FILE, File, Mistake, Placement, Span};

/// The functions that a program's workflows call, by the names of the workflows.
pub type FunctionsByWorkflow = BTreeMap<String, Vec<Called>>;

/// Such a section overrides the `timeout` and the options of `retry(…)` that the code gives a function.
///
/// A change makes no new version. The four options for retries need a function that has `retry(…)` in the code. See
/// `docs/write/larger-projects.md#timeouts-and-retries`.
///
/// ```toml
/// [functions.charge]
/// timeout = "30s"
/// attempts = 8
/// ```
///
/// # Name a function
///
/// A section applies to the function in every workflow and child workflow, also when the CLI runs the functions in its own
/// process. `NAME` can be the function's name in the workflow, the end of its Rust path in quotes, or its original name.
///
/// Suppose that `renewal` imports `billing::charge as charge_card`. If several sections set the same option, the section that is
/// highest in this list wins:
///
/// 1. `[workflows.renewal.functions.charge_card]`
/// 2. `[functions.charge_card]`
/// 3. `[workflows.renewal.functions."billing::charge"]`
/// 4. `[functions."billing::charge"]`
/// 5. `[workflows.renewal.functions.charge]`
/// 6. `[functions.charge]`
///
/// If your project has both `billing::charge` and `fees::charge`, write enough of the path to tell them apart.
/// `[functions.charge]` then causes a warning, and applies to one function in each workflow: the only one of the two that the
/// workflow imports, or else the one that has the name `charge` there.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PolicySection {
    /// The time limit of the function, each time that it is started, such as `"30s"`.
    timeout: Option<Span>,
    /// The maximum number of attempts, including the first one, such as `8`.
    attempts: Option<u32>,
    /// The pause before the second attempt, such as `"200ms"`. Each later pause is twice as long.
    backoff: Option<Span>,
    /// The maximum pause between two attempts, such as `"10s"`.
    longest: Option<Span>,
    /// The time limit of one attempt, such as `"5s"`. It cannot be longer than the function's `timeout`.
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
    pub fn check_functions(&self, by_workflow: &FunctionsByWorkflow) -> Result<(), Mistake> {
        if let Some(name) = first_unknown(&self.functions, &Vec::from_iter(by_workflow.values())) {
            if let Some(mistake) = needs_path(name, by_workflow.values().flatten()) {
                return Err(mistake);
            }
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
            if let Some(name) = first_unknown(&section.functions, &[functions]) {
                if let Some(mistake) = needs_path(name, functions.iter()) {
                    return Err(mistake);
                }

                let names: Vec<_> = functions.iter().map(|function| &*function.name).collect();
                return Err(Mistake::new(
                    format!(
                        "{FILE} has `[workflows.{workflow}.functions.{name}]`, and that workflow calls no such function"
                    ),
                    format!("remove it, or name one of `{}`", names.join("`, `")),
                ));
            }
        }
        Ok(())
    }

    /// A warning for each `[functions.NAME]` whose name fits several different functions.
    pub fn ambiguous_functions(&self, by_workflow: &FunctionsByWorkflow) -> Vec<String> {
        let all: Vec<_> = by_workflow.values().collect();
        let mut warnings = ambiguous("functions", &self.functions, &all);

        for (workflow, section) in &self.workflows {
            let own = Vec::from_iter(by_workflow.get(workflow));
            warnings.extend(ambiguous(&format!("workflows.{workflow}.functions"), &section.functions, &own));
        }
        warnings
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

/// The paths of the functions that a section is applied to, in these workflows.
fn paths_meant<'f>(key: &str, section: &PolicySection, workflows: &[&'f Vec<Called>]) -> BTreeSet<&'f str> {
    let meant = workflows.iter().flat_map(|functions| Called::meant_by(key, &section.into(), functions));
    meant.map(|function| &*function.path).collect()
}

/// The paths of the functions that a user could mean by a key.
fn paths_fitting<'f>(key: &str, functions: impl Iterator<Item = &'f Called>) -> BTreeSet<&'f str> {
    let fitting = functions.filter(|function| function.name == key || function.is_declared_as(key));
    fitting.map(|function| &*function.path).collect()
}

fn first_unknown<'s>(
    sections: &'s BTreeMap<String, PolicySection>,
    workflows: &[&Vec<Called>],
) -> Option<&'s str> {
    let unknown = sections.iter().find(|(key, section)| paths_meant(key, section, workflows).is_empty());
    unknown.map(|(key, _)| key.as_str())
}

/// The mistake of a key that is applied to nothing, although functions are declared with its name.
fn needs_path<'f>(key: &str, functions: impl Iterator<Item = &'f Called>) -> Option<Mistake> {
    let paths = paths_fitting(key, functions);
    let first = paths.first()?;

    let why = match paths.len() {
        1 => format!("`{first}` has no `retry(…)` in the source, so only its `timeout` can be set"),
        _ => format!("that name fits {}", listed(&paths)),
    };
    Some(Mistake::new(
        format!("{FILE} has `[functions.{key}]`, and {why}"),
        format!("correct the section, or name one function by its path, as in `[functions.\"{first}\"]`"),
    ))
}

fn ambiguous(
    table: &str,
    sections: &BTreeMap<String, PolicySection>,
    workflows: &[&Vec<Called>],
) -> Vec<String> {
    let warning = |(key, section): (&String, &PolicySection)| {
        let fitting = paths_fitting(key, workflows.iter().copied().flatten());
        let meant = paths_meant(key, section, workflows);
        let example = meant.first().filter(|_| fitting.len() > 1)?;

        Some(format!(
            "the name in `[{table}.{key}]` of {FILE} is ambiguous: it fits {}, and is applied to {}. Name a function by its \
             path, as in `[{table}.\"{example}\"]`",
            listed(&fitting),
            listed(&meant),
        ))
    };
    sections.iter().filter_map(warning).collect()
}

fn listed(paths: &BTreeSet<&str>) -> String {
    Vec::from_iter(paths.iter().map(|path| format!("`{path}`"))).join(" and ")
}
