//! Spans in the format of Chrome's traces, which <https://ui.perfetto.dev> and `chrome://tracing` show.
//!
//! Source: "Trace Event Format" of the Chromium project. Each cloud is a process there. Spans that overlap in
//! time are in different threads. Links are arrows.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BinaryHeap, HashMap},
};

use serde_json::{Map, Value as Json, json};

use jointlambda_runtime::{backend::Timestamp, definition::Definition};

use crate::span::{Span, Status, Value};

/// All spans as one JSON document.
pub fn chrome(definition: &Definition, spans: &[Span]) -> String {
    let mut events = vec![named(0, definition.name)];
    events.extend((1..).zip(definition.clouds).map(|(process, cloud)| named(process, cloud.name)));
    let threads = threads(spans);
    let by_id: HashMap<_, _> =
        spans.iter().zip(&threads).map(|(span, thread)| (span.id, (span, thread))).collect();
    for (span, thread) in spans.iter().zip(&threads) {
        events.push(json!({
            "ph": "X", "name": span.name, "cat": "jointlambda", "pid": process(span), "tid": thread,
            "ts": microseconds(span.from), "dur": microseconds(span.until.saturating_sub(span.from)),
            "args": arguments(span),
        }));
        for (before, its_thread) in span.links.iter().filter_map(|link| by_id.get(&link.span)) {
            let (id, from) = (format!("{}{}", before.id, span.id), span.from.max(before.until));
            events.push(json!({
                "ph": "s", "name": "led to", "cat": "jointlambda", "id": id, "pid": process(before),
                "tid": its_thread, "ts": microseconds(before.until),
            }));
            events.push(json!({
                "ph": "f", "bp": "e", "name": "led to", "cat": "jointlambda", "id": id, "pid": process(span),
                "tid": thread, "ts": microseconds(from),
            }));
        }
    }
    json!({ "displayTimeUnit": "ms", "traceEvents": events }).to_string()
}

/// The event that names a process.
fn named(process: usize, name: &str) -> Json {
    json!({ "ph": "M", "name": "process_name", "pid": process, "args": { "name": name } })
}

/// The process of a span: its cloud, counted from 1, or 0 without a cloud.
fn process(span: &Span) -> usize {
    span.cloud.map_or(0, |cloud| usize::from(cloud) + 1)
}

/// Assigns a thread to each span, so that spans in one thread do not overlap.
fn threads(spans: &[Span]) -> Vec<usize> {
    let mut order: Vec<_> = (0..spans.len()).collect();
    order.sort_by_key(|&at| spans[at].from);
    // For each process: when each of its threads is free again.
    let mut free: BTreeMap<usize, BinaryHeap<Reverse<(Timestamp, usize)>>> = BTreeMap::new();
    let mut threads = vec![0; spans.len()];
    for at in order {
        let (span, free) = (&spans[at], free.entry(process(&spans[at])).or_default());
        let thread = match free.peek() {
            Some(Reverse((until, thread))) if *until <= span.from => {
                let thread = *thread;
                free.pop();
                thread
            }
            _ => free.len(),
        };
        threads[at] = thread;
        free.push(Reverse((span.until, thread)));
    }
    threads
}

fn arguments(span: &Span) -> Map<String, Json> {
    let value = |value: &Value| match value {
        Value::Text(text) => Json::from(&**text),
        Value::Number(number) => Json::from(*number),
        Value::Flag(flag) => Json::from(*flag),
    };
    let mut all: Map<_, _> = span.attributes.iter().map(|(key, of)| ((*key).to_owned(), value(of))).collect();
    if let Status::Error(error) = &span.status {
        all.insert("error".to_owned(), Json::from(&**error));
    }
    all
}

fn microseconds(ms: u64) -> u64 {
    ms.saturating_mul(1_000)
}
