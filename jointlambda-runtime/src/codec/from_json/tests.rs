use std::{cell::Cell, collections::BTreeMap, net::Ipv4Addr};

use serde::Deserialize;
use serde_json::{Value, json};

use super::*;

fn one<T: DeserializeOwned>(json: &str) -> Result<T, Misfit> {
    value(json, usize::MAX).map(|read| read.value)
}

#[derive(Debug, Deserialize, PartialEq)]
#[serde(tag = "kind")]
enum Tagged {
    Count { of: u8 },
}

#[test]
fn a_float_is_an_integer_only_where_the_type_asks_for_one() {
    let read = one::<(u8, i64, Value, f32)>(r#"[7.0, -1.5e3, {"price": 2.0}, 3.0]"#).unwrap();
    assert_eq!((read.0, read.1, read.2.to_string(), read.3), (7, -1500, r#"{"price":2.0}"#.to_owned(), 3.0));
    let read = one::<(Tagged, Value, u128)>(r#"[{"kind": "Count", "of": 7.0}, [2.0], 5.0]"#).unwrap();
    assert_eq!(read, (Tagged::Count { of: 7 }, json!([2.0]), 5));
    assert_eq!(one::<BTreeMap<u8, Option<u8>>>(r#"{"1": 100e-2}"#).unwrap(), [(1, Some(1))].into());
}

#[test]
fn a_float_stays_one_beside_an_integer_in_the_same_enum() {
    #[derive(Debug, Deserialize, PartialEq)]
    #[serde(tag = "kind")]
    enum Line {
        Item { count: u8, meta: Value },
    }

    let line = r#"{"kind": "Item", "count": 2.0, "meta": {"count": 2.0, "sizes": [1.0, 3]}}"#;
    let read = one::<Vec<Line>>(&format!("[{}]", [line; 20].join(","))).unwrap();
    let meant = Line::Item { count: 2, meta: json!({ "count": 2.0, "sizes": [1.0, 3] }) };
    assert!(read.len() == 20 && read.iter().all(|line| *line == meant), "{read:?}");
}

#[test]
fn a_large_text_is_refused_before_its_lists_and_maps_are_built() {
    thread_local!(static ALIVE: Cell<(usize, usize)> = const { Cell::new((0, 0)) });

    /// Counts how many there are, and how many there were at most.
    #[derive(Deserialize)]
    #[serde(from = "u8")]
    struct Counted;

    impl From<u8> for Counted {
        fn from(_: u8) -> Self {
            ALIVE.with(|alive| alive.update(|(now, most)| (now + 1, most.max(now + 1))));
            Counted
        }
    }

    impl Drop for Counted {
        fn drop(&mut self) {
            ALIVE.with(|alive| alive.update(|(now, most)| (now - 1, most)));
        }
    }

    let entries: Vec<_> = (0..CHECKED_FROM_BYTES / 8).map(|key| format!(r#""{key}": 0"#)).collect();
    let json = format!(r#"[[{}0], {{{}}}, "no address"]"#, "0,".repeat(entries.len()), entries.join(","));
    let misfit = one::<(Vec<Counted>, BTreeMap<String, Counted>, Ipv4Addr)>(&json).err().unwrap();
    assert!(misfit.to_string().contains("at `[2]`"), "{misfit}");
    assert!(ALIVE.get().1 < 1000, "{:?}", ALIVE.get());
}

#[test]
fn a_number_that_only_rounds_to_an_integer_is_none() {
    for json in ["4503599627370497.5", "7.0000000000000000001", "1e-400", "9007199254740993.0", "7.5", "-1.0"]
    {
        assert!(matches!(one::<u64>(json), Err(Misfit::Type { .. })), "{json}");
    }
    assert!(one::<Tagged>(r#"{"kind": "Count", "of": 7.0000000000000000001}"#).is_err());
}

#[test]
fn an_optional_parameter_may_be_left_out() {
    let both = Parameters { names: &["count", "note"], optional: &["note"] };
    let read = |json| input::<(u8, Option<u8>)>(json, both, Unknown::RefusedAlone).map(|read| read.value);
    assert_eq!(
        [r#"{"count": 1}"#, "[1, null]", "\u{feff} {\"count\": 1.0}"].map(read),
        [const { Ok((1, None)) }; 3]
    );
    assert_eq!(read(r#"{"note": 1}"#), Err(Misfit::Missing("count".to_owned())));
    let alone = Parameters { names: &["note"], optional: &["note"] };
    assert_eq!(input::<Option<u8>>("", alone, Unknown::RefusedAlone).unwrap().value, None);
}

#[test]
fn a_check_of_a_long_list_finds_a_late_misfit_and_refuses_nothing_else() {
    #[derive(Deserialize)]
    #[serde(try_from = "Vec<u8>")]
    struct Many;

    impl TryFrom<Vec<u8>> for Many {
        type Error = &'static str;

        fn try_from(all: Vec<u8>) -> Result<Self, Self::Error> {
            if all.len() > CHECKED_FROM_BYTES { Ok(Many) } else { Err("too few") }
        }
    }

    let list = |last| format!("[{}{last}]", "0,".repeat(CHECKED_FROM_BYTES));
    assert!(one::<Many>(&list("0")).is_ok());
    assert_eq!(one::<Vec<u8>>(&list("0")).unwrap().len(), CHECKED_FROM_BYTES + 1);
    let path = format!("at `[{CHECKED_FROM_BYTES}]`");
    assert!(one::<Vec<u8>>(&list("true")).unwrap_err().to_string().contains(&path));
    assert_eq!(value::<Value>(&list("0"), 100).err(), Some(Misfit::TooManyValues));
}
