//! AWS: Lambda, DynamoDB, S3.

mod alarms;
pub(crate) mod child;
pub(crate) mod encryption;
pub(crate) mod events;
pub(crate) mod functions;
pub(crate) mod policy;
pub(crate) mod residents;
pub(crate) mod store;
mod waits;

use serde_json::{Value, json};

use super::root::Spec;

/// The root for AWS.
pub(crate) const ROOT: Spec = Spec {
    name: "aws",
    source: "hashicorp/aws",
    // The tests apply the documents with 5.100 and with version 6.
    version: ">= 5.100.0, < 7.0.0",
    provider: |workflow| {
        let tags = format!("${{merge({{ \"jointlambda:workflow\" = \"{workflow}\" }}, var.tags)}}");
        json!({ "default_tags": [{ "tags": tags }] })
    },
    variables,
    store_variables: &["https_only", "keep_data", "kms_key_arns", "point_in_time_recovery"],
    function_variables: &[
        "alarm_arns",
        "environment",
        "image_repositories",
        "keys",
        "kms_key_arns",
        "log_retention_days",
        "most_invocations",
        "permissions_boundary",
        "policy_arns",
        "reserved_concurrency",
        "role_path",
        "secret_arn",
        "security_group_ids",
        "subnet_ids",
        "tracing",
        "url_authorization",
        "without_recursion_config",
    ],
    store_outputs: &[
        ["table_arns", "table_arn", "The ARNs of the tables, by store."],
        ["bucket_arns", "bucket_arn", "The ARNs of the buckets, by store."],
    ],
};

fn variables() -> Value {
    json!({
        "alarm_arns": {
            "type": "list(string)",
            "description": "The targets that CloudWatch alarms notify, such as SNS topics. List a target in each region, because \
                            an alarm cannot notify another region. Without a target, there are no alarms. See \
                            `docs/run/aws.md#alarms` for when they fire.",
            "default": [],
        },
        "most_invocations": {
            "type": "number",
            "description": "How often a function may be invoked in 5 minutes without an alarm. Alibaba Cloud counts each minute \
                            separately, so there the alarm fires when 5 minutes in a row each exceed a fifth of this number.",
            "default": 100000,
        },
        // The default is half of the ten executions that a new account may have. Source of the bounds: `ScalingConfig` of Lambda in
        // botocore 1.45.11.
        "events_concurrency": {
            "type": "number",
            "description": "If events start your runs, a generated function reads the events from SQS queues. This variable \
                            limits that function's concurrent executions for each queue, from 2 to 1000. The account's other \
                            executions are left for the runs.",
            "default": 5,
        },
        // Sources: `CreateQueue` of SQS in botocore 1.45.11, and github.com/terraform-aws-modules/terraform-aws-sqs/pull/78 for the
        // provider's version. The default is that of the provider, and the most that version 5.100 accepts.
        "events_message_bytes": {
            "type": "number",
            "description": "The size of the largest event that the generated SQS queue accepts. With version 6.8 or newer of \
                            Terraform's AWS provider, you can raise it to 1048576.",
            "default": 262_144,
        },
        "https_only": {
            "type": "bool",
            "description": "Whether the buckets accept only HTTPS. This rule takes the one policy that a bucket can have, so set \
                            it to `false` if you give a bucket a policy of your own.",
            "default": true,
        },
        "keep_data": {
            "type": "bool",
            "description": "While this is `true`, Terraform cannot delete the tables, or buckets that hold objects. See \
                            `docs/run/terraform.md#remove-everything`.",
            "default": true,
        },
        "kms_key_arns": {
            "type": "map(string)",
            "description": "A map from each region to the ARN of your own KMS key, which encrypts the tables, the buckets, the \
                            logs and the functions' environment variables. The functions' roles may use your key. You must allow \
                            `kms:Decrypt` and `kms:GenerateDataKey` to clients, and to the users with `key-policy.json` or \
                            `command-policy.json`. The key's own policy must allow CloudWatch Logs to use the key. Objects stay \
                            encrypted with the key that they were written with, so change a key only while no run is open. In a \
                            region without your own key, a generated key encrypts only the environment variables. That key costs \
                            $1 a month, and lasts until the region's last function is gone. Your functions' code sends no request \
                            to it. If you lack `kms:Decrypt` on the region's key, `terraform plan` shows all environment \
                            variables as changed.",
            "default": {},
        },
        "permissions_boundary": {
            "type": "string",
            "description": "The ARN of the policy that is the permissions boundary of the functions' IAM roles.",
            "default": null,
        },
        "point_in_time_recovery": {
            "type": "bool",
            "description": "Whether the DynamoDB tables have point-in-time recovery, with which you can restore a table as it was \
                            at any second of the last 35 days. With `null`, Terraform leaves this option of the tables as it is.",
            "default": null,
        },
        "reserved_concurrency": {
            "type": "map(number)",
            "description": "A map from a function's name in the workflow to its reserved concurrency, as in `{ charge = 20 }`. \
                            That part of the account's concurrency belongs to the function alone. On AWS, the function can also \
                            have no more instances than that. A new AWS account cannot reserve concurrency.",
            "default": {},
        },
        "role_path": {
            "type": "string",
            "description": "The path of the functions' IAM roles.",
            "default": "/",
        },
        "secret_arn": {
            "type": "string",
            "description": "The ARN of a stored secret, which keeps secrets out of Terraform's state. On AWS, it is in Secrets \
                            Manager. On Alibaba Cloud, it is in KMS, as `acs:kms:REGION:ACCOUNT:secret/NAME`, and needs an \
                            instance of KMS, from $4.50 a day. The stored secret is a JSON object of environment variables, such \
                            as the signing secret `JOINTLAMBDA_KEYS` and the access key for the other provider. Every workflow \
                            reads the whole object, so an access key in it also reaches the workflows that use only one provider. \
                            Your functions and the sweeper read the stored secret when they start. If that fails, the invocation \
                            fails, and the next process tries again. After you change the stored secret, also change a value in \
                            `environment` and apply, which restarts the functions.",
            "default": "",
        },
        "security_group_ids": {
            "type": "map(list(string))",
            "description": "A map from each region to the security groups of the functions in a VPC. See also `subnet_ids`.",
            "default": {},
        },
        "subnet_ids": {
            "type": "map(list(string))",
            "description": "A map from each region to the subnets of a VPC, into which the functions are put. From those subnets, \
                            the functions must be able to reach the services of all the workflow's clouds. Also add the policy \
                            `AWSLambdaVPCAccessExecutionRole` to `policy_arns`.",
            "default": {},
        },
        "tracing": {
            "type": "string",
            "description": "The functions' X-Ray mode: `PassThrough` or `Active`.",
            "default": "PassThrough",
        },
        "url_authorization": {
            "type": "string",
            "description": "Who may call the HTTP API and the public URL for signals. With `NONE`, a caller needs only a token or \
                            a ticket. With `AWS_IAM`, the request also needs an AWS signature. See \
                            `docs/run/aws.md#require-signed-requests`.",
            "default": "NONE",
            "validation": [{
                "condition": "${contains([\"NONE\", \"AWS_IAM\"], var.url_authorization)}",
                "error_message": "Write NONE or AWS_IAM.",
            }],
        },
        "without_recursion_config": {
            "type": "list(string)",
            "description": "The regions in which Terraform does not turn off Lambda's detection of recursive loops. That \
                            detection would stop a chain of about 16 invocations. List a region only if it refuses the request \
                            because it has no such detection.",
            "default": [],
        },
        "policy_arns": {
            "type": "list(string)",
            "description": "The ARNs of further IAM policies for the functions, with the permissions that your own code needs.",
            "default": [],
        },
    })
}
