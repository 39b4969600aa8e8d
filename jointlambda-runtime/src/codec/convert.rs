//! Reads a value as a later version of its type.
//!
//! Decoding alone is not enough: serde reads a renamed `Option` field as `None`, without an error. So the value is
//! encoded again, and must still have all that it had.

use std::collections::BTreeMap;

use bytes::Bytes;
use rmp::{Marker, decode, encode};

use super::{
    Dialect, SMALL_NUMBERS, SOME, are_alike,
    canonical::length_of,
    json::to_json,
    read::{Reader, read},
    travel::Travel,
    write::{small_numbers, write},
};

/// Decodes a value without loss. An error continues a sentence about the value, and has none of its content.
pub(crate) fn read_whole<T: Travel>(old: &[u8]) -> Result<(T, Bytes), String> {
    let value: T = read(old, Dialect::Current).map_err(|error| misfit(&error.0))?;
    let new = write(&value).map_err(|error| misfit(&error.0))?;
    keeps(old, &new).map(|()| (value, new.into()))
}

/// Decodes a value, and encodes it again. The error is that of serde, and names the field.
pub(crate) fn recode<T: Travel>(old: &[u8]) -> Result<Bytes, String> {
    let mut reader = Reader::new(old);
    let value = T::deserialize(&mut reader).map_err(|error| with_path(error.0, old, reader.refused_at))?;

    reader.end().and_then(|()| write(&value)).map(Bytes::from).map_err(|error| error.0)
}

/// Adds to an error the path of the part that begins `left` bytes before the end of a value.
fn with_path(error: String, whole: &[u8], left: Option<usize>) -> String {
    let Some(left) = left else { return error };
    let wanted = whole[whole.len() - left..].as_ptr();
    let has_it = |part: &[u8]| part.as_ptr_range().contains(&wanted);

    let mut path = String::new();
    let mut value = whole;
    while value.as_ptr() != wanted {
        let mut inside = split_options(value).1;
        let found = match entries(inside) {
            Some(all) => all
                .into_iter()
                .find(|(_, part)| has_it(part))
                .map(|(key, part)| (format!(".{}", key_of(key).escape_debug()), part)),
            None => (0..decode::read_array_len(&mut inside).unwrap_or(0))
                .map_while(|index| Some((format!("[{index}]"), next(&mut inside)?)))
                .find(|(_, part)| has_it(part)),
        };

        let Some((step, part)) = found else { break };
        path += &step;
        value = part;
    }
    if path.is_empty() { error } else { format!("{error}, at `{}`", path.trim_start_matches('.')) }
}

/// The marks of `Some` before a value, and the value.
pub(super) fn split_options(encoded: &[u8]) -> (&[u8], &[u8]) {
    encoded.split_at(encoded.iter().take_while(|byte| **byte == SOME).count())
}

/// A key, as its JSON shows it.
pub(super) fn key_of(encoded: &[u8]) -> String {
    let json = to_json(encoded, usize::MAX).unwrap_or_default();
    serde_json::from_str(&json).unwrap_or(json)
}

/// Like [`read_whole`], for a type that only its [`recode`] knows.
pub(crate) fn without_loss(old: &[u8], recode: fn(&[u8]) -> Result<Bytes, String>) -> Result<Bytes, String> {
    let new = recode(old).map_err(|error| misfit(&error))?;
    keeps(old, &new).map(|()| new)
}

fn misfit(error: &str) -> String {
    match error
        .split(',')
        .next()
        .filter(|first| first.starts_with("missing field") || first.starts_with("unknown variant"))
    {
        Some(cause) => format!("does not fit its new type: {cause}"),
        None => "does not fit its new type".to_owned(),
    }
}

/// Checks that the new encoding of a value has all that the old one had.
pub(super) fn keeps(old: &[u8], new: &[u8]) -> Result<(), String> {
    let changed = || "would get another value".to_owned();
    if are_alike(old, new) {
        return Ok(());
    }
    if let (Some(old), Some(new)) = (entries(old), entries(new)) {
        let (old, new): (BTreeMap<_, _>, BTreeMap<_, _>) =
            (old.into_iter().collect(), new.into_iter().collect());
        return old.iter().try_for_each(|(key, value)| match new.get(key) {
            Some(now) => keeps(value, now),
            None if **value == [Marker::Null.to_u8()] => Ok(()),
            // `#[serde(alias)]` has given it a new name.
            None if new.iter().any(|(key, now)| !old.contains_key(key) && keeps(value, now).is_ok()) => {
                Ok(())
            }
            None => Err(read::<String>(key, Dialect::Current).map_or_else(
                |_| changed(),
                |name| format!("would lose the field `{}`", name.escape_debug()),
            )),
        });
    }
    match (items(old), items(new), old, new) {
        (Some(old), Some(new), ..) if old.len() == new.len() => {
            old.iter().zip(&new).try_for_each(|(old, new)| keeps(old, new))
        }
        (.., [SOME, old @ ..], [SOME, new @ ..]) => keeps(old, new),
        _ => Err(changed()),
    }
}

/// The encoded items of a list or tuple. `None` for any other value.
pub(crate) fn items(bytes: &[u8]) -> Option<Vec<Bytes>> {
    let mut rest = bytes;
    let Ok(count) = decode::read_array_len(&mut rest) else {
        decode::read_ext_meta(&mut &*bytes).ok()?;
        return read::<Vec<u8>>(bytes, Dialect::Current)
            .ok()?
            .iter()
            .map(|number| write(number).ok().map(Bytes::from))
            .collect();
    };
    (0..count).map(|_| next(&mut rest).map(Bytes::copy_from_slice)).collect()
}

/// The tuple of encoded items, as the writer would encode it.
pub(crate) fn tuple(items: &[Bytes]) -> Bytes {
    let (mut bytes, count, content) = (Vec::new(), items.len() as u32, items.concat());
    let numbers = small_numbers(&content, count);
    match numbers {
        _ if count == 0 => bytes.push(Marker::Null.to_u8()),
        Some(_) => _ = encode::write_ext_meta(&mut bytes, count, SMALL_NUMBERS),
        None => _ = encode::write_array_len(&mut bytes, count),
    }
    bytes.extend(numbers.unwrap_or(content));
    bytes.into()
}

/// The encoded keys and values of a map, a struct or a variant.
pub(crate) fn entries(mut bytes: &[u8]) -> Option<Vec<(&[u8], &[u8])>> {
    (0..decode::read_map_len(&mut bytes).ok()?)
        .map(|_| Some((next(&mut bytes)?, next(&mut bytes)?)))
        .collect()
}

fn next<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = length_of(rest)?;
    rest.split_off(..length)
}
