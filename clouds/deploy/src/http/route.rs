//! What a request asks for, by its method and its URL.

use std::{borrow::Cow, time::Duration};

use http::{Method, StatusCode, Uri};
use jointlambda_providers::span;
use jointlambda_runtime::token::Verb;
use percent_encoding::percent_decode_str;

use super::{PREFIX, Refusal};

/// A function on a cloud has 30 s for a request.
pub(super) const LONGEST_WAIT: Duration = Duration::from_secs(25);

pub(super) enum Route {
    OpenApi,
    Run { workflow: String, target: Target, action: Action },
}

/// What a request is about.
pub(super) struct Target {
    pub(super) key: String,
    /// Whether the key is that of a series. Most requests are then about its newest run.
    pub(super) is_series: bool,
}

pub(super) enum Action {
    Start,
    Status,
    Result { wait: Duration },
    Send(Send),
    Follow(Follow),
    Cancel,
}

pub(super) struct Send {
    pub(super) topic: String,
    pub(super) id: String,
    /// How long to wait for the reply, if one is wanted.
    pub(super) wait: Option<Duration>,
    /// The input of a new run of the series, as JSON.
    pub(super) input: Option<String>,
}

pub(super) struct Follow {
    pub(super) stream: String,
    /// The id of the last event that the client has.
    pub(super) after: Option<String>,
    /// `EventSource` cannot send a header.
    pub(super) token: Option<String>,
    pub(super) ids: Ids,
}

/// What the id of an event has of its part.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ids {
    /// Programs may read the id of a part as a number. So by default that is its index, and its bookmark follows as another id.
    Both,
    Indexes,
    Bookmarks,
}

impl Ids {
    fn parse(parameter: Option<&str>) -> Result<Self, Refusal> {
        match parameter {
            None => Ok(Ids::Both),
            Some("indexes") => Ok(Ids::Indexes),
            Some("bookmarks") => Ok(Ids::Bookmarks),
            Some(_) => Err(Refusal::new(StatusCode::BAD_REQUEST, "`ids` takes `bookmarks` or `indexes`")),
        }
    }
}

impl Route {
    pub(super) fn of(method: &Method, uri: &Uri) -> Result<Self, Refusal> {
        let unknown = || Refusal::new(StatusCode::NOT_FOUND, "there is no such path: see /v1/openapi.json");
        let decoded = |part| percent_decode_str(part).decode_utf8().map(Into::into).map_err(|_| unknown());
        let only = |allowed: &'static str| match allowed.split(", ").any(|one| one == method.as_str()) {
            true => Ok(()),
            false => Err(Refusal::other_method(allowed)),
        };
        // The URL of a function on Lambda ends in a slash (github.com/hashicorp/terraform-provider-aws/issues/35203).
        let path = uri.path().strip_prefix('/').filter(|rest| rest.starts_with('/')).unwrap_or(uri.path());
        let parts: Vec<_> = path.strip_prefix(PREFIX).unwrap_or_default().splitn(7, '/').collect();
        let (workflow, kind, key, rest) = match parts[..] {
            ["openapi.json"] => return only("GET, HEAD").map(|()| Route::OpenApi),
            [workflow, kind @ ("runs" | "series"), key, ref rest @ ..] => (workflow, kind, key, rest),
            _ => return Err(unknown()),
        };
        let (is_series, query) = (kind == "series", uri.query().unwrap_or_default());
        let (allowed, action) = match *rest {
            [] if is_series => ("GET, HEAD", Action::Status),
            [] => ("GET, HEAD, PUT", if method == Method::PUT { Action::Start } else { Action::Status }),
            ["result"] => {
                let [wait] = parameters(query, ["wait"], Others::Refused)?;
                ("GET, HEAD", Action::Result { wait: time(wait)?.unwrap_or_default() })
            }
            ["messages", topic, id] => {
                // Earlier releases have ignored all parameters of a message to a run.
                let others = if is_series { Others::Refused } else { Others::Ignored };
                let [wait, input] = parameters(query, ["wait", "input"], others)?;
                (
                    "PUT",
                    Action::Send(Send { topic: decoded(topic)?, id: decoded(id)?, wait: time(wait)?, input }),
                )
            }
            ["streams", stream] => {
                let [after, token, ids] = parameters(query, ["after", "token", "ids"], Others::Refused)?;
                let ids = Ids::parse(ids.as_deref())?;
                ("GET", Action::Follow(Follow { stream: decoded(stream)?, after, token, ids }))
            }
            ["cancel"] => ("POST", Action::Cancel),
            _ => return Err(unknown()),
        };
        only(allowed)?;
        Ok(Route::Run {
            workflow: decoded(workflow)?,
            target: Target { key: decoded(key)?, is_series },
            action,
        })
    }

    /// The token in the URL.
    pub(super) fn token(&self) -> Option<&str> {
        let Route::Run { action: Action::Follow(follow), .. } = self else { return None };
        follow.token.as_deref()
    }

    /// Whether the response may take long.
    pub(super) fn waits(&self) -> bool {
        let Route::Run { action, .. } = self else { return false };
        matches!(action, Action::Result { .. } | Action::Send(Send { wait: Some(_), .. }) | Action::Follow(_))
    }
}

impl Action {
    pub(super) fn verb(&self) -> Verb {
        match self {
            Action::Start => Verb::Start,
            Action::Status => Verb::Status,
            Action::Result { .. } | Action::Follow(_) => Verb::Result,
            Action::Send(_) => Verb::Send,
            Action::Cancel => Verb::Cancel,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Others {
    Refused,
    Ignored,
}

/// The values of some parameters. An error quotes nothing of the query, which may hold a token.
fn parameters<const N: usize>(
    query: &str,
    names: [&str; N],
    others: Others,
) -> Result<[Option<String>; N], Refusal> {
    let mut values = [const { None }; N];
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let known = pair
            .split_once('=')
            .and_then(|(name, value)| Some((names.iter().position(|own| *own == name)?, value)));
        match known.filter(|(at, _)| values[*at].is_none()) {
            Some((at, value)) => {
                let value = percent_decode_str(&value.replace('+', " ")).decode_utf8().map(Cow::into_owned);
                let wrong =
                    |_| Refusal::new(StatusCode::BAD_REQUEST, format!("`{}` is not UTF-8", names[at]));
                values[at] = Some(value.map_err(wrong)?);
            }
            None if others == Others::Ignored => {}
            None => {
                let why = format!("this path takes `{}`, once: remove the others", names.join("` and `"));
                return Err(Refusal::new(StatusCode::BAD_REQUEST, why));
            }
        }
    }
    Ok(values)
}

fn time(wait: Option<String>) -> Result<Option<Duration>, Refusal> {
    let wrong =
        |why| Refusal::new(StatusCode::BAD_REQUEST, format!("`wait` is a time, as in `wait=20s`: {why}"));
    let ms = wait.map(|wait| span::parse(&wait).map_err(wrong)).transpose()?;
    Ok(ms.map(|ms| Duration::from_millis(ms).min(LONGEST_WAIT)))
}
