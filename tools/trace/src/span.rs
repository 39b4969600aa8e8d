//! An OpenTelemetry span, before it is written in any format.

use std::borrow::Cow;

use jointlambda_runtime::{
    backend::Timestamp,
    definition::CloudIndex,
    trace_id::{SpanId, TraceId},
};

/// A span: something that took time, or a point where other spans begin.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Span {
    /// Its trace.
    pub trace: TraceId,
    /// Its id within the trace.
    pub id: SpanId,
    /// The span around it. `None` for the start of a run that is no child.
    pub parent: Option<SpanId>,
    /// The name of a function, or of a part of the protocol.
    pub name: String,
    /// Whether it served a request.
    pub kind: Kind,
    /// When it began, in milliseconds since the epoch.
    pub from: Timestamp,
    /// When it ended.
    pub until: Timestamp,
    /// Its cloud, if it was on one.
    pub cloud: Option<CloudIndex>,
    /// Further attributes, with OpenTelemetry's names.
    pub attributes: Vec<(&'static str, Value)>,
    /// The spans that led to it.
    pub links: Vec<Link>,
    /// Its result.
    pub status: Status,
}

/// Whether a span served a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// No: it is a part of the protocol.
    Internal,
    /// Yes: it is a function that was invoked.
    Server,
}

/// The result of a span.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// Success, or unknown.
    #[default]
    Unset,
    /// With an error.
    Error(String),
}

/// A span that led to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Link {
    /// Its trace.
    pub trace: TraceId,
    /// Its id within the trace.
    pub span: SpanId,
}

/// The value of an attribute.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Value {
    /// A text.
    Text(Cow<'static, str>),
    /// A number.
    Number(u64),
    /// Yes or no.
    Flag(bool),
}

impl From<&'static str> for Value {
    fn from(text: &'static str) -> Self {
        Value::Text(text.into())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Self {
        Value::Text(text.into())
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Value::Number(number)
    }
}

impl From<u32> for Value {
    fn from(number: u32) -> Self {
        Value::Number(number.into())
    }
}

impl From<bool> for Value {
    fn from(flag: bool) -> Self {
        Value::Flag(flag)
    }
}
