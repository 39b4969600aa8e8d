//! Takes single items from an encoded list, without decoding or copying the others.

use bytes::{Buf as _, Bytes};
use rmp::{Marker, decode};

use super::{Malformed, read::Reader};

/// The items of a list that are still to come, each in its encoded form.
#[derive(Debug, Default)]
pub(crate) struct EncodedItems(Bytes);

impl EncodedItems {
    /// Splits an encoded struct into the items of its first field, and the same struct with an empty list there. `None` if
    /// that field is anything else than a list of separately encoded items.
    pub(crate) fn split_off(value: &Bytes) -> Option<(Self, Vec<u8>)> {
        let mut rest = &value[..];
        decode::read_map_len(&mut rest).ok()?;
        let list = skip(rest, 1).ok()?;

        let mut items = list;
        let count = decode::read_array_len(&mut items).ok()?;
        let after = skip(items, count as usize).ok()?;

        let before = &value[..value.len() - list.len()];
        let emptied = [before, &[Marker::FixArray(0).to_u8()], after].concat();
        Some((EncodedItems(value.slice_ref(&items[..items.len() - after.len()])), emptied))
    }

    /// Drops the next items, or all if there are fewer.
    pub(crate) fn drop_next(&mut self, count: usize) {
        let left = skip(&self.0, count).map_or(0, <[u8]>::len);
        self.0.advance(self.0.len() - left);
    }

    /// Takes the next item.
    pub(crate) fn take_next(&mut self) -> Option<Bytes> {
        let left = skip(&self.0, 1).ok()?.len();
        Some(self.0.split_to(self.0.len() - left))
    }
}

/// What follows the first `count` values.
fn skip(bytes: &[u8], mut count: usize) -> Result<&[u8], Malformed> {
    let mut reader = Reader::new(bytes);

    while count > 0 {
        let [first] = reader.take()?;
        let marker = Marker::from_u8(first);

        let (own_bytes, inner_values) = match marker {
            Marker::Null | Marker::False | Marker::True | Marker::FixPos(_) | Marker::FixNeg(_) => (0, 0),
            Marker::U8 | Marker::I8 => (1, 0),
            Marker::U16 | Marker::I16 => (2, 0),
            Marker::U32 | Marker::I32 | Marker::F32 => (4, 0),
            Marker::U64 | Marker::I64 | Marker::F64 => (8, 0),
            // The mark of a `Some`, see `SOME`.
            Marker::Reserved => (0, 1),
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => (0, reader.length(marker)?),
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => {
                (0, reader.length(marker)?.saturating_mul(2))
            }
            Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => (reader.length(marker)?, 0),
            Marker::Bin8 | Marker::Bin16 | Marker::Bin32 => (reader.length(marker)?, 0),
            // An extension has a byte for its type.
            _ => (reader.length(marker)?.saturating_add(1), 0),
        };

        reader.bytes(own_bytes)?;
        count = (count - 1).saturating_add(inner_values);
    }
    Ok(reader.rest)
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, iter};

    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::codec;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Listed<T> {
        items: Vec<T>,
        after: bool,
    }

    #[test]
    fn each_item_has_the_bytes_that_it_has_alone() {
        let item = |n: u32| {
            let numbers = (u64::from(n) << (n % 40), -i64::from(n * n), 0.5_f32, 0.25_f64, u128::MAX);
            let map = BTreeMap::from([(n, "é".repeat(n as usize))]);
            (numbers, map, vec![200_u8; n as usize], Some(None::<()>), Err::<(), _>(n))
        };
        let listed = Listed { items: Vec::from_iter((0..300).map(item)), after: true };
        let value = codec::encode(&listed, "").unwrap();

        let (mut items, emptied) = EncodedItems::split_off(&value).unwrap();
        assert_eq!(codec::decode(&emptied, "").ok(), Some(Listed::<u8> { items: Vec::new(), after: true }));

        items.drop_next(7);
        let alone = (7..300).map(|n| codec::encode(&item(n), "").unwrap());
        assert!(iter::from_fn(|| items.take_next()).eq(alone));

        for length in 0..value.len() / 100 {
            assert!(EncodedItems::split_off(&value.slice(..length)).is_none());
        }
    }
}
