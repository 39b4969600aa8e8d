//! Lambda's side of a durable execution: its first event, and the responses to its checkpoints.

use jointlambda_cloud_tests::exchange;
use serde_json::{Value, json};

const TOKEN: &str = "dG9rZW4=";

/// The event that starts an execution with this input.
pub(crate) fn first_event(input: &[u8]) -> Vec<u8> {
    let function = "arn:aws:lambda:us-east-1:000000000000:function:durable:$LATEST";
    let execution = json!({
        "Id": "1",
        "Type": "EXECUTION",
        "Status": "STARTED",
        "StartTimestamp": 1_800_000_000_000_u64,
        "ExecutionDetails": { "InputPayload": String::from_utf8_lossy(input) },
    });

    let event = json!({
        "DurableExecutionArn": format!("{function}/durable-execution/{}/1", fastrand::u64(..)),
        "CheckpointToken": TOKEN,
        "InitialExecutionState": { "Operations": [execution], "NextMarker": "" },
    });
    event.to_string().into_bytes()
}

/// Responds with only the operations that have changed. ministack responds with all, which costs the SDK more.
pub(crate) fn respond(checkpoint: &[u8]) -> Vec<u8> {
    let operations = Vec::from_iter(updates(checkpoint).into_iter().map(operation_after));
    let state = json!({ "CheckpointToken": TOKEN, "NewExecutionState": { "Operations": operations } });

    exchange::http(200, &[("content-type", "application/json")], state.to_string().as_bytes())
}

pub(crate) fn has_result(checkpoint: &[u8]) -> bool {
    updates(checkpoint).iter().any(|update| update["Action"] == "SUCCEED")
}

/// How many operations a checkpoint starts. Lambda bills each.
pub(crate) fn started(checkpoint: &[u8]) -> usize {
    updates(checkpoint).iter().filter(|update| update["Action"] == "START").count()
}

fn updates(checkpoint: &[u8]) -> Vec<Value> {
    let mut checkpoint: Value = serde_json::from_slice(checkpoint).expect("a checkpoint is JSON");
    serde_json::from_value(checkpoint["Updates"].take()).unwrap_or_default()
}

fn operation_after(update: Value) -> Value {
    let mut operation = json!({ "Status": "STARTED", "StartTimestamp": 1_800_000_000 });
    for name in ["Id", "Type", "SubType", "ParentId", "Name"] {
        if let Some(value) = update.get(name) {
            operation[name] = value.clone();
        }
    }

    if update["Action"] == "SUCCEED" {
        let details = if update["Type"] == "STEP" { "StepDetails" } else { "ContextDetails" };
        operation[details] = json!({ "Result": update["Payload"] });
        operation["Status"] = "SUCCEEDED".into();
    }
    operation
}
