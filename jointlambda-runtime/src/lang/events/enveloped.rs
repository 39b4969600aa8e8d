//! The input type of a workflow that needs the envelope of its event.

use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The input of a `#[workflow(events)]`, together with what the event's service has put around that input.
///
/// A workflow that takes a `T` gets only the `detail` of an EventBridge event, or the body of a message. One that takes an
/// `Enveloped<T>` also learns the event's type, time and attributes. Its runs have the same keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Enveloped<T> {
    // `inputs.rs` recognises the type by this first field.
    /// The JSON of the innermost event around the input, in the form that its service documents. It is `null` for a plain
    /// invocation.
    pub envelope: String,
    /// What a workflow that takes a `T` would get.
    pub input: T,
}

impl<T> Enveloped<T> {
    /// An input with the JSON of an envelope, for a test or a client.
    pub fn new(input: T, envelope: impl Into<String>) -> Self {
        Enveloped { envelope: envelope.into(), input }
    }

    /// Reads the envelope as a type of your own, which needs only the fields that you use.
    ///
    /// # Errors
    /// The envelope does not fit that type, for example because another service has sent the event.
    pub fn parse_envelope<E: DeserializeOwned>(&self) -> crate::error::Result<E> {
        Ok(serde_json::from_str(&self.envelope)?)
    }
}
