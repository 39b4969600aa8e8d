//! The root module for a provider. It has a provider block for each region, a module for each store, and a
//! module for the functions of each deployment.
//!
//! Everything is named after its region, not after the cloud in the workflow. So renaming a cloud moves
//! nothing.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::{deployments::is_one_store, described::short, settings::HomeTable};

/// The versions of Terraform that the documents are written for.
const TERRAFORM: &str = ">= 1.5.0";

/// The default of the variable `log_retention_days`.
pub(crate) const LOG_RETENTION_DAYS: u32 = 30;

/// The differences between the roots of two providers.
pub(crate) struct Spec {
    /// The name of Terraform's provider.
    pub(crate) name: &'static str,
    pub(crate) source: &'static str,
    /// The versions of that provider that the documents are written for.
    pub(crate) version: &'static str,
    /// The arguments of a provider block besides its region, for a workflow.
    pub(crate) provider: fn(&str) -> Value,
    /// The root's variables, besides those that all roots have.
    pub(crate) variables: fn() -> Value,
    /// The variables that the root passes on to stores and to functions.
    pub(crate) store_variables: &'static [&'static str],
    pub(crate) function_variables: &'static [&'static str],
    /// More outputs of all stores: the name, the output of a store's module, and a description.
    pub(crate) store_outputs: &'static [[&'static str; 3]],
}

/// The facts that the root needs about one deployment. They are kept beside the deployment's own module, so
/// that a later root can read them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The deployment's id in full. `None` if its functions are named after the definition alone, as in early
    /// versions.
    #[serde(default)]
    pub(crate) deployment: Option<String>,
    /// The definition's hash in full.
    pub(crate) definition: String,
    /// The table with its run rows. `None` if an early version built the deployment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) home: Option<HomeTable>,
    /// In an application: the table with the run rows of each workflow that it serves.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) homes: BTreeMap<String, HomeTable>,
    /// Its workflows that have a schedule.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) scheduled: Vec<String>,
    /// The calls of its modules, by region.
    pub(crate) regions: BTreeMap<String, Region>,
    /// The function for signals whose URL it hands out, if that is in this root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signals: Option<Signals>,
}

/// The function that accepts the signals of all versions of a workflow.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Signals {
    pub(crate) workflow: String,
    /// The name of its module.
    pub(crate) module: String,
}

/// The module calls of a deployment in one region.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Region {
    /// The name of the cloud in the workflow.
    pub(crate) cloud: String,
    pub(crate) store: Map<String, Value>,
    /// The module of the store. `None` if it has the default name for the region.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) store_module: Option<String>,
    pub(crate) functions: Map<String, Value>,
    /// Whether the deployment has a URL for signals of its own in this region, as those of earlier releases do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_callbacks: bool,
}

impl Entry {
    /// The table where it keeps the runs of a workflow. Outside an application, the workflow is not recorded:
    /// then a table that is still `in_use` is that of the workflow which has joined.
    pub(crate) fn home_of(mut self, workflow: &str, in_use: &[HomeTable]) -> Option<HomeTable> {
        if self.homes.is_empty() {
            self.home.filter(|home| !in_use.contains(home))
        } else {
            self.homes.remove(workflow)
        }
    }

    pub(crate) fn has_own_url(&self) -> bool {
        self.regions.values().any(|region| region.has_callbacks)
    }

    /// The id in the names of its functions, in full.
    pub(crate) fn id(&self) -> &str {
        self.deployment.as_deref().unwrap_or(&self.definition)
    }

    /// The id, shortened as in names.
    pub(crate) fn short(&self) -> &str {
        short(self.id())
    }
}

impl Region {
    /// The module of the store in `region`.
    pub(crate) fn store_module(&self, region: &str) -> String {
        self.store_module.clone().unwrap_or_else(|| format!("store-{region}"))
    }
}

impl Spec {
    /// A call of a module in `region`, with `arguments` and with variables of the root.
    fn call(&self, source: &str, region: &str, variables: &[&str], arguments: Value) -> Map<String, Value> {
        let mut call = object(arguments);
        call.insert("source".into(), source.into());
        call.insert("providers".into(), json!({ self.name: format!("{}.{region}", self.name) }));
        call.extend(variables.iter().map(|name| ((*name).to_owned(), format!("${{var.{name}}}").into())));
        call
    }

    /// The call of a region's store.
    pub(crate) fn call_store(&self, region: &str, arguments: Value) -> Map<String, Value> {
        self.call("./store", region, self.store_variables, arguments)
    }

    /// The call of a deployment's functions in `region`.
    pub(crate) fn call_functions(&self, source: &str, region: &str, arguments: Value) -> Map<String, Value> {
        self.call(source, region, self.function_variables, arguments)
    }

    fn all_variables(&self) -> Map<String, Value> {
        let mut variables = object(json!({
            "environment": {
                "type": "map(string)",
                "description": "More environment variables of every function, such as RUST_LOG, or credentials \
                                for the workflow's other clouds.",
                "default": {},
                "sensitive": true,
            },
            "image_repositories": {
                "type": "map(string)",
                "description": "By region, the repository for the images of functions with `image` or `python`, without a tag.",
                "default": {},
            },
            "keys": {
                "type": "string",
                "description": "The secret that events are signed with, as `cargo jointlambda key new` makes one: the same \
                                on all clouds, and for clients. Of several, with a comma between, the \
                                first one signs. With \"\", anyone who may invoke a function can change all runs.",
                "sensitive": true,
                "validation": [{
                    "condition": "${var.keys == \"\" || can(regex(\"^[0-9A-Fa-f]{64}( *, *[0-9A-Fa-f]{64})*$\", var.keys))}",
                    "error_message": "A secret has 64 hexadecimal digits, and a comma is between two: \
                                      `cargo jointlambda key new` makes one.",
                }],
            },
            "log_retention_days": {
                "type": "number",
                "description": "How many days the functions' logs are kept.",
                "default": LOG_RETENTION_DAYS,
            },
            "public_urls": {
                "type": "map(string)",
                "description": "By workflow, the URL that `Ticket::url` gives its functions. On the provider of the workflow's home, \
                                the default is the output `public_urls`.",
                "default": {},
            },
            "secret_arns": {
                "type": "map(string)",
                "description": "For each region, a secret in the place of `secret_arn`, such as its replica. Functions then start \
                                while the other regions are down.",
                "default": {},
            },
            "tags": {
                "type": "map(string)",
                "description": "Tags of all that can have them.",
                "default": {},
            },
        }));
        variables.extend(object((self.variables)()));
        variables
    }

    /// The root for all `entries` and for what is `left` of earlier ones. If two entries set different
    /// arguments for the same store, the last one counts. For numbers, such as the retention, the larger one
    /// counts, because the store has runs of both.
    pub(crate) fn root(&self, workflow: &str, entries: &[Entry], left: Left) -> Value {
        let (mut regions, mut stores) = (left.regions, BTreeMap::new());
        let mut modules = Map::new();
        let (mut functions, mut roles, mut policies) = (Map::new(), Map::new(), Map::new());
        let (mut callbacks, mut commands) = (Map::new(), Map::new());
        for entry in entries {
            let deployment = entry.short();
            let (mut names, mut own_roles, mut own_policies) = (Map::new(), Map::new(), Map::new());
            let mut own_commands = Map::new();
            for (region, calls) in &entry.regions {
                let module = format!("functions-{deployment}-{region}");
                names.insert(region.clone(), format!("${{module.{module}.functions}}").into());
                // The module of an earlier deployment may lack this output.
                let told = |output: &str| format!("${{try(module.{module}.{output}, null)}}");
                if calls.has_callbacks {
                    callbacks.insert(deployment.to_owned(), format!("${{module.{module}.callbacks}}").into());
                }
                own_roles.insert(region.clone(), told("role").into());
                own_policies.insert(region.clone(), told("policy").into());
                own_commands.insert(region.clone(), told("command_policy").into());
                modules.insert(module, Value::Object(calls.functions.clone()));
                add_to_store(stores.entry(calls.store_module(region)).or_default(), &calls.store);
                regions.insert(region.clone());
            }
            if let Some(Signals { module, .. }) = &entry.signals {
                callbacks.entry(deployment).or_insert(format!("${{module.{module}.url}}").into());
            }
            functions.insert(deployment.to_owned(), Value::Object(names));
            roles.insert(deployment.to_owned(), Value::Object(own_roles));
            policies.insert(deployment.to_owned(), Value::Object(own_policies));
            commands.insert(deployment.to_owned(), Value::Object(own_commands));
        }
        for (module, mut call) in left.stores {
            // A run that has moved keeps the deadline of a deployment that is pruned.
            let Some(wanted) = stores.get_mut(&module) else {
                stores.insert(module, call);
                continue;
            };
            call.retain(|key, value| value.is_u64() && wanted.contains_key(key));
            add_to_store(wanted, &call);
        }
        // The store's module is always the newest version. It may require variables that an earlier call does
        // not pass.
        for call in stores.values_mut() {
            let provider = call.get("providers").and_then(|providers| providers[self.name].as_str());
            let region =
                provider.and_then(|provider| provider.split_once('.')).map(|(_, region)| region.into());
            call.insert("region".into(), region.unwrap_or_default());
            for name in self.store_variables {
                call.entry(*name).or_insert_with(|| format!("${{var.{name}}}").into());
            }
        }
        let providers = regions.iter().map(|region| {
            let mut provider = object((self.provider)(workflow));
            provider.insert("alias".into(), region.as_str().into());
            provider.insert("region".into(), region.as_str().into());
            Value::Object(provider)
        });
        let of_stores = |output: &str| {
            let values = stores.keys().map(|module: &String| {
                let name = module.trim_start_matches("store-");
                (name.to_owned(), format!("${{module.{module}.{output}}}").into())
            });
            values.collect::<Map<String, Value>>()
        };
        let (tables, buckets) = (of_stores("table"), of_stores("bucket"));
        let more = self.store_outputs.iter();
        let more: Vec<_> =
            more.map(|[name, of, description]| (*name, output(description, of_stores(of)))).collect();
        modules.extend(stores.into_iter().map(|(module, call)| (module, Value::Object(call))));
        let mut root = json!({
            "//": super::note(),
            "terraform": {
                "required_version": TERRAFORM,
                "required_providers": { self.name: { "source": self.source, "version": self.version } },
            },
            "provider": { self.name: providers.collect::<Vec<_>>() },
            "variable": self.all_variables(),
            "module": modules,
            "output": {
                "command_policies": output("What the command needs for one deployment, by region. command-policy.json is for all.", commands),
                "functions": output("The names of the functions, by deployment, region and function.", functions),
                "policies": output(
                    "What the functions may do, by deployment and region. Give their keys key-policy.json instead.",
                    policies,
                ),
                "roles": output("The roles of the functions, by deployment and region.", roles),
                "tables": output("The tables, by store: the region, and what tells two of it apart.", tables),
                "buckets": output("The buckets, by store.", buckets),
            },
        });
        for (name, output) in more {
            root["output"][name] = output;
        }
        if !callbacks.is_empty() {
            let description =
                "The URLs that accept signals from anyone with a ticket, by deployment: POST /TICKET.";
            root["output"]["callbacks"] = output(description, callbacks);
        }
        root
    }
}

/// The parts of an earlier root that no deployment needs any more. They must stay in the root for a while.
/// Terraform needs the provider of a region to remove things there, and a store's data is removed only on
/// request.
#[derive(Debug, Default)]
pub(crate) struct Left {
    regions: BTreeSet<String>,
    /// Calls of modules, by the modules' names.
    stores: BTreeMap<String, Map<String, Value>>,
}

impl Left {
    /// Reads the provider regions of an earlier root. If `stores` is set, also reads the calls of its stores,
    /// which then stay.
    pub(crate) fn of(root: &Value, provider: &str, stores: bool) -> Self {
        let regions = regions_of(root, provider);
        let modules = root["module"].as_object().into_iter().flatten().filter(|_| stores);
        let calls = modules.filter(|(name, _)| name.starts_with("store-"));
        let stores =
            calls.filter_map(|(name, call)| Some((name.clone(), call.as_object()?.clone()))).collect();
        Left { regions, stores }
    }

    /// The module for a store that should be named `module`. If that name belongs to another store, returns
    /// the module that already has this store, or else `another` name.
    pub(crate) fn store_module(
        &self,
        module: String,
        call: &Map<String, Value>,
        another: impl FnOnce() -> String,
    ) -> String {
        let is_there = |there: &&Map<String, Value>| is_one_store(there, call);
        match self.stores.get(&module) {
            Some(there) if !is_there(&there) => {
                let same = self.stores.iter().find(|(_, there)| is_there(there));
                same.map_or_else(another, |(module, _)| module.clone())
            }
            _ => module,
        }
    }
}

/// Keeps `apply` from printing the policies, which take hundreds of lines. `terraform output NAME` still shows them.
pub(crate) fn hide_policies(root: &mut Value) {
    for name in ["command_policies", "policies"] {
        root["output"][name]["sensitive"] = true.into();
    }
}

/// The regions for which a root has a provider, or for which a child module takes one.
pub(crate) fn regions_of(document: &Value, provider: &str) -> BTreeSet<String> {
    let own = document["provider"][provider].as_array().into_iter().flatten();
    let own = own.filter_map(|one| one["alias"].as_str());

    let taken = document["terraform"]["required_providers"][provider]["configuration_aliases"].as_array();
    let taken = taken.into_iter().flatten().filter_map(|alias| Some(alias.as_str()?.split_once('.')?.1));
    own.chain(taken).map(str::to_owned).collect()
}

/// Merges the arguments of a later deployment into the call of a store.
pub(crate) fn add_to_store(store: &mut Map<String, Value>, call: &Map<String, Value>) {
    for (key, value) in call {
        let is_lower = match (store.get(key).and_then(Value::as_u64), value.as_u64()) {
            (Some(there), Some(value)) => value < there,
            _ => false,
        };
        if !is_lower {
            store.insert(key.clone(), value.clone());
        }
    }
}

/// One output of all stores, as a list. `modules` are the stores' modules.
pub(crate) fn of_stores<'a>(modules: impl Iterator<Item = &'a str>, output: &str) -> Vec<String> {
    modules.map(|module| format!("${{module.{module}.{output}}}")).collect()
}

fn output(description: &str, value: Map<String, Value>) -> Value {
    json!({ "description": description, "value": value })
}

/// Unwraps the object that `json!({…})` makes.
fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(map) => map,
        other => unreachable!("not an object: {other}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::terraform::aws;

    fn entry(deployment: &str, regions: &[&str], table: &str) -> Entry {
        let calls = |region: &&str| {
            let region_calls = Region {
                cloud: "AWS".into(),
                store: aws::ROOT.call_store(region, json!({ "table": table, "object_days": table.len() })),
                store_module: None,
                functions: aws::ROOT.call_functions(
                    "./x",
                    region,
                    json!({ "a": of_stores(regions.iter().copied(), "table_arn") }),
                ),
                has_callbacks: false,
            };
            ((*region).to_owned(), region_calls)
        };
        Entry {
            deployment: Some(deployment.into()),
            definition: "9999999900000000".into(),
            home: None,
            homes: Default::default(),
            scheduled: Vec::new(),
            regions: regions.iter().map(calls).collect(),
            signals: None,
        }
    }

    #[test]
    fn every_deployment_keeps_its_functions_and_regions() {
        let old = entry("1111111100000000", &["us-east-1", "eu-west-1"], "old");
        let new = entry("2222222200000000", &["us-east-1"], "new");
        let root = aws::ROOT.root("w", &[old, new], Left::default());
        let modules: Vec<_> = root["module"].as_object().unwrap().keys().map(String::as_str).collect();
        let expected = [
            "functions-11111111-eu-west-1",
            "functions-11111111-us-east-1",
            "functions-22222222-us-east-1",
            "store-eu-west-1",
            "store-us-east-1",
        ];
        assert_eq!(modules, expected);
        assert_eq!(root["module"]["store-us-east-1"]["table"], "new");
        assert_eq!(root["module"]["store-eu-west-1"]["table"], "old");
        assert_eq!(root["output"]["tables"]["value"]["eu-west-1"], "${module.store-eu-west-1.table}");
        let arn = "${module.store-eu-west-1.table_arn}";
        assert_eq!(root["output"]["table_arns"]["value"]["eu-west-1"], arn);
        let aliases: Vec<_> =
            root["provider"]["aws"].as_array().unwrap().iter().map(|p| &p["alias"]).collect();
        assert_eq!(aliases, ["eu-west-1", "us-east-1"]);
        let tables = &root["module"]["functions-11111111-eu-west-1"]["a"];
        assert_eq!(tables.as_array().unwrap().len(), 2);
    }

    #[test]
    fn what_is_left_in_a_region_can_still_be_removed() {
        let old = entry("1111111100000000", &["us-east-1", "eu-west-1"], "old");
        let new = entry("2222222200000000", &["us-east-1"], "old");
        let before = aws::ROOT.root("w", &[old], Left::default());
        for stores in [true, false] {
            let left = Left::of(&before, "aws", stores);
            let root = aws::ROOT.root("w", std::slice::from_ref(&new), left);
            assert_eq!(root["provider"], before["provider"], "its region keeps its provider");
            assert_eq!(root["module"].get("store-eu-west-1").is_some(), stores);
            assert!(root["module"].get("functions-11111111-eu-west-1").is_none());
        }
    }

    #[test]
    fn what_is_stored_stays_as_long_as_any_deployment_needs_it() {
        let days = |first: &str, last: &str| {
            let [first, last] = [first, last].map(|table| entry("1111111100000000", &["us-east-1"], table));
            aws::ROOT.root("w", &[first, last], Left::default())["module"]["store-us-east-1"]["object_days"]
                .clone()
        };
        assert_eq!([days("four", "fifth"), days("fifth", "four")], [5, 5]);
    }

    #[test]
    fn an_entry_is_what_it_was_when_it_is_read_again() {
        let entry = entry("1111111100000000", &["us-east-1"], "t");
        let text = serde_json::to_string(&entry).unwrap();
        assert_eq!(serde_json::from_str::<Entry>(&text).unwrap(), entry);
        // An entry from the time when functions were named after their definition.
        let old = text.replace(r#""deployment":"1111111100000000","#, "");
        assert_eq!(serde_json::from_str::<Entry>(&old).unwrap().short(), "99999999");
    }
}
