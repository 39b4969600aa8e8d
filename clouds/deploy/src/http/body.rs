//! Reads the JSON of a request.

use std::{collections::BTreeMap, time::Duration};

use http::{Request, StatusCode, header::CONTENT_TYPE};
use http_body::Body as _;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use jointlambda_runtime::{http::Http, untyped::AnyInput};
use serde_json::{Value, value::RawValue};

use super::{Body, Refusal};

/// The largest body, in bytes. In Base64 it still fits into a request to Lambda.
pub const MAX_BODY: usize = 4 * 1024 * 1024;
/// How long a body may take to arrive.
const LONGEST: Duration = Duration::from_secs(60);

/// The body, which is valid JSON or empty.
pub(super) async fn read(request: Request<Body>) -> Result<String, Refusal> {
    let (head, body) = request.into_parts();
    let too_large = || {
        Refusal::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("a body has at most {MAX_BODY} bytes: store the data elsewhere, and send its URL"),
        )
    };
    if body.size_hint().lower() > MAX_BODY as u64 {
        return Err(too_large());
    }
    let bytes = match tokio::time::timeout(LONGEST, limited(body).collect()).await {
        Ok(Ok(collected)) => collected.to_bytes(),
        Ok(Err(error)) if error.is::<LengthLimitError>() => return Err(too_large()),
        _ => return Err(Refusal::new(StatusCode::BAD_REQUEST, "the body did not arrive whole")),
    };
    if bytes.is_empty() {
        return Ok(String::new());
    }
    let kind = head.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    if !kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json")) {
        return Err(Refusal::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "send JSON, with `Content-Type: application/json`",
        ));
    }
    match serde_json::from_slice::<&RawValue>(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes)) {
        Ok(json) => Ok(json.get().to_owned()),
        Err(error) => {
            Err(Refusal::new(StatusCode::BAD_REQUEST, format!("the body is not JSON in UTF-8: {error}")))
        }
    }
}

fn limited(body: Body) -> Body {
    Limited::new(body, MAX_BODY).boxed_unsync()
}

/// One parameter takes its value, and several take an object with their names.
pub(super) fn input(json: &str, params: &[&str], types: &Http) -> Result<AnyInput, String> {
    let read = match (params, json) {
        ([], "" | "null" | "{}") => (types.input)("null"),
        ([], _) => return Err("the workflow takes no input".to_owned()),
        (_, "") => return Err("the body is empty: send the input as JSON".to_owned()),
        ([_], _) => (types.input)(json),
        _ => (types.input)(&in_order(json, params)?),
    };
    read.map_err(|misfit| {
        let (mut path, why) = (misfit.path().to_string(), misfit.inner().to_string());
        if params.len() > 1 {
            let named = |(at, name)| Some(format!("{name}{}", path.strip_prefix(&format!("[{at}]"))?));
            path = params.iter().enumerate().find_map(named).unwrap_or(path);
        }
        let place = if path == "." { String::new() } else { format!(" at `{path}`") };
        format!(
            "the input does not fit{place}: {}",
            why.rsplit_once(" at line ").map_or(&*why, |(why, _)| why)
        )
    })
}

/// The same JSON with `7` for `7.0`. That is an integer for OpenAPI, and not for serde.
pub(super) fn with_integers(json: &str) -> String {
    fn convert(value: &mut Value) {
        let is_exact = |number: &f64| number.fract() == 0.0 && number.abs() < 2_f64.powi(53);
        match value {
            Value::Array(all) => all.iter_mut().for_each(convert),
            Value::Object(all) => all.values_mut().for_each(convert),
            _ if let Some(number) = value.as_f64().filter(is_exact) => *value = (number as i64).into(),
            _ => {}
        }
    }
    let Ok(mut value) = serde_json::from_str(json) else { return json.to_owned() };
    convert(&mut value);
    value.to_string()
}

/// The values of an object as an array.
fn in_order(json: &str, params: &[&str]) -> Result<String, String> {
    let wrong = |what: &str| format!("the input {what}: the parameters are `{}`", params.join("`, `"));
    let mut fields: BTreeMap<String, &RawValue> =
        serde_json::from_str(json).map_err(|_| wrong("is no object"))?;
    let values = params.iter().map(|name| {
        fields.remove(*name).map(RawValue::get).ok_or_else(|| wrong(&format!("has no `{name}`")))
    });
    let values = values.collect::<Result<Vec<_>, _>>()?;
    match fields.keys().next() {
        Some(unknown) => Err(wrong(&format!("has `{unknown}`"))),
        None => Ok(format!("[{}]", values.join(","))),
    }
}
