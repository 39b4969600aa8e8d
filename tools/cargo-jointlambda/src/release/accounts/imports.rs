//! Finds the ids by which Terraform imports the resources that an interrupted release has created.
//!
//! A signal cancels the requests that are in flight, so a resource may exist although the state lacks it. Source of the ids: the
//! section "Import" on each resource's page in the documentation of its provider.

use std::{collections::BTreeMap, path::Path};

use serde_json::Value;

use super::terraform::Terraform;

/// The id of each type whose creation fails if the resource exists. `{name}` stands for an attribute.
const IDS: [(&str, &str); 24] = [
    ("aws_cloudwatch_log_group", "{name}"),
    ("aws_dynamodb_table", "{name}"),
    ("aws_iam_policy", "arn:{partition}:iam::{account}:policy/{name}"),
    ("aws_iam_role", "{name}"),
    ("aws_iam_user", "{name}"),
    ("aws_lambda_event_source_mapping", "{uuid}"),
    ("aws_lambda_function", "{function_name}"),
    ("aws_lambda_function_url", "{function_name}"),
    ("aws_lambda_permission", "{function_name}/{statement_id}"),
    ("aws_s3_bucket", "{bucket}"),
    ("alicloud_fcv3_function", "{function_name}"),
    ("alicloud_fcv3_trigger", "{function_name}:{trigger_name}"),
    ("alicloud_log_project", "{project_name}"),
    ("alicloud_log_store", "{project_name}:{logstore_name}"),
    ("alicloud_log_store_index", "{project}:{logstore}"),
    ("alicloud_message_service_queue", "{queue_name}"),
    ("alicloud_oss_bucket", "{bucket}"),
    ("alicloud_ots_instance", "{name}"),
    ("alicloud_ots_table", "{instance_name}:{table_name}"),
    ("alicloud_ram_policy", "{policy_name}"),
    ("alicloud_ram_role", "{role_name}"),
    ("alicloud_ram_role_policy_attachment", "role:{policy_name}:{policy_type}:{role_name}"),
    ("alicloud_ram_user", "{name}"),
    ("alicloud_ram_user_policy_attachment", "user:{policy_name}:{policy_type}:{user_name}"),
];

/// The types whose creation the provider repeats for five minutes if the resource exists. Source: version 6.46 on an emulator.
pub(super) const SLOW_TO_FAIL: [&str; 2] = ["aws_lambda_function", "aws_lambda_permission"];

/// The ids of the `existing` resources, as far as they can be told. Each resource comes with the error of its creation. `accounts`
/// has the number of the account at each provider.
pub(super) fn ids(
    terraform: &Terraform,
    root: &Path,
    existing: &BTreeMap<String, String>,
    accounts: &BTreeMap<String, String>,
) -> Vec<(String, String)> {
    let plan = terraform.planned_values(root, existing.keys()).unwrap_or_default();
    let resources = plan["resource_changes"].as_array().into_iter().flatten();

    let id_of = |resource: &Value| {
        let (address, error) = existing.get_key_value(resource["address"].as_str()?)?;
        let mut attributes = resource["change"]["after"].clone();

        // Lambda names the existing mapping in its error, and a policy's own document shows the partition.
        attributes["uuid"] = error.split_once("with UUID ").and_then(|(_, rest)| rest.get(..36)).into();
        let partition =
            attributes["policy"].as_str().and_then(|policy| policy.split_once("arn:")?.1.split(':').next());
        attributes["partition"] = partition
            .filter(|name| name.starts_with("aws") && !name.contains('*'))
            .unwrap_or("aws")
            .to_owned()
            .into();
        attributes["account"] = accounts.get("aws").cloned().into();

        Some((address.clone(), id(resource["type"].as_str()?, &attributes)?))
    };
    resources.filter_map(id_of).collect()
}

fn id(kind: &str, attributes: &Value) -> Option<String> {
    let (_, form) = IDS.iter().find(|(known, _)| *known == kind)?;
    let parts = form.split(['{', '}']).enumerate();
    parts.map(|(at, part)| if at % 2 == 0 { Some(part) } else { attributes[part].as_str() }).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_id_needs_all_its_attributes() {
        let attributes = json!({ "function_name": "orders-sweeper", "statement_id": "schedule" });

        assert_eq!(id("aws_lambda_permission", &attributes).unwrap(), "orders-sweeper/schedule");
        assert_eq!(id("alicloud_fcv3_trigger", &attributes), None);
        assert_eq!(id("aws_iam_access_key", &attributes), None);
    }
}
