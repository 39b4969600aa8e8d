//! Keeps the logs of a pruned version for their retention.
//!
//! On AWS each function has a log group, which Terraform would destroy with the function. So the module of a pruned version
//! shrinks to its log groups. The groups keep their addresses, so a rollback to that version finds them again.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::modules::{MODULE_FILE, module_in};
use crate::{
    output::Files,
    terraform::{self, root::Entry},
};

/// The record of a pruned version, in its folder.
const RECORD_FILE: &str = "pruned.json";
const LOG_GROUP: &str = "aws_cloudwatch_log_group";

/// What is left of a pruned version.
#[derive(Serialize, Deserialize)]
pub(super) struct PrunedLogs {
    pruned_at: SystemTime,
    /// The calls of its modules, by their names.
    calls: BTreeMap<String, Map<String, Value>>,
}

impl PrunedLogs {
    /// The versions that earlier builds have pruned in a provider's folder, by the names of their folders.
    pub(super) fn read_all(folder: &Path) -> BTreeMap<String, PrunedLogs> {
        let read = |entry: fs::DirEntry| {
            let record = serde_json::from_slice(&fs::read(entry.path().join(RECORD_FILE)).ok()?).ok()?;
            Some((entry.file_name().into_string().ok()?, record))
        };
        fs::read_dir(folder).into_iter().flatten().flatten().filter_map(read).collect()
    }

    /// Shrinks the modules of a version to their log groups. `None` if the modules have none.
    pub(super) fn shrink(files: &mut Files, out: &Path, top: &str, entry: &Entry) -> Option<Self> {
        let mut calls = BTreeMap::new();

        for (region, of_region) in &entry.regions {
            let mut call = of_region.functions.clone();
            let path = module_path(top, &call);
            let module = module_in(out.join(&path).parent()?);
            let groups = module["resource"].get(LOG_GROUP)?;

            let is_used = |variable: &str| groups.to_string().contains(&format!("var.{variable}"));
            let mut variables = module["variable"].as_object()?.clone();
            variables.retain(|name, _| is_used(name));
            call.retain(|name, _| {
                variables.contains_key(name) || ["source", "providers"].contains(&name.as_str())
            });

            let source = &module["terraform"]["required_providers"]["aws"]["source"];
            let shrunk = json!({
                "//": module["//"],
                "terraform": { "required_providers": { "aws": { "source": source } } },
                "variable": variables,
                "resource": { LOG_GROUP: groups },
            });
            files.add(path, terraform::text(&shrunk));
            calls.insert(format!("functions-{}-{region}", entry.short()), call);
        }

        let logs = PrunedLogs { pruned_at: SystemTime::now(), calls };
        files.add(format!("{top}/{}/{RECORD_FILE}", entry.short()), terraform::text(&json!(logs)));
        Some(logs)
    }

    pub(super) fn is_older_than(&self, retention: Duration) -> bool {
        self.pruned_at.elapsed().is_ok_and(|age| age > retention)
    }

    /// Adds the calls of the modules to a root.
    pub(super) fn call(&self, root: &mut Value) {
        for (name, call) in &self.calls {
            root["module"][name] = call.clone().into();
        }
    }

    /// Removes the record, and the modules unless this build writes them again. `folder` is the name of the version's folder.
    pub(super) fn remove(&self, files: &mut Files, top: &str, folder: &str) {
        files.remove(format!("{top}/{folder}/{RECORD_FILE}"));
        self.calls.values().for_each(|call| files.remove(module_path(top, call)));
    }
}

fn module_path(top: &str, call: &Map<String, Value>) -> String {
    let source = call.get("source").and_then(Value::as_str).unwrap_or_default();
    format!("{top}/{}/{MODULE_FILE}", source.trim_start_matches("./"))
}
