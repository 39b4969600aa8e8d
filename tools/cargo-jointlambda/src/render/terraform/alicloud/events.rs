//! The function that starts runs from events, and the triggers of OSS that invoke it.
//!
//! No sweep finds an event that has no run yet. So a failed invocation goes into a queue, whose trigger repeats it.
//!
//! Sources: "Overview of OSS triggers", "Asynchronous invocation" and "Advanced features of triggers" in the guide of Function
//! Compute 3.0. The keys of the queue's trigger are those of `docs/zh/yaml/triggers.md` in github.com/devsapp/fc3. The limits of
//! the queue and of its trigger are from the manual (github.com/aliyun-fc/fc-docs), pages 04/064 and 04/142.

use jointlambda_providers::deployed::EVENTS;
use jointlambda_settings::EventSource;
use serde_json::{Value, json};

use super::{
    QUALIFIER, alarms,
    functions::{add_policy, configured, entrance, trust},
};
use crate::{
    digits::sha256,
    package::{
        described::{Described, OwnFunction},
        settings::Settings,
    },
    render::terraform::{
        Place,
        events::{OfEvents, name_beside},
        literal, replace_with,
    },
};

pub(crate) const OF_EVENTS: OfEvents = OfEvents {
    resources,
    variables: &["log_action_policy"],
    objects,
    read_actions: &["oss:GetObject", "oss:GetObjectVersion"],
    denial,
};

/// How often a failed invocation is repeated: the most that the platform allows, because the queue does not take the largest ones.
const REDELIVERIES: u32 = 8;
/// How long the queue keeps an event, in seconds: the most that it allows.
const MESSAGE_AGE_S: u32 = 7 * 24 * 3600;
/// How many messages one invocation gets. So many of the largest fit into a request that the function takes, also with escapes.
const MESSAGES_AT_ONCE: u32 = 5;
/// The label of the queue and of its trigger. The name of a section has no capitals.
const FAILED: &str = "FailedInvocations";
/// `oss:ObjectCreated:*` would also fire for each part of an upload.
const UPLOADS: [&str; 4] = [
    "oss:ObjectCreated:PutObject",
    "oss:ObjectCreated:PostObject",
    "oss:ObjectCreated:CopyObject",
    "oss:ObjectCreated:CompleteMultipartUpload",
];

fn resources(described: &Described, settings: &Settings, place: &Place<'_>, own: &OwnFunction) -> Value {
    let mut module = entrance(described, settings, place, &super::own(EVENTS, own, place.cloud));
    module["output"]["arn"]["value"] = format!("${{alicloud_fcv3_function.{EVENTS}.function_arn}}").into();

    let resources = &mut module["resource"];
    add_queue(resources, own, place.region);
    alarms::add_of_events(&mut resources["alicloud_cms_alarm"], &own.name, &queue_name(own), place.region);
    let alert = name_beside(&own.name, "kept").to_ascii_lowercase();
    resources["alicloud_log_alert"]["kept_events"] = alarms::of_events(&alert, place.region);

    // The changes of one function form a chain.
    let mut previous = format!("alicloud_fcv3_trigger.{FAILED}");
    for (name, section) in &settings.events {
        let EventSource::Bucket { name: bucket, prefix } = &section.source else { continue };

        resources["alicloud_fcv3_trigger"][name] =
            trigger_of_oss(name, place.region, bucket, prefix, previous);
        previous = format!("alicloud_fcv3_trigger.{name}");
    }

    if !settings.events.is_empty() {
        add_role_of_oss(resources, own, place.region);
    }
    module
}

/// The queue of failed invocations, as policies and destinations name it. Its records are recognised by this name.
pub(super) fn queue_arn(own: &OwnFunction, region: &str, account: &str) -> String {
    format!("acs:mns:{region}:{account}:/queues/{}/messages", queue_name(own))
}

fn queue_name(own: &OwnFunction) -> String {
    own.name.replace('_', "-")
}

fn add_queue(resources: &mut Value, own: &OwnFunction, region: &str) {
    resources["alicloud_message_service_queue"][FAILED] =
        json!({ "queue_name": queue_name(own), "message_retention_period": MESSAGE_AGE_S });

    let destination = queue_arn(own, region, &account());
    let config = &mut resources["alicloud_fcv3_async_invoke_config"][EVENTS];
    config["max_async_retry_attempts"] = REDELIVERIES.into();
    config["destination_config"] = json!([{ "on_failure": [{ "destination": destination }] }]);
    config["depends_on"] = json!([format!("alicloud_message_service_queue.{FAILED}")]);

    let source = json!({ "RegionId": region, "QueueName": queue_name(own), "IsBase64Decode": false });
    let config = json!({
        "triggerEnable": true,
        // Only then does the trigger see that the function has failed.
        "asyncInvocationType": false,
        "eventRuleFilterPattern": "{}",
        "eventSourceConfig": { "eventSourceType": "MNS", "eventSourceParameters": { "sourceMNSParameters": source } },
        "eventSinkConfig": { "deliveryOption": { "eventSchema": "CloudEvents" } },
        "runOptions": {
            "mode": "event-streaming",
            "retryStrategy": { "PushRetryStrategy": "EXPONENTIAL_DECAY_RETRY" },
            // After a day of retries the trigger stops, and does not drop the messages.
            "errorsTolerance": "NONE",
            "batchWindow": { "CountBasedWindow": MESSAGES_AT_ONCE, "TimeBasedWindow": 1 },
        },
    });
    resources["alicloud_fcv3_trigger"][FAILED] = trigger_of_queue(&config);
}

/// The service returns this trigger with a role of its own, and with null parameters for the other kinds of sources. Alibaba's tool
/// strips both (`getTrigger` in `src/resources/fc/index.ts` of github.com/devsapp/fc3). Terraform's provider does not, so every plan
/// would show a change.
fn trigger_of_queue(config: &Value) -> Value {
    // Terraform also ignores our own changes of the configuration. With its digest in the name, they replace the trigger.
    let digest = hex::encode(sha256(config.to_string().as_bytes()));
    let name = format!("{FAILED}-{}", &digest[..8]);

    let mut trigger = trigger(&name, "eventbridge", config, &configured(EVENTS));
    trigger["lifecycle"]["ignore_changes"] = json!(["invocation_role", "trigger_config"]);
    trigger
}

fn trigger_of_oss(name: &str, region: &str, bucket: &str, prefix: &str, previous: String) -> Value {
    let config = json!({ "events": UPLOADS, "filter": { "key": { "prefix": prefix, "suffix": "" } } });
    let earlier = [previous, "alicloud_ram_role_policy_attachment.oss".to_owned()];

    let mut trigger = trigger(name, "oss", &config, &earlier);
    trigger["source_arn"] = format!("acs:oss:{region}:{}:{bucket}", account()).into();
    trigger["invocation_role"] = "${alicloud_ram_role.oss.arn}".into();
    trigger
}

fn trigger(name: &str, kind: &str, config: &Value, earlier: &[String]) -> Value {
    let mut trigger = json!({
        "function_name": format!("${{alicloud_fcv3_function.{EVENTS}.function_name}}"),
        "qualifier": QUALIFIER,
        "trigger_name": name,
        "trigger_type": kind,
        "trigger_config": literal(&config.to_string()),
        "depends_on": earlier,
    });
    replace_with(&mut trigger, &format!("alicloud_fcv3_function.{EVENTS}"));
    trigger
}

/// The id of the account. Terraform would read a data source only during a release, because the module depends on the release's
/// functions. It would then replace the triggers, and the uploads in between would start no run.
fn account() -> String {
    format!("${{split(\":\", alicloud_fcv3_function.{EVENTS}.function_arn)[3]}}")
}

/// The role with which OSS invokes the function.
fn add_role_of_oss(resources: &mut Value, own: &OwnFunction, region: &str) {
    let name = name_beside(&own.name.replace('_', "-"), region);
    resources["alicloud_ram_role"]["oss"] = json!({
        "role_name": name,
        "assume_role_policy_document": trust("oss.aliyuncs.com").to_string(),
        "tags": "${var.tags}",
    });

    let function = format!("acs:fc:{region}:*:functions/{}", own.name);
    let statement = json!({ "Effect": "Allow", "Action": ["fc:InvokeFunction"], "Resource": [function, format!("{function}/*")] });
    let policy = json!({ "Version": "1", "Statement": [statement] });
    add_policy(resources, "oss", "oss", &name, &policy.to_string());
}

fn objects(_region: &str, bucket: &str, prefix: &str) -> String {
    format!("acs:oss:*:*:{bucket}/{prefix}*")
}

fn denial(region: &str, source: &EventSource) -> Value {
    let EventSource::Bucket { name, prefix } = source else {
        unreachable!("the settings have refused other sources")
    };
    json!({ "Effect": "Deny", "Action": ["oss:PutObject"], "Resource": [objects(region, name, prefix)] })
}
