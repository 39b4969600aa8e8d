//! The ids of traces and spans, in the format of OpenTelemetry. They are derived from the names of a run and
//! its instances. So every process that reports on a run, on any cloud and at any time, uses the same trace,
//! and functions need not pass it on.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};
use sha2::{Digest as _, Sha256};

use crate::{definition::NodeIndex, id::Incarnation, time::Timestamp};

/// Identifies a trace: 32 hexadecimal digits. The default has only zeros, and names no trace.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TraceId([u8; 16]);

impl TraceId {
    /// Its bytes.
    #[doc(hidden)]
    pub fn bytes(self) -> [u8; 16] {
        self.0
    }

    /// The trace of an incarnation. It has the same digits.
    #[doc(hidden)]
    pub fn of(of: &Incarnation) -> Self {
        TraceId(of.bytes())
    }

    /// The trace id for AWS X-Ray. Older receivers of X-Ray read the second in which the trace began from the
    /// first 32 bits.
    #[doc(hidden)]
    pub fn for_x_ray(of: &Incarnation, started_at: Timestamp) -> Self {
        let mut bytes = of.bytes();
        // The seconds fit until the year 2106.
        bytes[..4].copy_from_slice(&((started_at / 1_000) as u32).to_be_bytes());
        TraceId(bytes)
    }
}

impl<'de> Deserialize<'de> for TraceId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = u128::from_str_radix(&String::deserialize(deserializer)?, 16);
        Ok(TraceId(number.map_err(D::Error::custom)?.to_be_bytes()))
    }
}

/// Identifies a span of a trace: 16 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SpanId([u8; 8]);

/// What a span describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The start of the run.
    Start,
    /// Its end.
    End,
    /// A call.
    Call,
    /// The start of the branches of a fan-out.
    FanOut,
    /// The end of a fan-in or of a wait.
    FanIn,
}

impl SpanId {
    /// Its bytes.
    pub fn bytes(self) -> [u8; 8] {
        self.0
    }

    /// The span of a part of a run. `path` has every branch index and loop counter around the node, outermost
    /// first.
    pub fn of(of: &Incarnation, part: Part, node: NodeIndex, path: &[u32]) -> Self {
        let mut hasher = Sha256::new();
        hasher.update(of.bytes());
        hasher.update([part as u8]);
        hasher.update(node.0.to_be_bytes());
        path.iter().for_each(|number| hasher.update(number.to_be_bytes()));
        let [a, b, c, d, e, f, g, h, ..]: [u8; 32] = hasher.finalize().into();
        let id = [a, b, c, d, e, f, g, h];
        // An id of only zeros is not valid.
        SpanId(if id == [0; 8] { [1; 8] } else { id })
    }

    /// The span of the start of a run.
    pub fn of_start(of: &Incarnation) -> Self {
        SpanId::of(of, Part::Start, NodeIndex(0), &[])
    }
}

/// A span as the parent of others: the header `traceparent` of W3C Trace Context.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct TraceParent {
    /// Its trace.
    pub trace: TraceId,
    /// The span.
    pub span: SpanId,
    /// The flags that W3C defines: 1 if it is sampled, and 2 if the id of the trace is random.
    pub flags: u8,
}

impl TraceParent {
    /// Reads a header. A later version may have more fields.
    pub fn parse(header: &str) -> Option<Self> {
        let mut fields = header.trim_matches([' ', '\t']).split('-');
        let mut number = |digits| {
            let is_hex = |field: &&str| field.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
            u128::from_str_radix(fields.next().filter(is_hex).filter(|field| field.len() == digits)?, 16).ok()
        };
        let (version, trace, span, flags) = (number(2)?, number(32)?, number(16)? as u64, number(2)? as u8);
        let is_valid = version < 0xff && trace > 0 && span > 0 && (version > 0 || fields.next().is_none());
        let (trace, span) = (TraceId(trace.to_be_bytes()), SpanId(span.to_be_bytes()));
        is_valid.then_some(TraceParent { trace, span, flags: flags & 0b11 })
    }

    /// Whether its caller records the trace.
    pub fn is_sampled(self) -> bool {
        self.flags & 1 == 1
    }
}

impl TryFrom<String> for TraceParent {
    type Error = &'static str;

    fn try_from(header: String) -> Result<Self, Self::Error> {
        TraceParent::parse(&header).ok_or("it is no `traceparent`")
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{}-{}-{:02x}", self.trace, self.span, self.flags)
    }
}

impl fmt::Debug for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for TraceParent {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Writes an id as hexadecimal digits, in JSON too.
macro_rules! as_digits {
    ($($id:ident)+) => {$(
        impl fmt::Display for $id {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl fmt::Debug for $id {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl Serialize for $id {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }
    )+};
}

as_digits!(TraceId SpanId);

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::id::RunId;

    #[test]
    fn the_trace_of_a_run_has_the_digits_of_its_incarnation() {
        let of = Incarnation::of(&RunId::derive("w", "k"), 1_700_000_000_123);
        assert_eq!(TraceId::of(&of).to_string(), of.to_string());
        let for_x_ray = TraceId::for_x_ray(&of, 1_700_000_000_123).to_string();
        assert_eq!(for_x_ray, format!("{:08x}{}", 1_700_000_000, &of.to_string()[8..]));
    }

    #[test]
    fn each_part_of_a_run_has_a_span_of_its_own() {
        let of = Incarnation::of(&RunId::derive("w", "k"), 1);
        let parts = [Part::Start, Part::End, Part::Call, Part::FanOut, Part::FanIn];
        let paths: [&[u32]; 4] = [&[], &[0], &[0, 1], &[256]];
        let mut ids = HashSet::new();
        for (part, path) in parts.iter().flat_map(|part| paths.iter().map(move |path| (part, path))) {
            assert!((0..3).all(|node| ids.insert(SpanId::of(&of, *part, NodeIndex(node), path))));
        }
        assert_eq!(
            SpanId::of(&of, Part::Call, NodeIndex(1), &[2]),
            SpanId::of(&of, Part::Call, NodeIndex(1), &[2])
        );
    }
}
