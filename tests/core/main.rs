//! Tests the language and the protocol as a user sees them, on the embedded clouds.

mod language;
mod protocol;
