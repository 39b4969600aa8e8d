//! Writes an encoded value as JSON, for people. This needs no type, so it works for every version of a workflow, and
//! for the mere beginning of a value.

mod reason;
mod tree;

use rmp::Marker;
use serde::Serialize;

pub(crate) use self::{reason::reason, tree::Tree};
use super::MAX_NESTING;

/// How JSON is laid out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// On one line.
    Compact,
    /// Indented, with a line for each item.
    Pretty,
}

impl Layout {
    /// The JSON of a value, with text for what JSON lacks. Only such a value needs a tree, which takes much more time and memory.
    ///
    /// # Errors
    /// The value's `Serialize` fails.
    pub fn json(self, value: &impl Serialize) -> Result<String, serde_json::Error> {
        match self.write(value) {
            Ok(json) if !hides_special_number(value, &json) => Ok(json),
            _ => self.write(&Tree::of(value)?),
        }
    }

    fn write(self, value: &impl Serialize) -> Result<String, serde_json::Error> {
        match self {
            Layout::Compact => serde_json::to_string(value),
            Layout::Pretty => serde_json::to_string_pretty(value),
        }
    }
}

/// The JSON of a value. `Err` has its beginning, if the bytes end early or the text exceeds `limit` bytes.
pub(crate) fn to_json(bytes: &[u8], limit: usize) -> Result<String, String> {
    let mut writer = Json { rest: bytes, text: String::new(), limit };
    match writer.value(0) {
        Some(()) => Ok(writer.text),
        None => Err(writer.text),
    }
}

/// The JSON that serde writes for a value. That would have `null` for a NaN or an infinity, so those are refused.
pub(crate) fn exact(value: &impl Serialize) -> Result<String, String> {
    let json = serde_json::to_string(value).map_err(|why| why.to_string())?;
    if hides_special_number(value, &json) {
        return Err("it has a NaN or an infinity: use an `Option`".to_owned());
    }
    Ok(json)
}

/// Whether serde's JSON of a value has `null` for a NaN or an infinity.
fn hides_special_number(value: &impl Serialize, json: &str) -> bool {
    let count_marks =
        |json: &str| [r#""NaN""#, r#""inf""#, r#""-inf""#].map(|mark| json.matches(mark).count());

    let marked =
        json.contains("null").then(|| to_json(&super::encode(value, "").ok()?, usize::MAX).ok()).flatten();
    marked.is_some_and(|marked| count_marks(&marked) > count_marks(json))
}

struct Json<'b> {
    rest: &'b [u8],
    text: String,
    limit: usize,
}

impl Json<'_> {
    fn value(&mut self, depth: usize) -> Option<()> {
        if depth > MAX_NESTING {
            return None;
        }
        let (whole, marker) = (self.rest, Marker::from_u8(self.number(1)? as u8));
        let length = match marker {
            Marker::FixStr(length) | Marker::FixArray(length) | Marker::FixMap(length) => length.into(),
            Marker::Str8 | Marker::Bin8 | Marker::Ext8 => self.number(1)?,
            Marker::Str16 | Marker::Bin16 | Marker::Ext16 | Marker::Array16 | Marker::Map16 => {
                self.number(2)?
            }
            Marker::Str32 | Marker::Bin32 | Marker::Ext32 | Marker::Array32 | Marker::Map32 => {
                self.number(4)?
            }
            Marker::FixExt1 | Marker::FixExt2 | Marker::FixExt4 | Marker::FixExt8 | Marker::FixExt16 => {
                1 << (marker.to_u8() - Marker::FixExt1.to_u8())
            }
            // The mark of a `Some`.
            Marker::Reserved => return self.value(depth + 1),
            _ => {
                self.rest = whole;
                return self.scalar(marker);
            }
        };
        let byte = |json: &mut Self| json.number(1).and_then(|byte| json.push(&byte.to_string()));
        match marker {
            Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => self.string(length),
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
                self.items(["[", "]"], length, |json| json.value(depth + 1))
            }
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => {
                self.items(["{", "}"], length, |json| json.entry(depth + 1))
            }
            Marker::Bin8 | Marker::Bin16 | Marker::Bin32 => self.items(["[", "]"], length, byte),
            _small_numbers => self.number(1).and_then(|_kind| self.items(["[", "]"], length, byte)),
        }
    }

    fn scalar(&mut self, marker: Marker) -> Option<()> {
        let rest = &mut self.rest;
        let text = match marker {
            Marker::Null => rmp::decode::read_nil(rest).ok().map(|()| "null".to_owned())?,
            Marker::True | Marker::False => rmp::decode::read_bool(rest).ok()?.to_string(),
            Marker::F32 => format!("{:?}", rmp::decode::read_f32(rest).ok()?),
            Marker::F64 => format!("{:?}", rmp::decode::read_f64(rest).ok()?),
            _ => rmp::decode::read_int::<i128, _>(rest).ok()?.to_string(),
        };
        if text == "NaN" || text.ends_with("inf") { self.push(&quoted(&text)) } else { self.push(&text) }
    }

    fn string(&mut self, length: usize) -> Option<()> {
        let taken = self.rest.split_off(..length.min(self.rest.len()).min(self.limit))?;
        let text = quoted(taken.utf8_chunks().next().map_or("", |chunk| chunk.valid()));
        if taken.len() == length { self.push(&text) } else { self.push(&text[..text.len() - 1]).and(None) }
    }

    fn entry(&mut self, depth: usize) -> Option<()> {
        let start = self.text.len();
        let whole = self.value(depth);
        if !self.text[start..].starts_with('"') {
            let key = self.text.split_off(start);
            self.push(&quoted(&whole.and(Some(key))?))?;
        }
        whole?;
        self.push(":")?;
        self.value(depth)
    }

    fn items(
        &mut self,
        [open, close]: [&str; 2],
        count: usize,
        item: impl Fn(&mut Self) -> Option<()>,
    ) -> Option<()> {
        self.push(open)?;
        for at in 0..count {
            self.push(if at == 0 { "" } else { "," })?;
            item(self)?;
        }
        self.push(close)
    }

    fn number(&mut self, bytes: usize) -> Option<usize> {
        Some(self.rest.split_off(..bytes)?.iter().fold(0, |number, &byte| number << 8 | usize::from(byte)))
    }

    fn push(&mut self, text: &str) -> Option<()> {
        let room = self.limit - self.text.len();
        self.text.push_str(&text[..text.floor_char_boundary(room)]);
        (text.len() <= room).then_some(())
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::codec::{encode, encode_start};

    #[test]
    fn any_beginning_of_a_value_gives_a_beginning_of_its_json() {
        let value = (
            Ok::<_, ()>("é\"<b>\n"),
            [200u8, 7],
            BTreeMap::from([(-3, Some(0.1f32)), (300, None)]),
            u64::MAX,
            true,
        );
        let (bytes, json) = (encode(&value, "").unwrap(), serde_json::to_string(&value).unwrap());
        assert_eq!(to_json(&bytes, json.len()), Ok(json.clone()));
        for end in 0..bytes.len() {
            assert!(json.starts_with(&to_json(&bytes[..end], 999).unwrap_err()), "{end}");
            assert!(json.starts_with(&to_json(&bytes, end).unwrap_err()), "{end}");
            assert!(
                json.starts_with(&to_json(&encode_start(&value, end), 999).unwrap_or_else(|start| start)),
                "{end}"
            );
        }
    }

    #[test]
    fn only_a_number_that_json_lacks_is_refused() {
        for number in [f32::NAN, f32::INFINITY, f32::NEG_INFINITY] {
            assert!(exact(&("NaN", [Some(number)])).is_err(), "{number}");
        }
        assert_eq!(exact(&("NaN", None::<f64>, 0.5)).unwrap(), r#"["NaN",null,0.5]"#);
    }

    #[test]
    fn what_json_lacks_becomes_text() {
        let bytes = encode(&BTreeMap::from([((1, 2), f64::NAN)]), "").unwrap();
        assert_eq!(to_json(&bytes, 99).unwrap(), r#"{"[1,2]":"NaN"}"#);
    }
}
