//! The JSON schemas of inputs and messages, for the OpenAPI document.

use std::marker::PhantomData;

use jointlambda_runtime::{
    http::{Json, Schemas},
    topic::Topic,
};

/// Selects a method by what `T` implements.
pub struct SchemaOf<T>(PhantomData<T>);

impl<T> SchemaOf<T> {
    /// For a type with a name.
    pub const TYPE: Self = SchemaOf(PhantomData);

    /// For the messages of a topic.
    pub fn topic(_: &Topic<T>) -> Self {
        Self::TYPE
    }
}

/// For types that do not describe themselves.
pub trait AnySchema {
    /// The schema that allows any JSON.
    fn schema(&self, _: &mut Schemas) -> Json {
        Schemas::new().into()
    }
}

impl<T> AnySchema for SchemaOf<T> {}

#[cfg(feature = "schemars")]
impl<T: schemars::JsonSchema> SchemaOf<T> {
    /// The schema of `T`. Recursive types are added to `all`.
    pub fn schema(&self, all: &mut Schemas) -> Json {
        let mut settings = schemars::generate::SchemaSettings::draft2020_12();
        (settings.inline_subschemas, settings.definitions_path) = (true, "/components/schemas".into());
        let mut generator = settings.into_generator();
        let mut schema = generator.subschema_for::<T>();
        bound_integers(&mut schema);
        all.append(&mut generator.take_definitions(true));
        schema.to_value()
    }
}

/// schemars gives large integers only a format, which validators do not know.
#[cfg(feature = "schemars")]
fn bound_integers(schema: &mut schemars::Schema) {
    schemars::transform::transform_subschemas(&mut bound_integers, schema);
    let (least, most): (i64, u64) = match schema.get("format").and_then(Json::as_str) {
        Some("uint32") => (0, u32::MAX.into()),
        Some("uint64" | "uint") => (0, u64::MAX),
        Some("int32") => (i32::MIN.into(), i32::MAX as u64),
        Some("int64" | "int") => (i64::MIN, i64::MAX as u64),
        _ => return,
    };
    schema.ensure_object().entry("minimum").or_insert(least.into());
    schema.ensure_object().entry("maximum").or_insert(most.into());
}
