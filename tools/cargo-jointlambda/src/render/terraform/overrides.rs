//! Variables of the root whose value differs between its modules: by region, or by deployment. The modules know nothing of that,
//! so it also holds for those that an earlier release has written.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::root::Entry;

/// The variables that a map by region overrides, each with that map.
const BY_REGION: [(&str, &str); 2] = [("secret_arn", "secret_arns"), ("secret_key_arn", "secret_key_arns")];

/// Rewrites the calls of all modules. `current` are the deployments that this build has made.
pub(crate) fn apply(root: &mut Value, current: &[Entry]) {
    let mut regions = BTreeSet::new();

    let calls = root["module"].as_object_mut().into_iter().flatten();
    for (module, call) in calls {
        let region = region_of(call).to_owned();
        for (variable, map) in BY_REGION {
            if let Some(argument) = call.get_mut(variable) {
                *argument = format!("${{lookup(var.{map}, \"{region}\", var.{variable})}}").into();
                regions.insert(region.clone());
            }
        }

        if let Some(argument) = call.get_mut("alarm_arns") {
            *argument = format!("${{{}}}", alarm_targets_in(&region)).into();
        }

        // That image has the newest binary, which cannot continue the runs of another deployment.
        let deployment = module.strip_prefix("functions-").and_then(|rest| rest.split('-').next());
        if let Some((deployment, argument)) = deployment.zip(call.get_mut("gpu_image")) {
            let is_current = current.iter().any(|entry| entry.short() == deployment);
            let default = if is_current { "var.gpu_image" } else { "\"\"" };
            *argument = format!("${{lookup(var.gpu_images, \"{deployment}\", {default})}}").into();
        }
    }

    // A region that is left out would have no secret, or no alarms, and nothing would say so.
    let has_secret = |region: &str| format!("contains(keys(var.secret_arns), \"{region}\")");
    require_in_each(root, "secret_arns", &regions, has_secret);

    let has_target = |region: &str| format!("length({}) > 0", alarm_targets_in(region));
    require_in_each(root, "alarm_arns", &regions, has_target);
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
    regions: &BTreeSet<String>,
    condition: impl Fn(&str) -> String,
) {
    let Some(variable) = root["variable"].get_mut(name) else { return };

    let validations = regions.iter().map(|region| {
        json!({
            "condition": format!("${{length(var.{name}) == 0 || {}}}", condition(region)),
            "error_message": format!("The functions of each region need their own entry in `{name}`: add one in {region}."),
        })
    });
    variable["validation"] = validations.collect();
}

fn region_of(call: &Value) -> &str {
    let provider = call["providers"].as_object().and_then(|providers| providers.values().next()?.as_str());
    provider.and_then(|provider| provider.split_once('.')).map_or("", |(_, region)| region)
}
