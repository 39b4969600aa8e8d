//! Compresses the input of an event, so that an invocation at its platform's limit has room for its key.
//!
//! The form must never change: such an event may be in flight during a release.

use std::io::Read as _;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::{
    Compression,
    read::{ZlibDecoder, ZlibEncoder},
};
use jointlambda_runtime::events::Event;
use serde::{Deserialize, Serialize};

/// No input is longer that came in an asynchronous invocation, also if that was in UTF-16.
const MAX_INPUT_BYTES: u64 = 2 * 1024 * 1024;

/// A reader that does not know this form refuses it for its third field, and so starts no run with the compressed input.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Packed {
    key: String,
    /// In base64.
    input: String,
    encoding: Encoding,
}

#[derive(Serialize, Deserialize)]
enum Encoding {
    #[serde(rename = "jointlambda-zlib")]
    Zlib,
}

/// The JSON of an event with its key and its compressed input.
pub(super) fn pack(event: &Event) -> String {
    let mut compressed = Vec::new();
    let mut encoder = ZlibEncoder::new(event.input.as_bytes(), Compression::default());
    encoder.read_to_end(&mut compressed).expect("both are in memory");

    let packed =
        Packed { key: event.key.clone(), input: STANDARD.encode(compressed), encoding: Encoding::Zlib };
    serde_json::to_string(&packed).expect("it is JSON")
}

/// Undoes [`pack`]. `None` for any other JSON.
pub(super) fn unpack(json: &str) -> Option<Event> {
    let Packed { key, input, encoding: Encoding::Zlib } = serde_json::from_str(json).ok()?;
    let compressed = STANDARD.decode(input).ok()?;

    let mut input = String::new();
    let mut decoder = ZlibDecoder::new(&compressed[..]).take(MAX_INPUT_BYTES + 1);
    decoder.read_to_string(&mut input).ok()?;

    (decoder.limit() > 0).then_some(Event { is_key_chosen: true, ..Event::new(key, &input) })
}
