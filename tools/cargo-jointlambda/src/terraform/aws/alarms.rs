//! Alarms for functions that are invoked too often or by somebody without the secret, and for a sweeper that cannot
//! work. Source of the metrics: "Types of metrics for Lambda functions".

use jointlambda_providers::deployed::{CALLBACKS, STORE_AVOIDED, SWEEPER};
use serde_json::{Map, Value, json};

use crate::terraform::UNSIGNED;

/// Creates alarms only if a variable names somebody to notify.
const HAS_ALARMS: &str = "${length(var.alarm_arns) > 0 ? 1 : 0}";
/// The namespace of the metrics that count dropped events.
const NAMESPACE: &str = "jointlambda";

/// Counts the events that the function `label` drops, in a metric with the name `metric`.
pub(super) fn unsigned(label: &str, metric: &str) -> Value {
    lines(label, ("unsigned", UNSIGNED), metric)
}

/// Adds the alarm for a store of the quorum that is down. The function `sweeper` asks all three every minute.
pub(super) fn add_quorum(resources: &mut Value, sweeper: &str) {
    // No function of a workflow has a `-` in its name.
    let (label, metric) = ("store-down", format!("{sweeper}-store-down"));
    resources["aws_cloudwatch_log_metric_filter"][label] = lines(SWEEPER, (label, STORE_AVOIDED), &metric);
    resources["aws_cloudwatch_metric_alarm"][label] = alarm(&metric, (NAMESPACE, &metric), 0.into());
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

/// The alarms of all functions, and of the metric `unsigned`. `functions` has the names by label.
pub(super) fn all(functions: &Map<String, Value>, unsigned: &str) -> Value {
    let mut alarms = Map::new();
    for (label, name) in functions {
        let failures: &[_] = match label.as_str() {
            SWEEPER => &[("errors", "Errors"), ("throttles", "Throttles")],
            CALLBACKS => &[],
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
    let name = format!("{unsigned}-unsigned");
    alarms.insert("unsigned".to_owned(), alarm(&name, (NAMESPACE, unsigned), 0.into()));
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
