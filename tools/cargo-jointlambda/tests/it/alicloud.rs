//! Checks resources against the schema of Terraform's provider for Alibaba Cloud, as `terraform validate` would.
//! `alicloud_schema.json` says where its facts come from.

use std::sync::LazyLock;

use regex_lite::Regex;
use serde_json::{Map, Value};

static SCHEMA: LazyLock<Value> =
    LazyLock::new(|| serde_json::from_str(include_str!("alicloud_schema.json")).expect("the schema is JSON"));

/// The errors in the resources of a module.
pub(crate) fn complaints(module: &Value) -> Vec<String> {
    let mut found = Vec::new();
    for (kind, all) in entries(&module["resource"]) {
        let Some(schema) = SCHEMA["resources"].get(kind) else {
            found.push(format!("there is no resource `{kind}`"));
            continue;
        };
        for (name, resource) in entries(all) {
            let (at, mut fields) =
                (format!("{kind}.{name}"), resource.as_object().cloned().unwrap_or_default());
            fields.retain(|key, _| !["count", "for_each", "depends_on"].contains(&key.as_str()));
            if let Some(lifecycle) = fields.remove("lifecycle") {
                check_lifecycle(&lifecycle, schema, &at, &mut found);
            }
            for (block, dynamic) in entries(&fields.remove("dynamic").unwrap_or_default()) {
                if !has_keys(dynamic, &["content", "for_each"]) {
                    found.push(format!("{at}: {dynamic} is no dynamic block"));
                }
                fields.insert(block.clone(), vec![dynamic["content"].clone()].into());
            }
            check_block(&fields, schema, &at, &mut found);
        }
    }
    found
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn has_keys(value: &Value, keys: &[&str]) -> bool {
    entries(value).count() == keys.len() && keys.iter().all(|key| value.get(key).is_some())
}

fn check_lifecycle(lifecycle: &Value, schema: &Value, at: &str, found: &mut Vec<String>) {
    for (key, all) in entries(lifecycle) {
        let is_valid = |one: &Value| match key.as_str() {
            "ignore_changes" => one.as_str().is_some_and(|field| schema.get(field).is_some()),
            "replace_triggered_by" => one.is_string(),
            "precondition" => has_keys(one, &["condition", "error_message"]),
            _ => false,
        };
        found.extend(items(all).filter(|one| !is_valid(one)).map(|one| format!("{at}: `{key}` has {one}")));
    }
}

fn check_block(fields: &Map<String, Value>, schema: &Value, at: &str, found: &mut Vec<String>) {
    for (key, about) in entries(schema) {
        let given = |rule: &str| {
            items(&about[rule]).filter(|name| fields.contains_key(name.as_str().unwrap_or_default())).count()
        };
        let is_given = fields.contains_key(key);
        let rules = [
            ("required", about["required"] == true && !is_given),
            ("exactly_one_of", about.get("exactly_one_of").is_some() && given("exactly_one_of") != 1),
            ("conflicts_with", is_given && given("conflicts_with") > 0),
            ("required_with", is_given && given("required_with") != items(&about["required_with"]).count()),
            ("deprecated", is_given && (about["deprecated"] == true || about["removed"] == true)),
        ];
        found.extend(
            rules.iter().filter(|(_, is_broken)| *is_broken).map(|(rule, _)| format!("{at}.{key}: {rule}")),
        );
    }
    for (key, value) in fields {
        match schema.get(key).filter(|about| about["optional"] == true || about["required"] == true) {
            Some(about) => check_value(value, about, &format!("{at}.{key}"), found),
            None => found.push(format!("{at}: `{key}` cannot be set")),
        }
    }
}

fn check_value(value: &Value, about: &Value, at: &str, found: &mut Vec<String>) {
    let text = value.as_str();
    if about.get("block").is_none() && text.is_some_and(|text| text.contains("${")) {
        return;
    }
    let has_type = match about["type"].as_str().unwrap_or_default() {
        "string" => value.is_string(),
        "int" => value.is_i64(),
        "float" => value.is_number(),
        "bool" => value.is_boolean(),
        "map" => value.is_object(),
        _ => value.is_array(),
    };
    let within = |number: Option<f64>, least: &str, most: &str| {
        let bound = |name: &str, unless| about[name].as_f64().unwrap_or(unless);
        number.is_none_or(|number| (bound(least, f64::MIN)..=bound(most, f64::MAX)).contains(&number))
    };
    let matches = |(pattern, text)| Regex::new(pattern).expect("it is a pattern").is_match(text);
    let rules = [
        ("type", has_type),
        (
            "one_of",
            value.is_array() || about.get("one_of").is_none_or(|all| items(all).any(|one| one == value)),
        ),
        ("range", within(value.as_f64(), "min", "max")),
        ("length", within(text.map(|text| text.len() as f64), "min_length", "max_length")),
        ("items", within(value.as_array().map(|all| all.len() as f64), "min_items", "max_items")),
        ("pattern", about["pattern"].as_str().zip(text).is_none_or(matches)),
        (
            "format",
            about["format"] != "json" || text.is_some_and(|text| serde_json::from_str::<Value>(text).is_ok()),
        ),
    ];
    found.extend(
        rules.iter().filter(|(_, holds)| !holds).map(|(rule, _)| format!("{at}: {value} breaks `{rule}`")),
    );
    for block in items(value).filter(|_| about.get("block").is_some()) {
        check_block(&block.as_object().cloned().unwrap_or_default(), &about["block"], at, found);
    }
}

#[test]
fn values_that_the_provider_refuses_are_found() {
    let instance = |fields: Value| {
        complaints(&serde_json::json!({ "resource": { "alicloud_ots_instance": { "x": fields } } }))
    };
    assert_eq!(
        instance(serde_json::json!({ "name": "rows", "instance_type": "${var.x}" })),
        Vec::<String>::new()
    );
    for wrong in [
        serde_json::json!({}),
        serde_json::json!({ "name": 1 }),
        serde_json::json!({ "name": "my_rows" }),
        serde_json::json!({ "name": "rows", "instance_type": "Fast" }),
    ] {
        assert_ne!(instance(wrong.clone()), Vec::<String>::new(), "{wrong}");
    }
}
