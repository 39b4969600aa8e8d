//! The notifications of Amazon SNS, as the body of a queue's message or as an invocation.
//!
//! The forms are those of "Fanout Amazon SNS notifications to Amazon SQS queues" in the guide of SNS, and of "Invoking Lambda
//! functions with Amazon SNS notifications" in Lambda's guide. With raw message delivery, a body has no such envelope.

use super::{Event, Fields, events_of};

/// The events inside some JSON, if that comes from SNS. The error says which field of a notification cannot be read.
pub(super) fn events_inside(json: &str) -> Option<Result<Vec<Event>, String>> {
    let fields = Fields::of(json);
    let notifications = match fields.records("Records", "aws:sns") {
        Some(records) => records.iter().map(|record| record.inside("Sns")).collect(),
        None if fields.is("Type", "Notification") && fields.json("TopicArn").is_some() => vec![fields],
        None => return None,
    };

    let each: Result<Vec<_>, String> = notifications.iter().map(events_in).collect();
    Some(
        each.map(|each| each.concat())
            .map_err(|why| format!("the notification of SNS cannot be read: {why}")),
    )
}

fn events_in(notification: &Fields<'_>) -> Result<Vec<Event>, String> {
    let id: String = notification.require("MessageId")?;
    let message: String = notification.require("Message")?;

    Ok(events_of(Event::of_message(format!("sns-{id}"), &message, notification.without(&["Message"]))))
}
