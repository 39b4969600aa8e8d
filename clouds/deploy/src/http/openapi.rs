//! The OpenAPI document.

use jointlambda_runtime::{
    client::{MAX_KEY_BYTES, MAX_SERIES_BYTES},
    http::Schemas,
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value, json};

use super::Served;

const IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-');

/// What every request may get.
const REFUSALS: [(u16, &str); 6] = [
    (400, "The request cannot be read"),
    (401, "The token is missing, wrong or expired"),
    (403, "The token does not allow this"),
    (404, "There is no such run, topic or stream, or the key or id is too long"),
    (409, "The key or id was used with another value, or by another version"),
    (503, "A store has failed, or the server is busy: send the request again"),
];
const OF_BODIES: [(u16, &str); 4] = [
    (408, "The body did not arrive in time"),
    (
        413,
        "The body has over 4 MB, or its value would take over 64 MB of memory, as 100,000 objects in a `serde_json::Value` do",
    ),
    (415, "The body is not `application/json`, or has an unknown encoding"),
    (
        422,
        "The JSON does not fit the type. An integer may be written as `7.0`, except inside a tagged or untagged enum, \
         or a flattened field",
    ),
];

const OVERVIEW: &str = "Every request is idempotent, except cancelling a series. If a newer run of the series has started \
    in between, a repeated request cancels that run.";

/// Where the response to a follower of a series begins.
const FOLLOW_SERIES: &str = "With a bookmark in `Last-Event-ID` or `?after=`, the response continues after the bookmark, \
    and skips the runs that have expired or were purged. If the newest run is gone too, it waits for the next run. \
    It is 404 only if the whole series has expired. Without a bookmark, the response begins with the newest run, \
    or normally with the run before it if the newest is gone. It is 404 if both are gone.";

pub(super) fn document<'s>(workflows: impl Iterator<Item = &'s Served>) -> Value {
    let (mut paths, mut schemas) = (Map::new(), Schemas::new());
    let (text, time) = (
        json!({ "type": "string" }),
        json!({ "type": "integer", "format": "int64", "description": "Milliseconds since the epoch" }),
    );
    let run = json!({
        "type": "object",
        "required": ["workflow", "key", "run"],
        "properties": {
            "workflow": text,
            "key": { "type": "string", "description": "The run key. For a series, that of its newest run" },
            "run": text,
            "status": { "type": "string", "enum": ["running", "cancelling", "returned", "err", "failed", "cancelled"] },
            "started_at": time,
            "ended_at": time,
            "shown": { "type": "object", "description": "The variables of `show(…)`" },
            "reply": { "description": "The reply to a message" },
            "result": { "description": "What the workflow returned" },
            "error": { "description": "The `Err` that it returned" },
            "failure": { "type": "object", "description": "Where and why the run failed" },
        },
    });
    schemas.insert("JointlambdaRun".into(), run);
    schemas.insert(
        "JointlambdaError".into(),
        json!({ "type": "object", "required": ["message"], "properties": { "message": text } }),
    );
    // Ours are there first, so that a user's type of the same name gets another.
    workflows.for_each(|served| add(served, &mut paths, &mut schemas));
    json!({
        "openapi": "3.1.0",
        "info": { "title": "Workflows", "version": "1", "description": OVERVIEW },
        // Relative to this document, wherever the API is mounted.
        "servers": [{ "url": "." }],
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "token": { "type": "http", "scheme": "bearer" },
                "token_in_url": { "type": "apiKey", "in": "query", "name": "token", "description": "Only a token for one key" },
            },
            "schemas": schemas,
        },
    })
}

fn add(served: &Served, paths: &mut Map<String, Value>, schemas: &mut Schemas) {
    let (name, input) = (served.name(), input(served, schemas));
    let mut runs = items(served, Of::Run, schemas);
    let responses = [
        (200, "The run exists"),
        (
            409,
            "The run key was used with another input or by another version, or is reserved for a schedule or a series",
        ),
    ];
    runs[0].1["put"] = operation(name, "start", &responses, input);
    paths.extend(runs.into_iter().map(|(rest, item)| (format!("/{name}/runs/{{key}}{rest}"), item)));
    // Only a message starts a run of a series.
    if served.workflow.topics().next().is_some() {
        let series = items(served, Of::Series, schemas);
        paths.extend(series.into_iter().map(|(rest, item)| (format!("/{name}/series/{{key}}{rest}"), item)));
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Of {
    Run,
    Series,
}

/// The paths below a run or a series, the empty one first.
fn items(served: &Served, of: Of, schemas: &mut Schemas) -> Vec<(String, Value)> {
    let (key, prefix) = match of {
        Of::Run => (in_path("key", "The idempotency key that names the run", MAX_KEY_BYTES), ""),
        Of::Series => {
            (in_path("key", "The key of the series, for its newest run", MAX_SERIES_BYTES), "series_")
        }
    };
    let operation =
        |verb: &str, own: &[_], body| operation(served.name(), &format!("{prefix}{verb}"), own, body);
    let wait = |what: &str| {
        let what =
            format!("How long to wait for the {what}, such as `20s`. The server waits for at most 25 s");
        in_query("wait", &what, json!({ "type": "string", "pattern": "^[0-9]{1,4}s$" }))
    };
    let status = operation("status", &[(200, "The status of the run")], None);
    let result = operation("result", &[(200, "The run has ended"), (202, "It is still open")], None);
    let cancel = operation("cancel", &[(200, "The run is cancelled, or had ended")], None);
    let mut items = vec![
        (
            String::new(),
            json!({ "summary": served.workflow.definition.doc, "parameters": [key], "get": status }),
        ),
        ("/result".to_owned(), json!({ "parameters": [key, wait("end")], "get": result })),
        ("/cancel".to_owned(), json!({ "parameters": [key], "post": cancel })),
    ];
    let types = served.types;
    for ((topic, message), reply) in served.workflow.topics().zip(types.topics).zip(types.replies) {
        let has_replies = served.workflow.topics_with_replies().any(|own| own == topic);
        let topic = utf8_percent_encode(topic, IN_PATH);
        let mut parameters =
            vec![key.clone(), in_path("id", "The idempotency key of the message", MAX_KEY_BYTES)];
        let responses = [
            (200, "The message is stored"),
            (
                409,
                "The run has ended, the topic is closed or full, or the id has another message. A wait for a reply \
                 also gets this if the run ends without one",
            ),
            (202, "The message is stored, and has no reply yet: send it again"),
        ];
        let responses = &responses[..2 + usize::from(has_replies)];
        let mut send = operation(&format!("send_{topic}"), responses, Some(message(schemas)));
        if has_replies {
            parameters.push(wait("reply"));
            let text = json!({ "type": "string" });
            send["responses"]["200"]["content"]["application/json"]["schema"] = json!({
                "type": "object",
                "required": ["workflow", "key", "run"],
                "properties": { "workflow": text, "key": text, "run": text, "reply": reply(schemas) },
            });
        }
        if let Some(schema) = input(served, schemas).filter(|_| of == Of::Series) {
            let (what, content) =
                ("The input of a new run", json!({ "application/json": { "schema": schema } }));
            parameters
                .push(json!({ "name": "input", "in": "query", "description": what, "content": content }));
        }
        items.push((format!("/messages/{topic}/{{id}}"), json!({ "parameters": parameters, "put": send })));
    }
    let streams = served.workflow.streams().zip(types.streams);
    for (stream, chunk) in streams.filter(|(stream, _)| !types.foreign_streams.contains(stream)) {
        let stream = utf8_percent_encode(stream, IN_PATH);
        let what = "Server-sent events, one for each part. A request with `Accept: text/event-stream` gets a 200 without \
                    events instead of a 503, so that `EventSource` reconnects";
        let mut follow = operation(&format!("follow_{stream}"), &[(200, what)], None);
        if of == Of::Series {
            follow["description"] = json!(FOLLOW_SERIES);
        }
        follow["responses"]["200"]["content"] = json!({ "text/event-stream": { "schema": { "type": "string" }, "x-event-data": part(chunk(schemas)) } });
        follow["security"] = json!([{ "token": [] }, { "token_in_url": [] }]);

        let run = if of == Of::Run { "" } else { "[0-9a-f]{8}\\.[0-9]{1,9}:" };
        let pattern = format!("^{run}[0-9]{{1,9}}(-[0-9a-f]{{1,16}}-[0-9a-f]{{1,16}}-[0-9]{{1,9}})?$");
        let what = "The id of the last event that the client has. The header `Last-Event-ID` overrides it";
        let after = in_query("after", what, json!({ "type": "string", "pattern": pattern }));

        let what = "Choose `bookmarks`. From an index the server cannot tell that another part has taken its place. \
                    By default an event has an index, and a bookmark follows as an id without data. \
                    Without `Accept: text/event-stream`, the default is `indexes`. \
                    Reconnect with the last id that you have seen, even if that id had no data";
        let ids = in_query("ids", what, json!({ "type": "string", "enum": ["bookmarks", "indexes"] }));
        items.push((format!("/streams/{stream}"), json!({ "parameters": [key, after, ids], "get": follow })));
    }
    items
}

/// The data of an event.
fn part(chunk: Value) -> Value {
    json!({
        "type": "object",
        "required": ["key", "index", "call", "replaces", "chunks", "done"],
        "properties": {
            "key": { "type": "string" },
            "index": { "type": "integer" },
            "bookmark": { "type": "string" },
            "call": { "type": "string" },
            "replaces": { "type": "boolean", "description": "Whether the earlier chunks of this call no longer count" },
            "chunks": { "type": "array", "items": chunk },
            "done": { "type": "boolean" },
        },
    })
}

fn input(served: &Served, schemas: &mut Schemas) -> Option<Value> {
    let (names, mut each) =
        (served.workflow.definition.params, served.types.params.iter().map(|schema| schema(schemas)));
    if names.len() < 2 {
        return each.next();
    }
    let optional = served.workflow.parameters().optional;
    let required: Vec<_> = names.iter().filter(|name| !optional.contains(name)).collect();
    let properties: Value = names.iter().copied().zip(each).collect();
    Some(
        json!({ "type": "object", "required": required, "properties": properties, "additionalProperties": false }),
    )
}

fn operation(workflow: &str, verb: &str, own: &[(u16, &str)], body: Option<Value>) -> Value {
    let content = |schema| json!({ "application/json": { "schema": schema } });
    let responses = REFUSALS.iter().chain(own).chain(OF_BODIES.iter().filter(|_| body.is_some())).map(
        |(status, what)| {
            let schema =
                format!("#/components/schemas/Jointlambda{}", if *status < 300 { "Run" } else { "Error" });
            (
                status.to_string(),
                json!({ "description": what, "content": content(json!({ "$ref": schema })) }),
            )
        },
    );
    let mut operation = json!({ "operationId": format!("{workflow}_{verb}"), "tags": [workflow], "responses": responses.collect::<Value>() });
    if let Some(schema) = body {
        operation["requestBody"] = json!({ "required": true, "content": content(schema) });
    }
    operation
}

fn in_path(name: &str, what: &str, most_bytes: usize) -> Value {
    json!({
        "name": name,
        "in": "path",
        "required": true,
        "description": format!("{what}, of up to {most_bytes} bytes"),
        "schema": { "type": "string", "minLength": 1, "maxLength": most_bytes },
    })
}

fn in_query(name: &str, what: &str, schema: Value) -> Value {
    json!({ "name": name, "in": "query", "description": what, "schema": schema })
}
