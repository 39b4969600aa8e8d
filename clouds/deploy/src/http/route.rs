//! What a request asks for, by its method and its URL.

use std::time::Duration;

use http::{Method, StatusCode, Uri};
use jointlambda_runtime::token::Verb;
use percent_encoding::percent_decode_str;

use super::{PREFIX, Refusal};

/// A function on a cloud has 30 s for a request.
const LONGEST_WAIT_S: u64 = 25;

pub(super) enum Route {
    OpenApi,
    Run { workflow: String, key: String, action: Action },
}

pub(super) enum Action {
    Start,
    Status,
    Result { wait: Duration },
    Send { topic: String, id: String },
    Cancel,
}

impl Route {
    pub(super) fn of(method: &Method, uri: &Uri) -> Result<Self, Refusal> {
        let unknown = || Refusal::new(StatusCode::NOT_FOUND, "there is no such path: see /v1/openapi.json");
        let decoded = |part| percent_decode_str(part).decode_utf8().map(Into::into).map_err(|_| unknown());
        let only = |allowed: &'static str| match allowed.split(", ").any(|one| one == method.as_str()) {
            true => Ok(()),
            false => Err(Refusal::other_method(allowed)),
        };
        let parts: Vec<_> = uri.path().strip_prefix(PREFIX).unwrap_or_default().splitn(7, '/').collect();
        let (workflow, key, rest) = match parts[..] {
            ["openapi.json"] => return only("GET").map(|()| Route::OpenApi),
            [workflow, "runs", key, ref rest @ ..] => (workflow, key, rest),
            _ => return Err(unknown()),
        };
        let (allowed, action) = match *rest {
            [] => ("GET, PUT", if method == Method::PUT { Action::Start } else { Action::Status }),
            ["result"] => ("GET", Action::Result { wait: wait(uri.query().unwrap_or_default())? }),
            ["messages", topic, id] => ("PUT", Action::Send { topic: decoded(topic)?, id: decoded(id)? }),
            ["cancel"] => ("POST", Action::Cancel),
            _ => return Err(unknown()),
        };
        only(allowed)?;
        Ok(Route::Run { workflow: decoded(workflow)?, key: decoded(key)?, action })
    }
}

impl Action {
    pub(super) fn verb(&self) -> Verb {
        match self {
            Action::Start => Verb::Start,
            Action::Status => Verb::Status,
            Action::Result { .. } => Verb::Result,
            Action::Send { .. } => Verb::Send,
            Action::Cancel => Verb::Cancel,
        }
    }
}

fn wait(query: &str) -> Result<Duration, Refusal> {
    let is_number = |digits: &&str| digits.len() <= 4 && digits.bytes().all(|digit| digit.is_ascii_digit());
    let seconds = || query.strip_prefix("wait=")?.strip_suffix('s').filter(is_number)?.parse().ok();
    match if query.is_empty() { Some(0) } else { seconds() } {
        Some(seconds) => Ok(Duration::from_secs(LONGEST_WAIT_S.min(seconds))),
        None => Err(Refusal::new(
            StatusCode::BAD_REQUEST,
            "the only parameter is a time in seconds, such as `wait=20s`",
        )),
    }
}
