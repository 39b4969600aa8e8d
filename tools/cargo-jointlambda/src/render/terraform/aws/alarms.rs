//! Alarms for failed runs, for functions that cannot start, that are invoked too often or by somebody without the secret, and for
//! a sweeper that cannot work. Source of the metrics: "Types of metrics for Lambda functions".

use jointlambda_providers::deployed::{
    CALLBACKS, COULD_NOT_START, EVENTS, HTTP, NO_RUN_STARTED, RUN_FAILED, STORE_AVOIDED, SWEEPER,
};
use serde_json::{Map, Value, json};

use crate::{package::described::Function, render::terraform::UNSIGNED};

/// Creates alarms only if a variable names somebody to notify.
const HAS_ALARMS: &str = "${length(var.alarm_arns) > 0 ? 1 : 0}";
/// The namespace of the metrics that count lines of logs.
const NAMESPACE: &str = "jointlambda";
/// How long an event may wait in its queue without an alarm, in seconds.
const LONGEST_WAIT_S: u32 = 15 * 60;

/// Adds the alarms for lines in the logs of a deployment. `functions` has their names by label.
pub(super) fn add_of_logs(
    resources: &mut Value,
    functions: &Map<String, Value>,
    sweeper: &str,
    has_quorum: bool,
) {
    let (failed, store_down) = (format!("{sweeper}-failed-runs"), format!("{sweeper}-store-down"));
    let not_started = format!("{sweeper}-not-started");

    let filters = &mut resources["aws_cloudwatch_log_metric_filter"];
    for label in functions.keys() {
        filters[label] = lines(label, ("unsigned", UNSIGNED), sweeper);
        // No function of a workflow has a `-` in its name.
        filters[format!("{label}-failed-runs")] = lines(label, ("failed-runs", RUN_FAILED), &failed);
        if ![SWEEPER, CALLBACKS].contains(&label.as_str()) {
            filters[format!("{label}-not-started")] =
                lines(label, ("not-started", COULD_NOT_START), &not_started);
        }
    }
    // The sweeper asks all three stores every minute.
    if has_quorum {
        filters["store-down"] = lines(SWEEPER, ("store-down", STORE_AVOIDED), &store_down);
    }
    let alarms = &mut resources["aws_cloudwatch_metric_alarm"];
    alarms["unsigned"] = alarm(&format!("{sweeper}-unsigned"), (NAMESPACE, sweeper), 0.into());
    alarms["failed-runs"] = alarm(&failed, (NAMESPACE, &failed), 0.into());
    if has_quorum {
        alarms["store-down"] = alarm(&store_down, (NAMESPACE, &store_down), 0.into());
    }
    alarms["not-started"] = alarm(&not_started, (NAMESPACE, &not_started), 0.into());
}

/// Adds the alarms of the function for events. Its queue has the same name.
pub(super) fn add_of_events(resources: &mut Value, function: &str) {
    for (what, text) in [("kept-events", NO_RUN_STARTED), ("failed-runs", RUN_FAILED)] {
        let metric = format!("{function}-{what}");
        resources["aws_cloudwatch_log_metric_filter"][what] = lines(EVENTS, (what, text), &metric);
        resources["aws_cloudwatch_metric_alarm"][what] = alarm(&metric, (NAMESPACE, &metric), 0.into());
    }

    let metric = ("AWS/SQS", "ApproximateAgeOfOldestMessage");
    let mut waiting = alarm(&format!("{function}-waiting-events"), metric, LONGEST_WAIT_S.into());
    waiting["statistic"] = "Maximum".into();
    waiting["dimensions"] = json!({ "QueueName": function });
    resources["aws_cloudwatch_metric_alarm"]["waiting-events"] = waiting;
}

/// The alarm for events that a rule could not put into its queue. Source: "Monitoring Amazon EventBridge".
pub(super) fn of_rule(rule: &str) -> Value {
    let mut alarm = alarm(&format!("{rule}-undelivered"), ("AWS/Events", "FailedInvocations"), 0.into());
    alarm["dimensions"] = json!({ "RuleName": rule });
    alarm
}

/// Counts the lines with a text in the log of the function `label`.
fn lines(label: &str, (name, text): (&str, &str), metric: &str) -> Value {
    json!({
        "count": HAS_ALARMS,
        "name": name,
        "log_group_name": format!("${{aws_cloudwatch_log_group.{label}.name}}"),
        "pattern": format!("\"{text}\""),
        "metric_transformation": [{ "namespace": NAMESPACE, "name": metric, "value": "1" }],
    })
}

/// The alarms for Lambda's own metrics. `functions` has their names by label.
pub(super) fn all(functions: &Map<String, Value>, images: &[&Function]) -> Value {
    let mut alarms = Map::new();
    for (label, name) in functions {
        let failures: &[_] = match label.as_str() {
            SWEEPER => &[("errors", "Errors"), ("throttles", "Throttles")],
            CALLBACKS | HTTP => &[],
            EVENTS => &[("dead_letters", "DestinationDeliveryFailures"), ("errors", "Errors")],
            // An image that is broken may log nothing of ours.
            _ if images.iter().any(|image| image.function == *label) => {
                &[("dead_letters", "DestinationDeliveryFailures"), ("errors", "Errors")]
            }
            _ => &[("dead_letters", "DestinationDeliveryFailures")],
        };
        let failures = failures.iter().map(|&(what, metric)| (what, metric, Value::from(0)));
        for (what, metric, threshold) in
            failures.chain([("invocations", "Invocations", "${var.most_invocations}".into())])
        {
            let title = format!("{}-{}", name.as_str().unwrap_or_default(), what.replace('_', "-"));
            let mut alarm = alarm(&title, ("AWS/Lambda", metric), threshold);
            alarm["dimensions"] = json!({ "FunctionName": name });
            alarms.insert(format!("{label}_{what}"), alarm);
        }
    }
    alarms.into()
}

/// An alarm when a metric counts more than `threshold` in five minutes.
fn alarm(name: &str, (namespace, metric): (&str, &str), threshold: Value) -> Value {
    json!({
        "count": HAS_ALARMS,
        "alarm_name": name,
        "alarm_actions": "${var.alarm_arns}",
        "namespace": namespace,
        "metric_name": metric,
        "statistic": "Sum",
        "period": 300,
        "evaluation_periods": 1,
        "comparison_operator": "GreaterThanThreshold",
        "threshold": threshold,
        "treat_missing_data": "notBreaching",
    })
}
