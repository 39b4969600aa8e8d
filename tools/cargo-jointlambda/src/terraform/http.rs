//! The module of a workflow's HTTP API. Its address in the root has no version, so a release updates the function in
//! place, and its URL stays. It has the binary and the role of the newest deployment.

use serde_json::{Value, json};

use super::root::Entry;
use crate::described::Described;

/// The name of the module, and of its folder.
pub(crate) fn name(described: &Described, region: &str) -> String {
    format!("http-{}-{region}", described.workflow())
}

/// Gives the module the variables of the deployment's functions, and one for their role.
pub(crate) fn with_variables(mut module: Value, functions: &Value) -> Value {
    module["//"] = super::note().into();
    module["variable"] = functions["variable"].clone();
    module["variable"]["role"] =
        json!({ "type": "string", "description": "The role of the newest deployment." });
    module
}

/// Calls the module in a root, if the workflow has it there.
pub(crate) fn call(root: &mut Value, described: &Described, entry: &Entry) {
    for (region, calls) in entry.regions.iter().filter(|(_, calls)| described.http_on(&calls.cloud).is_some())
    {
        let (module, functions) =
            (name(described, region), format!("module.functions-{}-{region}", entry.short()));
        let mut call = Value::from(calls.functions.clone());
        call["source"] = format!("./{module}").into();
        call["role"] = format!("${{{functions}.role}}").into();
        // It starts runs on them.
        call["depends_on"] = json!([functions]);
        root["module"][&module] = call;
        let output = &mut root["output"]["http"];
        output["description"] = "The URLs of the HTTP API, by workflow.".into();
        output["value"][&described.definition.name] = format!("${{module.{module}.url}}").into();
    }
}
