//! Keeps secrets and keys from the functions that do not need them.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Place;
use crate::package::settings::Settings;

/// The variable with the values of the secrets that the settings give to single functions.
pub(crate) const OF_SINGLE_FUNCTIONS: &str = "function_secrets";
/// The root's variable with the stored secrets of the entry points, by region.
pub(crate) const OF_ENTRY_POINTS: &str = "entry_secret_arns";

/// Passes [`OF_SINGLE_FUNCTIONS`] to the module of a version, by the `arguments` of its call.
pub(crate) fn declare(module: &mut Value, arguments: &mut Value) {
    module["variable"][OF_SINGLE_FUNCTIONS] = json!({ "type": "map(string)", "description": "The secrets of single functions.", "sensitive": true });
    arguments[OF_SINGLE_FUNCTIONS] = format!("${{var.{OF_SINGLE_FUNCTIONS}}}").into();
}

/// The expression for all environment variables of the function with a label.
pub(super) fn variables_of(settings: &Settings, place: &Place<'_>, label: &str) -> String {
    let names = settings.secrets_of(place.cloud, label);
    let own = match names.is_empty() {
        true => String::new(),
        false => {
            format!("{}, ", entries_of(OF_SINGLE_FUNCTIONS, &format!("contains({}, name)", list_of(&names))))
        }
    };
    format!("${{merge(var.environment, {own}local.environment[\"{label}\"])}}")
}

/// The root's `environment` without some variables.
pub(super) fn environment_without(names: &BTreeSet<String>) -> Value {
    format!("${{{}}}", entries_of("environment", &format!("!contains({}, name)", list_of(names)))).into()
}

/// The entries of a map variable whose `name` meets a condition.
fn entries_of(variable: &str, condition: &str) -> String {
    format!("{{ for name, value in var.{variable} : name => value if {condition} }}")
}

/// Names of variables need no escapes.
fn list_of(names: &BTreeSet<String>) -> String {
    format!("[{}]", Vec::from_iter(names.iter().map(|name| format!("\"{name}\""))).join(", "))
}
