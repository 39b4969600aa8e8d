//! Alarms for failed runs, for functions that cannot start, that are invoked too often or by somebody without the secret, and for
//! a sweeper that cannot work.
//!
//! The metric, its statistic and its period are those of Cloud Monitor's reference for `acs_fc`
//! (alibabacloud.com/help/doc-detail/28619.htm), the dimensions those of Function Compute 3.0
//! (alibabacloud.com/help/en/functioncompute/monitoring-data). The alert of Log Service follows the reference
//! of Terraform's provider (`log_alert`, `log_store_index`). No alarm was ever created on a live account.

use jointlambda_providers::deployed::{COULD_NOT_START, NO_RUN_STARTED, RUN_FAILED, STORE_AVOIDED, SWEEPER};
use serde_json::{Map, Value, json};

use crate::{package::described::Function, render::terraform::UNSIGNED};

/// How many minutes in a row must have too many invocations. Cloud Monitor counts each minute separately.
const MINUTES: u32 = 5;
const ERRORS: &str = "FunctionFunctionErrors";
/// An instance that does not start counts as an error of the client (the manual, `02.云函数/04.功能说明/089`).
const NOT_STARTED: &str = "FunctionClientErrors";

/// The alarms of all functions in a region. `functions` has their names by label.
pub(super) fn all<'a>(
    functions: &Map<String, Value>,
    containers: impl IntoIterator<Item = &'a Function>,
    region: &str,
) -> Value {
    let name_of = |label: &str| functions[label].as_str().unwrap_or_default();
    let mut alarms: Map<_, _> =
        functions.keys().map(|label| (label.clone(), of_invocations(name_of(label), region))).collect();

    // No function of a workflow has a `-` in its name.
    if functions.contains_key(SWEEPER) {
        for (what, metric) in [("errors", ERRORS), ("throttles", "FunctionResourceThrottles")] {
            alarms.insert(format!("{SWEEPER}-{what}"), of_any(name_of(SWEEPER), region, what, metric));
        }
    }

    // An image that is broken may log nothing of ours, and its calls are not repeated in each minute.
    for Function { function, .. } in containers {
        for (what, metric) in [("errors", ERRORS), ("not-started", NOT_STARTED)] {
            alarms.insert(format!("{function}-{what}"), of_first(name_of(function), region, what, metric));
        }
    }
    alarms.into()
}

/// Adds the alarms for events that fail, are dropped, or wait in their queue. The metrics are those of the manual, and of the
/// example in Cloud Monitor's reference of `QueryMetricMeta`.
pub(super) fn add_of_events(alarms: &mut Value, function: &str, queue: &str, region: &str) {
    for (what, metric) in [
        ("errors", ERRORS),
        ("not-started", NOT_STARTED),
        ("dead-letters", "FunctionDestinationErrors"),
        ("expired", "FunctionAsyncEventExpiredDropped"),
    ] {
        alarms[what] = of_first(function, region, what, metric);
    }

    let mut waiting = of_any(function, region, "waiting", "ActiveMessages");
    waiting["project"] = "acs_mns_new".into();
    waiting["metric_dimensions"] = json!([{ "region": region, "queue": queue }]).to_string().into();
    waiting["period"] = 300.into();
    waiting["escalations_critical"][0]["statistics"] = "Maximum".into();
    waiting["escalations_critical"][0]["times"] = 3.into();
    alarms["waiting"] = waiting;
}

fn of_invocations(function: &str, region: &str) -> Value {
    json!({
        // Create alarms only if a variable names somebody to notify.
        "count": "${min(length(var.alarm_contact_groups), 1)}",
        "name": format!("{function}-invocations"),
        "project": "acs_fc",
        "metric": "FunctionTotalInvocations",
        "metric_dimensions": json!([{ "region": region, "functionName": function }]).to_string(),
        "contact_groups": "${var.alarm_contact_groups}",
        "period": 60,
        "escalations_critical": [{
            "statistics": "Value",
            "comparison_operator": ">",
            "threshold": format!("${{floor(var.most_invocations / {MINUTES})}}"),
            "times": MINUTES,
        }],
        "tags": "${var.tags}",
    })
}

/// An alarm for a metric that stays above 0.
fn of_any(function: &str, region: &str, what: &str, metric: &str) -> Value {
    let mut alarm = of_invocations(function, region);
    alarm["name"] = format!("{function}-{what}").into();
    alarm["metric"] = metric.into();
    alarm["escalations_critical"][0]["threshold"] = "0".into();
    alarm
}

/// An alarm for the first minute in which a metric is above 0.
fn of_first(function: &str, region: &str, what: &str, metric: &str) -> Value {
    let mut alarm = of_any(function, region, what, metric);
    alarm["escalations_critical"][0]["times"] = 1.into();
    alarm
}

/// Creates the alert only if a variable says whom to notify.
const HAS_ALERT: &str = "${min(length(var.log_action_policy), 1)}";
/// The characters between two words of a log.
const DELIMITERS: &str = ", '\";=()[]{}?@&<>/:\n\t\r";

/// The index of a region's logs. Without one they cannot be searched, by the command `logs` or by the alert.
pub(super) fn index() -> Value {
    json!({
        "project": "${alicloud_log_project.logs.project_name}",
        "logstore": "${alicloud_log_store.logs.logstore_name}",
        "full_text": [{ "token": DELIMITERS }],
    })
}

/// The alerts for lines in the logs of a region.
pub(super) fn alerts() -> Value {
    json!({
        "failed_runs": alert(("failed-runs", "A run has failed"), RUN_FAILED),
        "not_started": alert(("not-started", "A function cannot start"), COULD_NOT_START),
        "store_down": alert(("store-down", "A store of the quorum is down"), STORE_AVOIDED),
        "unsigned": alert(("unsigned-events", "Events that are not signed"), UNSIGNED),
    })
}

/// The alert for events that have started no run. It is in the module of their function, so that other workflows do not get it.
pub(super) fn of_events(name: &str, region: &str) -> Value {
    let mut alert = alert((name, "An event has started no run"), NO_RUN_STARTED);
    alert["project_name"] = "${var.log_project}".into();
    alert.as_object_mut().expect("it is a resource").remove("depends_on");

    let query = &mut alert["query_list"][0];
    query["region"] = region.into();
    query["project"] = "${var.log_project}".into();
    query["store"] = "${var.log_store}".into();
    alert
}

/// An alert for a text in the logs.
fn alert((name, title): (&str, &str), text: &str) -> Value {
    json!({
        "count": HAS_ALERT,
        "version": "2.0",
        "type": "default",
        "project_name": "${alicloud_log_project.logs.project_name}",
        "alert_name": name,
        "alert_displayname": title,
        "schedule": [{ "type": "FixedRate", "interval": "5m" }],
        "query_list": [{
            // The location of a bucket has the form `oss-REGION`.
            "region": "${trimprefix(alicloud_oss_bucket.objects.location, \"oss-\")}",
            "project": "${alicloud_log_project.logs.project_name}",
            "store": "${alicloud_log_store.logs.logstore_name}",
            "store_type": "log",
            // Without `#`, the words may be anywhere in a line (alibabacloud.com/help/doc-detail/416724.htm).
            "query": format!("#\"{text}\""),
            "time_span_type": "Relative",
            // Logs arrive some seconds late.
            "start": "-6m",
            "end": "now",
        }],
        "group_configuration": [{ "type": "no_group" }],
        "severity_configurations": [{
            "severity": 8,
            "eval_condition": { "condition": "", "count_condition": "__count__ > 0" },
        }],
        "policy_configuration": [{
            "alert_policy_id": "sls.builtin.dynamic",
            "action_policy_id": "${var.log_action_policy}",
            "repeat_interval": "5m",
        }],
        "depends_on": ["alicloud_log_store_index.logs"],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_function_has_an_alarm_of_its_own() {
        let functions = Map::from_iter([("cut".to_owned(), json!("two-seas-0123abcd-cut"))]);
        let alarm = &all(&functions, [], "cn-hongkong")["cut"];
        assert_eq!(alarm["name"], "two-seas-0123abcd-cut-invocations");
        let dimensions: Value = serde_json::from_str(alarm["metric_dimensions"].as_str().unwrap()).unwrap();
        assert_eq!(dimensions, json!([{ "region": "cn-hongkong", "functionName": "two-seas-0123abcd-cut" }]));
        assert_eq!(alarm["escalations_critical"][0]["threshold"], "${floor(var.most_invocations / 5)}");
    }

    /// Log Service answers no query without an index.
    #[test]
    fn logs_can_be_searched_whether_there_is_an_alert_or_not() {
        assert_eq!(index().get("count"), None);
        assert_eq!(alerts()["unsigned"]["count"], HAS_ALERT);
    }
}
