//! The JSON schemas of inputs, messages, replies and chunks, for the OpenAPI document.

use std::marker::PhantomData;

use jointlambda_runtime::{
    http::{Json, Schemas},
    stream::Stream,
    topic::Topic,
};

/// Selects a method by what `T` implements.
pub struct SchemaOf<T>(PhantomData<T>);

impl<T> SchemaOf<T> {
    /// For a type with a name.
    pub const TYPE: Self = SchemaOf(PhantomData);

    /// For the messages of a topic.
    pub fn topic<R>(_: &Topic<T, R>) -> Self {
        Self::TYPE
    }

    /// For its replies.
    pub fn reply<M>(_: &Topic<M, T>) -> Self {
        Self::TYPE
    }

    /// For the chunks of a stream.
    pub fn stream(_: &Stream<T>) -> Self {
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
    /// The schema of `T`. The types with names in it are added to `all`.
    pub fn schema(&self, all: &mut Schemas) -> Json {
        describe(schemars::SchemaGenerator::subschema_for::<T>, all)
    }
}

#[cfg(feature = "schemars")]
const COMPONENTS: &str = "/components/schemas";

#[cfg(feature = "schemars")]
fn describe(of_type: fn(&mut schemars::SchemaGenerator) -> schemars::Schema, all: &mut Schemas) -> Json {
    use schemars::transform::{ReplaceBoolSchemas, Transform as _};

    // Generators of clients refuse the schema `true`, which is that of a `serde_json::Value`.
    let mut without_bools = ReplaceBoolSchemas::default();
    without_bools.skip_additional_properties = true;
    let mut settings = schemars::generate::SchemaSettings::draft2020_12();
    settings.definitions_path = COMPONENTS.into();
    let mut generator =
        settings.with_transform(without_bools.clone()).with_transform(bound_integers).into_generator();
    let mut schema = of_type(&mut generator);
    without_bools.transform(&mut schema);
    bound_integers(&mut schema);
    let (mut schema, mut named) = (schema.to_value(), generator.take_definitions(true));
    // Two modules may have different types of one name. A new name changes the types that refer to it, too.
    while let Some(taken) = named.iter().find(|(name, own)| all.get(*name).is_some_and(|other| other != *own))
    {
        let old = taken.0.clone();
        let new = (2..)
            .map(|number| format!("{old}{number}"))
            .find(|new| !named.contains_key(new))
            .expect("some number is free");
        let own = named.remove(&old).expect("it was just found");
        named.insert(new.clone(), own);
        let [old, new] = [old, new].map(|name| format!("#{COMPONENTS}/{name}"));
        named.values_mut().chain([&mut schema]).for_each(|schema| redirect(schema, &old, &new));
    }
    all.append(&mut named);
    schema
}

/// Changes each reference to `old`.
#[cfg(feature = "schemars")]
fn redirect(schema: &mut Json, old: &str, new: &str) {
    match schema {
        Json::Object(fields) if fields.get("$ref").is_some_and(|target| target == old) => {
            fields["$ref"] = new.into()
        }
        Json::Object(fields) => fields.values_mut().for_each(|field| redirect(field, old, new)),
        Json::Array(items) => items.iter_mut().for_each(|item| redirect(item, old, new)),
        _ => {}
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
