//! The root module for a provider. It has a provider block for each region, a module for each store, and a
//! module for the functions of each version.
//!
//! Everything is named after its region, not after the cloud in the workflow. So renaming a cloud moves
//! nothing.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::{entrance::PUBLIC_URLS, object, secrets};
use crate::{
    deployment::{Arguments, EntryPoint, Functions, Module, Store, Version},
    package::described::Entrance,
};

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

/// A root to which the calls of modules are being added.
pub(crate) struct Root {
    spec: &'static Spec,
    document: Value,
}

impl Spec {
    /// A call of a module in `region`, with `arguments` and with variables of the root.
    pub(super) fn call(
        &self,
        source: &str,
        region: &str,
        variables: &[&str],
        arguments: Value,
    ) -> Map<String, Value> {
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

    /// The call of a version's functions in `region`.
    pub(crate) fn call_functions(&self, source: &str, region: &str, arguments: Value) -> Map<String, Value> {
        self.call(source, region, self.function_variables, arguments)
    }

    fn all_variables(&self) -> Map<String, Value> {
        let mut variables = object(json!({
            secrets::OF_ENTRY_POINTS: {
                "type": "map(string)",
                "description": "A map from the region of a home to a second stored secret, for the functions for the HTTP API, \
                                events and signals. Those functions cannot read `secret_arn`. So if that secret has the signing \
                                secret, an access key or a database's URL, put only those into the second secret. `terraform \
                                plan` fails if those functions would lack one of them.",
                "default": {},
            },
            secrets::OF_SINGLE_FUNCTIONS: {
                "type": "map(string)",
                "description": "A map from the name of each secret that the settings give to a single function to the secret's \
                                value. `deploy` sets this variable for you. See \
                                `docs/run/security.md#give-a-secret-to-one-function`.",
                "default": {},
                "sensitive": true,
            },
            "environment": {
                "type": "map(string)",
                "description": "Environment variables that every function gets, including the functions for the HTTP API, events \
                                and signals. Examples are `RUST_LOG` and, without `deploy`, the access key for the other \
                                provider. A workflow that uses only one provider does not get that access key.",
                "default": {},
                "sensitive": true,
            },
            "image_repositories": {
                "type": "map(string)",
                "description": "A map from each region to the repository, without a tag, for the container images of functions \
                                with `image` or `python`. On AWS, the generated role allows the functions to pull the image. A \
                                repository in another AWS account must allow that in its own policy too. On Alibaba Cloud, the \
                                repository must be in the same account and region as the function.",
                "default": {},
            },
            "keys": {
                "type": "string",
                "description": "The signing secret, with which the workflow signs its invocations. `deploy` sets this variable \
                                for you. Otherwise, `cargo jointlambda key new` prints a secret, which must be the same on all \
                                clouds and in all clients. In a list of secrets, separated by commas, the first secret signs. \
                                With `\"\"`, invocations are not signed, so anyone who may invoke a function can change all runs. \
                                `\"\"` is safe only if the functions of all deployed versions get the signing secret through \
                                `secret_arn`. See `docs/run/security.md#the-signing-secret`.",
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
                "description": "A map from a workflow's name to its public URL for signals. The links that your functions create \
                                with `Ticket::url` begin with this URL. Set it to use a domain of your own. On the provider of \
                                the workflow's home, the default is the output `public_urls`.",
                "default": {},
            },
            "secret_arns": {
                "type": "map(string)",
                "description": "A map from each region to a stored secret, such as a replica, instead of `secret_arn`. Use it if \
                                your functions run in several regions. If they all share one stored secret, no function can start \
                                while that secret's region is down.",
                "default": {},
            },
            "tags": {
                "type": "map(string)",
                "description": "Tags for all resources that can have tags.",
                "default": {},
            },
        }));
        variables.extend(object((self.variables)()));
        variables
    }
}

impl Root {
    /// A root without modules, for the workflow or the application with this name.
    pub(crate) fn new(spec: &'static Spec, name: &str, regions: &BTreeSet<String>) -> Self {
        let providers = regions.iter().map(|region| {
            let mut provider = (spec.provider)(name);
            provider["alias"] = region.as_str().into();
            provider["region"] = region.as_str().into();
            provider
        });
        let output = |description: &str| json!({ "description": description, "value": {} });

        let mut document = json!({
            "//": super::note(),
            "terraform": {
                "required_version": TERRAFORM,
                "required_providers": { spec.name: { "source": spec.source, "version": spec.version } },
            },
            "provider": { spec.name: Vec::from_iter(providers) },
            "variable": spec.all_variables(),
            "output": {
                "command_policies": output("The permissions that the CLI needs for one version, by version and region. The file \
                                            `command-policy.json` covers all versions. To see this output, run `terraform output \
                                            command_policies`."),
                "functions": output("The deployed names of the functions, by version, region and function."),
                "policies": output("The permissions of the functions' roles, by version and region. For an access key, use the \
                                    file `key-policy.json` instead. This output is long, so it is marked as sensitive to keep \
                                    `apply` from printing it. To see it, run `terraform output policies`."),
                "roles": output("The roles of the functions, by version and region."),
                "tables": output("The names of the tables, by store. A store is named after its region, with a suffix if the \
                                  region has several stores."),
                "buckets": output("The names of the buckets, by store."),
            },
        });
        for [name, _, description] in spec.store_outputs {
            document["output"][name] = output(description);
        }
        Root { spec, document }
    }

    pub(crate) fn call_store(&mut self, module: &Module, store: &Store) {
        let Module::Store(name) = module else { unreachable!("{module} is no store") };
        let mut call = self.spec.call_store(&store.region, store.arguments.clone().into());
        call.insert("region".into(), store.region.as_str().into());
        self.document["module"][module.to_string()] = call.into();

        let more = self.spec.store_outputs.iter().map(|[output, of_module, _]| (*output, *of_module));
        for (output, of_module) in [("tables", "table"), ("buckets", "bucket")].into_iter().chain(more) {
            self.document["output"][output]["value"][name] =
                format!("${{module.{module}.{of_module}}}").into();
        }
    }

    /// `variables` are those that the module of such a bucket declares.
    pub(crate) fn call_residents(&mut self, module: &Module, store: &Store, variables: &Value) {
        let mut call = self.spec.call_store(&store.region, store.arguments.clone().into());
        call.retain(|name, _| name == "providers" || variables.get(name).is_some());
        call.insert("source".into(), "./residents".into());
        call.insert("region".into(), store.region.as_str().into());
        self.document["module"][module.to_string()] = call.into();

        let output = &mut self.document["output"]["resident_buckets"];
        output["description"] =
            "The buckets for residents, by region. See `docs/run/security.md#keep-data-at-home`.".into();
        output["value"][&store.region] = format!("${{module.{module}.bucket}}").into();
    }

    pub(crate) fn call_key(&mut self, module: &Module, call: Arguments) {
        self.document["module"][module.to_string()] = call.into();
    }

    pub(crate) fn call_functions(&mut self, version: &Version, functions: &Functions, call: Arguments) {
        let (module, short, region) = (version.module(functions), version.short(), &functions.region);
        self.document["module"][module.to_string()] = call.into();

        let outputs = &mut self.document["output"];
        outputs["functions"]["value"][short][region] = format!("${{module.{module}.functions}}").into();
        // The module of an earlier version may lack these outputs.
        for (output, of_module) in
            [("roles", "role"), ("policies", "policy"), ("command_policies", "command_policy")]
        {
            outputs[output]["value"][short][region] =
                format!("${{try(module.{module}.{of_module}, null)}}").into();
        }

        let own_url = functions.has_own_url.then(|| format!("${{module.{module}.callbacks}}"));
        if let Some(url) =
            own_url.or(functions.signals.as_ref().map(|signals| format!("${{module.{signals}.url}}")))
        {
            let urls = &mut outputs["callbacks"];
            urls["description"] =
                "For each deployed version, its URL for signals. This is normally the URL in `public_urls`. If a version has a \
                 URL of its own, that URL stops working when you remove the version, so hand out the URL in `public_urls` \
                 instead.".into();
            if functions.has_own_url || urls["value"].get(short).is_none() {
                urls["value"][short] = url.into();
            }
        }
    }

    /// `functions` is the module on which the entry point starts runs.
    pub(crate) fn call_entry_point(
        &mut self,
        module: &Module,
        entry_point: &EntryPoint,
        mut call: Arguments,
        functions: Option<&Module>,
    ) {
        let kind = module.entrance().expect("it is an entry point");
        // The function for signals cannot wait for the functions, because those need its URL.
        if let Some(functions) = functions.filter(|_| kind != Entrance::Signals) {
            call.insert("depends_on".into(), json!([functions.address()]));
        }
        self.document["module"][module.to_string()] = call.into();

        let (output, of_module, description) = match kind {
            Entrance::Http => (
                "http",
                "url",
                "For each workflow, the URL of the HTTP API, through which clients start runs. `deploy` prints it after each \
                 release.",
            ),
            Entrance::Events => (
                "events",
                "arn",
                "For each workflow, the ARN of the generated function that starts runs from events, such as uploads.",
            ),
            Entrance::Signals => (
                PUBLIC_URLS,
                "url",
                "For each workflow, the public URL for signals, which accepts `POST /TICKET` from anyone with a ticket. This URL \
                 stays the same when you release a new version. `deploy` prints it after each release.",
            ),
        };
        let outputs = &mut self.document["output"];
        outputs[output]["description"] = description.into();
        outputs[output]["value"][&entry_point.workflow] = format!("${{module.{module}.{of_module}}}").into();

        let roles = &mut outputs["entry_roles"];
        roles["description"] =
            "The roles of the functions for the HTTP API, events and signals, by module.".into();
        roles["value"][module.to_string()] = format!("${{module.{module}.role}}").into();
    }

    pub(crate) fn finish(self) -> Value {
        self.document
    }
}

/// Keeps `apply` from printing the policies, which take hundreds of lines. `terraform output NAME` still shows them.
pub(crate) fn hide_policies(root: &mut Value) {
    for name in ["command_policies", "policies"] {
        root["output"][name]["sensitive"] = true.into();
    }
}

/// One output of all stores, as a list. `modules` are the stores' modules.
pub(crate) fn of_stores<'a>(modules: impl Iterator<Item = &'a str>, output: &str) -> Vec<String> {
    modules.map(|module| format!("${{module.{module}.{output}}}")).collect()
}
