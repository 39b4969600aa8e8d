//! Evaluates a generated root of Terraform, with the modules that it calls, into a list of resources.

mod attributes;
mod changes;
pub mod expression;
mod fields;
mod module;

use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use self::{
    changes::{Change, after, changes},
    fields::Fields,
};
use crate::Deployed;

/// The value of an attribute that the provider has not computed yet.
const UNKNOWN: &str = "(known after apply)";

/// A root, with all expressions evaluated.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Plan {
    /// The resources of its modules. The root's own resources are guards, which create nothing.
    pub resources: Vec<Resource>,
    /// Its outputs, except those that are not known yet.
    pub outputs: Map<String, Value>,
}

/// A resource, with all expressions evaluated.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Resource {
    /// Its address in the documents.
    pub address: String,
    /// The provider's name for its type.
    pub kind: String,
    /// The region of its provider.
    pub region: String,
    /// Its fields.
    pub fields: Value,
    /// The least version of the provider that the root allows.
    pub provider_version: (u32, u32),
}

impl Plan {
    /// Evaluates the root in `folder` with these variables. Attributes that a provider computes come from what is `deployed`.
    ///
    /// # Errors
    /// If a document contains something unknown, or refers to something missing.
    pub fn new(folder: &Path, variables: &Map<String, Value>, deployed: &Deployed) -> Result<Self, String> {
        let mut plan = module::evaluate(folder, variables, deployed)?;
        plan.outputs.retain(|_, value| !value.to_string().contains(UNKNOWN));
        Ok(plan)
    }
}

impl Resource {
    /// The address of its module, and its name there.
    pub fn module_and_name(&self) -> (&str, &str) {
        self.address.split_once(&format!(".{}.", self.kind)).unwrap_or_default()
    }

    /// Whether nothing has to change. The path of a zip does not count, because another field has the zip's digest.
    pub fn is_same_as(&self, other: &Resource) -> bool {
        let without_path = |resource: &Resource| {
            let mut fields = resource.fields.clone();
            fields["source"] = Value::Null;
            fields["filename"] = Value::Null;
            fields
        };
        without_path(self) == without_path(other)
    }
}
