//! Guards in the root, which make Terraform refuse a plan that would lose data or strand runs.
//!
//! `build` knows only its output folder, and that folder may be fresh or outdated, as on a CI runner. Only
//! Terraform's state knows what is deployed. So each guard is a `terraform_data`, a resource that exists only in the
//! state, and through which a plan compares the documents with what was applied before.

use jointlambda_settings::database;
use serde_json::{Value, json};

use super::{Writer, literal, require, secrets};
use crate::{
    deployment::{Deployment, EntryPoint, Form, Module, Root},
    package::{
        platform::{Provider, key_variables},
        settings::FILE,
    },
};

/// The built-in provider of Terraform, and its resource.
const BUILT_IN: &str = "terraform";
const RESOURCE: &str = "terraform_data";

/// The variable that turns off the check of the keys for other clouds.
const REQUIRE_KEYS: &str = "require_cloud_keys";

/// Adds all guards to the root of a provider.
pub(crate) fn add(document: &mut Value, deployment: &Deployment, provider: Provider, writer: &Writer) {
    let own = &deployment.roots[&provider];
    pin_store_names(document, own);

    if deployment.form != Form::Child {
        mark_modules(document, deployment, provider);
    }
    if !writer.has_deletion_protection {
        protect_stores(document, own);
    }
    require_keys(document, own);
    require_keys_of_entry_points(document, own);

    // A release has the values, and names the missing ones itself.
    if deployment.form != Form::Managed {
        require_secrets(document, deployment, provider);
    }
}

/// Makes a plan fail if the plan would replace a store because the store has got another name.
fn pin_store_names(root: &mut Value, own: &Root) {
    for (module, store) in own.with_data() {
        let names = literal(&store.in_words());

        let message = format!(
            "This plan would replace the ${{self.input}} with the {names}, and so lose all runs. Restore {FILE} and the \
             output folder as they were at the last apply, and build again. To discard the data, apply that earlier build \
             with `-var keep_data=false` first."
        );

        // Because changes are ignored, `self.input` stays what the first `apply` has stored.
        root["resource"][RESOURCE][pin_of(module)] = json!({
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
fn protect_stores(root: &mut Value, own: &Root) {
    // `prevent_destroy` takes no variable, so a command that fails takes its place.
    let refusal =
        "echo The store is protected. To destroy its data, first apply with -var keep_data=false. && exit 1";

    for (module, _) in own.with_data() {
        // Terraform destroys a resource before what the resource depends on. So a refusal also spares the store's other guards.
        let guards = [pin_of(module), marker_of(module)].into_iter();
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

/// Makes a plan fail if the plan would remove a store or a version that was not pruned in this output folder.
///
/// No condition can see a resource that has left the documents. But Terraform refuses to remove a resource whose
/// provider has left them too. So each module gets a marker with a provider of its own, and the folder keeps that
/// provider after `--prune` has removed the module.
///
/// A child module cannot have this guard, because a module with providers cannot be called with `depends_on` or `count`.
fn mark_modules(root: &mut Value, deployment: &Deployment, provider: Provider) {
    let own = &deployment.roots[&provider];
    let of_versions = deployment.versions.values().flat_map(|version| {
        let here = version.functions.iter().filter(|functions| functions.provider == provider);
        here.map(|functions| version.module(functions))
    });
    let mut aliases = Vec::from_iter(own.pruned.iter().map(marker_of));

    for module in own.with_data().map(|(module, _)| module.clone()).chain(of_versions) {
        let marker = marker_of(&module);
        root["resource"][RESOURCE][&marker] = json!({ "provider": format!("{BUILT_IN}.{marker}") });
        aliases.push(marker);
    }

    aliases.sort();
    root["provider"][BUILT_IN] = aliases.iter().map(|alias| json!({ "alias": alias })).collect();
}

/// Makes a plan fail if the functions would get no key for the provider of another cloud. Without the keys, `apply` succeeds and
/// every run waits for ever.
fn require_keys(root: &mut Value, own: &Root) {
    let needed: Vec<_> =
        own.others.iter().filter_map(|&other| Some((other, key_variables(other)?))).collect();
    if needed.is_empty() {
        return;
    }

    root["variable"][REQUIRE_KEYS] = json!({
        "type": "bool",
        "description": "If the workflow uses both providers, the functions on each provider need an access key for the other. \
                        While this is `true`, `terraform plan` fails if `environment` lacks that access key and you name no \
                        stored secret. Set it to `false` if the functions get the access key in another way.",
        "default": !own.has_unchecked_keys,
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

/// Makes a plan fail if an entry point would lack something that the other functions may get from their stored secret.
fn require_keys_of_entry_points(root: &mut Value, own: &Root) {
    let stored = secrets::OF_ENTRY_POINTS;

    for EntryPoint { workflow, region, required_variables, .. } in
        own.entry_points.values().filter(|one| one.has_own_secret)
    {
        let has = |name: &str| format!("contains(keys(var.environment), \"{name}\")");
        let given = required_variables.iter().map(|name| match name.starts_with(&database::variable("")) {
            true => format!(" && ({} || {})", has(name), has("PGPASSWORD")),
            false => format!(" && {}", has(name)),
        });
        let condition = format!(
            "(var.secret_arn == \"\" && length(var.secret_arns) == 0) || contains(keys(var.{stored}), \"{region}\") || (var.keys != \"\"{})",
            String::from_iter(given)
        );

        let names = String::from_iter(required_variables.iter().map(|name| format!(", {name}")));
        let message = format!(
            "The functions for the HTTP API, events and signals of {workflow} cannot read the secret of `secret_arn`. Put only \
             JOINTLAMBDA_KEYS{names} into a second secret, and name that for {region} in `{stored}`."
        );
        require(&mut root["resource"][RESOURCE]["keys-for-entry-points"], &condition, &message);
    }
}

/// Makes a plan fail if a function would lack one of its own secrets.
fn require_secrets(root: &mut Value, deployment: &Deployment, provider: Provider) {
    let values = secrets::OF_SINGLE_FUNCTIONS;

    for name in deployment.function_secrets_on(provider) {
        let condition = format!("contains(keys(var.{values}), \"{name}\")");
        let message =
            format!("A function has the secret {name}: put its value into the variable `{values}`.");
        require(&mut root["resource"][RESOURCE]["secrets-of-functions"], &condition, &message);
    }
}

fn pin_of(module: &Module) -> String {
    format!("names-of-{module}")
}

/// Terraform's error shows nothing of ours but this name, so the name says what is wrong.
fn marker_of(module: &Module) -> String {
    format!("the-output-folder-must-have-{module}")
}
