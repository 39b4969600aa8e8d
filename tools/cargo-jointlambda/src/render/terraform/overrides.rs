//! Variables of the root whose value differs between its modules: by region, or by version. The modules know nothing of that,
//! so it also holds for those that an earlier release has written.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{literal, secrets};
use crate::{
    deployment::{Arguments, Deployment, Form, Functions, Inputs, Module, Status, Version},
    package::platform::Provider,
};

/// The variable in which a release passes the environment of each module, by the module's name.
pub(crate) const ENVIRONMENTS: &str = "environments";

/// The variables that a map by region overrides, each with that map.
const BY_REGION: [(&str, &str); 2] = [("secret_arn", "secret_arns"), ("secret_key_arn", "secret_key_arns")];

/// The lists and the maps on which the code of a version depends. The other variables, such as alarms and who may call a URL,
/// follow the settings in all versions.
const KEPT_LISTS: [&str; 2] = ["policies", "policy_arns"];
const KEPT_MAPS: [&str; 4] = ["image_repositories", "security_group_ids", "subnet_ids", "vpcs"];

/// Rewrites the call of a module with functions in a region. The module keeps the `inputs` that its release gave it.
pub(crate) fn apply(
    call: &mut Arguments,
    module: &Module,
    region: &str,
    inputs: &Inputs,
    deployment: &Deployment,
    provider: Provider,
) {
    let (own, of_root) = (&inputs.variables, &deployment.roots[&provider].inputs.variables);
    let differs = |name: &str| own.get(name) != of_root.get(name);
    let mut set = |name: &str, value: Value| _ = call.get_mut(name).map(|argument| *argument = value);

    for (variable, map) in BY_REGION {
        if differs(variable) || differs(map) {
            let kept = own.get(map).and_then(|map| map.get(region)).or(own.get(variable));
            set(variable, kept.map_or("".into(), as_literal));
        } else {
            set(variable, format!("${{lookup(var.{map}, \"{region}\", var.{variable})}}").into());
        }
    }

    // The user's stored secret is not for the functions that take requests from outside. One that an earlier release has left
    // for the tickets of open runs may find its keys only there.
    if deployment.roots[&provider].entry_points.get(module).is_some_and(|one| one.has_own_secret) {
        set(
            "secret_arn",
            format!("${{lookup(var.{}, \"{region}\", \"\")}}", secrets::OF_ENTRY_POINTS).into(),
        );
    }

    let kept =
        KEPT_LISTS.map(|name| (name, json!([]))).into_iter().chain(KEPT_MAPS.map(|name| (name, json!({}))));
    for (name, default) in kept.filter(|(name, _)| differs(name)) {
        set(name, own.get(name).map_or(default, as_literal));
    }

    set("alarm_arns", format!("${{{}}}", alarm_targets_in(region)).into());

    let withheld = deployment.roots[&provider].withheld_keys(inputs);
    if deployment.form == Form::Managed {
        set("environment", format!("${{lookup(var.{ENVIRONMENTS}, \"{module}\", var.environment)}}").into());
    } else if !withheld.is_empty() {
        set("environment", secrets::environment_without(&withheld));
    }
}

/// The image in `gpu_image` has the newest binary, which cannot continue the runs of another version.
pub(crate) fn choose_gpu_image(call: &mut Arguments, version: &Version, functions: &Functions, form: Form) {
    let default = match (form, version.status) {
        (Form::Managed, _) => {
            functions.inputs.variables.get("gpu_image").map_or("".into(), as_literal).to_string()
        }
        (_, Status::Current) => "var.gpu_image".to_owned(),
        _ => "\"\"".to_owned(),
    };

    if let Some(argument) = call.get_mut("gpu_image") {
        *argument = format!("${{lookup(var.gpu_images, \"{}\", {default})}}", version.short()).into();
    }
}

/// Adds what the root must declare for the rewritten calls.
pub(crate) fn declare(root: &mut Value, deployment: &Deployment, provider: Provider) {
    if deployment.form == Form::Managed {
        root["variable"][ENVIRONMENTS] = json!({
            "type": "map(map(string))",
            "description": "The environment variables of each module's functions, instead of `environment`. Only `deploy` sets it.",
            "default": {},
            "sensitive": true,
        });
    }

    // A region that is left out would have no secret, or no alarms, and nothing would say so.
    let regions = deployment.functions_on(provider).map(|(_, functions)| functions.region.as_str()).collect();
    let has_secret = |region: &str| format!("contains(keys(var.secret_arns), \"{region}\")");
    require_in_each(root, "secret_arns", &regions, has_secret);

    let has_target = |region: &str| format!("length({}) > 0", alarm_targets_in(region));
    require_in_each(root, "alarm_arns", &regions, has_target);
}

/// A value from the settings, in which no text is taken for an expression.
fn as_literal(value: &Value) -> Value {
    match value {
        Value::String(text) => literal(text).into(),
        Value::Array(all) => all.iter().map(as_literal).collect(),
        Value::Object(all) => all.iter().map(|(key, value)| (literal(key), as_literal(value))).collect(),
        other => other.clone(),
    }
}

/// The targets that an alarm in a region can have. CloudWatch refuses those of another region
/// (github.com/cds-snc/notification-terraform/pull/128). Some have none.
fn alarm_targets_in(region: &str) -> String {
    format!("[for arn in var.alarm_arns : arn if can(regex(\"^arn:[^:]*:[^:]*:({region})?:\", arn))]")
}

/// Refuses a value of a variable that is not empty, unless a condition holds for each region.
fn require_in_each(
    root: &mut Value,
    name: &str,
    regions: &BTreeSet<&str>,
    condition: impl Fn(&str) -> String,
) {
    let Some(variable) = root["variable"].get_mut(name).filter(|_| !regions.is_empty()) else { return };

    let validations = regions.iter().map(|region| {
        json!({
            "condition": format!("${{length(var.{name}) == 0 || {}}}", condition(region)),
            "error_message": format!("The functions of each region need their own entry in `{name}`: add one in {region}."),
        })
    });
    variable["validation"] = validations.collect();
}
