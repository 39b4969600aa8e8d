//! Converts any value to JSON, even if JSON has no form for it: special numbers, such as infinity, become
//! strings, and so do keys that are no strings.

use std::fmt::Display;

use serde::{
    Serialize, Serializer,
    ser::{
        Error as _, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
        SerializeTupleStruct, SerializeTupleVariant,
    },
};
use serde_json::{Error, Value, value::RawValue};

/// The prefix of serde_json's internal structs, which contain raw JSON.
const AS_IT_IS: &str = "$serde_json::private::";

/// A JSON value.
pub(crate) enum Tree {
    /// Raw JSON.
    Leaf(String),
    /// An array.
    List(Vec<Tree>),
    /// An object, with its fields in their order.
    Object(Vec<(String, Tree)>),
}

impl Tree {
    /// Converts a value.
    ///
    /// # Errors
    /// Its `Serialize` fails.
    pub(crate) fn of<T: Serialize + ?Sized>(value: &T) -> Result<Self, Error> {
        value.serialize(TreeSerializer)
    }

    /// Converts the tree to a [`Value`]. That would round an integer of over 64 bits, so such an integer becomes a string.
    pub(crate) fn into_value(self) -> Result<Value, Error> {
        let is_long_integer = |json: &str| {
            json.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
                && json.parse::<u64>().is_err()
                && json.parse::<i64>().is_err()
        };

        match self {
            Tree::Leaf(json) if is_long_integer(&json) => Ok(Value::String(json)),
            Tree::Leaf(json) => serde_json::from_str(&json),
            Tree::List(items) => items.into_iter().map(Tree::into_value).collect(),
            Tree::Object(fields) => {
                fields.into_iter().map(|(key, tree)| Ok((key, tree.into_value()?))).collect()
            }
        }
    }

    /// Converts a value to a key: a string stays as it is, and any other value becomes its JSON text.
    fn into_key(self) -> Result<String, Error> {
        match self {
            Tree::Leaf(json) if json.starts_with('"') => serde_json::from_str(&json),
            tree => serde_json::to_string(&tree),
        }
    }
}

impl Serialize for Tree {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Tree::Leaf(json) => {
                RawValue::from_string(json.clone()).map_err(S::Error::custom)?.serialize(serializer)
            }
            Tree::List(items) => serializer.collect_seq(items),
            Tree::Object(fields) => serializer.collect_map(fields.iter().map(|(key, value)| (key, value))),
        }
    }
}

/// Serialises a value to a tree.
struct TreeSerializer;

/// A list or an object that is being built.
struct TreeBuilder {
    /// For an enum variant with data: its name, which becomes the only key of an outer object.
    variant: Option<&'static str>,
    /// Whether its only field is raw JSON.
    is_raw: bool,
    key: Option<String>,
    items: Vec<Tree>,
    fields: Vec<(String, Tree)>,
}

impl TreeBuilder {
    fn new(variant: Option<&'static str>) -> Self {
        TreeBuilder { variant, is_raw: false, key: None, items: Vec::new(), fields: Vec::new() }
    }

    fn item<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.items.push(Tree::of(value)?);
        Ok(())
    }

    fn field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Result<(), Error> {
        self.fields.push((key.to_owned(), Tree::of(value)?));
        Ok(())
    }

    fn list(self) -> Result<Tree, Error> {
        Ok(within(self.variant, Tree::List(self.items)))
    }

    fn object(mut self) -> Result<Tree, Error> {
        if self.is_raw
            && let Some((_, field)) = self.fields.pop()
        {
            return field.into_key().map(Tree::Leaf);
        }
        Ok(within(self.variant, Tree::Object(self.fields)))
    }
}

fn within(variant: Option<&'static str>, tree: Tree) -> Tree {
    match variant {
        Some(name) => Tree::Object(vec![(name.to_owned(), tree)]),
        None => tree,
    }
}

fn leaf(value: impl Display) -> Result<Tree, Error> {
    Ok(Tree::Leaf(value.to_string()))
}

fn text(value: &str) -> Result<Tree, Error> {
    serde_json::to_string(value).map(Tree::Leaf)
}

macro_rules! leaves {
    ($($method:ident: $ty:ty),*) => {
        $(fn $method(self, value: $ty) -> Result<Tree, Error> { leaf(value) })*
    };
}

macro_rules! floats {
    ($($method:ident: $ty:ty),*) => {
        $(fn $method(self, value: $ty) -> Result<Tree, Error> {
            if value.is_finite() { serde_json::to_string(&value).map(Tree::Leaf) } else { text(&value.to_string()) }
        })*
    };
}

impl Serializer for TreeSerializer {
    type Ok = Tree;
    type Error = Error;
    type SerializeSeq = TreeBuilder;
    type SerializeTuple = TreeBuilder;
    type SerializeTupleStruct = TreeBuilder;
    type SerializeTupleVariant = TreeBuilder;
    type SerializeMap = TreeBuilder;
    type SerializeStruct = TreeBuilder;
    type SerializeStructVariant = TreeBuilder;

    leaves!(serialize_bool: bool, serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64,
        serialize_i128: i128, serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64,
        serialize_u128: u128);
    floats!(serialize_f32: f32, serialize_f64: f64);

    fn serialize_char(self, value: char) -> Result<Tree, Error> {
        text(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, value: &str) -> Result<Tree, Error> {
        text(value)
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<Tree, Error> {
        Tree::of(&value.iter().collect::<Vec<_>>())
    }

    fn serialize_none(self) -> Result<Tree, Error> {
        leaf("null")
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Tree, Error> {
        Tree::of(value)
    }

    fn serialize_unit(self) -> Result<Tree, Error> {
        leaf("null")
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<Tree, Error> {
        leaf("null")
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<Tree, Error> {
        text(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<Tree, Error> {
        Tree::of(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<Tree, Error> {
        Ok(within(Some(variant), Tree::of(value)?))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<TreeBuilder, Error> {
        Ok(TreeBuilder::new(None))
    }

    fn serialize_tuple(self, _: usize) -> Result<TreeBuilder, Error> {
        Ok(TreeBuilder::new(None))
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<TreeBuilder, Error> {
        Ok(TreeBuilder::new(None))
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<TreeBuilder, Error> {
        Ok(TreeBuilder::new(Some(variant)))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<TreeBuilder, Error> {
        Ok(TreeBuilder::new(None))
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<TreeBuilder, Error> {
        Ok(TreeBuilder { is_raw: name.starts_with(AS_IT_IS), ..TreeBuilder::new(None) })
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<TreeBuilder, Error> {
        Ok(TreeBuilder::new(Some(variant)))
    }
}

macro_rules! lists {
    ($($of:ident: $method:ident),*) => {
        $(impl $of for TreeBuilder {
            type Ok = Tree;
            type Error = Error;
            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> { self.item(value) }
            fn end(self) -> Result<Tree, Error> { self.list() }
        })*
    };
}

macro_rules! objects {
    ($($of:ident),*) => {
        $(impl $of for TreeBuilder {
            type Ok = Tree;
            type Error = Error;
            fn serialize_field<T: Serialize + ?Sized>(
                &mut self,
                key: &'static str,
                value: &T,
            ) -> Result<(), Error> {
                self.field(key, value)
            }
            fn end(self) -> Result<Tree, Error> { self.object() }
        })*
    };
}

lists!(SerializeSeq: serialize_element, SerializeTuple: serialize_element, SerializeTupleStruct: serialize_field,
    SerializeTupleVariant: serialize_field);
objects!(SerializeStruct, SerializeStructVariant);

impl SerializeMap for TreeBuilder {
    type Ok = Tree;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.key = Some(Tree::of(key)?.into_key()?);
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        let key = self.key.take().ok_or_else(|| Error::custom("a value without a key"))?;
        self.fields.push((key, Tree::of(value)?));
        Ok(())
    }

    fn end(self) -> Result<Tree, Error> {
        self.object()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn json<T: Serialize>(value: &T) -> String {
        serde_json::to_string(&Tree::of(value).unwrap()).unwrap()
    }

    #[derive(Serialize)]
    enum Kind {
        Plain,
        One(u8),
        Two(u8, String),
        Named { at: (f32, f64), of: Option<()> },
    }

    #[test]
    fn what_json_has_words_for_is_as_serde_json_writes_it() {
        let raw: Box<RawValue> = serde_json::from_str(r#"{"a":  1.00}"#).unwrap();
        let value: serde_json::Value = serde_json::from_str(r#"{"a":[1.5,-2,null,"x\n"]}"#).unwrap();
        let kinds = vec![
            Kind::Plain,
            Kind::One(1),
            Kind::Two(2, "é\"".to_owned()),
            Kind::Named { at: (0.1, 1e300), of: Some(()) },
        ];
        let all = (kinds, BTreeMap::from([(3_u8, 'c')]), u128::MAX, raw, value, [0_u8; 0]);
        assert_eq!(json(&all), serde_json::to_string(&all).unwrap());
    }

    #[test]
    fn what_json_has_no_words_for_is_text() {
        let keys = BTreeMap::from([((1, 2), f64::NAN), ((3, 4), f64::NEG_INFINITY)]);
        assert_eq!(json(&keys), r#"{"[1,2]":"NaN","[3,4]":"-inf"}"#);
    }
}
