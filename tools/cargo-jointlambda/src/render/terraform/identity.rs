//! The module with the user whose access key the functions of the other provider get. Only a release writes it.
//!
//! Sources: the pages `iam_access_key` of Terraform's provider for AWS, and `ram_access_key` of that for Alibaba Cloud.

use serde_json::{Map, Value, json};

use super::{literal, root::Spec};
use crate::{
    deployment::{Generations, Module},
    package::platform::{Provider, key_variables},
};

/// The output of the root with the key: its `generation`, and its `variables` for the environment of a function. Its field
/// `retired` has the same for the key before.
pub(crate) const OUTPUT: &str = "key_for_other_clouds";

/// Calls the module in a root, with the provider of a region.
pub(crate) fn call(root: &mut Value, spec: &Spec, region: &str) {
    let module = Module::Identity;
    let providers = json!({ spec.name: format!("{}.{region}", spec.name) });

    root["module"][module.to_string()] = json!({ "source": format!("./{module}"), "providers": providers });
    root["output"][OUTPUT] = json!({
        "description": "The access key that `deploy` gives to the functions of the other provider.",
        "value": format!("${{module.{module}.key}}"),
        "sensitive": true,
    });
}

/// The module. The user and its policy get this `name`.
pub(crate) fn module(
    provider: Provider,
    spec: &Spec,
    name: &str,
    policy: &str,
    generations: Generations,
) -> Value {
    let (mut resources, kind, key) = match provider {
        Provider::AWS => {
            (on_aws(name, policy), "aws_iam_access_key", json!({ "user": "${aws_iam_user.key.name}" }))
        }
        _ => (
            on_alicloud(name, policy),
            "alicloud_ram_access_key",
            json!({ "user_name": "${alicloud_ram_user.key.name}" }),
        ),
    };
    for generation in generations.retired.into_iter().chain([generations.current]) {
        resources[kind][format!("key-{generation}")] = key.clone();
    }

    let output_of = |generation: u32| {
        let attribute = |name: &str| Value::from(format!("${{{kind}.key-{generation}.{name}}}"));
        let names = key_variables(provider).expect("it is a cloud").map(str::to_owned);
        let variables = Map::from_iter(names.into_iter().zip([attribute("id"), attribute("secret")]));
        json!({ "generation": generation, "variables": variables })
    };
    let mut output = output_of(generations.current);
    if let Some(retired) = generations.retired {
        output["retired"] = output_of(retired);
    }

    json!({
        "//": super::note(),
        "terraform": { "required_providers": { spec.name: { "source": spec.source } } },
        "resource": resources,
        "output": { "key": { "value": output, "sensitive": true } },
    })
}

/// The inline policies of a user may have only 2,048 characters, so the policy is a managed one.
fn on_aws(name: &str, policy: &str) -> Value {
    json!({
        "aws_iam_user": { "key": { "name": name } },
        "aws_iam_policy": { "key": { "name": name, "policy": literal(policy) } },
        "aws_iam_user_policy_attachment": {
            "key": { "user": "${aws_iam_user.key.name}", "policy_arn": "${aws_iam_policy.key.arn}" },
        },
    })
}

fn on_alicloud(name: &str, policy: &str) -> Value {
    json!({
        "alicloud_ram_user": { "key": { "name": name, "force": true } },
        "alicloud_ram_policy": {
            "key": {
                "policy_name": name,
                "policy_document": literal(policy),
                "rotate_strategy": super::alicloud::functions::ROTATE,
                "force": true,
            },
        },
        "alicloud_ram_user_policy_attachment": {
            "key": {
                "user_name": "${alicloud_ram_user.key.name}",
                "policy_name": "${alicloud_ram_policy.key.policy_name}",
                "policy_type": "Custom",
            },
        },
    })
}
