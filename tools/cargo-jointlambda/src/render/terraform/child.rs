//! Makes a child module of a root, for `build --module`. The caller has the providers, and passes one for each region.

use std::{collections::BTreeSet, path::Path};

use serde_json::{Value, json};

use super::root::Spec;

/// Replaces the providers of a root by those of a caller.
pub(crate) fn convert(root: &mut Value, spec: &Spec, regions: &BTreeSet<String>) {
    let aliases = regions.iter().map(|region| format!("{}.{region}", spec.name));

    root["terraform"]["required_providers"][spec.name]["configuration_aliases"] =
        json!(Vec::from_iter(aliases));
    root.as_object_mut().expect("it is a document").remove("provider");
}

/// What the caller writes, on one line. `folder` has the module.
pub(crate) fn advice(spec: &Spec, regions: &BTreeSet<String>, folder: &Path) -> String {
    let name = spec.name;
    let providers = Vec::from_iter(regions.iter().map(|region| format!("`{name}.{region}`")));
    format!(
        "{} is a child module: call it from your own Terraform, with `keys` and the `providers` {}",
        folder.display(),
        providers.join(", ")
    )
}
