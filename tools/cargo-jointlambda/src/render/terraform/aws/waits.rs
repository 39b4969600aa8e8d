//! The queue that delays events, for workflows with precise waits.

use serde_json::{Value, json};

use crate::package::described::OwnFunction;

/// How long the queue keeps messages, in seconds: longer than the longest delay. If a message is lost, a
/// sweep does its work.
const MESSAGE_AGE_S: u32 = 3600;

/// Adds the queue. Lambda passes its messages to the sweeper.
pub(super) fn add_queue(module: &mut Value, sweeper: &OwnFunction, sweeper_arn: &str) {
    let resource = &mut module["resource"];
    resource["aws_sqs_queue"] = json!({
        "wakes": {
            // Backends find the queue by this name.
            "name": sweeper.name,
            "message_retention_seconds": MESSAGE_AGE_S,
            // This must be at least as long as the function's timeout.
            "visibility_timeout_seconds": sweeper.timeout_s,
        },
    });
    resource["aws_lambda_event_source_mapping"] = json!({
        "wakes": {
            "event_source_arn": "${aws_sqs_queue.wakes.arn}",
            "function_name": sweeper_arn,
            // Lambda checks whether the role may read the queue, so the policy comes first.
            "depends_on": ["aws_iam_role_policy.function", "aws_lambda_permission.sweep"],
        },
    });
}
