//! Applications: several workflows in one program.

use thiserror::Error;

use super::{machine::Workflow, untyped::AnyWorkflow};
use crate::{definition::Definition, lang::untyped::with_descendants};

/// The workflows of a program. `app!` declares several, and each workflow is an application of itself and
/// its children.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is neither a workflow nor an application",
    note = "name the type that `#[workflow]` generates, or one that `jointlambda::app!` declares"
)]
pub trait App {
    /// Its name and its workflows.
    #[doc(hidden)]
    fn any_app() -> AnyApp;
}

#[diagnostic::do_not_recommend]
impl<W: Workflow> App for W {
    fn any_app() -> AnyApp {
        AnyWorkflow::of::<W>().into()
    }
}

/// An [`App`] as a value.
#[derive(Clone)]
pub struct AnyApp {
    /// The name that `app!` gives it. `None` for a single workflow.
    pub name: Option<&'static str>,
    /// Its workflows: at least one.
    pub workflows: Vec<AnyWorkflow>,
}

impl From<AnyWorkflow> for AnyApp {
    fn from(workflow: AnyWorkflow) -> Self {
        AnyApp::new(None, vec![workflow])
    }
}

/// The reason why workflows cannot be one application.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{what}: {hint}")]
pub struct Conflict {
    /// What two of them have in common.
    pub what: String,
    /// How to fix it.
    pub hint: &'static str,
}

impl AnyApp {
    /// An application of these workflows and their descendants.
    #[expect(clippy::disallowed_methods, reason = "an application is its source")]
    pub fn new(name: Option<&'static str>, workflows: Vec<AnyWorkflow>) -> Self {
        AnyApp { name, workflows: with_descendants(workflows) }
    }

    /// Checks that the workflows can share one set of settings, and one database.
    ///
    /// # Errors
    /// Two workflows have one name, the name of a cloud or a limit has two meanings, or a child has other clouds than its parent.
    #[expect(clippy::disallowed_methods, reason = "no setting changes names or clouds")]
    pub fn check(&self) -> Result<(), Conflict> {
        for (at, one) in self.workflows.iter().enumerate() {
            self.workflows[..at].iter().try_for_each(|other| check_pair(other, one))?;
            one.children().try_for_each(|child| check_child(one.definition, child.definition))?;
        }
        Ok(())
    }
}

fn check_pair(one: &AnyWorkflow, other: &AnyWorkflow) -> Result<(), Conflict> {
    let both = format!("`{}` and `{}`", one.type_name, other.type_name);
    if one.definition.name == other.definition.name {
        return Err(Conflict {
            what: format!("{both} are both named `{}`", one.definition.name),
            hint: "rename one workflow function, or name it once in `app!`",
        });
    }
    if let Some(limit) =
        one.limits().iter().find(|ours| other.limits().iter().any(|theirs| ours.contradicts(theirs)))
    {
        return Err(Conflict {
            what: format!("{both} declare the limit `{}` differently", limit.name()),
            hint: "use one constant in both, or rename one limit",
        });
    }
    let differs =
        |name, cloud| other.definition.clouds.iter().any(|def| def.name == name && def.cloud != cloud);
    match one.definition.clouds.iter().find(|def| differs(def.name, def.cloud)) {
        Some(def) => Err(Conflict {
            what: format!("{both} declare the cloud `{}` differently", def.name),
            hint: "give both the same provider and region, or rename one",
        }),
        None => Ok(()),
    }
}

/// Checks that a parent can create the runs of a child, with its own backends.
pub(crate) fn check_child(parent: &Definition, child: &Definition) -> Result<(), Conflict> {
    let both = format!("the child `{}` and its parent `{}`", child.name, parent.name);
    let [ours, theirs] = [parent, child].map(|of| of.clouds[usize::from(of.home)].name);
    if ours != theirs {
        return Err(Conflict {
            what: format!("{both} have the homes `{theirs}` and `{ours}`"),
            hint: "name one cloud in both, with `#[workflow(home = …)]`",
        });
    }
    match child.clouds.iter().find(|cloud| parent.clouds.iter().all(|own| own.name != cloud.name)) {
        Some(cloud) => Err(Conflict {
            what: format!("of {both}, only the child declares the cloud `{}`", cloud.name),
            hint: "declare it in the parent's module, too",
        }),
        None => Ok(()),
    }
}
