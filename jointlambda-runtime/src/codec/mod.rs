//! Encodes values as MessagePack: users' types with field names, the protocol's own types without.
//!
//! MessagePack describes itself, so serde's attributes work (`flatten`, `untagged`, `skip_serializing_if`),
//! keys need not be strings, and `NaN` stays `NaN`. One limit is serde's own: a `flatten`ed, tagged or
//! untagged type cannot hold an `i128`. `write.rs` and `read.rs` write and read users' values. They differ
//! from plain MessagePack in two ways: `Some(None)` is not `None`, and a list of numbers below 256, such as a
//! `Vec<u8>`, takes one byte for each number.

pub(crate) mod cache;
mod canonical;
pub(crate) mod convert;
pub mod from_json;
pub(crate) mod items;
pub(crate) mod json;
pub(crate) mod lossless;
mod read;
pub(crate) mod repeated;
pub(crate) mod request;
pub(crate) mod shape;
pub(crate) mod splice;
#[cfg(test)]
mod tests;
pub(crate) mod travel;
mod write;

pub(crate) use canonical::{are_alike, canonical};
pub(crate) use write::encode_start;

use std::fmt;

use bytes::Bytes;
use serde::{
    Deserialize, Serialize,
    de::{self, DeserializeOwned, IgnoredAny},
    ser,
};

use crate::error::Fault;

/// The byte in front of a `Some` that would otherwise read as another value. MessagePack never uses it.
const SOME: u8 = 0xc1;
/// What an `Err` begins with.
const ERR: &[u8] = b"\x81\xa3Err";
/// The MessagePack extension type of a list of numbers below 256, each in one byte.
const SMALL_NUMBERS: i8 = 1;
/// The extension type of a number as some JSON has it, which its type may read as an integer or as a float. It is never stored: a
/// repair encodes its value again.
const JSON_NUMBER: u8 = 0x7f;
/// How deeply lists, maps and options may be nested. Serde visits them by recursion, and in a debug build a
/// thread with 2 MB of stack has room for twice this depth.
const MAX_NESTING: usize = 256;
/// The same limit for the protocol's structures. The deepest one has 32 nested fan-outs, of up to three lists
/// each.
const MAX_PACKED_NESTING: usize = 128;

/// Encodes a user's value. `what` names it in the error.
pub(crate) fn encode<T: Serialize + ?Sized>(value: &T, what: &str) -> Result<Bytes, Fault> {
    write::write(value).map(Bytes::from).map_err(|error| fault("encode", what, &error))
}

/// Decodes a user's value. `what` names it in the error.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8], what: &str) -> Result<T, Fault> {
    decode_dialect(bytes, Dialect::Current, what)
}

/// Whether a user's value is an `Err`.
pub(crate) fn is_err(encoded: &[u8]) -> bool {
    encoded.starts_with(ERR)
}

/// Which encoder wrote a user's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Current,
    /// That of the release 930fd55. It wrote addresses and the like in their compact form, and a unit struct as an
    /// empty list.
    Unnumbered,
}

/// Like [`decode`], for the value of any release.
pub(crate) fn decode_dialect<T: DeserializeOwned>(
    bytes: &[u8],
    dialect: Dialect,
    what: &str,
) -> Result<T, Fault> {
    read::read(bytes, dialect).map_err(|error| fault("decode", what, &error))
}

/// The reason why a value cannot be written or read.
#[derive(Debug)]
struct Malformed(String);

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Malformed {}

impl ser::Error for Malformed {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Malformed(message.to_string())
    }
}

impl de::Error for Malformed {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Malformed(message.to_string())
    }
}

fn too_deep() -> Malformed {
    Malformed(format!("more than {MAX_NESTING} lists, maps and options are inside one another"))
}

/// Encodes a structure of the protocol, without field names.
pub(crate) fn pack<T: Serialize>(value: &T) -> Bytes {
    Bytes::from(rmp_serde::to_vec(value).expect("the protocol's own structures can be encoded"))
}

/// Decodes a structure of the protocol. Refuses one that is nested deeper than the protocol ever writes.
pub(crate) fn unpack<T: DeserializeOwned>(bytes: &[u8], what: &str) -> Result<T, Fault> {
    T::deserialize(&mut unpacker(bytes)).map_err(|error| fault("decode", what, &error))
}

/// Like [`unpack`], with the [note](crate::wire::note) that follows the structure, or the default one.
pub(crate) fn unpack_noted<T: DeserializeOwned, N: DeserializeOwned + Default>(
    bytes: &[u8],
    what: &str,
) -> Result<(T, N), Fault> {
    let reader = &mut unpacker(bytes);
    let content = T::deserialize(&mut *reader).map_err(|error| fault("decode", what, &error))?;
    // An excerpt may come before the nil that announces the note.
    let is_noted = (0..2).any(|_| matches!(Option::<IgnoredAny>::deserialize(&mut *reader), Ok(None)));
    Ok((content, is_noted.then(|| N::deserialize(reader).ok()).flatten().unwrap_or_default()))
}

fn unpacker(bytes: &[u8]) -> rmp_serde::Deserializer<rmp_serde::decode::ReadRefReader<'_, [u8]>> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    deserializer.set_max_depth(MAX_PACKED_NESTING);
    deserializer
}

/// The version of the content of rows and slots. It is the first byte of each, so that a release can tell
/// that it cannot read a later release's row.
const ROW_VERSION: u8 = 5;

/// Encodes the content of a row or slot.
pub(crate) fn pack_row<T: Serialize>(value: &T) -> Bytes {
    let mut bytes = vec![ROW_VERSION];
    rmp_serde::encode::write(&mut bytes, value).expect("the protocol's own structures can be encoded");
    Bytes::from(bytes)
}

/// Like [`pack_row`], with the names of the fields.
pub(crate) fn pack_named_row<T: Serialize>(value: &T) -> Bytes {
    let mut bytes = vec![ROW_VERSION];
    rmp_serde::encode::write_named(&mut bytes, value).expect("the protocol's own structures can be encoded");
    Bytes::from(bytes)
}

/// Decodes the content of a row or slot.
///
/// # Errors
/// [`Fault::Foreign`] if another release wrote it.
pub(crate) fn unpack_row<T: DeserializeOwned>(bytes: &[u8], what: &str) -> Result<T, Fault> {
    unpack(row_content(bytes, what)?, what)
}

/// The content of a row or slot, after its version.
pub(crate) fn row_content<'b>(bytes: &'b [u8], what: &str) -> Result<&'b [u8], Fault> {
    match bytes.split_first() {
        Some((&ROW_VERSION, body)) => Ok(body),
        // No release writes these. The rows of 930fd55 begin with a list.
        Some((0 | 0x80..=0x8f | 0xa0.., _)) => Err(fault("decode", what, &"it is damaged")),
        Some((other, _)) => {
            Err(Fault::Foreign(format!("{what} has format {other}, and this build reads {ROW_VERSION}")))
        }
        None => Err(fault("decode", what, &"it is empty")),
    }
}

fn fault(action: &'static str, what: &str, cause: &dyn std::fmt::Display) -> Fault {
    Fault::Value { action, what: what.to_owned(), cause: cause.to_string() }
}
