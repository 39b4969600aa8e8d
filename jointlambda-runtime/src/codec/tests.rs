//! Round trips of values through the encoding.

use std::{
    cell::Cell,
    collections::{BTreeMap, HashSet},
    net::IpAddr,
};

use serde::Deserialize;
use serde_json::Value;

use super::*;

#[derive(Serialize, Deserialize, Debug, PartialEq, Clone)]
enum Shape {
    Unit,
    Tuple(i64, Option<String>),
    Struct { at: (f32, f64), all: Vec<Result<u8, String>> },
}

#[derive(Serialize, Deserialize, Debug, PartialEq)]
struct Wide {
    #[serde(flatten)]
    rest: BTreeMap<String, i64>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    missing: Option<u8>,
    keyed: BTreeMap<(u8, bool), Shape>,
    bytes: Vec<u8>,
    unit: (),
    text: char,
    wide: i128,
}

#[test]
fn what_serde_can_describe_comes_back() {
    let wide = Wide {
        rest: BTreeMap::from([("n".to_owned(), i64::MIN)]),
        missing: None,
        keyed: BTreeMap::from([
            ((1, true), Shape::Unit),
            ((2, false), Shape::Tuple(-5, Some("é".into()))),
            ((3, true), Shape::Struct { at: (1.5, -0.0), all: vec![Ok(200), Err("no".into())] }),
        ]),
        bytes: (0..=255).collect(),
        unit: (),
        text: '\u{1F980}',
        wide: i128::MIN,
    };
    let bytes = encode(&wide, "wide").unwrap();
    assert_eq!(decode::<Wide>(&bytes, "wide").unwrap(), wide);
    let nan = decode::<f64>(&encode(&f64::NAN, "nan").unwrap(), "nan").unwrap();
    assert!(nan.is_nan());
}

#[test]
fn a_row_of_a_later_release_is_told_from_a_damaged_one() {
    let mut row = pack_row(&(1, "x")).to_vec();
    assert_eq!(unpack_row::<(u8, String)>(&row, "a row").unwrap(), (1, "x".to_owned()));
    row[0] += 1;
    assert!(matches!(unpack_row::<(u8, String)>(&row, "a row"), Err(Fault::Foreign(_))));
    for damaged in [&[][..], &[ROW_VERSION], &[ROW_VERSION, 0xc1]] {
        assert!(matches!(unpack_row::<(u8, String)>(damaged, "a row"), Err(Fault::Value { .. })));
    }
}

#[test]
fn garbage_is_an_error_that_names_the_value() {
    let error = decode::<Shape>(&[0xc1, 0xff], "`shape`").unwrap_err();
    assert!(error.to_string().starts_with("failed to decode `shape`"), "{error}");
}

fn comes_back<T: Serialize + DeserializeOwned + PartialEq + fmt::Debug>(value: T) {
    let bytes = encode(&value, "it").unwrap();
    assert_eq!(lossless::decode::<T>(&bytes, "it").unwrap(), value);
}

#[test]
fn a_some_with_nothing_in_it_stays_one() {
    comes_back([None, Some(None), Some(Some(3))]);
    comes_back(vec![Some(Some(Some(()))), Some(Some(None)), Some(None), None]);
    comes_back(vec![Some(Value::Null), None, Some(Value::Bool(true))]);
    comes_back(Ok::<_, String>(Some(())));
}

#[derive(Serialize, Deserialize, Debug, PartialEq, Clone)]
#[serde(tag = "kind", content = "of")]
enum Tagged {
    At { host: IpAddr, last: Option<Option<u8>> },
    Nothing,
}

#[derive(Serialize, Deserialize, Debug, PartialEq)]
#[serde(untagged)]
enum Untagged {
    Maybe(Option<()>),
    Text(String),
    List(Vec<Option<Value>>),
}

#[derive(Serialize, Deserialize, Debug, PartialEq)]
struct Flat {
    #[serde(flatten)]
    tagged: Tagged,
    #[serde(flatten)]
    rest: BTreeMap<String, Option<Value>>,
}

#[test]
fn attributes_that_buffer_a_value_lose_nothing() {
    let host = "2001:db8::1".parse().unwrap();
    comes_back(vec![Tagged::At { host, last: Some(None) }, Tagged::At { host, last: None }, Tagged::Nothing]);
    comes_back(vec![Untagged::Maybe(None), Untagged::Text("x".into())]);
    comes_back(Untagged::List(vec![Some(Value::Null), Some(Value::Bool(false))]));
    comes_back(Flat { tagged: Tagged::At { host, last: Some(Some(1)) }, rest: BTreeMap::new() });
}

#[test]
fn wide_numbers_come_back() {
    for value in [0, -1, i128::from(i64::MIN), i128::from(u64::MAX), i128::MIN, i128::MAX] {
        comes_back(value);
    }
    comes_back([0, u128::from(u64::MAX), u128::from(u64::MAX) + 1, u128::MAX]);
    comes_back(BTreeMap::from([(u128::MAX, ())]));
}

#[test]
fn a_list_of_bytes_takes_a_byte_for_each() {
    for len in [0_usize, 1, 2, 4, 8, 16, 17, 200, 255, 256, 70_000] {
        let list: Vec<u8> = (0..len).map(|at| (255 - at % 256) as u8).collect();
        let bytes = encode(&list, "it").unwrap();
        assert!(bytes.len() <= len + 6, "{len} bytes take {}", bytes.len());
        comes_back(list.clone());
        comes_back((list.clone(), "after it".to_owned()));
        comes_back(Untagged::List(list.iter().map(|&byte| Some(byte.into())).collect()));
        comes_back(list.iter().map(|&byte| Some(Some(u128::from(byte)))).collect::<Vec<_>>());
        assert_eq!(decode::<Value>(&bytes, "it").unwrap(), Value::from(list));
    }
    comes_back(Shape::Struct { at: (0.0, 0.0), all: vec![Ok(200), Ok(201)] });
    comes_back((200_u8, 201_i64, 255_u16, Some([254_u8; 32])));
    comes_back(vec![vec![200_u8; 3]; 3]);
    comes_back([199.0, 200.0]);
    // A false length, an unknown extension type, and an item too many.
    assert!(decode::<Vec<u8>>(&[0xc9, 0xff, 0xff, 0xff, 0xff, 1, 7], "it").is_err());
    assert!(decode::<Vec<u8>>(&[0xd4, 2, 7], "it").is_err());
    assert!(decode::<(u8,)>(&[0xd5, 1, 7, 7], "it").is_err());
}

#[test]
fn bytes_are_written_like_any_other_small_numbers() {
    for len in [0_usize, 1, 2, 15, 16, 17, 128, 129, 256, 65_535, 65_536] {
        for top in [1, 128, 129, 256] {
            let numbers: Vec<u16> = (0..len).map(|at| (top - 1 - at % top) as u16).collect();
            let bytes: Vec<u8> = numbers.iter().map(|&number| number as u8).collect();
            assert!(encode(&(&bytes, 200_u8), "it").unwrap() == encode(&(&numbers, 200), "it").unwrap());
            assert!(encode_start(&bytes, 20) == encode_start(&numbers, 20), "{len}, {top}");
            comes_back(bytes);
        }
    }
    assert!(decode::<Vec<u8>>(&encode(&[1, 256], "it").unwrap(), "it").is_err());
    assert!(decode::<u8>(&[0xcc], "it").is_err());
}

#[derive(Serialize, Deserialize, Debug, PartialEq)]
struct Node(Vec<Option<Node>>);

fn nested(levels: usize) -> Node {
    (1..levels).fold(Node(Vec::new()), |inner, _| Node(vec![Some(inner)]))
}

#[test]
fn what_is_nested_too_deeply_is_refused_both_ways() {
    // Each level is a list and an option. The innermost is only a list.
    comes_back(nested(MAX_NESTING / 2));
    let refused = encode(&nested(MAX_NESTING / 2 + 1), "a tree").unwrap_err().to_string();
    assert!(refused.starts_with("failed to encode a tree: more than 256 lists"), "{refused}");
    // Nested lists of one item, without end.
    let refused = decode::<Value>(&[0x91; 1 << 20], "a list").unwrap_err().to_string();
    assert!(refused.contains("more than 256 lists"), "{refused}");
    assert!(decode::<de::IgnoredAny>(&[SOME; 1 << 20], "marks").is_err());
}

#[test]
fn a_length_that_lies_takes_no_memory() {
    for header in [0xdd, 0xdf, 0xdb, 0xc6] {
        let bytes = [header, 0xff, 0xff, 0xff, 0xff, 0x01];
        assert!(
            decode::<de::IgnoredAny>(&bytes, "it").unwrap_err().to_string().contains("it ends too early")
        );
        assert!(decode::<Vec<u64>>(&bytes, "it").is_err());
    }
    assert!(decode::<u8>(&[1, 2], "it").unwrap_err().to_string().contains("1 bytes are left over"));
    assert!(decode::<(u8, u8)>(&[0x93, 1, 2, 3], "it").is_err());
}

#[test]
fn a_tuple_that_is_put_together_again_has_the_same_bytes() {
    for numbers in [(2_u32, 3_u32), (2, 128), (2, 256)] {
        let bytes = encode(&numbers, "it").unwrap();
        assert_eq!(super::convert::tuple(&super::convert::items(&bytes).unwrap()), bytes);
    }
}

#[test]
fn a_hash_set_comes_back_in_any_order() {
    comes_back((0..100).collect::<HashSet<u32>>());
}

thread_local! {
    /// How many items all [`Lists`] reserved memory for.
    static EXPECTED: Cell<usize> = const { Cell::new(0) };
}

/// Nested lists.
struct Lists;

impl<'de> Deserialize<'de> for Lists {
    fn deserialize<D: de::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Lists)
    }
}

impl<'de> de::Visitor<'de> for Lists {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut items: A) -> Result<Self, A::Error> {
        EXPECTED.set(EXPECTED.get() + items.size_hint().unwrap_or_default());
        while items.next_element::<Lists>()?.is_some() {}
        Ok(self)
    }
}

#[test]
fn lists_inside_one_another_make_room_for_few_items() {
    let bytes = [&[0xdd, 0, 1, 0, 0].repeat(200)[..], &[0xc0; 10_000]].concat();
    assert!(decode::<Lists>(&bytes, "lists").is_err());
    assert!(EXPECTED.get() < 10 * bytes.len(), "{} for {} bytes", EXPECTED.get(), bytes.len());
}
