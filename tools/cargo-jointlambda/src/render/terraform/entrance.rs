//! The modules of the functions that others call: the HTTP API, the function for events, and the function for signals. Their
//! addresses in the root have no version, so a release updates them in place, and their URL or ARN stays.
//!
//! They have the binary of the newest deployment, and each has one role for all versions. With the role of the newest version,
//! a release would deny their requests for a while: AWS's provider changes a function's role some seconds before its code.

use serde_json::{Value, json};

use super::{Place, Writer, events::name_beside, root::Entry};
use crate::{
    described::{Described, OwnFunction},
    settings::Settings,
};

/// Writes the resources of such a function.
pub(crate) type Resources = fn(&Described, &Settings, &Place<'_>, &OwnFunction) -> Value;

/// The root's variable and output with the URL for signals of each workflow.
pub(crate) const PUBLIC_URLS: &str = "public_urls";
/// The variable through which the functions of a deployment learn that URL.
pub(crate) const PUBLIC_URL: &str = "public_url";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Entrance {
    Http,
    Events,
    Signals,
}

impl Entrance {
    pub(crate) const ALL: [Entrance; 3] = [Entrance::Http, Entrance::Events, Entrance::Signals];

    /// The key in `#[workflow(…)]` that asks for it. Its module is named after that.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Entrance::Http => "http",
            Entrance::Events => "events",
            Entrance::Signals => "callbacks",
        }
    }

    /// The entrance whose module has this name.
    pub(crate) fn of_module(name: &str) -> Option<Self> {
        let (key, _) = name.split_once('-')?;
        Entrance::ALL.into_iter().find(|entrance| entrance.key() == key)
    }

    /// Its function, if the workflow has it on this cloud.
    pub(crate) fn on<'d>(self, described: &'d Described, cloud: &str) -> Option<&'d OwnFunction> {
        match self {
            Entrance::Http => described.http_on(cloud),
            Entrance::Events => described.events_on(cloud),
            Entrance::Signals => described.signals_on(cloud),
        }
    }

    /// The name of the module, and of its folder.
    pub(crate) fn name(self, described: &Described, region: &str) -> String {
        format!("{}-{}-{region}", self.key(), described.workflow())
    }

    pub(crate) fn resources(self, writer: &Writer) -> Resources {
        match self {
            Entrance::Http => writer.http,
            Entrance::Events => writer.events.resources,
            Entrance::Signals => writer.signals,
        }
    }

    /// Gives the module the variables of the deployment's functions, and its own.
    pub(crate) fn with_variables(self, writer: &Writer, mut module: Value, functions: &Value) -> Value {
        module["//"] = super::note().into();
        module["variable"] = functions["variable"].clone();

        for name in self.own_variables(writer) {
            module["variable"][name] = (writer.root.variables)()[name].take();
        }
        if self == Entrance::Signals {
            module["variable"].as_object_mut().expect("it has variables").remove(PUBLIC_URL);
        }
        module
    }

    /// Calls the module in a root, if the workflow has it there.
    pub(crate) fn call(self, writer: &Writer, root: &mut Value, described: &Described, entry: &Entry) {
        let (output, value, description) = match self {
            Entrance::Http => ("http", "url", "The URLs of the HTTP API, by workflow."),
            Entrance::Events => {
                ("events", "arn", "The ARNs of the functions that start runs from events, by workflow.")
            }
            Entrance::Signals => (
                PUBLIC_URLS,
                "url",
                "The URLs that accept signals from anyone with a ticket, by workflow: POST /TICKET.",
            ),
        };

        for (region, calls) in
            entry.regions.iter().filter(|(_, calls)| self.on(described, &calls.cloud).is_some())
        {
            let module = self.name(described, region);
            let mut call = calls.functions.clone();
            call.insert("source".into(), format!("./{module}").into());
            for name in self.own_variables(writer) {
                call.insert((*name).into(), format!("${{var.{name}}}").into());
            }

            // The other entrances start runs on the deployment's functions. But those functions need the URL for signals.
            if self == Entrance::Signals {
                call.remove(PUBLIC_URL);
            } else {
                call.insert(
                    "depends_on".into(),
                    json!([format!("module.functions-{}-{region}", entry.short())]),
                );
            }
            root["module"][&module] = call.into();

            let urls = &mut root["output"][output];
            urls["description"] = description.into();
            urls["value"][&described.definition.name] = format!("${{module.{module}.{value}}}").into();

            let roles = &mut root["output"]["entry_roles"];
            roles["description"] =
                "The roles of the functions for HTTP, events and signals, by module.".into();
            roles["value"][&module] = format!("${{module.{module}.role}}").into();
        }
    }

    fn own_variables(self, writer: &Writer) -> &'static [&'static str] {
        if self == Entrance::Events { writer.events.variables } else { &[] }
    }
}

/// The name of an entrance's role. Roles belong to the account, so the name has the region. RAM takes no `_`.
pub(super) fn role_name(function: &str, region: &str) -> String {
    name_beside(&function.replace('_', "-"), &format!("role-{region}"))
}

/// The argument that tells a deployment's functions the URL for signals. `default` is an expression.
pub(crate) fn public_url(workflow: &str, default: &str) -> Value {
    format!("${{lookup(var.{PUBLIC_URLS}, \"{workflow}\", {default})}}").into()
}

/// Keeps the function for signals while any of the `entries` has handed out its URL, also if the newest source has none. `before`
/// is the root of the last build.
pub(crate) fn keep_signals(root: &mut Value, before: &Value, entries: &[Entry]) {
    for signals in entries.iter().filter_map(|entry| entry.signals.as_ref()) {
        if root["module"].get(&signals.module).is_some() {
            continue;
        }
        root["module"][&signals.module] = before["module"][&signals.module].clone();

        let urls = &mut root["output"][PUBLIC_URLS];
        if urls["value"].get(&signals.workflow).is_none() {
            urls["description"] = before["output"][PUBLIC_URLS]["description"].clone();
            urls["value"][&signals.workflow] = format!("${{module.{}.url}}", signals.module).into();
        }
    }
}

/// Makes the URL of each function for signals the default for the functions of the same root.
pub(crate) fn pass_public_urls(root: &mut Value, entries: &[Entry]) {
    for entry in entries {
        let Some(signals) = &entry.signals else { continue };
        let url = public_url(&signals.workflow, &format!("module.{}.url", signals.module));

        for region in entry.regions.keys() {
            root["module"][format!("functions-{}-{region}", entry.short())][PUBLIC_URL] = url.clone();
        }
    }
}
