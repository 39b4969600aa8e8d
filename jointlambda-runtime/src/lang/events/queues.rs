//! The messages of SQS, and of Alibaba Cloud's Simple Message Queue.
//!
//! Both platforms put the record of a failed asynchronous invocation into the queue that has the name of its function. Its events
//! keep the keys that they had. Such a record of another function is an input like any other.
//!
//! The forms are those of "Using Lambda with Amazon SQS" in Lambda's guide, and of "Simple Message Queue queue triggers" and
//! "Asynchronous invocation" in the guide of Function Compute 3.0.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{json, value::RawValue};

use super::{Event, Fields, Message, Origin, events_of, key_of_invocation};

/// The messages in some JSON, if a queue has delivered it.
pub(super) fn messages(json: &str) -> Option<Vec<Message>> {
    if let Some(records) = Fields::of(json).records("Records", "aws:sqs") {
        return records.iter().map(of_sqs).collect();
    }

    let items = serde_json::from_str::<Vec<_>>(json).ok().filter(|items| !items.is_empty())?;
    items.into_iter().map(|item| of_smq(&Fields(item))).collect()
}

fn of_sqs(record: &Fields<'_>) -> Option<Message> {
    let id: String = record.get("messageId")?;
    let body: String = record.get("body")?;
    let queue: String = record.get("eventSourceARN").unwrap_or_default();

    let is_own = |function: &str| function.split(':').nth(6) == queue.rsplit(':').next();
    let events = match failed_invocation(&Fields::of(&body), is_own) {
        Some((payload, key)) => events_of(Event::new(key, payload)),
        None => events_of(Event::of_message(format!("sqs-{id}"), &body, envelope_of_sqs(record))),
    };

    let deliveries: Option<String> = record.inside("attributes").get("ApproximateReceiveCount");
    let has_failed = deliveries.is_some_and(|count| count != "1");
    Some(Message { origin: Origin::Sqs(id), has_failed, events })
}

/// The fields of a record that are the same in each delivery.
fn envelope_of_sqs(record: &Fields<'_>) -> String {
    let attributes =
        record.inside("attributes").without(&["ApproximateReceiveCount", "ApproximateFirstReceiveTimestamp"]);
    let attributes: &RawValue = serde_json::from_str(&attributes).expect("it is JSON");

    let mut fields = Fields(record.0.clone());
    fields.0.insert("attributes".to_owned(), attributes);
    fields.without(&["body", "receiptHandle"])
}

fn of_smq(item: &Fields<'_>) -> Option<Message> {
    let data = item.is("type", "mns:Queue:SendMessage").then(|| item.inside("data"))?;
    let id: String = data.get("messageId")?;
    let queue: String = item.get("subject").unwrap_or_default();

    // The guide does not say whether Function Compute encodes its records.
    let body = unquoted(data.json("messageBody")?);
    let decoded = STANDARD.decode(&body).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let record = Fields::of(decoded.as_ref().unwrap_or(&body));

    // The name of a queue cannot have a `_`.
    let is_own = |function: &str| {
        let name = function.split('/').nth(1).unwrap_or_default().replace('_', "-");
        queue.rsplit('/').next() == Some(&name)
    };
    let events = match failed_invocation(&record, is_own) {
        Some((payload, key)) => events_of(Event::new(key, &unquoted(payload))),
        None => {
            let envelope = json!({ "messageId": id, "subject": queue }).to_string();
            events_of(Event::of_message(format!("smq-{id}"), &body, envelope))
        }
    };
    Some(Message { origin: Origin::Smq(id), has_failed: true, events })
}

/// The payload and the key of an invocation, if this is its record, and `is_own` accepts the ARN of its function.
fn failed_invocation<'j>(record: &Fields<'j>, is_own: impl Fn(&str) -> bool) -> Option<(&'j str, String)> {
    let context = record.inside("requestContext");
    let request: String = context.get("requestId")?;
    let payload = record.json("requestPayload")?;

    is_own(&context.get::<String>("functionArn")?).then(|| (payload, key_of_invocation(&request)))
}

/// The text in a JSON string. Other JSON stays as it is.
fn unquoted(json: &str) -> String {
    serde_json::from_str(json).unwrap_or_else(|_| json.to_owned())
}
