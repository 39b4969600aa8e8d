//! Evaluates a root module of Terraform and the modules that it calls: variables, locals, outputs, and
//! references between resources.

use std::{
    cell::Cell,
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    Deployed,
    evaluate::{self, Scope},
};
use crate::aliyun::ACCOUNT;

/// The value of an attribute that the provider has not computed yet.
pub(super) const UNKNOWN: &str = "(known after apply)";
/// The longest chain of references. A longer one is a cycle.
const DEEPEST: u32 = 64;
/// Fields of a resource that belong to Terraform, not to the provider.
const OF_TERRAFORM: [&str; 4] = ["count", "depends_on", "for_each", "lifecycle"];

/// A resource, with all expressions evaluated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Resource {
    /// Its address in the documents.
    pub address: String,
    /// The provider's name for its type.
    pub kind: String,
    /// Its fields.
    pub fields: Value,
    /// The least version of the provider that the root allows.
    pub provider_version: (u32, u32),
}

impl Resource {
    /// The address of its module, and its name there.
    pub(super) fn module_and_name(&self) -> (&str, &str) {
        self.address.split_once(&format!(".{}.", self.kind)).unwrap_or_default()
    }

    /// Whether nothing has to change. Terraform has the path of a zip relative to the root, and its key has its digest.
    pub(super) fn is_same_as(&self, other: &Resource) -> bool {
        let without_path = |resource: &Resource| {
            let mut fields = resource.fields.clone();
            fields["source"] = Value::Null;
            fields
        };
        without_path(self) == without_path(other)
    }
}

/// A root, with all expressions evaluated.
pub(super) struct Evaluated {
    pub(super) resources: Vec<Resource>,
    pub(super) outputs: Map<String, Value>,
}

/// A module: its document, its address, and its inputs.
struct Module<'r> {
    address: String,
    document: Value,
    folder: PathBuf,
    given: Map<String, Value>,
    /// The region of the provider, for a module that is called.
    region: Option<String>,
    /// The index of the resource that is being evaluated.
    count: Cell<Option<u64>>,
    shared: &'r Shared<'r>,
}

/// What all modules of a root have in common.
struct Shared<'d> {
    depth: Cell<u32>,
    /// Has the attributes that the provider has computed.
    deployed: &'d Deployed,
}

/// Evaluates the root in `folder`, after what is `deployed`.
pub(super) fn evaluate(
    folder: &Path,
    variables: &Map<String, Value>,
    deployed: &Deployed,
) -> Result<Evaluated, String> {
    let shared = Shared { depth: Cell::new(0), deployed };
    let root = Module::read("root".to_owned(), folder, variables.clone(), None, &shared)?;
    let mut found = Vec::new();
    let versions =
        root.document["terraform"]["required_providers"]["alicloud"]["version"].as_str().unwrap_or_default();
    let mut numbers = versions.trim_start_matches(">= ").split('.').map_while(|number| number.parse().ok());
    let provider_version =
        numbers.next().zip(numbers.next()).ok_or("the root has no least version of the provider")?;
    for name in root.section("module").keys() {
        found.extend(
            root.called(name)?.resources()?.into_iter().map(|one| Resource { provider_version, ..one }),
        );
    }
    // The guards create nothing in an account, and the suite `terraform` gives them to the real Terraform.
    if root.section("resource").keys().any(|kind| kind != "terraform_data") {
        return Err("the root has resources of its own".to_owned());
    }

    let mut outputs = Map::new();
    for name in root.section("output").keys() {
        outputs.insert(name.clone(), root.value_at(&["output", name, "value"])?);
    }
    Ok(Evaluated { resources: found, outputs })
}

impl<'r> Module<'r> {
    fn read(
        address: String,
        folder: &Path,
        given: Map<String, Value>,
        region: Option<String>,
        shared: &'r Shared<'r>,
    ) -> Result<Self, String> {
        let path = folder.join("main.tf.json");
        let text = fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        let document: Value =
            serde_json::from_str(&text).map_err(|error| format!("{}: {error}", path.display()))?;
        let folder = folder.to_owned();
        let module = Module { address, document, folder, given, region, count: Cell::new(None), shared };
        module.check()?;
        Ok(module)
    }

    /// Checks that the inputs match the variables.
    fn check(&self) -> Result<(), String> {
        let (at, variables) = (&self.address, self.section("variable"));
        if let Some(name) = self.given.keys().find(|name| !variables.contains_key(*name)) {
            return Err(format!("{at} is given `{name}`, which it has no variable for"));
        }
        for (name, about) in &variables {
            let value = self.given.get(name).or(about.get("default"));
            let value = value.ok_or_else(|| format!("{at} is not given `{name}`"))?;
            let kind = about["type"].as_str().unwrap_or_default();
            if !is_of(kind, value) {
                return Err(format!("`{name}` of {at} is {value}, no {kind}"));
            }
        }
        let known =
            ["//", "data", "locals", "module", "output", "provider", "resource", "terraform", "variable"];
        let mut keys = self.document.as_object().into_iter().flat_map(Map::keys);
        match keys.find(|key| !known.contains(&key.as_str())) {
            Some(key) => Err(format!("{at} has `{key}`, which is not known")),
            None => Ok(()),
        }
    }

    fn section(&self, name: &str) -> Map<String, Value> {
        self.document.get(name).and_then(Value::as_object).cloned().unwrap_or_default()
    }

    /// Evaluates the value at a path in the document.
    fn value_at(&self, path: &[&str]) -> Result<Value, String> {
        let at = || format!("{} of {}", path.join("."), self.address);
        let found = path.iter().try_fold(&self.document, |value, key| value.get(key));
        let found = found.ok_or_else(|| format!("there is no {}", at()))?;
        if self.shared.depth.get() >= DEEPEST {
            return Err(format!("{} refers to itself", at()));
        }
        self.shared.depth.set(self.shared.depth.get() + 1);
        let value = evaluate::value(found, self);
        self.shared.depth.set(self.shared.depth.get() - 1);
        value
    }

    /// A module that this one calls.
    fn called(&self, name: &str) -> Result<Module<'r>, String> {
        let Value::Object(mut call) = self.value_at(&["module", name])? else {
            return Err(format!("module.{name} is no object"));
        };
        let mut take = |key: &str| call.remove(key).ok_or_else(|| format!("module.{name} has no `{key}`"));
        let (source, providers) = (take("source")?, take("providers")?);
        // Resources are created in the order of their types.
        call.remove("depends_on");
        let alias = providers["alicloud"].as_str().and_then(|alias| alias.strip_prefix("alicloud."));
        let mut blocks = self.document["provider"]["alicloud"].as_array().into_iter().flatten();
        let region = alias.and_then(|alias| blocks.find(|block| block["alias"] == alias)?["region"].as_str());
        // The caller of a child module passes the provider of each region under that name.
        let taken =
            self.document["terraform"]["required_providers"]["alicloud"]["configuration_aliases"].as_array();
        let region =
            region.or(alias.filter(|_| taken.is_some_and(|all| all.contains(&providers["alicloud"]))));
        let region = region.ok_or_else(|| format!("module.{name} has a provider that is not there"))?;
        let folder = self.folder.join(source.as_str().unwrap_or_default());
        Module::read(format!("module.{name}"), &folder, call, Some(region.to_owned()), self.shared)
    }

    fn resources(&self) -> Result<Vec<Resource>, String> {
        let mut found = Vec::new();
        for (kind, all) in &self.section("resource") {
            for name in all.as_object().into_iter().flat_map(Map::keys) {
                self.expand(kind, name, &mut found)?;
            }
        }
        for name in self.section("output").keys() {
            self.value_at(&["output", name, "value"])?;
        }
        Ok(found)
    }

    /// Adds a resource, as often as its `count` says, or once.
    fn expand(&self, kind: &str, name: &str, found: &mut Vec<Resource>) -> Result<(), String> {
        let at = format!("{}.{kind}.{name}", self.address);
        let config = &self.document["resource"][kind][name];
        for depends in config["depends_on"].as_array().into_iter().flatten() {
            let declared = depends.as_str().and_then(|on| on.split_once('.'));
            let declared = declared.and_then(|(kind, name)| self.document["resource"].get(kind)?.get(name));
            if declared.is_none() {
                return Err(format!("{at} depends on {depends}, which is not there"));
            }
        }
        let counts = match config.get("count") {
            None if config.get("for_each").is_some() => {
                match self.value_at(&["resource", kind, name, "for_each"])? {
                    Value::Array(all) if all.is_empty() => Vec::new(),
                    _ => return Err(format!("{at} has a `for_each` that is not empty, which is not known")),
                }
            }
            None => vec![None],
            Some(_) => {
                let count = self.value_at(&["resource", kind, name, "count"])?;
                let count = count.as_u64().ok_or_else(|| format!("{at} has a `count` that is no number"))?;
                (0..count).map(Some).collect()
            }
        };
        for count in counts {
            self.count.set(count);
            let mut fields = Map::new();
            for key in config.as_object().into_iter().flat_map(Map::keys) {
                if key == "dynamic" {
                    self.has_no_dynamic_blocks(kind, name)?;
                } else if !OF_TERRAFORM.contains(&key.as_str()) {
                    fields.insert(key.clone(), self.value_at(&["resource", kind, name, key])?);
                }
            }
            self.count.set(None);
            found.push(Resource {
                address: at.clone(),
                kind: kind.to_owned(),
                fields: fields.into(),
                provider_version: (0, 0),
            });
        }
        Ok(())
    }

    /// Fails if a `dynamic` block has anything to repeat, which is not supported here.
    fn has_no_dynamic_blocks(&self, kind: &str, name: &str) -> Result<(), String> {
        let blocks = self.document["resource"][kind][name]["dynamic"].as_object();
        for block in blocks.into_iter().flat_map(Map::keys) {
            let each = self.value_at(&["resource", kind, name, "dynamic", block, "for_each"])?;
            if each != json!([]) {
                return Err(format!("{}.{kind}.{name} has a `{block}`, which is not known", self.address));
            }
        }
        Ok(())
    }

    /// An attribute of a resource: from the document, or one that the provider would set when it creates the
    /// resource.
    fn attribute(&self, kind: &str, name: &str, attribute: &str) -> Result<Value, String> {
        let place = ["resource", kind, name, attribute];
        let is_written = place.iter().try_fold(&self.document, |value, key| value.get(key)).is_some();
        if is_written && !OF_TERRAFORM.contains(&attribute) {
            return self.value_at(&place);
        }
        let of = |field: &str| {
            let value = self.value_at(&["resource", kind, name, field])?;
            value.as_str().map(str::to_owned).ok_or_else(|| format!("`{field}` of {kind}.{name} is no text"))
        };
        match (kind, attribute) {
            ("alicloud_ram_role", "arn") => {
                Ok(format!("acs:ram::{ACCOUNT}:role/{}", of("role_name")?).into())
            }
            ("alicloud_fcv3_function", "function_arn") => {
                let region = self.region.as_deref().unwrap_or_default();
                Ok(format!("acs:fc:{region}:{ACCOUNT}:functions/{}", of("function_name")?).into())
            }
            ("alicloud_fcv3_trigger", "http_trigger") => {
                let url = self.shared.deployed.urls.get(&of("function_name")?);
                Ok(json!([{ "url_internet": url.map_or(UNKNOWN, String::as_str) }]))
            }
            ("alicloud_ram_access_key", "id" | "secret") => {
                let key = self.shared.deployed.keys.get(&format!("{}.{kind}.{name}", self.address));
                Ok(key.map_or(UNKNOWN, |[id, secret]| if attribute == "id" { id } else { secret }).into())
            }
            _ => Err(format!("{kind}.{name} has no `{attribute}`")),
        }
    }
}

impl Scope for Module<'_> {
    fn name(&self, parts: &[String]) -> Result<(Value, usize), String> {
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        match parts[..] {
            ["var", name, ..] => {
                let default = || self.value_at(&["variable", name, "default"]);
                let value = self.given.get(name).cloned().map_or_else(default, Ok);
                Ok((value?, 2))
            }
            ["local", name, ..] => Ok((self.value_at(&["locals", name])?, 2)),
            ["module", name, output, ..] => {
                Ok((self.called(name)?.value_at(&["output", output, "value"])?, 3))
            }
            ["path", "module"] => Ok((self.folder.display().to_string().into(), 2)),
            ["count", "index"] => {
                let index = self.count.get().ok_or("`count.index` has a meaning where there is a `count`")?;
                Ok((index.into(), 2))
            }
            [kind, name, attribute, ..] if kind.starts_with("alicloud_") => {
                Ok((self.attribute(kind, name, attribute)?, 3))
            }
            _ => Err(format!("`{}` is not known in {}", parts.join("."), self.address)),
        }
    }

    fn call(&self, function: &str, arguments: Vec<Value>) -> Result<Value, String> {
        match (function, &arguments[..]) {
            ("merge", maps) if maps.iter().all(Value::is_object) => {
                let pairs = maps.iter().filter_map(Value::as_object).flatten();
                let pairs: Map<_, _> = pairs.map(|(key, value)| (key.clone(), value.clone())).collect();
                Ok(pairs.into())
            }
            ("toset", [all @ Value::Array(_)]) => Ok(all.clone()),
            ("length", [Value::Array(all)]) => Ok(all.len().into()),
            ("length", [Value::String(text)]) => Ok(text.chars().count().into()),
            ("lookup", [Value::Object(all), Value::String(key), default]) => {
                Ok(all.get(key).unwrap_or(default).clone())
            }
            ("min", [one @ Value::Number(_), other @ Value::Number(_)]) => {
                Ok(one.as_u64().min(other.as_u64()).into())
            }
            // Here a missing value is an error, so `try` always returns its first argument.
            ("try", [value, _]) => Ok(value.clone()),
            ("tostring", [value @ Value::Number(_)]) => Ok(value.to_string().into()),
            ("split", [Value::String(by), Value::String(text)]) => {
                Ok(text.split(by.as_str()).collect::<Vec<_>>().into())
            }
            ("filebase64", [Value::String(path)]) => {
                let bytes = fs::read(path).map_err(|error| format!("{path}: {error}"))?;
                Ok(STANDARD.encode(bytes).into())
            }
            _ => Err(format!("{function}({}) is not known", json!(arguments))),
        }
    }
}

/// Whether a value has the type of its variable.
fn is_of(kind: &str, value: &Value) -> bool {
    let (all, texts): (Vec<&Value>, BTreeSet<bool>) = match value {
        Value::Array(all) => (all.iter().collect(), all.iter().map(Value::is_string).collect()),
        Value::Object(all) => (all.values().collect(), all.values().map(Value::is_string).collect()),
        _ => Default::default(),
    };
    let are_texts = all.is_empty() || texts == BTreeSet::from([true]);
    match kind {
        "string" => value.is_string(),
        "number" => value.is_number(),
        "bool" => value.is_boolean(),
        "map(string)" => value.is_object() && are_texts,
        "list(string)" => value.is_array() && are_texts,
        "map(number)" => value.as_object().is_some_and(|all| all.values().all(Value::is_number)),
        kind if kind.starts_with("map(object(") => {
            value.as_object().is_some_and(|all| all.values().all(Value::is_object))
        }
        _ => false,
    }
}
