//! Writes spans as OTLP/JSON. Collectors accept this format at `/v1/traces`, and write it with their file
//! exporter.
//!
//! Source: "OTLP/HTTP, JSON Protobuf encoding" of OpenTelemetry's specification: ids are hexadecimal digits,
//! 64-bit numbers are strings, and enums are numbers.

use percent_encoding::percent_decode_str;
use serde::Serialize;

use jointlambda_runtime::{
    backend::Timestamp,
    definition::{CloudIndex, Definition},
    trace_id::{SpanId, TraceId},
};

use crate::span::{Kind, Link, Span, Status, Value};

/// The most spans in one request. By default, a collector refuses requests of over 20 MB, and a span takes
/// some 1 KB.
const MOST_SPANS: usize = 2_000;

/// The requests for these spans. Each is one line of JSON.
///
/// # Errors
/// None are expected, because JSON can represent all spans.
pub fn requests(definition: &Definition, spans: &[Span]) -> serde_json::Result<Vec<String>> {
    spans.chunks(MOST_SPANS).map(|spans| serde_json::to_string(&Request::of(definition, spans))).collect()
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Request<'s> {
    resource_spans: Vec<ResourceSpans<'s>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ResourceSpans<'s> {
    resource: Resource,
    scope_spans: [ScopeSpans<'s>; 1],
}

#[derive(Serialize)]
struct Resource {
    attributes: Vec<Attribute>,
}

#[derive(Serialize)]
struct ScopeSpans<'s> {
    scope: Scope,
    spans: Vec<Written<'s>>,
}

#[derive(Serialize)]
struct Scope {
    name: &'static str,
    version: &'static str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Written<'s> {
    trace_id: TraceId,
    span_id: SpanId,
    #[serde(skip_serializing_if = "Option::is_none")]
    parent_span_id: Option<SpanId>,
    name: &'s str,
    kind: u8,
    start_time_unix_nano: String,
    end_time_unix_nano: String,
    attributes: Vec<Attribute>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    links: Vec<WrittenLink>,
    status: WrittenStatus<'s>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct WrittenLink {
    trace_id: TraceId,
    span_id: SpanId,
}

#[derive(Default, Serialize)]
struct WrittenStatus<'s> {
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<&'s str>,
}

#[derive(Serialize)]
struct Attribute {
    key: &'static str,
    value: AnyValue,
}

#[derive(Serialize)]
enum AnyValue {
    #[serde(rename = "stringValue")]
    Text(String),
    /// A 64-bit number, which is a string in JSON.
    #[serde(rename = "intValue")]
    Number(String),
    #[serde(rename = "boolValue")]
    Flag(bool),
}

impl<'s> Request<'s> {
    fn of(definition: &Definition, spans: &'s [Span]) -> Self {
        let mut clouds: Vec<_> = spans.iter().map(|span| span.cloud).collect();
        clouds.sort_unstable();
        clouds.dedup();
        let of_cloud = |cloud: Option<CloudIndex>| ResourceSpans {
            resource: Resource { attributes: resource(definition, cloud) },
            scope_spans: [ScopeSpans {
                scope: Scope { name: "jointlambda", version: env!("CARGO_PKG_VERSION") },
                spans: spans.iter().filter(|span| span.cloud == cloud).map(Written::of).collect(),
            }],
        };
        Request { resource_spans: clouds.into_iter().map(of_cloud).collect() }
    }
}

/// The attributes that all spans on a cloud share. `None` is for spans without a cloud.
fn resource(definition: &Definition, cloud: Option<CloudIndex>) -> Vec<Attribute> {
    let mut all = vec![
        ("service.name", definition.name.to_owned()),
        ("service.version", format!("{:016x}", definition.hash)),
        ("telemetry.sdk.name", "jointlambda".to_owned()),
        ("telemetry.sdk.language", "rust".to_owned()),
        ("telemetry.sdk.version", env!("CARGO_PKG_VERSION").to_owned()),
    ];
    if let Some(def) = cloud.and_then(|cloud| definition.clouds.get(usize::from(cloud))) {
        let (provider, platform) = def.cloud.provider.row().in_traces;
        all.push(("cloud.provider", provider.to_owned()));
        all.push(("cloud.platform", platform.to_owned()));
        all.push(("cloud.region", def.cloud.region.to_owned()));
    }
    all.into_iter().map(|(key, text)| Attribute { key, value: AnyValue::Text(text) }).collect()
}

impl<'s> Written<'s> {
    fn of(span: &'s Span) -> Self {
        let attribute = |(key, value): &(&'static str, Value)| Attribute {
            key,
            value: match value {
                Value::Text(text) => AnyValue::Text(text.to_string()),
                Value::Number(number) => AnyValue::Number(number.to_string()),
                Value::Flag(flag) => AnyValue::Flag(*flag),
            },
        };
        let link = |link: &Link| WrittenLink { trace_id: link.trace, span_id: link.span };
        Written {
            trace_id: span.trace,
            span_id: span.id,
            parent_span_id: span.parent,
            name: &span.name,
            kind: match span.kind {
                Kind::Internal => 1,
                Kind::Server => 2,
            },
            start_time_unix_nano: nanoseconds(span.from),
            end_time_unix_nano: nanoseconds(span.until),
            attributes: span.attributes.iter().map(attribute).collect(),
            links: span.links.iter().map(link).collect(),
            status: match &span.status {
                Status::Unset => WrittenStatus::default(),
                Status::Error(message) => WrittenStatus { code: Some(2), message: Some(message) },
            },
        }
    }
}

fn nanoseconds(at: Timestamp) -> String {
    at.saturating_mul(1_000_000).to_string()
}

/// The address for traces. If the URL has no path, OpenTelemetry's standard path is added.
pub fn address(url: &str) -> String {
    let after_scheme = url.split_once("://").map_or(url, |(_, rest)| rest);
    match after_scheme.trim_end_matches('/').contains('/') {
        true => url.to_owned(),
        false => format!("{}/v1/traces", url.trim_end_matches('/')),
    }
}

/// OpenTelemetry's variable with [`headers()`] for a collector, such as a key.
pub const HEADERS: &str = "OTEL_EXPORTER_OTLP_HEADERS";

/// Headers as [`HEADERS`] has them: `name=value,name=value`, with `%20` for a blank.
pub fn headers(text: &str) -> Vec<(String, String)> {
    let value = |value: &str| percent_decode_str(value.trim()).decode_utf8_lossy().into_owned();
    let header = |(name, text): (&str, &str)| (name.trim().to_owned(), value(text));
    text.split(',').filter_map(|header| header.split_once('=')).map(header).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_decoded() {
        let header = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let read = headers("Authorization=Basic%20YQ==, x-key = 1,");
        assert_eq!(read, [header("Authorization", "Basic YQ=="), header("x-key", "1")]);
    }

    #[test]
    fn a_collector_takes_traces_at_a_path_of_its_own() {
        assert_eq!(address("http://127.0.0.1:4318"), "http://127.0.0.1:4318/v1/traces");
        assert_eq!(address("http://127.0.0.1:4318/"), "http://127.0.0.1:4318/v1/traces");
        let whole = "http://tracing.example.com/adapt_x/api/otlp/traces";
        assert_eq!(address(whole), whole);
    }
}
