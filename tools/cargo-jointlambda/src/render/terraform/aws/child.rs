//! What a child module has beyond a root: it takes the caller's role, and checks the regions of the caller's providers.
//!
//! A root has neither, because a `count` would move its roles to other addresses.

use std::collections::BTreeSet;

use serde_json::{Value, json};

const HAS_OWN_ROLE: &str = "var.role == null";

/// Adapts the top document, which has no providers any more.
pub(crate) fn adapt_top(module: &mut Value, regions: &BTreeSet<String>) {
    let variables = module["variable"].as_object_mut().expect("it has variables");
    // Only a provider has default tags.
    variables.remove("tags");
    variables.insert("role".into(), variable());

    // Policies and settings name the region, so with another one no function would find its table.
    for region in regions {
        let check = json!({
            "condition": format!("${{strcontains(self.endpoint, \".{region}.\")}}"),
            "error_message": format!("The provider `aws.{region}` has another region: pass one for {region}."),
        });
        module["data"]["aws_region"][region] =
            json!({ "provider": format!("aws.{region}"), "lifecycle": { "postcondition": [check] } });
    }
}

/// Adapts the module of a deployment's functions or of an entrance, and the arguments of its call.
pub(crate) fn adapt_functions(module: &mut Value, arguments: &mut Value) {
    let arn = format!("${{{HAS_OWN_ROLE} ? one(aws_iam_role.function[*].arn) : var.role.arn}}");
    arguments["role"] = "${var.role}".into();
    module["variable"]["role"] = variable();
    module["output"]["role"]["value"] = arn.clone().into();

    let resources = &mut module["resource"];
    let count = Value::from(format!("${{{HAS_OWN_ROLE} ? 1 : 0}}"));
    resources["aws_iam_role"]["function"]["count"] = count.clone();
    for policy in
        resources["aws_iam_role_policy"].as_object_mut().expect("the role has a policy").values_mut()
    {
        policy["count"] = count.clone();
        policy["role"] = "${aws_iam_role.function[0].id}".into();
    }

    // Deployments that were built as a root still have generated roles, so `policy_arns` is allowed beside `role`.
    let attachments = &mut resources["aws_iam_role_policy_attachment"]["own"];
    attachments["role"] = "${one(aws_iam_role.function[*].name)}".into();
    if attachments.get("count").is_some() {
        attachments["count"] = format!("${{{HAS_OWN_ROLE} ? length(var.policy_arns) : 0}}").into();
    } else {
        attachments["for_each"] = format!("${{toset({HAS_OWN_ROLE} ? var.policy_arns : [])}}").into();
    }

    let functions = resources["aws_lambda_function"].as_object_mut().expect("it has a function");
    for function in functions.values_mut() {
        function["role"] = arn.clone().into();
    }
}

/// It is an object, so that Terraform knows whether it is set before it knows the ARN.
fn variable() -> Value {
    json!({
        "type": "object({ arn = string })",
        "description": "An existing IAM role for all functions, instead of the generated roles. Give the role the policy \
                        `role-policy.json`, which covers the functions of all versions, so a release seldom changes it. The role \
                        serves all regions and the public functions. So that policy allows access to data that stays at home, \
                        such as uploads, only with a condition on `lambda:SourceFunctionArn`, which names the functions at home.",
        "default": null,
    })
}
