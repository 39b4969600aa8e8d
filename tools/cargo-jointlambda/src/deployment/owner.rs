//! Whose a deployment is. A state bucket or an output folder is easily shared by mistake.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Deployment;
use crate::{
    package::{
        described::{Described, with_hyphens},
        project::Project,
    },
    trouble::Trouble,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    /// The workflow or the application, as in names on clouds. Older records may lack this name, and that of the package.
    pub(crate) name: Option<String>,
    /// The package, unless it has the binaries of several workflows.
    pub(crate) package: Option<String>,
    pub(crate) stage: Option<String>,
}

impl Owner {
    pub(crate) fn new(project: &Project, described: &Described, stage: Option<&str>) -> Self {
        Owner {
            name: Some(with_hyphens(described.owner())),
            package: (!project.has_other_workflows).then(|| project.package.clone()),
            stage: stage.map(str::to_owned),
        }
    }

    /// Whether the other owner is this one. A workflow may get another name, but not together with its package.
    fn is_continued_by(&self, other: &Owner) -> bool {
        let is_same_package = self.package.is_some() && self.package == other.package;
        self.stage == other.stage && (self.name.is_none() || self.name == other.name || is_same_package)
    }
}

impl Deployment {
    /// Refuses the deployment of somebody else. `place` says where the deployment is recorded, and `remedy` how to get another place.
    pub(crate) fn check_owner(&self, own: &Owner, place: &str, remedy: &str) -> Result<(), Trouble> {
        match self.owner.as_ref().filter(|owner| !owner.is_continued_by(own)) {
            None => Ok(()),
            Some(owner) => {
                Err(Trouble::new(format!("{place} belongs to {owner}, and this is {own}")).hint(remedy))
            }
        }
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.as_ref().or(self.package.as_ref());
        let name = name.map_or("a workflow".to_owned(), |name| format!("`{name}`"));

        match &self.stage {
            Some(stage) => write!(formatter, "the stage `{stage}` of {name}"),
            None => write!(formatter, "{name} without a stage"),
        }
    }
}
