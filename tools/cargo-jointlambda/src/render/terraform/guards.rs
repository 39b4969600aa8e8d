//! Guards in the root, which make Terraform refuse a plan that would lose data or strand runs.
//!
//! `build` knows only its output folder, and that folder may be fresh or outdated, as on a CI runner. Only
//! Terraform's state knows what is deployed. So each guard is a `terraform_data`, a resource that exists only in the
//! state, and through which a plan compares the documents with what was applied before.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::{identity::key_variables, literal, require};
use crate::{platform::Provider, settings::FILE};

/// The built-in provider of Terraform, and its resource.
const BUILT_IN: &str = "terraform";
const RESOURCE: &str = "terraform_data";

/// The variable that turns off the check of the keys for other clouds.
const REQUIRE_KEYS: &str = "require_cloud_keys";

/// Makes a plan fail if the plan would replace a store because the store has got another name.
pub(crate) fn pin_store_names(root: &mut Value) {
    for module in modules(root, "store-") {
        let argument = |name: &str| root["module"][&module][name].as_str();
        let table =
            [argument("instance"), argument("table")].into_iter().flatten().collect::<Vec<_>>().join("/");
        let names =
            literal(&format!("table {table} and the bucket {}", argument("bucket").unwrap_or_default()));

        let message = format!(
            "This plan would replace the ${{self.input}} with the {names}, and so lose all runs. Restore {FILE} and the \
             output folder as they were at the last apply, and build again. To discard the data, apply that earlier build \
             with `-var keep_data=false` first."
        );

        // Because changes are ignored, `self.input` stays what the first `apply` has stored.
        root["resource"][RESOURCE][pin_of(&module)] = json!({
            "count": "${var.keep_data ? 1 : 0}",
            "input": names,
            // If the store cannot be created, for example because a name is taken, other names must stay possible.
            "depends_on": [format!("module.{module}")],
            "lifecycle": {
                "ignore_changes": ["input"],
                "postcondition": [{ "condition": format!("${{self.input == \"{names}\"}}"), "error_message": message }],
            },
        });
    }
}

/// Makes `destroy` stop before it reaches a store, unless the last `apply` had `keep_data = false`. This is for
/// TableStore, whose resources have no argument like DynamoDB's `deletion_protection_enabled`. Add the other guards first.
pub(crate) fn protect_stores(root: &mut Value) {
    // `prevent_destroy` takes no variable, so a command that fails takes its place.
    let refusal =
        "echo The store is protected. To destroy its data, first apply with -var keep_data=false. && exit 1";

    for module in modules(root, "store-") {
        // Terraform destroys a resource before what the resource depends on. So a refusal also spares the store's other guards.
        let guards = [pin_of(&module), marker_of(&module)].into_iter();
        let guards = guards.filter(|guard| root["resource"][RESOURCE].get(guard).is_some());
        let spared: Vec<_> =
            guards.map(|guard| format!("{RESOURCE}.{guard}")).chain([format!("module.{module}")]).collect();

        root["resource"][RESOURCE][format!("protection-of-{module}")] = json!({
            "input": "${var.keep_data}",
            "depends_on": spared,
            "provisioner": [{
                "local-exec": { "when": "destroy", "command": format!("${{self.input ? \"{refusal}\" : \"exit 0\"}}") },
            }],
        });
    }
}

/// Makes a plan fail if the plan would remove a store or a version that was not pruned in this output folder. `before`
/// is the root that the folder had until this build, and `is_pruned` says whether this build prunes one of its modules.
///
/// No condition can see a resource that has left the documents. But Terraform refuses to remove a resource whose
/// provider has left them too. So each module gets a marker with a provider of its own, and the folder keeps that
/// provider after `--prune` has removed the module.
///
/// A child module cannot have this guard, because a module with providers cannot be called with `depends_on` or `count`.
pub(crate) fn mark_modules(root: &mut Value, before: &Value, is_pruned: impl Fn(&str) -> bool) {
    let earlier = before["provider"][BUILT_IN].as_array().into_iter().flatten();
    let mut aliases: BTreeSet<_> =
        earlier.filter_map(|one| Some(one["alias"].as_str()?.to_owned())).collect();

    // A module also leaves the root if somebody has committed the root without the module's folder.
    for module in modules(before, "").iter().filter(|module| !is_pruned(module)) {
        aliases.remove(&marker_of(module));
    }

    for module in [modules(root, "store-"), modules(root, "functions-")].concat() {
        let marker = marker_of(&module);
        root["resource"][RESOURCE][&marker] = json!({ "provider": format!("{BUILT_IN}.{marker}") });
        aliases.insert(marker);
    }
    root["provider"][BUILT_IN] = aliases.iter().map(|alias| json!({ "alias": alias })).collect();
}

/// Makes a plan fail if the functions would get no key for one of the `others`, the providers of the workflow's other
/// clouds. Without the keys, `apply` succeeds and every run waits for ever.
///
/// `was_unchecked` says that an earlier release has built this folder for several clouds. Such a deployment may supply
/// its keys in a way that the plan cannot see, so its check stays off until the user turns it on.
pub(crate) fn require_keys(root: &mut Value, before: &Value, others: &[Provider], was_unchecked: bool) {
    let needed: Vec<_> = others.iter().filter_map(|&other| Some((other, key_variables(other)?))).collect();
    if needed.is_empty() {
        return;
    }

    root["variable"][REQUIRE_KEYS] = json!({
        "type": "bool",
        "description": "Whether a plan fails unless `environment` or a secret has the keys for the workflow's other clouds. \
                        Say false if the functions get those keys in another way.",
        "default": before["variable"][REQUIRE_KEYS]["default"].as_bool().unwrap_or(!was_unchecked),
    });

    // A plan cannot look into a secret.
    let is_excused = format!("!var.{REQUIRE_KEYS} || var.secret_arn != \"\" || length(var.secret_arns) > 0");
    let has = |name: &str| format!("contains(keys(var.environment), \"{name}\")");

    for (other, [id, secret]) in needed {
        let message = format!(
            "The functions need an access key for {}. Put {id} and {secret} into the variable `environment`, or into \
             the secret of `secret_arn`. The key's policy is {}/key-policy.json. If the functions get the key in another \
             way, set `{REQUIRE_KEYS}` to false.",
            other.name(),
            other.id()
        );
        let condition = format!("{is_excused} || ({} && {})", has(id), has(secret));
        require(&mut root["resource"][RESOURCE]["keys-for-other-clouds"], &condition, &message);
    }
}

fn pin_of(module: &str) -> String {
    format!("names-of-{module}")
}

/// Terraform's error shows nothing of ours but this name, so the name says what is wrong.
fn marker_of(module: &str) -> String {
    format!("the-output-folder-must-have-{module}")
}

/// The names of the root's modules that have a prefix.
pub(crate) fn modules(root: &Value, prefix: &str) -> Vec<String> {
    let names = root["module"].as_object().into_iter().flat_map(Map::keys);
    names.filter(|name| name.starts_with(prefix)).cloned().collect()
}
