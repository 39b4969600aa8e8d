//! Answers requests to a function's URL, in the format that Lambda converts them to. Source: "Invoking Lambda
//! function URLs", payload format 2.0.

use serde_json::{Map, Value, json};

use jointlambda_deploy::{
    callbacks::{Callbacks, HEADERS},
    event::from_text,
};

/// Answers a request.
pub async fn answer(callbacks: &Callbacks, event: &[u8]) -> Value {
    let event: Value = serde_json::from_slice(event).unwrap_or_default();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let (method, path) = (text(&event["requestContext"]["http"]["method"]), text(&event["rawPath"]));
    let body = text(&event["body"]).into_bytes();
    let body = match event["isBase64Encoded"].as_bool() {
        Some(true) => from_text(&body).map(Vec::from).unwrap_or_default(),
        _ => body,
    };
    let said = callbacks.answer(&method, &path, Some(&body)).await;
    let headers: Map<String, Value> =
        HEADERS.map(|(name, value)| (name.to_owned(), value.into())).into_iter().collect();
    json!({ "statusCode": said.status, "headers": headers, "body": said.line })
}
