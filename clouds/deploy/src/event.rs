//! Converts envelopes to and from the events of platforms: text, alone or in a message of a queue.

use std::borrow::Cow;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::Deserialize;

/// Encodes an envelope as text. Platforms need text, because they put given-up events into JSON.
pub fn to_text(envelope: &[u8]) -> String {
    STANDARD.encode(envelope)
}

/// Decodes the envelope of an event, which is text or a JSON string. `None` if it holds no envelope.
pub fn from_text(event: &[u8]) -> Option<Bytes> {
    let event = event.trim_ascii();
    let text = match event.first() {
        Some(b'"') => Cow::Owned(serde_json::from_slice::<String>(event).ok()?.into_bytes()),
        _ => Cow::Borrowed(event),
    };
    STANDARD.decode(&*text).ok().map(Bytes::from)
}

/// The envelopes of an event that wakes a sweeper. The event is an envelope itself, or comes from a queue and
/// has several. `None` for any other event.
#[doc(hidden)]
pub fn read_wake(event: &[u8]) -> Option<Vec<Bytes>> {
    if let Some(envelope) = from_text(event).filter(|envelope| !envelope.is_empty()) {
        return Some(vec![envelope]);
    }
    let Messages { records } = serde_json::from_slice(event).ok()?;
    Some(records.iter().filter_map(|message| from_text(message.body.as_bytes())).collect())
}

/// The event that Lambda makes from messages in a queue.
#[derive(Deserialize)]
struct Messages<'m> {
    #[serde(rename = "Records", borrow)]
    records: Vec<Message<'m>>,
}

#[derive(Deserialize)]
struct Message<'m> {
    #[serde(borrow)]
    body: Cow<'m, str>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sweeper_is_woken_by_an_envelope_or_by_those_of_a_queue() {
        let wake = Some(vec![Bytes::from_static(&[1, 2])]);
        let message = r#"{"Records": [{"messageId": "1", "body": "AQI=", "eventSource": "aws:sqs"}]}"#;
        for event in ["AQI=", "\"AQI=\"", message] {
            assert_eq!(read_wake(event.as_bytes()), wake, "{event}");
        }
        for clock in [r#"{"source": "aws.events", "detail": {}}"#, r#"{"triggerName": "sweep"}"#, "{}", ""] {
            assert_eq!(read_wake(clock.as_bytes()), None, "{clock}");
        }
    }

    #[test]
    fn an_envelope_is_read_with_quotes_and_without() {
        let text = to_text(&[0, 255, 62, 63]);
        assert_eq!(text, "AP8+Pw==");
        for event in [text.clone(), format!(" \"{text}\"\n"), "\"AP8+Pw=\\u003d\"".to_owned()] {
            assert_eq!(from_text(event.as_bytes()).as_deref(), Some(&[0, 255, 62, 63][..]), "{event}");
        }
        for event in ["{}", "\"", "\"AQI=", "[1]", "\u{e9}"] {
            assert_eq!(from_text(event.as_bytes()), None, "{event}");
        }
    }
}
