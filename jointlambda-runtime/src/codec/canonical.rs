//! A canonical encoding of a value, in which its maps are in order.
//!
//! The order of a `HashMap` differs between processes. An input that contains one must still be recognised as
//! the same input. The entries are sorted by their encoded bytes. So a value is arranged without decoding it,
//! in little more memory than it takes itself.

use rmp::{Marker, encode};
use serde::ser::Error as _;

use super::{MAX_NESTING, Malformed, read::Reader, too_deep};

/// Sorts all maps of an encoded value. Returns the value unchanged if it cannot be read.
pub(crate) fn canonical(bytes: &[u8]) -> Vec<u8> {
    arrange(bytes, false).unwrap_or_else(|_| bytes.to_vec())
}

/// Whether two encoded values are equal apart from the order of maps and lists. Lists count because a
/// `HashSet` is encoded as a list.
pub(crate) fn are_alike(one: &[u8], other: &[u8]) -> bool {
    one == other || matches!((arrange(one, true), arrange(other, true)), (Ok(one), Ok(other)) if one == other)
}

/// The length of the first value in some bytes.
pub(super) fn length_of(bytes: &[u8]) -> Option<usize> {
    let mut copy = Copy { from: Reader::new(bytes), to: Vec::new(), also_lists: false, depth: 0 };
    copy.value().ok().map(|()| bytes.len() - copy.from.rest.len())
}

fn arrange(bytes: &[u8], also_lists: bool) -> Result<Vec<u8>, Malformed> {
    let mut copy =
        Copy { from: Reader::new(bytes), to: Vec::with_capacity(bytes.len()), also_lists, depth: 0 };
    copy.value()?;
    copy.from.end()?;
    Ok(copy.to)
}

/// Copies a value, and sorts the parts that have no order.
struct Copy<'de> {
    from: Reader<'de>,
    to: Vec<u8>,
    also_lists: bool,
    /// How many lists, maps and options enclose the next value.
    depth: usize,
}

impl Copy<'_> {
    fn value(&mut self) -> Result<(), Malformed> {
        let all = self.from.rest;
        let [first] = self.from.take()?;
        let marker = Marker::from_u8(first);
        let len = match marker {
            Marker::Null | Marker::False | Marker::True | Marker::FixPos(_) | Marker::FixNeg(_) => 0,
            Marker::U8 | Marker::I8 => 1,
            Marker::U16 | Marker::I16 => 2,
            Marker::U32 | Marker::I32 | Marker::F32 => 4,
            Marker::U64 | Marker::I64 | Marker::F64 => 8,
            // The mark of a `Some`, see `SOME`.
            Marker::Reserved => {
                self.to.push(first);
                return self.items(1, 1, false);
            }
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
                let len = self.from.length(marker)?;
                encode::write_array_len(&mut self.to, len as u32).map_err(Malformed::custom)?;
                return self.items(len, 1, self.also_lists);
            }
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => {
                let len = self.from.length(marker)?;
                encode::write_map_len(&mut self.to, len as u32).map_err(Malformed::custom)?;
                return self.items(len, 2, true);
            }
            Marker::Str8 | Marker::Str16 | Marker::Str32 | Marker::FixStr(_) => self.from.length(marker)?,
            Marker::Bin8 | Marker::Bin16 | Marker::Bin32 => self.from.length(marker)?,
            // A list of numbers below 256, after the type of the extension.
            _ => {
                let len = self.from.length(marker)?;
                self.from.bytes(1 + len)?;
                self.to.extend(&all[..all.len() - self.from.rest.len()]);
                if self.also_lists {
                    let numbers = self.to.len() - len;
                    self.to[numbers..].sort_unstable();
                }
                return Ok(());
            }
        };
        self.from.bytes(len)?;
        self.to.extend(&all[..all.len() - self.from.rest.len()]);
        Ok(())
    }

    /// The content of a list or map: `count` items of `values` values each.
    fn items(&mut self, count: usize, values: usize, any_order: bool) -> Result<(), Malformed> {
        if self.depth == MAX_NESTING {
            return Err(too_deep());
        }
        self.depth += 1;
        let begin = self.to.len();
        let mut ends = Vec::new();
        for _ in 0..count {
            for _ in 0..values {
                self.value()?;
            }
            if any_order {
                ends.push(self.to.len());
            }
        }
        self.depth -= 1;
        let begins = std::iter::once(&begin).chain(&ends);
        let mut items: Vec<&[u8]> = begins.zip(&ends).map(|(&begin, &end)| &self.to[begin..end]).collect();
        if !items.is_sorted() {
            items.sort_unstable();
            let sorted = items.concat();
            self.to.truncate(begin);
            self.to.extend(sorted);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::write::write, *};

    #[test]
    fn the_order_of_a_map_does_not_matter_and_all_else_does() {
        let encode = |pairs: &[(&str, Vec<u8>)]| {
            let map: std::collections::HashMap<_, _> = pairs.iter().cloned().collect();
            canonical(&write(&(map, 1.5_f32, Some("x"), -3)).unwrap())
        };
        let pairs: Vec<_> = "abcdefgh".split("").map(|key| (key, vec![1, 200])).collect();
        let first = encode(&pairs);
        for _ in 0..20 {
            assert_eq!(encode(&pairs), first);
        }
        assert_ne!(encode(&pairs[2..]), first);
        let list = |list: [u8; 2]| write(&list).unwrap();
        assert_ne!(canonical(&list([1, 2])), canonical(&list([2, 1])));
        assert!(are_alike(&list([1, 2]), &list([2, 1])) && !are_alike(&list([1, 2]), &list([2, 2])));
    }

    /// An allocation for each item would take a hundred times the memory of the input.
    #[test]
    fn a_long_list_takes_no_more_room_than_it_has() {
        for list in
            [write(&vec![200_u8; 1_000_000]), write(&vec![(); 1_000_000]), write(&vec![300_u16; 1_000_000])]
        {
            let list = list.unwrap();
            let canonical = canonical(&list);
            assert!(canonical == list && canonical.capacity() == list.len());
        }
    }

    #[test]
    fn how_a_length_is_written_does_not_matter() {
        let (short, long) = ([0x92, 0x81, 1, 2, 3], [0xdd, 0, 0, 0, 2, 0xde, 0, 1, 1, 2, 3]);
        assert_eq!(canonical(&long), short);
    }

    #[test]
    fn what_is_no_value_stays_as_it_is() {
        let too_deep = vec![0x91; 1_000_000];
        for bytes in [&b""[..], b"\x01\x02", b"\xdf\xff\xff\xff\xff\x01", &too_deep] {
            assert_eq!(canonical(bytes), bytes);
        }
    }

    #[test]
    fn a_some_with_nothing_in_it_is_another_input_than_none() {
        let of = |value: Option<Option<u8>>| canonical(&write(&value).unwrap());
        assert_ne!(of(None), of(Some(None)));
    }
}
